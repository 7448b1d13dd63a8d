"""What a connector holds back from agents until a person decides.

A worker reports each item as a condition. The console records the decision on the audit trail, where workers find it.
"""

import hashlib
from typing import Final

from execution.store.access import changes
from execution.store.connection import Connection
from execution.store.fleet import conditions
from execution.store.fleet.conditions import ConditionReport

SOURCE_PREFIX: Final = "held "
LOCKS: Final = (*changes.LOCKS, *conditions.LOCKS)


def decision_on(conn: Connection, system: str, place: str, source: str) -> bool | None:
    """Return whether a person has allowed the item, or None if nobody has decided."""
    for is_allowed in (False, True):
        if changes.is_recorded(conn, _change_id(system, place, source, is_allowed)):
            return is_allowed
    return None


def record_decision(conn: Connection, report: ConditionReport, *, is_allowed: bool, by: str, now_ms: int) -> None:
    """Record the first decision about an item, and end its condition. It needs `LOCKS`."""
    key = (report.system, report.place, report.source)
    if decision_on(conn, *key) is None:
        change = changes.AccessChange(
            change_id=_change_id(*key, is_allowed),
            by=by,
            action="show to agents" if is_allowed else "keep from agents",
            subject=report.system,
            details=report.cause,
            at_ms=now_ms,
        )
        changes.record(conn, change)
    conditions.clear(conn, *key)


def _change_id(system: str, place: str, source: str, is_allowed: bool) -> str:
    digest = hashlib.sha256(f"{system} {place} {source} {is_allowed}".encode()).hexdigest()
    return f"act_{digest[:26].upper()}"
