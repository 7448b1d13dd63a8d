"""Finds IDs by prefix, and commands by the object they are about."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from sqlalchemy import Connection, select

from execution.core.command import Command
from execution.store import registry, schema
from execution.store.registry import ROOTS, C

MATCHES_MAX: Final = 6
_IDS: Final = {
    # Steps are left out: they are created with their command, so their IDs start like its ID.
    "cmd": select(C.command_id).where(ROOTS),
    "rev": select(schema.REVIEWS.c.review_id),
    "dec": select(schema.DECISIONS.c.decision_id),
}


def starting_with(conn: Connection, kind: str, prefix: str) -> list[str]:
    """Return the first few IDs of a kind (cmd, rev or dec) that continue with `prefix`."""
    column, first = _IDS[kind].selected_columns[0], f"{kind}_{prefix}"
    wanted = _IDS[kind].where(column.between(first, first + "z" * 26))
    return list(conn.execute(wanted.order_by(column).limit(MATCHES_MAX)).scalars())


def histories(conn: Connection, tenant: str, workflow_ids: Collection[str]) -> list[tuple[Command, ...]]:
    """Return the recent commands, newest first, of each workflow that has any."""
    pages = (registry.page(conn, registry.Filter(tenant=tenant, workflow_id=each))[0] for each in workflow_ids)
    return [page for page in pages if page]
