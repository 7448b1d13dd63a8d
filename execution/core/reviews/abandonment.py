"""Decides what abandoning a step does. A review's promise and the ruling that carries it out both come from here."""

from enum import Enum, auto

from execution.core import nested
from execution.core.command import Review, SagaState
from execution.core.left_unknown import abandoning_leaves_unknown
from execution.core.states import EffectClass, Phase, State
from execution.core.stop_here import is_stopping


class Abandonment(Enum):
    """What becomes of the rest of the saga."""

    STOP = auto()
    """The pivot may have happened, or a person has stopped the saga, so it ends and nothing more is sent."""
    ROLL_BACK = auto()
    ROLL_BACK_NESTED = auto()
    """Only the step's nested saga is rolled back, and then its failure policy applies."""
    GO_ON = auto()


def abandonment_of(saga: SagaState, review: Review) -> Abandonment:
    """Return the effect of `abandon` on a review that is not about a compensation."""
    row = saga.member(review.command_id)
    if is_stopping(saga.root):
        return Abandonment.STOP
    is_in_review = row.state is State.NEEDS_REVIEW
    if row.effect_class is EffectClass.PIVOT and is_in_review:
        # With a lookup, the ruling is refused unless that shows the pivot to be absent.
        return Abandonment.STOP if abandoning_leaves_unknown(saga, review) else Abandonment.ROLL_BACK
    if saga.root.phase is not Phase.PRE_PIVOT:
        return Abandonment.GO_ON
    if is_in_review and saga.root.ending is None and nested.failure_boundary(saga, row) is not None:
        return Abandonment.ROLL_BACK_NESTED
    return Abandonment.ROLL_BACK
