"""Inserts rows and learns their keys, without RETURNING."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import cast

from adapters._database.mysql.session import MysqlSession
from adapters._database.mysql.writing.row_writer import RowWriter
from adapters._database.preview.trigger_adjustments import settable_columns
from adapters._database.rows.catalog import Table
from adapters._database.rows.changes import Row, RowChange, Unknown, Value, known
from adapters._database.rows.source import RowSource
from adapters._database.statement.text import tokenize
from adapters._database.write.verification import other_outcome


class Inserter:
    """Inserts the rows of one statement."""

    def __init__(self, source: RowSource, table: Table) -> None:
        self._source = source
        self._session = cast("MysqlSession", source.session)
        self._table = table
        self._key = source.key(table)
        self._writer = RowWriter(source, table)
        self._first_number = 0
        self._set_by_triggers: set[str] = set()
        for trigger in table.fired_by("insert"):
            self._set_by_triggers |= settable_columns(source.dialect, table, trigger, "insert")

    async def insert(self, batch: Sequence[RowChange]) -> list[RowChange]:
        """Insert a batch, and return it with the keys that the rows got."""
        rows = [change.row for change in batch]
        has_keys = all(known(map(row.get, self._key)) is not None for row in rows)
        if has_keys and self._set_by_triggers.isdisjoint(self._key):
            await self._writer.insert(batch[0].written, rows)
            return list(batch)
        # Generated numbers need not be consecutive, and the server reports only a statement's first one.
        inserted = [replace(change, after={**change.row, **await self._insert_one(change)}) for change in batch]
        if self._first_number:  # what a later statement would get after the agent's own INSERT
            await self._session.run(f"DO LAST_INSERT_ID({self._first_number})")
        return inserted

    async def _insert_one(self, change: RowChange) -> Row:
        """Insert a row and return its key."""
        row = {name: change.row[name] for name in change.written}
        for name in self._key:
            if isinstance(row.get(name, Unknown("default")), Unknown):
                row[name] = await self._default(name)
        missing = [name for name in self._key if name in self._set_by_triggers or not isinstance(row[name], str)]
        if not all(self._table.columns[name].is_serial for name in missing):
            return await self._insert_and_search(row)
        await self._writer.insert(list(row), [row])
        for name in missing:
            row[name] = str(self._session.last_insert_id)
            self._first_number = self._first_number or self._session.last_insert_id
        return {name: row[name] for name in self._key}

    async def _default(self, name: str) -> Value:
        """Evaluate a key's default, such as UUID(), unless it depends on the row."""
        column = self._table.columns[name]
        dialect = self._source.dialect
        text = tokenize(column.default, dialect.kind)
        is_evaluable = text.is_constant or dialect.varies(text)
        uses_row = any(dialect.column(self._table, each) for each in text.names - text.calls)
        if not (text and is_evaluable) or uses_row or column.is_serial or column.is_generated:
            return Unknown("default")
        result = await self._session.run(f"SELECT {dialect.read_assigned(column.default, column)}")
        return dialect.decode(result.rows[0][0])

    async def _insert_and_search(self, row: Row) -> Row:
        """Find a key that a trigger or an expression sets, as that of the one new row with the other values."""
        fixed = {name: value for name, value in row.items() if name not in self._set_by_triggers}
        items = ", ".join(self._source.select_list(self._table, self._key))
        query = f"SELECT {items} FROM {self._table.sql} WHERE {self._writer.has_values(fixed)}"
        earlier = set((await self._session.run(query)).rows)
        # Naming a column without a default would fail before the trigger has set it.
        await self._writer.insert([name for name, value in row.items() if not isinstance(value, Unknown)], [row])
        found = set((await self._session.run(query)).rows) - earlier
        if len(found) != 1:
            what = f"gave a new row of {self._table.label} a key that Remit could not find"
            raise other_outcome(dict.fromkeys(self._table.fired_by("insert"), self._table), what)
        return self._source.decode(self._key, found.pop())
