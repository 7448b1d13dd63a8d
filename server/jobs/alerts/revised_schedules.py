"""Finds the approved articles that will miss their time, because a change of the draft has voided the approval."""

from typing import Final

from execution.core.decisions.run_later import earlier_run_time_ms
from execution.core.editor_changes import is_asked_again_for_upkeep
from execution.store.approvals.deadlines import roots_asked_again
from execution.store.commands import registry
from execution.store.connection import Connection
from server.configuration.settings import Settings
from server.jobs.alerts.reminder_times import home_zone
from server.jobs.alerts.reminders import Reminder
from server.jobs.alerts.wording import local_time

TIME_AT_STAKE: Final = "proposals.time_at_stake"


def times_at_stake(settings: Settings, now_ms: int, conn: Connection) -> list[Reminder]:
    """Return a reminder for each. Further saves before the next approval do not repeat it."""
    reminders = []
    for command_id, voided_id in roots_asked_again(conn, settings.gateway.tenant).items():
        saga = registry.load_saga(conn, command_id)
        time_ms = earlier_run_time_ms(saga) or saga.root.not_before_ms
        if time_ms is None:
            continue
        time = local_time(time_ms, home_zone(settings))
        if time_ms > now_ms:
            fix = "Approve it again before then, or it will miss that time."
        else:
            fix = "That time has passed. Approve it again to publish it."
        cause = "its draft was saved since"
        if is_asked_again_for_upkeep(saga, voided_id):
            cause = "upkeep by Remit has changed its categories or tags since"
        reminders.append(
            Reminder(
                kind=TIME_AT_STAKE,
                subject=command_id,
                headline=f"The article {command_id} was approved for {time}, but {cause}.",
                fix=fix,
                stage=voided_id,
                page=("approvals", command_id),
            )
        )
    return reminders
