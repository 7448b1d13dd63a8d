"""Stores what is wrong with each system, for the processes that cannot contact it. A working system has no row.

Writers need `LOCKS`.
"""

from dataclasses import asdict, dataclass, replace
from typing import Final

from sqlalchemy import ColumnElement, and_, delete, insert, select

from execution.store.connection import Connection
from execution.store.schema import SYSTEM_CONDITIONS

LOCKS: Final = ("server checks",)
CONTACT: Final = "contact"
"""The source of what checks and calls have seen. Any other source is a job that reports on a usable system."""
_COLUMNS: Final = SYSTEM_CONDITIONS.c


@dataclass(frozen=True, slots=True, kw_only=True)
class ConditionReport:
    """What one source has found wrong with a system.

    Attributes:
        cause: Sentences in the words of Remit or the connector.
        fix: What a person should do. Empty if waiting is enough.
        message: The system's own explanation, without secrets. It is untrusted, so agents and alerts do not get it.
    """

    system: str
    place: str
    source: str
    code: str
    cause: str
    fix: str
    message: str = ""
    since_ms: int

    def says_same_as(self, other: ConditionReport | None) -> bool:
        """Whether the reports differ at most in their time."""
        return other is not None and replace(self, since_ms=other.since_ms) == other


def load_all(conn: Connection) -> list[ConditionReport]:
    """Return all reports, oldest first."""
    query = select(SYSTEM_CONDITIONS).order_by(_COLUMNS.since_ms, _COLUMNS.source)
    return [ConditionReport(**row._mapping) for row in conn.execute(query)]


def find(conn: Connection, system: str, place: str, source: str = CONTACT) -> ConditionReport | None:
    """Return one source's report."""
    row = conn.execute(select(SYSTEM_CONDITIONS).where(_has_key(system, place, source))).first()
    return None if row is None else ConditionReport(**row._mapping)


def save(conn: Connection, report: ConditionReport) -> None:
    """Replace the source's report. The earlier start is kept, because the system has not worked in between."""
    if earlier := find(conn, report.system, report.place, report.source):
        report = replace(report, since_ms=min(earlier.since_ms, report.since_ms))
        clear(conn, report.system, report.place, report.source)
    conn.execute(insert(SYSTEM_CONDITIONS).values(asdict(report)))


def clear(conn: Connection, system: str, place: str, source: str = CONTACT) -> None:
    """Delete one source's report."""
    conn.execute(delete(SYSTEM_CONDITIONS).where(_has_key(system, place, source)))


def _has_key(system: str, place: str, source: str) -> ColumnElement[bool]:
    return and_(_COLUMNS.system == system, _COLUMNS.place == place, _COLUMNS.source == source)
