"""The manual tasks that remain after a saga ends, selected from its definition by how it ended."""

from __future__ import annotations

from execution.core._decisions.stale_gates import is_overtaken
from execution.core._left_unknown import steps_left_unknown
from execution.core.command import SagaState
from execution.core.definition import SagaDefinition
from execution.core.follow_up import FollowUp, SagaEnding
from execution.core.states import CommandKind, CompensationState, EffectClass, State
from execution.ports import Ports


def follow_ups(saga: SagaState, definition: SagaDefinition[Ports] | None) -> tuple[FollowUp, ...]:
    """Return the manual tasks of a finished saga."""
    if definition is None or not saga.root.is_terminal:
        return ()
    ending = _saga_ending(saga)
    return tuple(duty for duty in definition.follow_ups if ending in duty.after)


def uncompensated_steps(saga: SagaState) -> tuple[str, ...]:
    """Return the uncompensated steps of a saga that did not succeed."""
    if saga.root.state is State.SUCCESS:
        return ()
    return tuple(
        row.command_type
        for row in saga.members
        if row.compensates is None
        and row.kind is CommandKind.STEP
        and row.state is State.SUCCESS
        and not row.is_skipped
        and row.compensation_state is not CompensationState.DONE
    )


def _saga_ending(saga: SagaState) -> SagaEnding:
    if saga.root.state is not State.SUCCESS:
        may_remain = any(row.effect_class is EffectClass.COMPENSABLE for row in steps_left_unknown(saga))
        return SagaEnding.REMAINS if may_remain or uncompensated_steps(saga) else SagaEnding.NOTHING
    forward = [row for row in saga.members if row.compensates is None and not is_overtaken(saga.root, row)]
    return SagaEnding.GAPS if any(row.state is State.FAILED for row in forward) else SagaEnding.DONE
