"""Holds an approved change until the time that its approver chose.

The signatures decide. While the change waits, the root's `not_before_ms` repeats their time, so that it is listed and
counted like a scheduled publication.
"""

from typing import Any, Final

from execution.core.command import Approval, SagaState, parse_params
from execution.core.decisions.apply import end_wait_for_run_time, void_approvals
from execution.core.definition import SagaDefinition
from execution.core.next_action import Wait
from execution.core.plans.groups import APPROVAL_SUFFIX
from execution.core.run_time import run_time_ms
from execution.core.states import AttemptSettlement, Blocker
from execution.core.unit_of_work import UnitOfWork

_TOO_EARLY: Final = "too_early"
_MISSED: Final = "run_time_missed"
_WROTE_NOTHING: Final = (AttemptSettlement.UNSENT, AttemptSettlement.REFUSED)


def run_time_problem(approval: Approval, saga: SagaState, definition: SagaDefinition[Any], now_ms: int) -> str | None:
    """Return why the chosen time does not let the change write now, or None."""
    run_at_ms = run_time_ms(approval)
    if run_at_ms is None:
        return None
    if now_ms < run_at_ms:
        return _TOO_EARLY
    if now_ms > run_at_ms + definition.max_lateness_s * 1000 and not _has_begun(approval, saga, run_at_ms):
        return _MISSED
    return None


def _has_begun(approval: Approval, saga: SagaState, run_at_ms: int) -> bool:
    """A plan or a change in batches that began on time may take as long as it needs."""
    if approval.approval_id.endswith(APPROVAL_SUFFIX):
        return True
    return any(each.fenced_at_ms >= run_at_ms and each.settlement not in _WROTE_NOTHING for each in saga.attempts)


def wait_for_run_time(draft: UnitOfWork, definition: SagaDefinition[Any], now_ms: int) -> Wait | None:
    """Return the wait of an approved change, or None if it may go on."""
    approval = draft.saga.approval_pending_or_given()
    if approval is None:
        return None
    problem = run_time_problem(approval, draft.saga, definition, now_ms)
    if problem == _TOO_EARLY:
        run_at_ms = run_time_ms(approval)
        if draft.root.not_before_ms is None:
            draft.set(draft.root.command_id, not_before_ms=run_at_ms)
        draft.unblock(Blocker.AWAITING_APPROVAL)
        draft.block(Blocker.SCHEDULED, {"until_ms": run_at_ms})
        return Wait(until_ms=run_at_ms)
    if problem == _MISSED:
        # What was approved for the night must not start in the next day's rush, so a person decides again.
        void_approvals(draft, _MISSED)
        return Wait(until_ms=now_ms)
    end_wait_for_run_time(draft, approval)
    return None


def missed_run_time_ms(saga: SagaState) -> int | None:
    """If approval is requested again because the chosen time was missed, return that time."""
    if len(saga.approvals) < 2 or saga.approvals[-2].reason != _MISSED:
        return None
    return run_time_ms(saga.approvals[-2])


def earlier_run_time_ms(saga: SagaState) -> int | None:
    """Return the time that was chosen for an earlier request, which a change and not a person has since voided."""
    *earlier, current = saga.approvals
    if run_time_ms(current) is not None:
        return None
    for approval in reversed(earlier):
        if approval.reason in (_MISSED, "withdrawn"):
            return None
        if chosen_ms := run_time_ms(approval):
            return chosen_ms
        if len(approval.given) >= parse_params(approval.subject).get("approvals", 1):
            return None  # everybody approved it without a time
    return None
