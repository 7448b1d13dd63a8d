"""Looks back at what an agent has read of a system."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from sqlalchemy import Connection, bindparam, select

from execution.store.schema import READS
from execution.store.sql.statements import CompiledQuery

PAGE_READS: Final = 128
_R: Final = READS.c
_OWN: Final = (_R.tenant == bindparam("tenant_"), _R.principal == bindparam("principal_"))
_KEPT: Final = select(
    _R.command_id, _R.operation, _R.arguments, _R.result, _R.created_at_ms, _R.intent, _R.place
).where(*_OWN, _R.arguments.is_not(None), _R.result.is_not(None), _R.error_code.is_(None))
_PAGE: Final = CompiledQuery(
    _KEPT.where(
        _R.intent == bindparam("system_"),
        _R.place == bindparam("place_"),
        _R.created_at_ms >= bindparam("since_"),
        _R.created_at_ms <= bindparam("until_"),
        (_R.created_at_ms < bindparam("last_ms_")) | (_R.command_id < bindparam("last_id_")),
    )
    .order_by(_R.created_at_ms.desc(), _R.command_id.desc())
    .limit(PAGE_READS),
    *("tenant_", "principal_", "system_", "place_", "since_", "until_", "last_ms_", "last_id_"),
)


class KeptRead(NamedTuple):
    """A read that still has its arguments and its result, which may be the system's error."""

    command_id: str
    operation: str
    arguments: str
    result: str
    created_at_ms: int
    system: str
    place: str


class Reader(NamedTuple):
    """An agent, and the period of its reads that count."""

    tenant: str
    principal: str
    since_ms: int
    until_ms: int


def page_of_reads(conn: Connection, reader: Reader, system: str, place: str, after: KeptRead | None) -> list[KeptRead]:
    """Return the newest reads, or those that are older than the last one of the previous page."""
    until_ms = reader.until_ms if after is None else after.created_at_ms
    last = (until_ms + 1, "") if after is None else (after.created_at_ms, after.command_id)
    rows = _PAGE.rows(conn, reader.tenant, reader.principal, system, place, reader.since_ms, until_ms, *last)
    return [KeptRead(*row) for row in rows]


def named_reads(conn: Connection, reader: Reader, command_ids: Sequence[str]) -> list[KeptRead]:
    """Return those of the reads that are the agent's and have not expired, newest first."""
    named = _KEPT.where(_R.command_id.in_(command_ids), _R.created_at_ms >= reader.since_ms)
    newest_first = named.order_by(_R.created_at_ms.desc(), _R.command_id.desc())
    return [KeptRead(*row) for row in conn.execute(newest_first, _parameters(reader))]


def has_read(conn: Connection, reader: Reader, system: str | None) -> bool:
    """Whether the agent got a result in the period from this system, or from any."""
    found = select(_R.command_id).where(*_OWN, _R.created_at_ms.between(reader.since_ms, reader.until_ms))
    found = found.where(_R.error_code.is_(None), _R.completed_at_ms.is_not(None))
    if system is not None:
        found = found.where(_R.intent == system)
    return conn.scalar(found.limit(1), _parameters(reader)) is not None


def _parameters(reader: Reader) -> dict[str, Any]:
    return {"tenant_": reader.tenant, "principal_": reader.principal}
