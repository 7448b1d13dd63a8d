"""Reminds approvers once of each proposal that is about to expire, also across restarts and workers.

A proposal stays recorded as announced until after its deadline. Workers that disagree about the time or its zone
thus send no second reminder.
"""

from functools import partial
from typing import Final

from execution.ports.alerts import Alert
from execution.store.approvals.deadlines import ApprovalDeadline, approval_deadlines
from execution.store.connection import Connection
from execution.store.writer import Store
from server.configuration.settings import Settings
from server.jobs import schedule
from server.jobs.alert_readers import about_commands
from server.jobs.alerts.reminder_times import home_zone, reminder_ms
from server.jobs.alerts.waiting import describe_change
from server.jobs.alerts.wording import local_time

EXPIRING: Final = "proposals.expiring"
BATCH_MS: Final = 15 * 60_000
"""A message also covers the proposals whose reminder is due this soon, so that a stream of them is no flood."""
_SHOWN_MAX: Final = 5


def has_due_reminder(settings: Settings, channel: str, now_ms: int, conn: Connection) -> bool:
    """Whether `claim_reminder` would return an alert. This is one query, unless a reminder's time has come."""
    return bool(_due_proposals(settings, channel, now_ms, conn))


def claim_reminder(store: Store, settings: Settings, channel: str, now_ms: int, conn: Connection) -> Alert | None:
    """Return one alert for all proposals that are due, and record them as announced. It needs `schedule.LOCKS`."""
    due = _due_proposals(settings, channel, now_ms, conn)
    if not due:
        return None
    recorded = _announced(conn, channel)
    announced = {command_id: until_ms for command_id, until_ms in recorded.items() if until_ms + BATCH_MS > now_ms}
    announced.update((each.command_id, each.deadline_ms) for each in due)
    schedule.save_state(conn, _state_name(channel), announced, now_ms)
    return about_commands(store, conn, due, lambda each: each.command_id, partial(_alert, settings))


def _due_proposals(settings: Settings, channel: str, now_ms: int, conn: Connection) -> list[ApprovalDeadline]:
    """Return the proposals for the next message, or none if it is not due yet."""
    zone = home_zone(settings)
    times_ms = {}
    for each in approval_deadlines(conn, settings.gateway.tenant, now_ms):
        due_ms = reminder_ms(each.requested_at_ms, each.deadline_ms, zone)
        if due_ms is not None and due_ms <= now_ms + BATCH_MS:
            times_ms[each] = due_ms
    if not times_ms:
        return []
    announced = _announced(conn, channel)
    new = [each for each in times_ms if announced.get(each.command_id) != each.deadline_ms]
    if all(times_ms[each] > now_ms for each in new):
        return []
    return new


def _state_name(channel: str) -> str:
    return f"expiry reminders for {channel}"


def _announced(conn: Connection, channel: str) -> dict[str, int]:
    """Return the deadlines by command. A new preview that moves the deadline gets a reminder of its own."""
    return schedule.load_state(conn, _state_name(channel))


def _alert(settings: Settings, conn: Connection, due: list[ApprovalDeadline]) -> Alert:
    zone = home_zone(settings)
    shown = due[:_SHOWN_MAX]
    lines = [f"The proposal {each.command_id} expires on {local_time(each.deadline_ms, zone)}." for each in shown]
    if len(due) > len(shown):
        lines.append(f"The other {len(due) - len(shown)} expire by {local_time(due[-1].deadline_ms, zone)}.")
    lines.append("Without an approval by then, the change is not made.")
    first_deadline = local_time(due[0].deadline_ms, zone)
    if len(due) == 1:
        summary = f"a proposal expires on {first_deadline}"
        labels = ["Approve or reject"]
    else:
        summary = f"{len(due)} proposals expire soon, the first on {first_deadline}"
        labels = [f"Approve or reject ({number} of {len(due)})" for number in range(1, len(shown) + 1)]
    titled = shown if settings.alerts.titles else []
    return Alert(
        kind=EXPIRING,
        summary=summary,
        lines=tuple(lines),
        pages=tuple((label, "approvals", each.command_id) for label, each in zip(labels, shown, strict=True)),
        changes=tuple(f"To approve: {describe_change(conn, each.command_id)}" for each in titled),
    )
