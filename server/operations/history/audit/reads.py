"""The reads of an export. Results are not kept, so a read of an object is never more than possible."""

import json
from collections.abc import Mapping
from typing import Any

from execution.store.reads.reads import ReadRecord
from execution.store.reads.records import argument_values
from server.operations.history.audit.entry import Entry, Match, system_name
from server.operations.history.audit.query import AuditQuery
from server.operations.history.read_log import reads_between
from server.permissions.viewer import Viewer
from server.runtime.installation import Installation


async def read_entries(at: Installation, query: AuditQuery, viewer: Viewer) -> list[Entry]:
    """Return the reads that match, and those whose arguments are no longer there to rule them out."""
    entries = []
    async for read, described, person in reads_between(at, query.since_ms, query.until_ms, viewer):
        if query.asks_about(person, read.principal) and (entry := _entry(query, read, described, person)):
            entries.append(entry)
    return entries[::-1]


def _entry(query: AuditQuery, read: ReadRecord, described: Mapping[str, Any], person: str) -> Entry | None:
    arguments, rows = described["arguments"], described["rows"]
    remark = ""
    if arguments is None:
        remark = "Its arguments have expired or were erased, so it may have read anything in this system."
    elif query.name:
        if not query.is_mentioned_in(" ".join([read.operation.replace("_", " "), *argument_values(arguments)])):
            return None
        remark = "It names the table, kind or file. Its result is not kept."
    return Entry(
        at_ms=read.created_at_ms,
        event="read",
        match=Match.POSSIBLE if query.name else Match.CERTAIN,
        person=person,
        agent=read.principal,
        system=system_name(read.intent, read.place),
        outcome=described["outcome"] + ("" if rows is None else f", rows: {rows}"),
        details=_request(read.operation, arguments),
        remark=remark,
        record_id=read.command_id,
    )


def _request(operation: str, arguments: Mapping[str, Any] | None) -> str:
    if not arguments:
        return operation
    if list(arguments) == ["sql"]:
        return str(arguments["sql"])
    return f"{operation} {json.dumps(arguments, ensure_ascii=False)}"
