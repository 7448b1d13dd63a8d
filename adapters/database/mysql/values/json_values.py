"""Warns of the values inside MySQL's binary JSON that text cannot express, such as a DATE."""

from collections import defaultdict
from collections.abc import Sequence
from contextlib import nullcontext
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.mysql.names import quoted
from adapters.database.preview.prediction import Effect, Mode
from adapters.database.rows.catalog import Column, Table
from adapters.database.rows.changes import Row, known, pick
from adapters.database.rows.source import RowSource
from remit import RiskKind

_KEYS_PER_QUERY: Final = 1000
_TYPED_VALUE: Final = """
SELECT 1 FROM {table} AS t,
  JSON_TABLE(JSON_EXTRACT(t.{column}, '$', '$**.*', '$**[*]'), '$[*]' COLUMNS (remit_part JSON PATH '$')) AS j
WHERE {rows} AND JSON_TYPE(remit_part)
  NOT IN ('OBJECT', 'ARRAY', 'STRING', 'INTEGER', 'UNSIGNED INTEGER', 'DOUBLE', 'DECIMAL', 'BOOLEAN', 'NULL')
LIMIT 1
"""
_CONSEQUENCE: Final = "Remit writes and restores whole documents as text, so those become strings."


async def warn_of_typed_values(database: Database, source: RowSource, effect: Effect) -> None:
    """Add a warning for each column that has such a value, or a note if its rows cannot be looked up."""
    for (table, name), rows in _rewritten(effect).items():
        subject = f"The JSON in {table.label}.{name}"
        if not (rows and table.visible_key and "select" in table.rights):
            effect.notes.append(f"{subject} may have SQL times or binary values. {_CONSEQUENCE}")
        elif await _has_typed_value(database, source, table, table.columns[name], rows):
            effect.findings.add(RiskKind.WARNING, f"{subject} has an SQL time or binary value. {_CONSEQUENCE}")


def _rewritten(effect: Effect) -> dict[tuple[Table, str], list[Row]]:
    """Return the JSON columns that the write or its undo assigns in existing rows, with the listed rows."""
    if effect.mode is not Mode.LISTED:
        assigned = effect.written if effect.action == "update" else effect.updated
        return {(effect.table, name): [] for name in assigned if _is_json(effect.table.columns[name])}
    found = defaultdict(list)
    for change in effect.changes:
        for name in change.written or change.table.columns:
            if change.before and _is_json(change.table.columns[name]):
                found[change.table, name].append(change.before)
    return found


def _is_json(column: Column) -> bool:
    return column.base == "json" and not column.is_generated


async def _has_typed_value(
    database: Database, source: RowSource, table: Table, column: Column, rows: Sequence[Row]
) -> bool:
    key = [table.columns[name] for name in table.visible_key]
    keys = [values for row in rows if (values := known(pick(row, table.visible_key)))]
    reading = nullcontext(source.session) if column.name in table.visible else database.reading_hidden()
    async with reading as session:
        for start in range(0, len(keys), _KEYS_PER_QUERY):
            among = source.dialect.among(key, keys[start : start + _KEYS_PER_QUERY])
            if (await session.run(_TYPED_VALUE.format(column=quoted(column.name), table=table.sql, rows=among))).rows:
                return True
    return False
