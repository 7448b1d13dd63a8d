"""An index from the names of changed objects to the commands that wrote them.

`entry` holds the hash of a name followed by a `Write.position`, so the newest writes of a name are one range of the
primary key. `document` refers to the command's erasable document, so erasure finds its entries.
"""

import hashlib
from collections.abc import Collection, Sequence
from functools import cache
from typing import Final, NamedTuple

from sqlalchemy import BigInteger, Connection, bindparam, func, insert, literal, literal_column, or_, select

from execution.store import schema
from execution.store.commands import artifacts, attachments
from execution.store.commands.registry import ROOTS, C, PageCursor
from execution.store.sql.statements import CompiledQuery, fetch_each, insert_missing

LOCKS: Final = ("name index",)
NEWEST: Final = "~"
"""Sorts after every position."""
_ENTRY: Final = schema.NAME_INDEX.c
_ATTEMPT: Final = schema.ATTEMPTS.c


class Write(NamedTuple):
    """A command, and when it last sent a write."""

    at_ms: int
    command_id: str

    @property
    def position(self) -> str:
        """A text that sorts by time."""
        return f"{self.at_ms:014}.{self.command_id}"


class DatedWrite(NamedTuple):
    """A write, and when its command ended."""

    write: Write
    completed_at_ms: int | None

    def ended_before(self, at_ms: int) -> bool:
        """Whether its command had ended before that time."""
        return self.completed_at_ms is not None and self.completed_at_ms < at_ms


class RootRow(NamedTuple):
    """What the indexer needs to know about a command. `written_at_ms` is None if it has sent no write."""

    command_id: str
    created_at_ms: int
    completed_at_ms: int | None
    version: int
    written_at_ms: int | None


_LAST_WRITE: Final = select(func.max(_ATTEMPT.fenced_at_ms)).where(_ATTEMPT.root_id == C.command_id).scalar_subquery()
_ROOTS: Final = select(C.command_id, C.created_at_ms, C.completed_at_ms, C.version, _LAST_WRITE)


def roots_after(conn: Connection, tenant: str, after: PageCursor, limit: int, since_ms: int = 0) -> list[RootRow]:
    """Return the commands that were proposed after this one, oldest first.

    Those that had ended, and sent their last write, before `since_ms` are left out.
    """
    later = or_(C.created_at_ms > after.created_at_ms, C.command_id > after.command_id)
    wanted = _ROOTS.where(ROOTS, C.tenant == tenant, C.created_at_ms >= after.created_at_ms, later)
    if since_ms:
        has_written = literal(since_ms, BigInteger) <= _LAST_WRITE
        wanted = wanted.where(or_(C.completed_at_ms.is_(None), C.completed_at_ms >= since_ms, has_written))
    return [RootRow(*row) for row in conn.execute(wanted.order_by(C.created_at_ms, C.command_id).limit(limit))]


def newest_roots(conn: Connection, tenant: str, limit: int) -> list[RootRow]:
    """Return the commands that were proposed last, newest first."""
    wanted = _ROOTS.where(ROOTS, C.tenant == tenant).order_by(C.created_at_ms.desc(), C.command_id.desc())
    return [RootRow(*row) for row in conn.execute(wanted.limit(limit))]


def roots_by_id(conn: Connection, command_ids: Collection[str]) -> list[RootRow]:
    """Return these commands, in no order."""
    return [RootRow(*row) for row in conn.execute(_ROOTS.where(C.command_id.in_(command_ids)))]


def last_write_ms(conn: Connection, command_ids: Collection[str]) -> int | None:
    """Return when one of these commands last sent a write, or None if none did."""
    newest = select(func.max(_ATTEMPT.fenced_at_ms)).where(_ATTEMPT.root_id.in_(command_ids))
    at_ms: int | None = conn.scalar(newest)
    return at_ms


def add(conn: Connection, tenant: str, write: Write, names: Collection[str], document: str | None) -> None:
    """Index a write under these names, unless its erasable `document` has been erased since they were read."""
    if document is not None and artifacts.erased_at_ms(conn, document) is not None:
        return
    owner = attachments.index_owner(document or write.command_id)
    shared = {"document": owner, "command_id": write.command_id, "at_ms": write.at_ms}
    rows = [{"entry": _prefix(tenant, name) + write.position, **shared} for name in names]
    insert_missing(conn, schema.NAME_INDEX, rows)


def add_unfinished(conn: Connection, tenant: str, write: Write, names: Collection[str], document: str | None) -> None:
    """Like `add`, for a new write of a command that has not ended, and so cannot have been erased."""
    owner = attachments.index_owner(document or write.command_id)
    rows = [(_prefix(tenant, name) + write.position, owner, write.command_id, write.at_ms) for name in names]
    _insert_query().write(conn, *rows)


@cache
def _insert_query() -> CompiledQuery:
    columns = ("entry", "document", "command_id", "at_ms")
    values = {column: bindparam(f"{column}_", type_=_ENTRY[column].type) for column in columns}
    return CompiledQuery(insert(schema.NAME_INDEX).values(values), *(f"{column}_" for column in columns))


def newest_writes(conn: Connection, tenant: str, names: Sequence[str], limit: int) -> list[list[DatedWrite]]:
    """Return the newest writes of each name, in one round trip."""
    prefixes = [_prefix(tenant, name) for name in names]
    queries = [_newest_query(limit).bound(conn, prefix, prefix + NEWEST) for prefix in prefixes]
    found = []
    for rows in fetch_each(conn, queries):
        found.append([DatedWrite(Write(at_ms, command_id), ended_ms) for at_ms, command_id, ended_ms in rows])
    return found


@cache
def _newest_query(limit: int) -> CompiledQuery:
    ended = select(C.completed_at_ms).where(C.command_id == _ENTRY.command_id).scalar_subquery()
    wanted = select(_ENTRY.at_ms, _ENTRY.command_id, ended)
    wanted = wanted.where(_ENTRY.entry > bindparam("first_"), _ENTRY.entry < bindparam("last_"))
    return CompiledQuery(wanted.order_by(_ENTRY.entry.desc()).limit(literal_column(str(limit))), "first_", "last_")


def find(conn: Connection, tenant: str, name: str, before: str, limit: int) -> list[Write]:
    """Return the newest writes of this name that come before a position."""
    prefix = _prefix(tenant, name)
    wanted = select(_ENTRY.at_ms, _ENTRY.command_id).where(_ENTRY.entry > prefix, _ENTRY.entry < prefix + before)
    return [Write(*row) for row in conn.execute(wanted.order_by(_ENTRY.entry.desc()).limit(limit))]


def _prefix(tenant: str, name: str) -> str:
    digest = hashlib.sha256(f"{tenant}\n{name}".encode(errors="replace")).hexdigest()
    return f"#{digest[:20]}."
