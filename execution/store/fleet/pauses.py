"""Shares pauses of external systems between workers. A pause is advisory; the fence does not enforce it."""

from collections.abc import Mapping
from typing import Final

from sqlalchemy import Connection, bindparam, select, update

from execution.core.decisions.outage import Pause
from execution.store import schema
from execution.store.sql.statements import CompiledQuery, insert_new

_P: Final = schema.PAUSES.c
_IN_FORCE: Final = CompiledQuery(select(_P.system, _P.code, _P.until_ms).where(_P.until_ms > bindparam("now_")), "now_")


def record_pauses(conn: Connection, closed: Mapping[str, Pause]) -> None:
    """Remember each pause, unless a longer one is known."""
    for system, pause in sorted(closed.items()):
        values = {"code": pause.code, "until_ms": pause.until_ms}
        if not insert_new(conn, schema.PAUSES, {"system": system, **values}):
            shorter = update(schema.PAUSES).where(_P.system == system, _P.until_ms < pause.until_ms)
            conn.execute(shorter.values(**values))


def active_pauses(conn: Connection, now_ms: int) -> dict[str, Pause]:
    """Return the pauses that have not expired."""
    return {system: Pause(until_ms=until, code=code) for system, code, until in _IN_FORCE.rows(conn, now_ms)}
