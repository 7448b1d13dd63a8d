"""Emergency approvals, which stay open until a colleague has reviewed them."""

from dataclasses import asdict, dataclass
from typing import Final

from sqlalchemy import ColumnElement, insert, select, update

from execution.store.connection import Connection
from execution.store.schema import EMERGENCY_APPROVALS as _TABLE

LOCKS: Final = ("emergency approvals",)


@dataclass(frozen=True, slots=True, kw_only=True)
class EmergencyApproval:
    """A person's approval of their own command. `person` and `reviewed_by` are names without a prefix."""

    emergency_id: str
    root_id: str
    person: str
    reason: str
    at_ms: int
    is_alerted: bool = False
    reviewed_by: str | None = None
    reviewed_at_ms: int | None = None


def add(conn: Connection, emergency: EmergencyApproval) -> None:
    """Record an emergency approval."""
    conn.execute(insert(_TABLE).values(asdict(emergency)))


def unreviewed(conn: Connection) -> list[EmergencyApproval]:
    """Return those that wait for a colleague, oldest first."""
    return _load(conn, _TABLE.c.reviewed_by.is_(None))


def of_command(conn: Connection, root_id: str) -> list[EmergencyApproval]:
    """Return those of one command, oldest first."""
    return _load(conn, _TABLE.c.root_id == root_id)


def unalerted(conn: Connection) -> list[EmergencyApproval]:
    """Return those for which no alert was sent, oldest first."""
    return _load(conn, ~_TABLE.c.is_alerted)


def claim_unalerted(conn: Connection) -> list[EmergencyApproval]:
    """Like `unalerted`, and record that an alert is sent. Needs `LOCKS`."""
    found = unalerted(conn)
    claimed = _TABLE.c.emergency_id.in_([each.emergency_id for each in found])
    conn.execute(update(_TABLE).where(claimed).values(is_alerted=True))
    return found


def mark_reviewed(conn: Connection, emergency_id: str, by: str, now_ms: int) -> bool:
    """Record the review. Return False if someone else was first."""
    wanted = update(_TABLE).where(_TABLE.c.emergency_id == emergency_id, _TABLE.c.reviewed_by.is_(None))
    return conn.execute(wanted.values(reviewed_by=by, reviewed_at_ms=now_ms)).rowcount == 1


def _load(conn: Connection, condition: ColumnElement[bool]) -> list[EmergencyApproval]:
    wanted = select(_TABLE).where(condition).order_by(_TABLE.c.at_ms, _TABLE.c.emergency_id)
    return [EmergencyApproval(**row._mapping) for row in conn.execute(wanted)]
