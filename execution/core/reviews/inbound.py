"""Checks whether an inbound fact, such as a bounce, contradicts a command's recorded outcome.

A fact is only evidence: it changes no state and never counts as a receipt. A running command relies on its own lookups.
A fact that contradicts a finished command opens a review.
"""

from enum import StrEnum

from execution.core.command import Command, SagaState
from execution.core.states import TERMINAL, CompensationState, EffectClass, State


class ReportedOutcome(StrEnum):
    """Whether an inbound report says that an effect exists (mail delivered) or not (mail bounced)."""

    THERE = "there"
    GONE = "gone"


def reported_step(saga: SagaState, command_id: str, step: str = "") -> Command | None:
    """Return the row that a report refers to: the named step, or else the pivot."""
    if step:
        return next((row for row in saga.members if row.command_type == step), None)
    row = saga.member(command_id)
    if not row.is_root:
        return row
    return next((each for each in saga.members if each.effect_class is EffectClass.PIVOT), None)


def contradicts(saga: SagaState, row: Command, says: ReportedOutcome, *, replaced: bool) -> bool:
    """Whether the fact contradicts the outcome. `replaced`: a later command has overwritten the object."""
    expected = _expected_effect(saga, row, replaced=replaced)
    return expected is not None and says is not expected


def _expected_effect(saga: SagaState, row: Command, *, replaced: bool) -> ReportedOutcome | None:
    """Return the effect's expected state, or None if it is in flight or others may change it."""
    moved_on = replaced or (row.effect_class is EffectClass.COMPENSABLE and _is_past_pivot(saga))
    if row.state is State.SUCCESS:
        if row.compensation_state is CompensationState.DONE:
            return ReportedOutcome.GONE
        undoing = row.compensation_state is not CompensationState.NOT_NEEDED
        return None if undoing or moved_on else ReportedOutcome.THERE
    over = row.state in TERMINAL or (row.state is State.AUTHORIZED and saga.root.is_terminal)
    return ReportedOutcome.GONE if over and not moved_on else None


def _is_past_pivot(saga: SagaState) -> bool:
    """Whether the saga is past its pivot, which changes the objects that earlier steps prepared."""
    return any(row.effect_class is EffectClass.PIVOT and row.state is State.SUCCESS for row in saga.members)
