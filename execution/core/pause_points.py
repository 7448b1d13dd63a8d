"""Pauses an author's own saga after a step that a person names in advance.

An ordinary hold takes effect before whichever write comes next, which can be in the middle of a loop's item. A pause
point marks the later steps instead, in their `blockers` column, which only a root uses otherwise. The saga is HELD once
a marked step is next. Only steps that have not started are marked, so no marked step can be on its way to a fence.
"""

from typing import Final

from execution.core.command import Command, SagaState
from execution.core.states import CommandKind
from execution.core.unit_of_work import UnitOfWork

_MARK: Final = "PAUSE_POINT"


def is_marked(row: Command) -> bool:
    """Whether the step must not start until the saga is resumed."""
    return row.blockers == _MARK and not row.is_terminal


def has_pause_point(saga: SagaState) -> bool:
    """Whether the saga will pause, or has paused, after a named step."""
    return any(map(is_marked, saga.members))


def has_reached_pause_point(saga: SagaState) -> bool:
    """Whether a marked step is next."""
    unfinished = (row for row in saga.members if row.kind is CommandKind.STEP and not row.is_terminal)
    next_step = next(unfinished, None)
    return next_step is not None and is_marked(next_step)


def set_pause_point(draft: UnitOfWork, later_steps: list[Command]) -> None:
    """Mark these steps. An earlier pause point stays, because someone else may have set it."""
    for row in later_steps:
        draft.set(row.command_id, blockers=_MARK)


def clear_pause_point(draft: UnitOfWork) -> None:
    """Let the marked steps start."""
    for row in filter(is_marked, draft.saga.members):
        draft.set(row.command_id, blockers="")
