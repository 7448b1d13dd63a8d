"""Describes reads to operators, for the command line and the console."""

import json
import sys
from collections.abc import AsyncIterator, Callable, Sequence
from functools import cache, partial
from typing import TYPE_CHECKING, Any, Final

from execution.store.connection import Connection
from execution.store.reads import reads as _reads
from execution.store.reads import records as read_records
from execution.store.reads.records import ReadFilter
from execution.text.plurals import count_of
from execution.text.timestamps import format_timestamp
from server.permissions.agent_owners import AgentOwners
from server.permissions.viewer import ADMINISTRATOR, COMMAND_ID, Viewer

if TYPE_CHECKING:
    from server.runtime.installation import Installation

SUMMARY_CHARS_MAX: Final = 200
_PAGE_READS: Final = 1_000


async def recent_reads(
    at: Installation,
    limit: int,
    *,
    agent: str | None = None,
    place: str | None = None,
    text: str = "",
    viewer: Viewer = ADMINISTRATOR,
) -> list[dict[str, Any]]:
    """Return the newest reads, or those whose kept arguments contain the text."""
    principal = agent and f"agent:{agent.removeprefix('agent:')}"
    wanted = ReadFilter(tenant=at.tenant, principal=principal, place=place, text=text)
    found = await _matching(at, wanted, limit, partial(_kept_summary, at), viewer)
    return await at.store.read(lambda conn: _reads_json(at, [_with_result(conn, read) for read in found], conn))


async def reads_between(
    at: Installation, since_ms: int, until_ms: int, viewer: Viewer
) -> AsyncIterator[tuple[_reads.ReadRecord, dict[str, Any], str]]:
    """Yield each read of the period that the viewer may see, newest first, with its description and its person."""
    wanted = ReadFilter(tenant=at.tenant, period_ms=range(since_ms, until_ms))

    def describe(page: Sequence[_reads.ReadRecord], conn: Connection) -> list[tuple[dict[str, Any], str]]:
        person_of = _person_lookup(at, conn)
        return [
            (_read_json(at, _with_result(conn, read)), person_of(read.principal, read.decision_id)) for read in page
        ]

    last = None
    while page := await at.store.read(
        partial(read_records.page_of_reads, wanted=wanted, after=last, limit=_PAGE_READS)
    ):
        for read, (described, person) in zip(page, await at.store.read(partial(describe, page)), strict=True):
            if viewer.sees_read(read, person):
                yield read, described, person
        last = page[-1]


async def erasable_read_ids(at: Installation, text: str, *, agent: str | None, place: str | None) -> list[str]:
    """Return the ended reads that still store matching arguments, even if those have expired and await deletion.

    A read that has left only encrypted digests or a file cannot be searched, so any text but an ID matches it.
    """
    principal = agent and f"agent:{agent.removeprefix('agent:')}"
    wanted = ReadFilter(tenant=at.tenant, principal=principal, place=place, text=text)

    def searched(read: _reads.ReadRecord) -> _reads.ReadSummary:
        summary = read.summary()
        if (read.digests or read.export_until_ms) and not summary.arguments and not text.startswith("cmd_"):
            return _reads.ReadSummary(json.dumps(text))
        return summary

    found = await _matching(at, wanted, sys.maxsize, searched)
    now_ms = at.clock.now_ms()
    stored = (read for read in found if read.summary().arguments or read.digests or read.export_until_ms)
    return [read.command_id for read in stored if not read.as_of(now_ms).is_open]


async def erase_reads(at: Installation, command_ids: Sequence[str]) -> None:
    """Delete the arguments, results, files and digests of these reads."""
    for first in range(0, len(command_ids), _reads.PURGE_BATCH):
        batch = command_ids[first : first + _reads.PURGE_BATCH]
        await at.store.transact(partial(read_records.erase, command_ids=batch), locks=_reads.LOCKS)


async def find_read(at: Installation, command_id: str) -> dict[str, Any] | None:
    """Return the read with this ID, and its result while that is kept."""
    read = await at.store.read(partial(read_records.load_stored, command_id=command_id))
    if read is None:
        return None
    (described,) = await at.store.read(partial(_reads_json, at, [read]))
    return described | {"result": json.loads(read.as_of(at.clock.now_ms()).result or "null")}


