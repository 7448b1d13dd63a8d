"""Moves a write from one batch to the next, and ends one that is stopped in between.

Between batches the saga is before its pivot again. So the next batch needs the whole fence, and whatever stops a
command that has sent nothing also stops this one. The batches that were made are not compensated: they have an undo.
"""

from dataclasses import replace
from typing import Final

from execution.core.attempt_evidence import landed_receipt
from execution.core.calls.batches import (
    STOPPED_EARLY,
    batches_in,
    last_batch_receipt,
    progress_in,
    recorded_progress,
    reported_progress,
    without_progress,
)
from execution.core.command import Attempt, SagaState
from execution.core.decisions.apply import _consume_approval, record_receipt, settle_attempt, void_approvals
from execution.core.decisions.recheck import recheck_finished_saga
from execution.core.next_action import UNSTARTED, DecisionContext, Next, clear_finished_blockers
from execution.core.outcomes import Landed, LookupResult, Receipt
from execution.core.retry import bounded_retry_after_s
from execution.core.states import AttemptCause, AttemptSettlement, EffectClass, Phase
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork

_OVERTAKEN: Final = "batch_made"


def record_batch(draft: UnitOfWork, attempt: Attempt, receipt: Receipt, *, late: bool = False) -> None:
    """Settle an attempt with a report of progress. Other attempts at a batch that is made can no longer take effect."""
    known = batches_in(last_batch_receipt(draft.saga))
    settle_attempt(draft, attempt, Landed(receipt=receipt), late=late)
    is_further = batches_in(last_batch_receipt(draft.saga)) > known
    for other in draft.saga.open_attempts(attempt.command_id) if is_further else ():
        code = other.code or _OVERTAKEN
        draft.put_attempt(replace(other, settlement=AttemptSettlement.QUIET, settled_at_ms=draft.now_ms, code=code))


def record_found_batch(draft: UnitOfWork, command_id: str, sighting: LookupResult | None) -> bool:
    """Record a batch whose response was lost, if the lookup has found one. Return whether it has."""
    receipt = reported_progress(sighting)
    unanswered = draft.saga.open_attempts(command_id)
    if receipt is None or not unanswered or not _is_further(draft.saga, receipt):
        return False
    # A restore's placeholder gets only what no real attempt explains, which `remit confirm-move` then reports.
    sent = [each for each in unanswered if each.cause is not AttemptCause.RECOVERY]
    is_next = batches_in(receipt) == batches_in(last_batch_receipt(draft.saga)) + 1
    record_batch(draft, sent[-1] if sent and is_next else unanswered[-1], receipt)
    return True


def _is_further(saga: SagaState, receipt: Receipt) -> bool:
    return batches_in(receipt) > batches_in(last_batch_receipt(saga))


def queue_next_batch(draft: UnitOfWork, command_id: str) -> None:
    """Queue the step again. Each batch has its own limits on attempts and crashes."""
    progress = recorded_progress(draft.saga)
    assert progress is not None
    draft.end_outage(command_id)
    draft.move(
        command_id,
        Trigger.BATCH_ENDED,
        attempt_count=0,
        claim_count=0,
        look_count=0,
        error_class=None,
        error_code=None,
        next_check_at_ms=None,
        next_retry_at_ms=draft.now_ms + int(bounded_retry_after_s(progress.wait_s) * 1000),
    )
    if not draft.saga.open_attempts(command_id) and landed_receipt(draft.saga, draft.row(command_id)) is None:
        draft.phase(Phase.PRE_PIVOT)


def end_after_some_batches(draft: UnitOfWork, at: DecisionContext) -> Next | None:
    """End an aborted saga as a success with gaps, like a plan that stops halfway. Return None if it changed nothing."""
    receipt = last_batch_receipt(draft.saga)
    progress = progress_in(receipt)
    if receipt is None or progress is None or not progress.done:
        return None
    root = draft.root
    step_id = next(row.command_id for row in draft.saga.members if row.effect_class is EffectClass.PIVOT)
    cause = root.error_code or root.ending
    for row in draft.saga.members:  # after a restore, that can include the approval's gate
        if row.state in UNSTARTED:
            draft.move(row.command_id, Trigger.GIVEN_UP, {"reason": root.ending})
    record_receipt(draft, step_id, without_progress(receipt), verified=True)
    draft.move(step_id, Trigger.STOPPED_EARLY, {"code": cause}, error_code=cause, next_retry_at_ms=None)
    _consume_approval(draft, step_id)
    void_approvals(draft, STOPPED_EARLY)
    body = {"code": STOPPED_EARLY}
    draft.move(root.command_id, Trigger.SUCCEEDED, body, ending="completed_with_gaps", error_code=STOPPED_EARLY)
    draft.phase(Phase.COMPLETED)
    clear_finished_blockers(draft)
    return recheck_finished_saga(draft, at)
