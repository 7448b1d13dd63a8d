"""Gates that their saga's pivot has overtaken: what they were to judge before it happened has happened.

Only a journal that went back knows a pivot as done and a gate before it as open. The pivot is not sent again, so nobody
is asked about it; the gate is given up, and never counts as passed or as anybody's yes. An approval also says who is
told: while a message may still be sent, its question stands.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any, Final

from execution.core.command import Command, Saga
from execution.core.definition import ApprovalGate, SagaDefinition
from execution.core.events import Fact
from execution.core.next_action import UNSTARTED, WAITING, DecisionContext, Reconcile, Wait, close_reviews, forward_rows
from execution.core.states import IN_DOUBT, ApprovalState, Blocker, Cause, EffectClass, Kind, Phase, State
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork

OVERTAKEN: Final = "overtaken"
"""The reason under which the journal has it."""
_GIVES_UP: Final = {State.RUNNING: Trigger.REFUSED, State.NEEDS_REVIEW: Trigger.RULED_ABANDON}


def is_overtaken(root: Command, row: Command) -> bool:
    """Whether that row is a gate that was given up because the pivot was done. A refusal has a code."""
    after = root.phase in (Phase.POST_PIVOT, Phase.COMPLETED)
    return row.kind is Kind.GATE and row.state is State.FAILED and row.error_code is None and after


def pivot_done(saga: Saga) -> bool:
    """Whether the pivot has succeeded."""
    return any(row.effect_class is EffectClass.PIVOT and row.state is State.SUCCESS for row in saga.members)


def _pivot_in_question(saga: Saga) -> bool:
    pivots = (row for row in saga.members if row.effect_class is EffectClass.PIVOT)
    return saga.root.phase is Phase.POST_PIVOT and any(row.state in IN_DOUBT | WAITING for row in pivots)


def tell_nobody(draft: UnitOfWork) -> None:
    """The messages that a yes was still wanted for, after the pivot, are given up."""
    for row in forward_rows(draft.saga):
        if row.effect_class is EffectClass.IRREVERSIBLE and row.state in UNSTARTED:
            draft.move(row.command_id, Trigger.GIVEN_UP, {"reason": "nobody_is_told"})


def pass_over(draft: UnitOfWork, definition: SagaDefinition[Any], gate: Command, at: DecisionContext) -> Wait | None:
    """Give up an unfinished gate that the pivot has overtaken; None when it is still to be passed. While nobody knows
    whether the pivot has happened, there is nothing to judge."""
    if not pivot_done(draft.saga):
        return Wait(until_ms=None) if _pivot_in_question(draft.saga) else None
    asks = isinstance(definition.part(gate.command_type), ApprovalGate)
    messages = [row for row in forward_rows(draft.saga) if row.effect_class is EffectClass.IRREVERSIBLE]
    if asks and any(row.state in UNSTARTED for row in messages):
        return None
    if asks and not all(row.is_terminal for row in messages):
        return Wait(until_ms=None)
    _give_up(draft, gate.command_id)
    return Wait(until_ms=at.now_ms)


def _give_up(draft: UnitOfWork, command_id: str) -> None:
    for approval in draft.saga.approvals:
        if approval.command_id == command_id and approval.state is ApprovalState.PENDING:
            void = replace(approval, state=ApprovalState.VOID, decided_at_ms=draft.now_ms, reason=OVERTAKEN)
            draft.put_approval(void)
            draft.note(command_id, Fact.APPROVAL_VOIDED, {"approval_id": approval.approval_id, "reason": OVERTAKEN})
            draft.unblock(Blocker.AWAITING_APPROVAL)
    trigger = _GIVES_UP.get(draft.row(command_id).state, Trigger.GIVEN_UP)
    draft.move(command_id, trigger, {"reason": OVERTAKEN}, error_class=None, error_code=None, attempt_count=0)
    close_reviews(draft, command_id, OVERTAKEN)


def pivot_first(draft: UnitOfWork, doubt: Reconcile, at: DecisionContext) -> Reconcile:
    """Before a doubt about something that the journal knows no attempt of, the pivot is looked at, once: what is public
    tells whose it is, and would else be called somebody else's."""
    forgotten = all(attempt.cause is Cause.RECOVERY for attempt in draft.saga.attempts_of(doubt.command_id))
    for row in forward_rows(draft.saga) if forgotten else ():
        unseen = row.state in IN_DOUBT and row.look_count == 0 and (row.next_check_at_ms or 0) <= at.now_ms
        if row.effect_class is EffectClass.PIVOT and unseen:
            return Reconcile(command_id=row.command_id)
    return doubt
