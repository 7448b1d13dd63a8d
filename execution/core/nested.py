"""Nested sagas: named runs of a command's steps that fail and are compensated as a unit.

Their steps are rows of the parent, so they share its lease, locks, approval and transactions, and no crash can separate
a child from its parent. The frozen plan lists them. Their state is derived from their steps and is not stored.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from execution.core.command import Command, SagaState, parse_params
from execution.core.states import State

PLAN_KEY: Final = "nested_sagas"


class OnFailure(StrEnum):
    """What the parent does after a failed child has been compensated."""

    FAIL = "fail"
    CONTINUE = "continue"
    ASK = "ask"


@dataclass(frozen=True, slots=True)
class NestedSaga:
    """A nested saga. `steps` are command types, including those of its own children."""

    name: str
    on_failure: OnFailure
    steps: frozenset[str]

    def rows(self, saga: SagaState) -> list[Command]:
        """Return its forward steps in order."""
        return [row for row in saga.members if row.command_type in self.steps]


def nested_sagas(saga: SagaState) -> list[NestedSaga]:
    """Return the nested sagas, each before those that it contains."""
    listed = parse_params(saga.root.params or "{}").get("plan", {}).get(PLAN_KEY, ())
    return [NestedSaga(c["name"], OnFailure(c["on_failure"]), frozenset(map(str.upper, c["steps"]))) for c in listed]


def failure_boundary(saga: SagaState, row: Command) -> NestedSaga | None:
    """Return the innermost child at which this step's failure stops, or None if it fails the whole command."""
    around = (child for child in reversed(nested_sagas(saga)) if row.command_type in child.steps)
    return next((child for child in around if child.on_failure is not OnFailure.FAIL), None)


def failed_nested_sagas(saga: SagaState) -> dict[NestedSaga, Command]:
    """Return each child that stopped a failure, with the step that failed. Its later steps were only skipped."""
    found: dict[NestedSaga, Command] = {}
    for row in saga.members:
        child = failure_boundary(saga, row) if row.state is State.FAILED else None
        if child is not None and not any(row.command_type in earlier.steps for earlier in found):
            found[child] = row
    return found


def failed_names(saga: SagaState) -> frozenset[str]:
    """Return the names of the children in `failed_nested_sagas` and of the children inside them."""
    failed = failed_nested_sagas(saga)
    every = nested_sagas(saga) if failed else []
    return frozenset(c.name for outer in failed for c in every[every.index(outer) :] if c.steps <= outer.steps)


def blocks_pivot(saga: SagaState, row: Command) -> bool:
    """Whether the row has failed and no nested saga contains that failure."""
    return row.state is State.FAILED and failure_boundary(saga, row) is None
