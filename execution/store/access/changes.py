"""The audit trail of changes to people, passkeys and rights, and the access with which the next change is compared."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Final

from sqlalchemy import Connection, delete, func, insert, inspect, select

from execution.store.schema import ACCESS_CHANGES, KNOWN_ACCESS, REMOVED_PEOPLE
from execution.store.sql.statements import CompiledQuery

LOCKS: Final = ("access changes",)
"""Needed to compare and replace the known access."""
Access = dict[str, dict[str, str]]
"""The value of each setting, by subject."""
_CHANGE_COUNT: Final = select(func.count()).select_from(ACCESS_CHANGES).scalar_subquery()
_REMOVAL_COUNT: Final = select(func.count()).select_from(REMOVED_PEOPLE).scalar_subquery()
_COUNT: Final = CompiledQuery(select(_CHANGE_COUNT + _REMOVAL_COUNT))


@dataclass(frozen=True, slots=True, kw_only=True)
class AccessChange:
    """One change.

    by: who made it, such as `operator:ann`. action: its kind, such as `passkey add`. subject: the person, agent or
    section of the configuration that it is about. details: what changed, in words.
    """

    change_id: str
    by: str
    action: str
    subject: str
    details: str = ""
    reason: str = ""
    at_ms: int


def record(conn: Connection, change: AccessChange) -> None:
    """Add a change to the audit trail."""
    conn.execute(insert(ACCESS_CHANGES).values(asdict(change)))


def count(conn: Connection) -> int:
    """Return a number that rises with every change, and with a removal from before the audit trail. 0 means none."""
    row = _COUNT.first(conn)
    return 0 if row is None else int(row[0])


def has_table(conn: Connection) -> bool:
    """Return whether the journal has an audit trail."""
    return inspect(conn).has_table(ACCESS_CHANGES.name)


def is_recorded(conn: Connection, change_id: str) -> bool:
    """Return whether the audit trail has a change with this ID."""
    return conn.scalar(select(ACCESS_CHANGES.c.at_ms).where(ACCESS_CHANGES.c.change_id == change_id)) is not None


def recent(conn: Connection, limit: int) -> list[AccessChange]:
    """Return the latest changes, newest first."""
    newest = select(ACCESS_CHANGES).order_by(ACCESS_CHANGES.c.at_ms.desc(), ACCESS_CHANGES.c.change_id.desc())
    return [AccessChange(**row._mapping) for row in conn.execute(newest.limit(limit))]


def load_known(conn: Connection) -> Access:
    """Return the access that was last recorded. It is empty before the first record."""
    known: Access = {}
    for row in conn.execute(select(KNOWN_ACCESS)):
        known.setdefault(row.subject, {})[row.setting] = row.value
    return known


def known_at_ms(conn: Connection, subject: str) -> int:
    """Return when the subject's access was last recorded, or 0."""
    return conn.scalar(select(func.max(KNOWN_ACCESS.c.at_ms)).where(KNOWN_ACCESS.c.subject == subject)) or 0


def save_known(conn: Connection, subject: str, settings: Mapping[str, str], now_ms: int) -> None:
    """Replace a subject's settings. Without any, the subject is forgotten."""
    conn.execute(delete(KNOWN_ACCESS).where(KNOWN_ACCESS.c.subject == subject))
    for setting, value in settings.items():
        conn.execute(insert(KNOWN_ACCESS).values(subject=subject, setting=setting, value=value, at_ms=now_ms))
