"""Writes changes and learns the keys of new rows, without RETURNING."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from adapters.database.connection.session import Rows
from adapters.database.mysql.writing.row_writer import RowWriter, batches
from adapters.database.preview.trigger_adjustments import settable_columns
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Row, RowChange, Unknown, Value, known
from adapters.database.rows.source import RowSource
from adapters.database.statement.text import tokenize
from adapters.database.write.verification import other_outcome

_SEARCHES_PER_REQUEST: Final = 250
"""Each search can return many rows, and the results of a request are in memory together."""


class ChangeWriter:
    """Writes the changes that one statement makes to its table."""

    def __init__(self, source: RowSource, table: Table) -> None:
        self._source = source
        self._table = table
        self._key = source.key(table)
        self._first_number = 0
        self._searches = 0
        self._set_by_triggers: set[str] = set()
        for trigger in table.fired_by("insert"):
            self._set_by_triggers |= settable_columns(source.dialect, table, trigger, "insert")

    async def write(self, changes: Sequence[RowChange], *, one_by_one: bool = False) -> list[RowChange]:
        """Write the changes in order, and return them with the keys that new rows got."""
        changes = await self._with_default_keys(changes)
        writer = await RowWriter.of(self._source, self._table, changes)
        written: list[RowChange] = []
        for batch in ([change] for change in changes) if one_by_one else batches(changes):
            if batch[0].action == "insert":
                written += await self._insert(writer, batch)
                continue
            if batch[0].action == "update":
                await writer.update(batch)
            else:
                await writer.delete([change.row for change in batch])
            written += batch
        await writer.flush()
        if self._first_number:  # what a later statement would get after the agent's own INSERT
            await self._source.session.defer(f"DO LAST_INSERT_ID({self._first_number})")
        return written

    async def _insert(self, writer: RowWriter, batch: Sequence[RowChange]) -> Sequence[RowChange]:
        """Return the batch, whose rows get their keys when the writer is flushed."""
        rows = [change.row for change in batch]
        has_keys = all(known(map(row.get, self._key)) is not None for row in rows)
        if has_keys and self._set_by_triggers.isdisjoint(self._key):
            await writer.insert(batch[0].written, rows)
            return batch
        # Generated numbers need not be consecutive, and the server reports only a statement's first one.
        return [await self._insert_one(writer, change) for change in batch]

    async def _insert_one(self, writer: RowWriter, change: RowChange) -> RowChange:
        given = {name: change.row[name] for name in change.written}
        given |= {name: Unknown("default") for name in self._key if name not in given}
        stored = dict(change.row)
        missing = [name for name in self._key if name in self._set_by_triggers or not isinstance(given[name], str)]
        if all(self._table.columns[name].is_serial for name in missing):
            await writer.insert(list(given), [given], partial(self._take_number, stored, missing))
        else:
            await self._insert_and_search(writer, given, stored)
        return replace(change, after=stored)

    def _take_number(self, stored: dict[str, Value], missing: Sequence[str], result: Rows) -> None:
        for name in missing:
            stored[name] = str(result.generated_key)
            self._first_number = self._first_number or result.generated_key

    async def _with_default_keys(self, changes: Sequence[RowChange]) -> list[RowChange]:
        """Evaluate each default of a new row's key, such as UUID()."""
        queries = {name: query for name in self._key if (query := self._default_query(name))}
        wanted = [
            (index, name)
            for index, change in enumerate(changes)
            for name in queries
            if change.action == "insert" and (name not in change.written or isinstance(change.row[name], Unknown))
        ]
        results = await self._source.session.run_all([queries[name] for _, name in wanted])
        completed = list(changes)
        for (index, name), result in zip(wanted, results, strict=True):
            change = completed[index]
            after = {**change.row, name: self._source.dialect.decode(result.rows[0][0])}
            completed[index] = replace(change, after=after, written=tuple(dict.fromkeys((*change.written, name))))
        return completed

    def _default_query(self, name: str) -> str:
        """Return the query for a column's default, or nothing if it depends on the row."""
        column = self._table.columns[name]
        dialect = self._source.dialect
        text = tokenize(column.default, dialect.kind)
        is_evaluable = text.is_constant or dialect.varies(text)
        uses_row = any(dialect.column(self._table, each) for each in text.names - text.calls)
        if not (text and is_evaluable) or uses_row or column.is_serial or column.is_generated:
            return ""
        return f"SELECT {dialect.read_assigned(column.default, column)}"

    async def _insert_and_search(self, writer: RowWriter, given: Row, stored: dict[str, Value]) -> None:
        """Find a key that a trigger or an expression sets, as that of the one new row with the other values."""
        fixed = {name: value for name, value in given.items() if name not in self._set_by_triggers}
        items = ", ".join(self._source.select_list(self._table, self._key))
        query = f"SELECT {items} FROM {self._table.sql} WHERE {writer.has_values(fixed)}"
        earlier: list[Rows] = []

        def take_key(result: Rows) -> None:
            found = set(result.rows).difference(earlier[0].rows)
            if len(found) != 1:
                what = f"gave a new row of {self._table.label} a key that Remit could not find"
                raise other_outcome(dict.fromkeys(self._table.fired_by("insert"), self._table), what)
            stored.update(self._source.decode(self._key, found.pop()))

        await writer.add(query, earlier.append)
        # Naming a column without a default would fail before the trigger has set it.
        await writer.insert([name for name, value in given.items() if not isinstance(value, Unknown)], [given])
        await writer.add(query, take_key)
        self._searches += 1
        if self._searches % _SEARCHES_PER_REQUEST == 0:
            await writer.flush()
