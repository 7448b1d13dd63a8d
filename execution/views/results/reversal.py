"""Finds how much of a command its undos have reversed."""

from typing import NamedTuple

from execution.core.calls.batches import has_left_some_for_later
from execution.core.command import Command
from execution.core.saga_outcome import command_outcome
from execution.core.states import State
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.undone import is_lost_undo, is_standing_undo, undos_of


class Reversal(NamedTuple):
    """`undo_id` is the undo that ran to its end. There is none while undos have only put back some rows or batches."""

    undo_id: str | None
    is_partial: bool


def reversal_of(conn: Connection, root: Command) -> Reversal | None:
    """Return None if no undo of the command is in effect."""
    undos = undos_of(conn, root) if root.state is State.SUCCESS else []
    finished = [each for each in undos if is_standing_undo(conn, each)]
    if finished:
        last = registry.load_saga(conn, finished[-1].command_id)
        is_partial = bool(command_outcome(last).incomplete_steps) or has_left_some_for_later(last)
        return Reversal(finished[0].command_id, is_partial)
    if any(each.state is State.SUCCESS and not is_lost_undo(conn, each) for each in undos):
        return Reversal(None, is_partial=True)
    return None
