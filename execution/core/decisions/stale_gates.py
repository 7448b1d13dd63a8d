"""Handles gates that are still open although the pivot has happened, which occurs only after a restore.

Such a gate is given up and never counts as passed or approved. An approval also covers the recipients, so it is still
requested while a notification remains to be sent.
"""

from dataclasses import replace
from typing import Any, Final

from execution.core.command import Command, SagaState
from execution.core.definition import ApprovalGate, SagaDefinition
from execution.core.events import FactType
from execution.core.next_action import UNSTARTED, WAITING, DecisionContext, Reconcile, Wait, close_reviews, forward_rows
from execution.core.states import IN_DOUBT, ApprovalState, AttemptCause, Blocker, CommandKind, EffectClass, Phase, State
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork

OVERTAKEN: Final = "overtaken"
"""The reason recorded in the journal."""
_GIVES_UP: Final = {State.RUNNING: Trigger.REFUSED, State.NEEDS_REVIEW: Trigger.RULED_ABANDON}


def is_overtaken(root: Command, row: Command) -> bool:
    """Whether the row is a gate abandoned because the pivot was done. A refused gate has an error code instead."""
    after = root.phase in (Phase.POST_PIVOT, Phase.COMPLETED)
    return row.kind is CommandKind.GATE and row.state is State.FAILED and row.error_code is None and after


def pivot_done(saga: SagaState) -> bool:
    """Whether the pivot has succeeded."""
    return any(row.effect_class is EffectClass.PIVOT and row.state is State.SUCCESS for row in saga.members)


def _is_pivot_outcome_unknown(saga: SagaState) -> bool:
    pivots = (row for row in saga.members if row.effect_class is EffectClass.PIVOT)
    return saga.root.phase is Phase.POST_PIVOT and any(row.state in IN_DOUBT | WAITING for row in pivots)


def skip_unapproved_notifications(draft: UnitOfWork) -> None:
    """Give up the notifications that still wait for an approval after the pivot."""
    for row in forward_rows(draft.saga):
        if row.effect_class is EffectClass.IRREVERSIBLE and row.state in UNSTARTED:
            draft.move(row.command_id, Trigger.GIVEN_UP, {"reason": "nobody_is_told"})


def skip_overtaken_gate(
    draft: UnitOfWork, definition: SagaDefinition[Any], gate: Command, at: DecisionContext
) -> Wait | None:
    """Give up a gate that the pivot has overtaken, or wait while that is unknown. Return None if the gate must run."""
    if not pivot_done(draft.saga):
        return Wait(until_ms=None) if _is_pivot_outcome_unknown(draft.saga) else None
    asks = isinstance(definition.part(gate.command_type), ApprovalGate)
    messages = [row for row in forward_rows(draft.saga) if row.effect_class is EffectClass.IRREVERSIBLE]
    if asks and any(row.state in UNSTARTED for row in messages):
        return None
    if asks and not all(row.is_terminal for row in messages):
        return Wait(until_ms=None)
    _abandon_gate(draft, gate.command_id)
    return Wait(until_ms=at.now_ms)


def _abandon_gate(draft: UnitOfWork, command_id: str) -> None:
    for approval in draft.saga.approvals:
        if approval.command_id == command_id and approval.state is ApprovalState.PENDING:
            void = replace(approval, state=ApprovalState.VOID, decided_at_ms=draft.now_ms, reason=OVERTAKEN)
            draft.put_approval(void)
            draft.note(command_id, FactType.APPROVAL_VOIDED, {"approval_id": approval.approval_id, "reason": OVERTAKEN})
            draft.unblock(Blocker.AWAITING_APPROVAL)
    trigger = _GIVES_UP.get(draft.row(command_id).state, Trigger.GIVEN_UP)
    draft.move(command_id, trigger, {"reason": OVERTAKEN}, error_class=None, error_code=None, attempt_count=0)
    close_reviews(draft, command_id, OVERTAKEN)


def reconcile_pivot_first(draft: UnitOfWork, doubt: Reconcile, at: DecisionContext) -> Reconcile:
    """After a restore, reconcile the pivot first. Its result identifies objects that would otherwise look foreign."""
    forgotten = all(attempt.cause is AttemptCause.RECOVERY for attempt in draft.saga.attempts_of(doubt.command_id))
    for row in forward_rows(draft.saga) if forgotten else ():
        unseen = row.state in IN_DOUBT and row.look_count == 0 and (row.next_check_at_ms or 0) <= at.now_ms
        if row.effect_class is EffectClass.PIVOT and unseen:
            return Reconcile(command_id=row.command_id)
    return doubt
