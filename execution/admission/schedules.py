"""Admission checks for `publish_at`, and for proposals that would cancel an approved schedule."""

from typing import Final

from execution.admission.new_saga import PlannedProposal, grant_until_ms, long_schedule
from execution.core.command import Command
from execution.core.decisions.schedules import long_schedule_of
from execution.core.states import ApprovalState
from execution.core.windows import ActiveFreeze
from execution.proposal import IntakeRefused
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.text.timestamps import format_timestamp

SCHEDULES_MAX: Final = 400
"""Approved schedules per agent. They do not count against a token's open commands."""


def check_schedule(incoming: PlannedProposal, now_ms: int) -> ActiveFreeze | None:
    """Refuse a schedule that cannot be met. Return the freeze window that would delay the command, if any."""
    scheduled, schedule = incoming.plan.not_before_ms or 0, long_schedule(incoming, now_ms)
    until = grant_until_ms(incoming, now_ms) if schedule is None else schedule.until_ms
    if scheduled > until:
        raise IntakeRefused("schedule_beyond_grant", field="publish_at", detail=_too_far_ahead_message(incoming, until))
    if scheduled and incoming.windows.add_unfrozen_time(scheduled, incoming.intent.definition.max_lateness_s) < now_ms:
        detail = f"`publish_at` is in the past; it is now {format_timestamp(now_ms)}. Use a later time, or remove it."
        raise IntakeRefused("schedule_missed", field="publish_at", detail=detail)
    closed = incoming.windows.active_freeze(max(now_ms, scheduled))
    if closed is not None and closed.until_ms >= until:
        raise IntakeRefused("window_beyond_grant", retryable=True, retry_after_s=(closed.until_ms - now_ms) / 1000)
    return closed


def _too_far_ahead_message(incoming: PlannedProposal, grant_ms: int) -> str:
    latest_ms = (incoming.proposer.schedule_until_s or 0) * 1000
    if latest_ms > grant_ms:
        return (
            f"`publish_at` must be before {format_timestamp(latest_ms)}. "
            "Use an earlier time, or propose it closer to the date."
        )
    return (
        f"`publish_at` must be before {format_timestamp(grant_ms)}, when this token's authorization ends. "
        "To schedule up to a year ahead, ask the user for a new token that is issued without `--effects`."
    )


def check_approved_schedules(conn: Connection, incoming: PlannedProposal, superseded: tuple[Command, ...]) -> None:
    """Refuse an agent's proposal that cancels an approved schedule by accident, or adds one too many."""
    proposer = incoming.proposer
    if proposer.operator:
        return
    if not incoming.proposal.arguments.get("replace_scheduled"):
        for root in superseded:
            _check_not_cancelled(conn, root, incoming.plan.not_before_ms)
    if incoming.plan.not_before_ms and proposer.schedule_until_s and not superseded:
        wanted = registry.RootFilter(
            tenant=proposer.tenant, principal=proposer.principal, unfinished=True, scheduled=True
        )
        if len(registry.page_of_roots(conn, wanted, limit=SCHEDULES_MAX)[0]) >= SCHEDULES_MAX:
            raise IntakeRefused("too_many_schedules", field="publish_at", limit=SCHEDULES_MAX)


def _check_not_cancelled(conn: Connection, root: Command, proposed_ms: int | None) -> None:
    """A version for the same time is a correction of the scheduled one, so it needs no confirmation."""
    schedule, scheduled_ms = long_schedule_of(root), root.not_before_ms or 0
    if schedule is None or scheduled_ms <= schedule.approve_by_ms or scheduled_ms == proposed_ms:
        return
    if any(each.state is ApprovalState.APPROVED for each in registry.load_saga(conn, root.command_id).approvals):
        detail = (
            f"Version {root.object_version} is approved and scheduled for {format_timestamp(scheduled_ms)}. "
            "This proposal would cancel it. If the user wants that, add `replace_scheduled: true`."
        )
        raise IntakeRefused("would_cancel_schedule", field="replace_scheduled", detail=detail)
