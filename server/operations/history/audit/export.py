"""Joins the entries into one CSV, whose first lines say what was searched."""

import asyncio
from collections.abc import Iterator, Sequence
from operator import attrgetter
from typing import Final

from execution.core.principals import PERSON
from execution.store.access import people
from execution.store.reads.reads import DAY_MS, ROW_KEPT_MS
from execution.text.timestamps import format_timestamp
from server.operations.history.audit.access import access_entries
from server.operations.history.audit.commands import CommandEntries
from server.operations.history.audit.entry import Entry
from server.operations.history.audit.query import AuditQuery
from server.operations.history.audit.reads import read_entries
from server.operations.history.audit.restores import restore_times
from server.operations.history.csv_cells import as_spreadsheet, text_cell
from server.operations.history.read_log import describe_retention
from server.permissions.viewer import ADMINISTRATOR, Viewer
from server.runtime.installation import Installation

COLUMNS: Final = (
    *("time", "event", "match", "person", "agent", "system", "object", "field", "before", "after"),
    *("outcome", "approved_by", "details", "remark", "id", "request_id"),
)
_READS_OF_OBJECT: Final = (
    "The results of reads are not kept. Every read whose arguments name this table, kind or file is listed as "
    "possible, whatever its conditions. A read that reached it under another name, such as through a view, a function "
    "or a search, is not listed: export without a name to see every read."
)
_RESTORED: Final = (
    "The journal was restored from a backup or copy at {}. Reads, proposals, approvals and changes between that backup "
    "and the restore are missing."
)
_OUTSIDE: Final = "Reads and changes outside Remit, and rows that only a trigger changed, are not listed."


async def audit_csv(at: Installation, query: AuditQuery, viewer: Viewer = ADMINISTRATOR) -> bytes:
    """Return the events that the viewer may see, oldest first."""
    restores_ms = await at.store.read(restore_times)
    commands = CommandEntries(at, query, viewer, restores_ms)
    await commands.collect()
    entries = [*await read_entries(at, query, viewer), *commands.entries]
    if viewer.sees_all and not query.name:
        entries += await access_entries(at, query)
    notes = list(_notes(at, query, viewer, commands.unsearched))
    notes += [_RESTORED.format(format_timestamp(at_ms)) for at_ms in restores_ms if at_ms >= query.since_ms]
    if not entries:
        notes.append(await _explain_nothing(at, query, viewer))
    return await asyncio.to_thread(_as_csv, notes, entries)


def _notes(at: Installation, query: AuditQuery, viewer: Viewer, unsearched: int) -> Iterator[str]:
    start = format_timestamp(query.since_ms) if query.since_ms else "the beginning"
    end = format_timestamp(query.until_ms - 1)
    yield f"From {start} to {end}. Person: {query.person or 'everyone'}. Object: {query.name or 'all'}."
    if not viewer.sees_all:
        yield f"Only what {viewer.name} may see is listed, and no changes of people or rights."
    elif query.name:
        yield "Changes of people and rights are listed only in an export without a name."
    kept_ms = max(at.config.settings.retention.read_arguments_days * DAY_MS, ROW_KEPT_MS)
    if query.since_ms < (oldest_ms := at.clock.now_ms() - kept_ms):
        yield f"Reads before {format_timestamp(oldest_ms)} are missing: they are kept for {kept_ms // DAY_MS} days."
    yield f"Reads need no approval. {describe_retention(at)}"
    if query.name:
        yield _READS_OF_OBJECT
    if unsearched:
        yield f"Writes that may be missing, because they list no objects or were erased or archived: {unsearched:,}."
    yield _OUTSIDE


async def _explain_nothing(at: Installation, query: AuditQuery, viewer: Viewer) -> str:
    """A mistyped name must not look like a person who did nothing."""
    if query.person and viewer.sees_all:
        known = {*at.config.settings.operator, *(each.name for each in await at.store.read(people.removals))}
        if not query.asks_about(*known):
            return f'Nothing was found, and no current or removed person is named "{query.person}".'
    return "Nothing was found."


def _as_csv(notes: Sequence[str], entries: Sequence[Entry]) -> bytes:
    note_rows = [[{"event": "note", "details": text_cell(note)}.get(name, "") for name in COLUMNS] for note in notes]
    return as_spreadsheet([COLUMNS, *note_rows, *map(_cells, sorted(entries, key=attrgetter("at_ms")))])


def _cells(entry: Entry) -> list[str]:
    who = (entry.person.removeprefix(PERSON), entry.agent.removeprefix("agent:"))
    what = (entry.system, entry.subject, entry.field)
    left = (format_timestamp(entry.at_ms), entry.event, entry.match.value, *who, *what)
    right = (entry.outcome, entry.approved_by, entry.details, entry.remark, entry.record_id, entry.request_id)
    return [*map(text_cell, left), entry.before, entry.after, *map(text_cell, right)]
