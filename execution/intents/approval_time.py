"""Finds when a step was approved, if that approval has lapsed since the step's first attempt."""

from execution.core.events import FactType
from execution.store.commands import journal, registry
from execution.store.connection import Connection


def approval_time_ms(root_id: str, first_attempt_at_ms: int, conn: Connection) -> int | None:
    """A void approval has the time at which it was voided, so only the journal's events still tell."""
    gates = {approval.command_id for approval in registry.load_saga(conn, root_id).approvals}
    times = [event.at_ms for gate in gates for event in journal.events_of_types(conn, gate, (FactType.APPROVED,))]
    earlier = [at_ms for at_ms in times if at_ms <= first_attempt_at_ms]
    return max(earlier) if earlier else min(times, default=None)  # clocks can differ
