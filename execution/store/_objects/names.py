"""Finds IDs by prefix."""

from __future__ import annotations

from typing import Final

from sqlalchemy import Connection, select

from execution.store import schema
from execution.store._commands.registry import ROOTS, C

MATCHES_MAX: Final = 6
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
