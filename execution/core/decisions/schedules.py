"""Schedules that outlast the command's grant.

A grant lasts a week at most. If the token allows a later `publish_at`, the approval carries the authority from there
on. It must be given before the grant ends, and the signed subject states until when the remaining steps may run.
"""

from dataclasses import dataclass
from typing import Final

from execution.core.command import Approval, Command, SagaState, parse_params
from execution.core.states import CommandKind, State

PARAMETER: Final = "schedule"
RENEWS_UNTIL: Final = "renews_until_ms"
"""In the subject of a request that outlasts the grant without a schedule (see `execution.engine.approval.renewals`)."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LongSchedule:
    """`approve_by_ms` is the end of the grant, and `until_ms` the end of the authority that the approver signs."""

    approve_by_ms: int
    until_ms: int


def long_schedule_of(root: Command) -> LongSchedule | None:
    """Return the terms that admission stored, or None if the grant alone authorizes the command."""
    stored = parse_params(root.params or "{}").get(PARAMETER)
    return None if stored is None else LongSchedule(**stored)


def request_deadline_ms(saga: SagaState, approval: Approval) -> int:
    """Return when a pending approval request expires.

    Only the first approval is bound to the grant. If it is withdrawn or becomes void, it can be given again later.
    """
    schedule = long_schedule_of(saga.root)
    asking = (row for row in saga.members if row.command_id == approval.command_id)
    is_renewal = any(row.kind is not CommandKind.GATE or row.state is State.SUCCESS for row in asking)
    if schedule is None or is_renewal:
        return approval.expires_at_ms
    return min(approval.expires_at_ms, schedule.approve_by_ms)


def signed_renewal_ms(approval: Approval) -> int:
    """Return until when the approval's subject says that it renews the grant, or 0. No signature is checked."""
    if RENEWS_UNTIL not in approval.subject:
        return 0
    return int(parse_params(approval.subject).get(RENEWS_UNTIL, 0))
