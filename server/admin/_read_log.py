"""Describes reads to operators, for the command line and the console."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from execution.store import _read_records, _reads
from execution.store._read_records import ReadFilter
from execution.store.connection import Connection
from execution.text.timestamps import format_timestamp

if TYPE_CHECKING:
    from server.installation import Installation

SUMMARY_CHARS_MAX: Final = 200
_PAGE_READS: Final = 1_000


async def recent_reads(
    at: Installation, limit: int, *, agent: str | None = None, place: str | None = None, text: str = ""
) -> list[dict[str, Any]]:
    """Return the newest reads, or those whose kept arguments contain the text."""
    principal = agent and f"agent:{agent.removeprefix('agent:')}"
    wanted = ReadFilter(tenant=at.tenant, principal=principal, place=place, text=text)
    found = await _matching(at, wanted, limit, partial(_kept_summary, at))
    return await at.store.read(lambda conn: [_read_json(at, _with_result(conn, read)) for read in found])


async def erasable_read_ids(at: Installation, text: str, *, agent: str | None, place: str | None) -> list[str]:
    """Return the ended reads that still store matching arguments, even if those have expired and await deletion."""
    principal = agent and f"agent:{agent.removeprefix('agent:')}"
    wanted = ReadFilter(tenant=at.tenant, principal=principal, place=place, text=text)
    found = await _matching(at, wanted, sys.maxsize, _reads.ReadRecord.summary)
    now_ms = at.clock.now_ms()
    return [read.command_id for read in found if read.summary().arguments and not read.as_of(now_ms).is_open]


async def erase_reads(at: Installation, command_ids: Sequence[str]) -> None:
    """Delete the arguments and results of these reads."""
    for first in range(0, len(command_ids), _reads.PURGE_BATCH):
        batch = command_ids[first : first + _reads.PURGE_BATCH]
        await at.store.transact(partial(_read_records.erase, command_ids=batch), locks=_reads.LOCKS)


async def find_read(at: Installation, command_id: str) -> dict[str, Any] | None:
    """Return the read with this ID, and its result while that is kept."""
    read = await at.store.read(partial(_read_records.load_stored, command_id=command_id))
    if read is None:
        return None
    return _read_json(at, read) | {"result": json.loads(read.as_of(at.clock.now_ms()).result or "null")}


def describe_retention(at: Installation) -> str:
    """Say how long the arguments of reads are kept."""
    days = at.config.settings.retention.read_arguments_days
    if not days:
        return "Their arguments are kept for one hour. To keep them longer, set read_arguments_days under [retention]."
    return f"Their arguments and row counts are kept for {days} {'day' if days == 1 else 'days'}."


async def _matching(
    at: Installation, wanted: ReadFilter, limit: int, summary_of: Callable[[_reads.ReadRecord], _reads.ReadSummary]
) -> list[_reads.ReadRecord]:
    found: list[_reads.ReadRecord] = []
    last = None
    size = _PAGE_READS if wanted.text else min(limit, _PAGE_READS)
    while len(found) < limit:
        page = await at.store.read(partial(_read_records.page_of_reads, wanted=wanted, after=last, limit=size))
        for last in page:
            if _read_records.matches(last, json.loads(summary_of(last).arguments or "null"), wanted.text):
                found.append(last)
        if len(page) < size:
            break
    return found[:limit]


def _with_result(conn: Connection, read: _reads.ReadRecord) -> _reads.ReadRecord:
    """During a read's first hour, its row count comes from its result."""
    if read.arguments is None:
        return read
    return _read_records.load_stored(conn, read.command_id) or read


def _kept_summary(at: Installation, read: _reads.ReadRecord) -> _reads.ReadSummary:
    """Apply the retention period, which holds even while no worker runs."""
    kept_ms = max(at.config.settings.retention.read_arguments_days * _reads.DAY_MS, _reads.CONTENT_KEPT_MS)
    return read.summary() if at.clock.now_ms() - read.created_at_ms <= kept_ms else _reads.ReadSummary()


def _outcome(read: _reads.ReadRecord) -> str:
    if read.refusal_code:
        return f"refused: {read.refusal_code}"
    return read.error_code or read.state


def _read_json(at: Installation, stored: _reads.ReadRecord) -> dict[str, Any]:
    read = stored.as_of(at.clock.now_ms())
    kept = _kept_summary(at, stored)
    arguments = json.loads(kept.arguments or "null")
    summary = f"{read.operation} {json.dumps(arguments, ensure_ascii=False)}" if arguments else read.operation
    return {
        "command_id": read.command_id,
        "kind": "read",
        "state": _reads.REFUSED if read.refusal_code else read.state,
        "error_code": read.refusal_code or read.error_code,
        "outcome": _outcome(read),
        "at": format_timestamp(read.created_at_ms),
        "agent": read.principal,
        "token_id": read.token_id,
        "decision_id": read.decision_id,
        "intent": read.intent,
        "place": read.place,
        "operation": read.operation,
        "scopes": read.scopes.split(),
        "summary": summary if len(summary) <= SUMMARY_CHARS_MAX else f"{summary[: SUMMARY_CHARS_MAX - 1]}…",
        "arguments": arguments,
        "rows": kept.rows,
        "worker": read.worker,
        "bytes": read.size,
        "result_sha256": read.result_sha256,
    }
