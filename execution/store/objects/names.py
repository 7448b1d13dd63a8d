"""Finds IDs by prefix or by trace."""

from typing import Final

from sqlalchemy import Connection, Text, literal_column, select

from execution.store import schema
from execution.store.commands.registry import ROOTS, C

MATCHES_MAX: Final = 6
_TRACED_MAX: Final = 10_000
_IDS: Final = {
    # Steps are left out: they are created with their command, so their IDs start like its ID.
    "cmd": select(C.command_id).where(ROOTS),
    "rev": select(schema.REVIEWS.c.review_id),
    "dec": select(schema.DECISIONS.c.decision_id),
}


def ids_starting_with(conn: Connection, kind: str, prefix: str) -> list[str]:
    """Return the first few IDs of a kind (cmd, rev or dec) that continue with `prefix`."""
    column, first = _IDS[kind].selected_columns[0], f"{kind}_{prefix}"
    wanted = _IDS[kind].where(column.between(first, first + "z" * 26))
    return list(conn.execute(wanted.order_by(column).limit(MATCHES_MAX)).scalars())


def commands_of_trace(conn: Connection, tenant: str, trace: str) -> list[str]:
    """Return the IDs of the commands that were proposed in a trace, oldest first.

    The calls of a plan and the steps after a publication have the trace of their command, and are left out.
    """
    has_trace = (C.trace_id.is_not(None), literal_column(schema._TRACE, Text) == trace)
    in_trace = select(C.command_id, C.correlation_id).where(ROOTS, C.tenant == tenant, *has_trace)
    proposed: list[str] = []
    origins: set[str] = set()
    for command_id, correlation_id in conn.execute(in_trace.order_by(C.created_at_ms, C.command_id).limit(_TRACED_MAX)):
        if correlation_id not in origins:
            proposed.append(command_id)
        origins |= {command_id, correlation_id}
    return proposed
