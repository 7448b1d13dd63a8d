"""Looks back at what an agent has read of a system."""

from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from sqlalchemy import ColumnElement, Connection, bindparam, func, literal_column, select

from execution.store.schema import READS
from execution.store.sql.statements import CompiledQuery

PAGE_READS: Final = 128
_IDS_AT_ONCE: Final = 500
_R: Final = READS.c
_SESSION: Final = func.coalesce(_R.session, literal_column("''"))
_OWN: Final = (_R.tenant == bindparam("tenant_"), _R.principal == bindparam("principal_"))
IS_SEEN: Final = _R.error_code.is_(None) & _R.export_until_ms.is_(None)
"""An agent sees neither the result of a failed read nor the rows of an export."""
_HAS_CONTENT: Final = _R.arguments.is_not(None) & _R.result.is_not(None) & IS_SEEN
_KEPT: Final = select(
    *(_R.command_id, _R.operation, _R.arguments, _R.result, _R.created_at_ms, _R.intent, _R.place, _R.scopes),
    _R.digests,
)
_COUNTS: Final = (
    *_OWN,
    _HAS_CONTENT | _R.digests.is_not(None),
    _R.intent == bindparam("system_"),
    _R.place == bindparam("place_"),
    _R.created_at_ms >= bindparam("since_"),
    _R.created_at_ms <= bindparam("until_"),
)
_COUNTS_PARAMETERS: Final = ("tenant_", "principal_", "system_", "place_", "since_", "until_", "session_")


def _page_query(of_sessions: ColumnElement[bool]) -> CompiledQuery:
    is_older = (_R.created_at_ms < bindparam("last_ms_")) | (_R.command_id < bindparam("last_id_"))
    page = _KEPT.where(*_COUNTS, of_sessions, is_older).order_by(_R.created_at_ms.desc(), _R.command_id.desc())
    return CompiledQuery(page.limit(PAGE_READS), *_COUNTS_PARAMETERS, "last_ms_", "last_id_")


_IS_OTHER_SESSION: Final = bindparam("session_") != _SESSION
_PAGE: Final = _page_query(bindparam("session_") == _SESSION)
_PAGE_OF_OTHERS: Final = _page_query(_IS_OTHER_SESSION)
_OTHER_SESSIONS: Final = CompiledQuery(
    select(_R.session, func.min(_R.created_at_ms), func.max(_R.created_at_ms))
    .where(*_COUNTS, _IS_OTHER_SESSION)
    .group_by(_R.session)
    .order_by(func.max(_R.created_at_ms).desc()),
    *_COUNTS_PARAMETERS,
)


class KeptRead(NamedTuple):
    """A read that has its arguments and its result, which may be the system's error, or else the digests of both."""

    command_id: str
    operation: str
    arguments: str | None
    result: str | None
    created_at_ms: int
    system: str
    place: str
    scopes: str
    digests: str | None


class Reader(NamedTuple):
    """An agent, and the period of its reads that count.

    Pages have only the reads of `session`, or with `is_excluded` those of all its other sessions.
    """

    tenant: str
    principal: str
    since_ms: int
    until_ms: int
    session: str = ""
    is_excluded: bool = False


def page_of_reads(conn: Connection, reader: Reader, system: str, place: str, after: KeptRead | None) -> list[KeptRead]:
    """Return the newest reads, or those that are older than the last one of the previous page."""
    until_ms = reader.until_ms if after is None else after.created_at_ms
    last = (until_ms + 1, "") if after is None else (after.created_at_ms, after.command_id)
    query = _PAGE_OF_OTHERS if reader.is_excluded else _PAGE
    period = (reader.since_ms, until_ms)
    rows = query.rows(conn, reader.tenant, reader.principal, system, place, *period, reader.session, *last)
    return [KeptRead(*row) for row in rows]


def other_sessions(conn: Connection, reader: Reader, system: str, place: str) -> list[Reader]:
    """Return a reader for each other session that has read the system in the period, the latest first."""
    period = (reader.since_ms, reader.until_ms)
    rows = _OTHER_SESSIONS.rows(conn, reader.tenant, reader.principal, system, place, *period, reader.session)
    return [Reader(reader.tenant, reader.principal, first, last, session or "") for session, first, last in rows]


def named_reads(conn: Connection, reader: Reader, command_ids: Sequence[str]) -> list[KeptRead]:
    """Return those of the reads that are the agent's, in any session, and have not expired, newest first."""
    named = _KEPT.where(*_OWN, _HAS_CONTENT, _R.command_id.in_(command_ids), _R.created_at_ms >= reader.since_ms)
    newest_first = named.order_by(_R.created_at_ms.desc(), _R.command_id.desc())
    return [KeptRead(*row) for row in conn.execute(newest_first, _parameters(reader))]


def reads_without_digests(conn: Connection, command_ids: Sequence[str]) -> set[str]:
    """Return those of the reads that have no digests, or no longer exist."""
    found = set(command_ids)
    for first in range(0, len(command_ids), _IDS_AT_ONCE):
        is_asked = _R.command_id.in_(command_ids[first : first + _IDS_AT_ONCE])
        found.difference_update(conn.scalars(select(_R.command_id).where(is_asked, _R.digests.is_not(None))))
    return found


def has_read(conn: Connection, reader: Reader, system: str | None) -> bool:
    """Whether the agent got a result in the period from this system, or from any."""
    found = select(_R.command_id).where(*_OWN, _R.created_at_ms.between(reader.since_ms, reader.until_ms))
    found = found.where(IS_SEEN, _R.completed_at_ms.is_not(None))
    if system is not None:
        found = found.where(_R.intent == system)
    return conn.scalar(found.limit(1), _parameters(reader)) is not None


def _parameters(reader: Reader) -> dict[str, Any]:
    return {"tenant_": reader.tenant, "principal_": reader.principal}
