"""Tells whether an identical call is a retry, or a request to set the same rows to the same values again.

Only an UPDATE of constants on the same keys can be such a request, and only if someone has changed one of them since.
"""

from collections.abc import Sequence
from contextlib import suppress
from itertools import repeat
from typing import Any

from adapters.database.connection.client import Database
from adapters.database.files.joining import joined_statements
from adapters.database.markers import Marker
from adapters.database.parts import KINDS
from adapters.database.preview.forecast import Forecast, forecast
from adapters.database.preview.prediction import Mode, SetDigest
from adapters.database.preview.sequence import Requested
from adapters.database.rows.changes import Overlay, Unknown, pick
from adapters.database.rows.dialect import Dialect
from adapters.database.undo.transaction import read_documents
from remit import Call, Rejected


def sets_constants(statements: Sequence[Requested]) -> bool:
    """Whether every statement is an UPDATE that assigns only constants. Any other call needs `repeat_of`."""
    return all(_sets_constants(each.sql) for each in statements)


def _sets_constants(sql: str) -> bool:
    """Admission does not know the database, so the first grammar that accepts the statement decides."""
    if "update" not in sql.lower():
        return False
    for kind in KINDS:
        with suppress(Rejected):
            parsed = Dialect.of(kind)().parse(sql)
            return parsed.action == "update" and all(each.value.is_constant for each in parsed.assignments)
    return False


def digest(found: Forecast) -> str:
    """Return a digest of the keys that a call reaches and the values that it sets. Empty if one is not known."""
    rows = SetDigest()
    for effect in found.effects:
        if effect.mode is not Mode.LISTED or effect.adjusted or set(effect.written) & set(effect.table.hidden):
            return ""
        for change in effect.changes:
            key = change.table.visible_key
            values = pick(change.row, (*key, *change.written))
            if not key or any(map(isinstance, values, repeat(Unknown))):
                return ""
            rows.add((change.table.root, change.id, change.written, values))
    return f"{rows.value:x}"


async def still_shows(call: Call[Any, Database]) -> bool | None:
    """Return whether the rows of a finished call still have its values, or None if it would now reach other rows."""
    async with call.client.reading_markers() as session:
        document, parts = await read_documents(Marker(session, call.key, call.saved))
    if parts or not (document and document.get("sets")):  # a retry must not repeat the part that was undone
        return None
    statements, _ = await joined_statements(call)
    found = await forecast(call.client, statements, Overlay())
    if digest(found) != document["sets"]:
        return None
    return _leaves_rows_as_they_are(found)


def _leaves_rows_as_they_are(found: Forecast) -> bool:
    """Whether each assigned column ends with the value that it has now. Several statements may assign one column."""
    now: dict[object, object] = {}
    afterwards: dict[object, object] = {}
    for change in (change for effect in found.effects for change in effect.changes):
        for name in change.written:
            cell = (change.table.root, change.id, name)
            now.setdefault(cell, (change.before or {}).get(name))
            afterwards[cell] = change.row[name]
    return now == afterwards
