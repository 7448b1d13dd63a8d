"""Writes whose outcome no lookup can settle, and that an operator has left unknown.

Such a write may have taken effect. If it is the pivot, the steps before it must therefore not be rolled back.
"""

import json
from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.calls.readings import STATE_UNCLEAR, WRITE_NOT_SHOWN
from execution.core.command import Command, Review, SagaState
from execution.core.states import CommandKind, EffectClass, ReviewKind, State, Verdict

INCONCLUSIVE_READINGS: Final = frozenset(
    {
        STATE_UNCLEAR,
        ErrorCode.STATE_CHANGED,
        ErrorCode.STATE_NOT_RECORDED,
        WRITE_NOT_SHOWN,
        ErrorCode.LOOKUP_NEEDS_RESULT,
    }
)
"""The codes of lookups that have read all that they can, and leave the decision to an operator."""
_NO_LOOKUP: Final = frozenset({"cannot_be_asked", "idempotency_key_expired", "resend_blocked"})
"""The codes with which a write that has no lookup goes to review."""


def no_lookup_can_settle(saga: SagaState, row: Command) -> bool:
    """Whether the step was approved as having no lookup, or its lookup has read all that it can."""
    if row.kind is not CommandKind.STEP:
        return False
    if row.error_code in INCONCLUSIVE_READINGS:
        return True
    approved_steps = json.loads(saga.approvals[-1].subject).get("steps", ()) if saga.approvals else ()
    for step in approved_steps:
        if isinstance(step, dict) and step.get("verified") is False and step["name"].upper() == row.command_type:
            return True
    return False


def abandoning_leaves_unknown(saga: SagaState, review: Review) -> bool:
    """Whether `abandon` closes this review without saying if its step has happened."""
    return review.kind is ReviewKind.OUTCOME_UNKNOWN and no_lookup_can_settle(saga, saga.member(review.command_id))


def steps_left_unknown(saga: SagaState) -> list[Command]:
    """Return the steps that an operator has abandoned although they may have taken effect."""
    steps = []
    for review in saga.reviews:
        is_abandoned = review.verdict == Verdict.ABANDON and review.closed_by != "remit"
        if not is_abandoned or not abandoning_leaves_unknown(saga, review):
            continue
        row = saga.member(review.command_id)
        if row.state is State.FAILED:
            steps.append(row)
    return steps


def is_rollback_left_unknown(saga: SagaState, row: Command) -> bool:
    """Whether the row is a compensation that an operator has abandoned although it may have taken effect."""
    if row.kind is not CommandKind.COMPENSATION or row.state is not State.FAILED:
        return False
    review = next((each for each in reversed(saga.reviews) if each.command_id == row.command_id), None)
    if review is None or review.kind is not ReviewKind.OUTCOME_UNKNOWN:
        return False
    return review.cause in _NO_LOOKUP or review.cause in INCONCLUSIVE_READINGS


def is_pivot_left_unknown(saga: SagaState) -> bool:
    """Whether the saga can go neither forward nor back."""
    return any(row.effect_class is EffectClass.PIVOT for row in steps_left_unknown(saga))


def rules_out_and_rolls_back(review: Review, verdict: str | None) -> bool:
    """Whether `compensate` means "it did not happen: roll back". In other reviews it removes duplicates."""
    return review.kind is ReviewKind.OUTCOME_UNKNOWN and verdict == Verdict.COMPENSATE
