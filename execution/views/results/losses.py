"""The status of a command whose write, or whose undo, its system has lost."""

from dataclasses import replace
from typing import Final

from execution.core.calls.batches import runs_in_batches
from execution.core.calls.losses import is_lost
from execution.core.command import SagaState
from execution.proposal import CommandView
from execution.store.commands import registry
from execution.store.connection import Connection

_CAUSE: Final = "probably in a restore or a failover"


def with_loss(conn: Connection, view: CommandView, saga: SagaState) -> CommandView:
    """Say what a lookup has found, in place of the success."""
    if is_lost(saga):
        part = "all or some of its batches" if runs_in_batches(saga) else "it"
        view = view.with_outcome(f"ran, but Remit found that {view.object_kind} has lost {part}, {_CAUSE}")
        if not (view.undoes or view.undone_by or runs_in_batches(saga)):
            view = view.with_notes("It can be proposed again.")
    elif view.undone_by and is_lost(registry.load_saga(conn, view.undone_by)):
        view = view.with_outcome(f"ran, and Remit found that {view.object_kind} has lost its undo, {_CAUSE}")
    else:
        return view
    answers = replace(view.answers, diverged=True)
    return replace(view, next_action="tell_user", verified=False, live=False, answers=answers)
