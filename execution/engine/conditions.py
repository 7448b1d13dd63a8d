"""Decides whether a step with a condition runs. The decision is journaled before the step's first lookup or write."""

import json

from execution.core.command import CONDITION_FALSE
from execution.core.decisions.apply import apply_decision, record_message, step_of
from execution.core.decisions.decide import StepDecision
from execution.core.events import FactType
from execution.core.next_action import Next
from execution.core.outcomes import CannotTell, FailureClass
from execution.core.states import ReviewKind
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.engine.leased_saga import LeasedSaga
from execution.store.commands.journal import events_of_types


async def skip_unless_condition_holds(leased: LeasedSaga, command_id: str) -> Next | CannotTell | None:
    """Return None if the DISPATCHING step runs, and CannotTell if its condition should be tried again later.

    Otherwise skip the step or open a review, and return the saga's next action.
    """
    row = leased.saga.member(command_id)
    condition = step_of(leased.definition, leased.saga, row).condition
    assert condition is not None
    if await _has_held(leased, command_id):
        return None

    performer, context = leased.env.performer, leased.context(command_id)
    holds = await leased.with_heartbeat(performer.read(condition(performer.ports, context), context))
    if isinstance(holds, CannotTell):
        return await _open_review(leased, command_id, holds) if holds.hopeless else holds

    def journal_decision(draft: UnitOfWork) -> None:
        draft.note(
            command_id,
            FactType.CONDITION_DECIDED,
            {"runs": holds, "note": "the step runs" if holds else "the step is skipped"},
        )
        if not holds:
            skip = StepDecision(moves=(Trigger.SKIPPED,))
            apply_decision(draft, command_id, skip, leased.decision_context(draft.saga))
            draft.set(command_id, error_code=CONDITION_FALSE)

    following = await leased.commit(journal_decision, fold=not holds)
    return None if holds else following


async def _has_held(leased: LeasedSaga, command_id: str) -> bool:
    """A retry or another worker must not decide again, because the step may have written by then."""
    types = (FactType.CONDITION_DECIDED,)
    events = await leased.env.store.read(lambda conn: events_of_types(conn, command_id, types))
    return any(json.loads(event.body)["runs"] for event in events)


async def _open_review(leased: LeasedSaga, command_id: str, failure: CannotTell) -> Next:
    """Neither running the step nor skipping it is safe, whatever the step declares for a rejection."""
    decision = StepDecision(
        moves=(Trigger.NOT_APPLIED, Trigger.GIVEN_UP, Trigger.PERSON_NEEDED),
        failure=FailureClass.PERMANENT,
        code=failure.code,
        review=ReviewKind.PERMANENT_FAILURE,
    )

    def journal_review(draft: UnitOfWork) -> None:
        record_message(draft, command_id, failure)
        apply_decision(draft, command_id, decision, leased.decision_context(draft.saga))

    return await leased.commit(journal_review)
