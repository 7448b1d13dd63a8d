"""Applies this worker's size limits when an approval is requested, and again before the write."""

import json
import logging
from collections.abc import Collection, Mapping
from typing import Any, Final

from execution.core.calls.attachments import full_subject, unsealed_plan
from execution.core.command import Approval
from execution.core.decisions.apply import gate_of
from execution.core.decisions.stale_approvals import is_untouched
from execution.core.outcomes import Receipt
from execution.core.plans.groups import Reversibility
from execution.core.root_kinds import Kind, Role
from execution.core.states import ApprovalState
from execution.core.unit_of_work import CommitUnit
from execution.engine.hooks import Guard
from execution.engine.leased_saga import LeasedSaga
from execution.policy.people import is_built_in, system_of
from execution.policy.size_limits import (
    REASON_FIELD,
    CallSize,
    limited_deletions,
    measure_call,
    why_too_many_today,
    why_two_approvers,
)
from execution.store.approvals.deletions import DELETIONS_FIELD, approved_by_one
from execution.store.connection import Connection
from execution.store.errors import FenceRefusalReason, FenceRefused

DAY_MS: Final = 86_400_000
_OVERTAKING_MS: Final = 3_600_000
"""This is far longer than a commit takes, or than the clocks of two machines differ."""
_LOG: Final = logging.getLogger("remit.approvers")


async def size_fields(
    drive: LeasedSaga, subject: Mapping[str, Any] | None, given: Approval | None = None
) -> dict[str, Any]:
    """Return what the limits add to an approval's subject: why it needs two people, and how much it deletes.

    `given` is the approval, if the command has it already.
    """
    root = drive.saga.root
    limits = drive.env.size_limits()
    composite = drive.env.hooks.composite
    if not limits or is_built_in(root.command_type) or root.role is Role.ROLLBACK:
        return {}
    is_plan = root.saga_kind is Kind.PLAN
    calls = await composite.measure(drive, subject or {}) if is_plan else [_measure_command(drive, subject)]
    reason = why_two_approvers(limits, calls, is_plan=is_plan)
    deletions = {}
    if root.plan_id is None:
        deletions = limited_deletions(limits, calls)
    elif reason is None:  # a call needs two if its plan does, and the plan's approval has counted its deletions
        reason = why_two_approvers(limits, await composite.measure_running(drive.env, root.plan_id), is_plan=True)
    if deletions and reason is None:
        reason = why_too_many_today(limits, deletions, await _earlier_deletions(drive, given))
    fields = {REASON_FIELD: reason, DELETIONS_FIELD: deletions}
    return {name: value for name, value in fields.items() if value}


async def _earlier_deletions(drive: LeasedSaga, given: Approval | None) -> list[Mapping[str, int]]:
    """Later approvals do not count. Otherwise two of them would void each other, and a long write could be stopped."""
    before = given if given and given.decided_at_ms is not None else None
    end_ms = (before and before.decided_at_ms) or drive.env.clock.now_ms()
    root = drive.saga.root
    return await drive.env.store.read_for_fence(lambda conn: approved_by_one(conn, root, end_ms - DAY_MS, before))


async def lacks_second_approver(drive: LeasedSaga, approval: Approval) -> bool:
    """Whether one person or a rule gave an approval that needs two people. `approval_problem` verifies who signed."""
    if len(approval.given) >= 2 or not drive.env.size_limits():
        return False
    try:
        subject = full_subject(drive.saga, approval)
    except ValueError:  # it was altered in the journal, so nothing is known about its size
        subject = None
    return REASON_FIELD in await size_fields(drive, subject, approval)


async def check_second_approver(drive: LeasedSaga, command_id: str) -> None:
    """Raise FenceRefused if the step's approval needs two people, whatever number its signed text asks for."""
    row = drive.saga.member(command_id)
    given = next((each for each in reversed(drive.saga.approvals) if each.state is ApprovalState.APPROVED), None)
    if given is None or row.compensates is not None or gate_of(drive.definition, row.command_type) is None:
        return
    if await lacks_second_approver(drive, given):
        _LOG.warning("approval %s of %s is invalid: too_few", given.approval_id, given.root_id)
        raise FenceRefused(FenceRefusalReason.APPROVAL_INVALID, ("too_few",))


def with_deletion_limit(
    drive: LeasedSaga, other: Guard | None, locks: Collection[str]
) -> tuple[Guard | None, Collection[str]]:
    """Extend the guard and the locks of the commit with which a command or a plan begins to write.

    An approval gets its time before its commit, so a later one may have begun to write without seeing it. The guard
    counts those too, and raises FenceRefused.
    """
    root = drive.saga.root
    limits = drive.env.size_limits()
    given = drive.saga.approval_pending_or_given()
    if not limits or given is None or given.decided_at_ms is None or len(given.given) >= 2:
        return other, locks
    own = json.loads(given.subject).get(DELETIONS_FIELD)
    if not own or not is_untouched(drive.saga):
        return other, locks
    since_ms = given.decided_at_ms - DAY_MS

    def guard(conn: Connection, unit: CommitUnit) -> None:
        if other is not None:
            other(conn, unit)
        if why_too_many_today(limits, own, approved_by_one(conn, root, since_ms, given, _OVERTAKING_MS)):
            raise FenceRefused(FenceRefusalReason.APPROVAL_INVALID, ("too_few",))

    return guard, (*locks, f"deletions:{root.tenant}/{root.principal}")


def _measure_command(drive: LeasedSaga, subject: Mapping[str, Any] | None) -> CallSize:
    root = drive.saga.root
    system = system_of(root.command_type, root.site)
    if subject is None:
        return unmeasured(system)
    results = subject.get("facts", {})
    receipts = {gate: Receipt(resource_id="", data=result["data"]) for gate, result in results.items()}
    is_undo, support = root.is_undo, drive.env.catalog.intents[drive.definition.intent].undo
    outlook = None if is_undo or support is None else support.outlook(unsealed_plan(drive.saga), receipts)
    is_final = outlook is None or outlook.kind == Reversibility.FINAL
    return measure_call(system, results, is_final=is_final, is_undo=is_undo)


def unmeasured(system: str) -> CallSize:
    """A call whose preview is missing exceeds every limit."""
    return CallSize(system=system, is_uncounted=True, may_delete=True, is_final=True)
