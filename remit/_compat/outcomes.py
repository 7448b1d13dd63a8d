"""Questions about a saga's steps that released programs ask. `execution.core._saga_outcome` has the definitions."""

from __future__ import annotations

from execution.core import nested
from execution.core._saga_outcome import StepOutcome, command_outcome, step_outcome
from execution.core.command import Command, SagaState
from execution.core.states import State
from execution.views.presenter import Presenter


def is_partly_done(saga: SagaState) -> bool:
    """Whether the pivot of an author's own saga has succeeded, and another step has not."""
    return Presenter(saga).lacks_steps()


def missing_steps(saga: SagaState) -> list[Command]:
    """Return the steps that have not succeeded, except in nested sagas that the command continues without."""
    rows = (row for row in command_outcome(saga).incomplete_steps if row.state is not State.SUCCESS)
    return [row for row in rows if nested.failure_boundary(saga, row) is None]


def standing_steps(saga: SagaState) -> list[Command]:
    """Return the steps that have run and were not compensated."""
    return command_outcome(saga).steps_that_are(StepOutcome.STANDING)


def is_unconfirmed(saga: SagaState, row: Command) -> bool:
    """Whether the step's effect may or may not exist."""
    return step_outcome(saga, row).is_unconfirmed


def uncompensated_steps(saga: SagaState) -> tuple[str, ...]:
    """Return the uncompensated steps of a saga that did not succeed."""
    if saga.root.state is State.SUCCESS:
        return ()
    return tuple(row.command_type for row in standing_steps(saga))
