"""Queries about commands that were stopped after their pivot, by a person or because it landed late."""

from execution.core.calls.late_pivots import has_pivot_landed_late
from execution.core.command import Command, SagaState
from execution.core.saga_outcome import StepOutcome, command_outcome
from execution.core.states import State
from execution.core.stop_here import was_stopped_here
from execution.store.commands import registry
from execution.store.connection import Connection


def stopped_original(conn: Connection, root: Command) -> SagaState | None:
    """Return the stopped command that this one repeats, also if repeats without effect came between them."""
    earlier = registry.find(conn, root.repeat_of) if root.repeat_of else None
    while earlier is not None and earlier.state is not State.SUCCESS:
        earlier = registry.find(conn, earlier.repeat_of) if earlier.repeat_of else None
    if earlier is None or earlier.error_code is None:
        return None
    saga = registry.load_saga(conn, earlier.command_id)
    return saga if was_stopped_here(saga) or has_pivot_landed_late(saga.root) else None


def repeated_steps(conn: Connection, repeat: SagaState) -> tuple[str, ...]:
    """Return the steps of a repeat that took effect in its stopped original, or may have."""
    original = stopped_original(conn, repeat.root)
    if original is None:
        return ()
    done = command_outcome(original).steps_that_are(StepOutcome.STANDING, StepOutcome.UNKNOWN)
    return tuple(row.command_type for row in done if repeat.find_part(row.command_type))