async def visible_read(
    at: Installation, command_id: str, viewer: Viewer
) -> tuple[_reads.ReadRecord, dict[str, Any]] | None:
    """Return the read with this ID and its description, if the viewer may see it."""

    def find(conn: Connection) -> tuple[_reads.ReadRecord, dict[str, Any]] | None:
        read = read_records.load_stored(conn, command_id) if COMMAND_ID.fullmatch(command_id) else None
        if read is None or read.tenant != at.tenant or not _visible_reads(at, viewer, [read], conn):
            return None
        return read, _reads_json(at, [read], conn)[0]

    return await at.store.read(find)


def describe_retention(at: Installation, *, names_setting: bool = True) -> str:
    """Say how long the arguments of reads are kept."""
    days = at.config.settings.retention.read_arguments_days
    if not days:
        advice = " To keep them longer, set read_arguments_days under [retention]." if names_setting else ""
        return f"Their arguments are kept for one hour.{advice}"
    return f"Their arguments and row counts are kept for {count_of(days, 'day')}."


async def _matching(
    at: Installation,
    wanted: ReadFilter,
    limit: int,
    summary_of: Callable[[_reads.ReadRecord], _reads.ReadSummary],
    viewer: Viewer = ADMINISTRATOR,
) -> list[_reads.ReadRecord]:
    found: list[_reads.ReadRecord] = []
    last = None
    size = _PAGE_READS if wanted.text or not viewer.sees_all else min(limit, _PAGE_READS)
    while len(found) < limit:
        page = await at.store.read(partial(read_records.page_of_reads, wanted=wanted, after=last, limit=size))
        visible = page if viewer.sees_all else await at.store.read(partial(_visible_reads, at, viewer, page))
        for read in visible:
            if read_records.matches(read, json.loads(summary_of(read).arguments or "null"), wanted.text):
                found.append(read)
        if len(page) < size:
            break
        last = page[-1]
    return found[:limit]


def _person_lookup(at: Installation, conn: Connection) -> Callable[[str, str], str]:
    """Return a function that gives the person of an agent and a decision."""
    return cache(partial(AgentOwners.load(at.config.settings, conn).of_agent, conn))


def _visible_reads(
    at: Installation, viewer: Viewer, reads: Sequence[_reads.ReadRecord], conn: Connection
) -> list[_reads.ReadRecord]:
    person_of = _person_lookup(at, conn)
    return [read for read in reads if viewer.sees_read(read, person_of(read.principal, read.decision_id))]


def _reads_json(at: Installation, reads: Sequence[_reads.ReadRecord], conn: Connection) -> list[dict[str, Any]]:
    if not at.config.settings.team.is_shared:
        return [_read_json(at, read) for read in reads]
    person_of = _person_lookup(at, conn)
    return [_read_json(at, read) | {"person": person_of(read.principal, read.decision_id) or None} for read in reads]


def _with_result(conn: Connection, read: _reads.ReadRecord) -> _reads.ReadRecord:
    """During a read's first hour, its row count comes from its result."""
    if read.arguments is None:
        return read
    return read_records.load_stored(conn, read.command_id) or read


def _kept_summary(at: Installation, read: _reads.ReadRecord) -> _reads.ReadSummary:
    """Apply the retention period, which holds even while no worker runs."""
    kept_ms = max(at.config.settings.retention.read_arguments_days * _reads.DAY_MS, _reads.CONTENT_KEPT_MS)
    return read.summary() if at.clock.now_ms() - read.created_at_ms <= kept_ms else _reads.ReadSummary()


def _outcome(read: _reads.ReadRecord) -> str:
    if read.refusal_code:
        return f"refused: {read.refusal_code}"
    return read.error_code or (read.state if read.export_until_ms is None else "exported")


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
        "has_file": read.has_export(at.clock.now_ms()),
        "worker": read.worker,
        "bytes": read.size,
        "result_sha256": read.result_sha256,
    }
