"""Tells a lost change from a lost marker table.

A restore loses a marker together with its change. A migration tool that drops the table loses only the markers, so
their absence then proves nothing about the commands from before.
"""

# ruff: noqa: S608 (the table's name is quoted, and the values are Remit's own)

import json
import re
from collections.abc import Mapping
from typing import Any, Final

from adapters.database.connection.client import Database
from adapters.database.connection.errors import missing_marker_table
from adapters.database.connection.session import Session
from adapters.database.marker_table import MarkerTable
from adapters.database.settings import Settings
from remit import Conflict, Rejected, Result

_RECREATED_KEY: Final = "created again"
_WRITE_KEY: Final = re.compile(r"[A-Za-z0-9]{24}")
_SUMMARY: Final = 'SELECT summary FROM MARKER WHERE "key" = $1'


def recreation_statement(settings: Settings, now_ms: int) -> str:
    """Return the statement with which setup records that it has replaced a missing marker table."""
    values = f"'{_RECREATED_KEY}', '{json.dumps({'at_ms': now_ms})}', CURRENT_TIMESTAMP"
    return f'INSERT INTO {settings.marker} ("key", summary, written_at) VALUES ({values})'


async def require_markers_since(session: Session, since_ms: int) -> None:
    """Raise Conflict if the marker table was replaced after that time."""
    rows = await MarkerTable.of(session.settings.kind)(session).run(_SUMMARY, _RECREATED_KEY)
    if rows and json.loads(rows[0][0])["at_ms"] > since_ms:
        raise Conflict(
            "marker_missing",
            f"The table {session.settings.location.marker[1]} was dropped and created again, so the database no "
            "longer shows whether this change was made. Check its rows.",
        )


async def is_recorded(client: Database, result: Result, finished_at_ms: int) -> bool:
    """Return whether the database has a finished write's marker, with all of its batches."""
    if not _WRITE_KEY.match(result.id):  # a person's ruling ended the command, and Remit never saw a marker
        return True
    async with client.reading_markers() as session:
        try:
            rows = await MarkerTable.of(client.settings.kind)(session).run(_SUMMARY, result.id)
        except Rejected as error:
            if condition := missing_marker_table(error, client.settings):
                raise Conflict("marker_missing", condition.cause) from None
            raise
        if not rows:
            await require_markers_since(session, finished_at_ms)
    if not rows:
        return bool(result.data.get("batches") == 0)
    summary = json.loads(rows[0][0])
    has_all_batches = summary.get("batches", 0) >= result.data.get("batches", 0)
    return bool(has_all_batches) or _may_be_of_another_undo(summary, result.data)


def _may_be_of_another_undo(summary: Mapping[str, Any], data: Mapping[str, Any]) -> bool:
    """Repeated undos share one marker, and each counts its batches from the start."""
    if "left" not in data:
        return False
    has_other_totals = summary.get("done") != data["rows"] + data["left"]
    return "left_for_later" in data or bool(summary.get("is_finished") and has_other_totals)
