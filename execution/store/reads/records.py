"""Searches and erases what is kept of reads, for operators."""

import json
from collections.abc import Collection, Iterator
from dataclasses import dataclass

from sqlalchemy import Connection, case, func, or_, select, update

from execution.store.commands import artifacts
from execution.store.reads import exports, reads
from execution.store.reads.reads import ReadRecord
from execution.store.schema import READS

_R = READS.c


@dataclass(frozen=True, slots=True, kw_only=True)
class ReadFilter:
    """Selects reads. `text` must occur in the arguments, in any case, or be a read's ID or operation."""

    tenant: str
    principal: str | None = None
    place: str | None = None
    text: str = ""
    period_ms: range | None = None


def page_of_reads(conn: Connection, wanted: ReadFilter, after: ReadRecord | None, limit: int) -> list[ReadRecord]:
    """Return the next reads of the agent and place, newest first, without their results and with cut digests."""
    summary = case((_R.arguments.is_(None), _R.result)).label("result")
    has_digests = func.substr(_R.digests, 1, 1).label("digests")
    page = select(*(column for column in _R if column.name not in ("result", "digests")), summary, has_digests)
    page = page.where(_R.tenant == wanted.tenant, _R.operation != reads.RECHECK[1])
    for column, value in ((_R.principal, wanted.principal), (_R.place, wanted.place)):
        if value is not None:
            page = page.where(column == value)
    if wanted.period_ms is not None:
        page = page.where(_R.created_at_ms >= wanted.period_ms.start, _R.created_at_ms < wanted.period_ms.stop)
    if after is not None:
        older = or_(_R.created_at_ms < after.created_at_ms, _R.command_id < after.command_id)
        page = page.where(_R.created_at_ms <= after.created_at_ms, older)
    rows = conn.execute(page.order_by(_R.created_at_ms.desc(), _R.command_id.desc()).limit(limit))
    return [ReadRecord(**row._mapping) for row in rows]


def load_stored(conn: Connection, command_id: str) -> ReadRecord | None:
    """Return a read as it is stored, whatever has expired."""
    row = conn.execute(select(READS).where(_R.command_id == command_id)).first()
    return None if row is None else ReadRecord(**row._mapping)


def matches(read: ReadRecord, arguments: object, text: str) -> bool:
    """Whether the text names the read or occurs in its arguments, whatever the case and spacing."""
    wanted = _folded(text)
    if not wanted or wanted in (read.command_id, read.operation.casefold()):
        return True
    return any(wanted in _folded(each) for each in argument_values(arguments))


def _folded(text: str) -> str:
    return " ".join(text.casefold().split())


def argument_values(value: object) -> Iterator[str]:
    """Yield each value within a read's arguments, as text."""
    if isinstance(value, dict | list):
        for each in value.values() if isinstance(value, dict) else value:
            yield from argument_values(each)
    elif value is not None:
        yield value if isinstance(value, str) else json.dumps(value)


def erase(conn: Connection, command_ids: Collection[str]) -> None:
    """Delete the arguments, results, files, digests and row counts of these reads. Who read what, and when, remains."""
    artifacts._enable_secure_delete(conn)
    erased = update(READS).where(_R.command_id.in_(command_ids))
    conn.execute(erased.values(arguments=None, result=None, base_version=None, digests=None))
    exports.erase(conn, command_ids)
