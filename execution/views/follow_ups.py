"""The manual tasks that remain after a saga ends, selected from its definition by how it ended."""

from execution.core.command import SagaState
from execution.core.definition import SagaDefinition
from execution.core.follow_up import FollowUp, SagaEnding
from execution.core.saga_outcome import Extent, StepOutcome, command_outcome
from execution.core.states import EffectClass, State
from execution.ports import Ports


def follow_ups(saga: SagaState, definition: SagaDefinition[Ports] | None) -> tuple[FollowUp, ...]:
    """Return the manual tasks of a finished saga."""
    if definition is None or not saga.root.is_terminal:
        return ()
    ending = _saga_ending(saga)
    return tuple(duty for duty in definition.follow_ups if ending in duty.after)


def _saga_ending(saga: SagaState) -> SagaEnding:
    outcome = command_outcome(saga)
    if saga.root.state is State.SUCCESS:
        return SagaEnding.GAPS if outcome.extent is Extent.PARTIAL else SagaEnding.DONE
    left = outcome.steps_that_are(StepOutcome.STANDING, StepOutcome.UNKNOWN)
    has_preparation = any(row.effect_class is not EffectClass.PIVOT for row in left)
    return SagaEnding.REMAINS if has_preparation else SagaEnding.NOTHING
