"""Sets of rows on SQLite. Values are bound as parameters, so each keeps its storage class and all its bits."""

# ruff: noqa: S608 (names are quoted, and values are parameters)

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from operator import itemgetter
from typing import Any, ClassVar, Final

from adapters.database.preview.derivation import SearchDerivation
from adapters.database.rows.catalog import Column, ForeignKey, Table
from adapters.database.rows.changes import CHANGED_SINCE
from adapters.database.rows.dialect import column_list
from adapters.database.sets.columns import Columns, char_count, is_uniform, only, row_count, take
from adapters.database.sets.storage import SetStorage, column_types, joined_on, parse_integers, skipped_rows
from adapters.database.settings import quoted
from adapters.database.sqlite.rowids import separate_rowid
from adapters.database.sqlite.session import SqliteSession
from remit import Rejected

_PARAMETERS_MAX: Final = 4_000
_TESTED_COLUMNS_MAX: Final = 100
_FIRST_FETCH_ROWS: Final = 16
_FETCH_ROWS_MAX: Final = 2_000
_FETCH_CHARS: Final = 2**20
_AS_JSON: Final = (
    "json_group_array(CASE WHEN {0} < '' THEN {0} WHEN {0} < X'' AND length({0}) <= 200 THEN 't' || {0} "
    "WHEN {0} NOTNULL THEN 0.5 END)"
)
"""Numbers sort before text, and blobs after it. A real stands for any value that JSON is not to carry."""
_INTEGER_ARRAY: Final = re.compile(r"\[[-0-9,]++\]")
_FROM_TEXT: Final[Mapping[str, Any]] = {"i": int, "r": float, "t": str, "b": bytes.fromhex}


class SqliteSetStorage(SetStorage):
    """The writer holds the only lock, so rows cannot change between two of its statements."""

    session: SqliteSession
    lookup_join = "CROSS JOIN"
    row_address: ClassVar[Mapping[str, str]] = {"_rowid_": "INTEGER"}

    async def fetch(self, query: str, width: int, *, is_numbered: bool = False) -> list[list[Any]]:
        # The first rows show whether the faster way can work.
        first_rows = f"SELECT * FROM ({query}) LIMIT {_FIRST_FETCH_ROWS}"
        columns = await self._as_arrays(first_rows, width, is_numbered=is_numbered)
        if columns and len(columns[0]) == _FIRST_FETCH_ROWS:
            columns = await self._as_arrays(query, width, is_numbered=is_numbered)
        if not columns:
            return await self._fetch_rows(query, width, is_numbered=is_numbered)
        self._spend(len(columns[0]), char_count(columns[:width]))
        return columns

    async def fetch_once(self, query: str, width: int) -> list[list[Any]]:
        return await self._fetch_rows(query, width, is_numbered=False)

    async def _as_arrays(self, query: str, width: int, *, is_numbered: bool) -> list[list[Any]] | None:
        """Fetch each column as one value. Return None unless the rows have only integers, short text and nulls."""
        aliases = [f"c{index}" for index in range(width + is_numbered)]
        result = await self.session.run(
            f"WITH remit_rows ({', '.join(aliases)}) AS ({query}) "
            f"SELECT {', '.join(map(_AS_JSON.format, aliases))} FROM remit_rows"
        )
        arrays = result.rows[0]
        if not all(isinstance(array, str) for array in arrays):  # text that is not UTF-8
            return None
        try:
            return [*map(_stored_values, arrays[:width]), *map(json.loads, arrays[width:])]
        except ValueError:
            return None

    async def _fetch_rows(self, query: str, width: int, *, is_numbered: bool) -> list[list[Any]]:
        columns: list[list[Any]] = [[] for _ in range(width + is_numbered)]
        size = _FIRST_FETCH_ROWS
        with self.session.translating(query):
            cursor = await self.session.cursor(query)
            while rows := list(await cursor.fetchmany(size)):
                fetched = list(zip(*rows, strict=True))
                stored = [self._as_text(values) for values in fetched[:width]]
                chars = char_count(stored)
                self._spend(len(rows), chars)
                for column, values in zip(columns, [*stored, *fetched[width:]], strict=True):
                    column.extend(values)
                size = min(1 + _FETCH_CHARS * len(rows) // (chars + 1), _FETCH_ROWS_MAX)
        return columns

    def _as_text(self, values: Sequence[Any]) -> Sequence[Any]:
        """Do what `SqliteDialect.decode` does, faster for the usual columns."""
        classes = set(map(type, values)) - {type(None)}
        if classes == {int}:
            return [None if value is None else f"i{value}" for value in values]
        if classes <= {str}:
            return [None if value is None else "t" + value for value in values]
        return list(map(self.source.dialect.decode, values))

    async def relation(self, types: Sequence[Column], values: Sequence[Sequence[Any]]) -> str:
        """A unary plus removes a value's affinity, so that it is compared as the table's column is."""
        classes = _storage_classes(values)
        if classes == [{"i"}]:
            numbers = ",".join(values[0]).replace("i", "")
            return f"SELECT +value AS column1, key AS column2 FROM json_each('[{numbers}]')"
        if any("x" in each for each in classes):  # the driver cannot bind text that is not UTF-8
            return self.source.dialect.numbered(types, list(zip(*values, strict=True)))
        width = len(values)
        name = f"temp.remit_set_{self.session.requests}"
        await self.session.run(f"CREATE TABLE {name} ({', '.join(f'c{index}' for index in range(width))})")
        await self._fill(f"INSERT INTO {name}", values, classes)
        items = ", ".join(f"+c{index} AS column{index + 1}" for index in range(width))
        return f"SELECT {items}, rowid - 1 AS column{width + 1} FROM {name}"

    async def _fill(self, insert: str, values: Sequence[Sequence[Any]], classes: Sequence[set[str]]) -> None:
        width = len(values)
        parameters: list[Any] = [None] * (width * len(values[0]))
        for index, column in enumerate(values):
            parameters[index::width] = _as_parameters(column, classes[index])
        row = f"({','.join('?' * width)})"
        step = max(_PARAMETERS_MAX // width, 1) * width
        for start in range(0, len(parameters), step):
            portion = parameters[start : start + step]
            await self.session.run(f"{insert} VALUES {','.join([row] * (len(portion) // width))}", portion)

    async def insert(self, table: Table, rows: Columns) -> None:
        """Only rows that refer to each other need a single statement, and so a temporary table."""
        values = list(rows.values())
        classes = _storage_classes(values)
        if any(key.parent == key.child for key in table.references) or any("x" in each for each in classes):
            await super().insert(_with_rowid_columns(table, rows), rows)
        else:
            await self._fill(
                f"INSERT{self._on_conflict(table)} INTO {table.sql} ({column_list(list(rows))})", values, classes
            )

    async def rowids(self, table: Table, rows: Columns) -> Sequence[int]:
        if not (table.key and (rowid := await separate_rowid(self.session, table))):
            return ()
        found, missing = await self.by_key(_with_rowid_columns(table, [rowid]), only(rows, table.key), [rowid])
        return () if missing else _as_integers(found[rowid])

    async def with_rowids(self, table: Table, rows: Columns, rowids: Sequence[int]) -> Columns:
        if len(rowids) != row_count(rows) or not (rowid := await separate_rowid(self.session, table)):
            return rows
        query = f"SELECT {rowid} FROM {table.sql} WHERE {rowid} IN (SELECT value FROM json_each(?))"
        taken = {number for (number,) in (await self.session.run(query, [json.dumps(list(rowids))])).rows}
        numbered = {**rows, rowid: [None if number in taken else f"i{number}" for number in rowids]}
        # Those with a rowid come first, or a new one could be the same.
        return take(numbered, sorted(range(len(rowids)), key=lambda row: rowids[row] in taken))

    async def lock_rows(self, derivation: SearchDerivation, items: Sequence[str]) -> list[list[Any]]:
        query = derivation.select_items(items)
        columns = self.source.select_list(derivation.table, derivation.table.columns, derivation.alias)
        # A join can multiply the rows. The limit also keeps SQLite from evaluating an expression for each of its uses.
        if derivation.joined or not set(items).issubset(columns):
            query += f" LIMIT {self.budget.rows + 1}"
        return await self.fetch(query, len(items))

    async def read_back(
        self, table: Table, keys: Columns, names: Sequence[str], expected: Columns
    ) -> tuple[Columns, list[int]]:
        """Where all rows should have the same values, as after a backfill, SQLite only counts those that do."""
        is_testable = 0 < len(names) <= _TESTED_COLUMNS_MAX and self._has_strict_key(table)
        if is_testable and all(is_uniform(expected.get(name, ())) for name in names):
            row = {name: expected[name][0] for name in names}
            if await self._all_hold(table, keys, row):
                self._spend(row_count(keys), row_count(keys) * char_count([list(row.values())]))
                return only(expected, names), []
        return await self.by_key(table, keys, names)

    async def _all_hold(self, table: Table, keys: Columns, row: Mapping[str, str | None]) -> bool:
        """Whether each key certainly has exactly these values. SQLite takes -0.0 for 0.0, and 1.0 for 1."""
        values = list(row.values())
        classes = _classes_in(values)
        if not classes.isdisjoint("rx"):
            return False
        tests = [f"+t.{quoted(name)} IS ? COLLATE BINARY" for name in row]
        tests += [f"typeof(t.{quoted(name)}) = 'integer'" for name, value in row.items() if value and value[0] == "i"]
        if condition := self._key_range(table, keys):
            rows = f"{table.sql} AS t WHERE {condition}"
        else:
            relation = await self.relation(column_types(table, keys), list(keys.values()))
            rows = f"({relation}) AS v CROSS JOIN {table.sql} AS t WHERE {joined_on(keys)}"
        query = f"SELECT count(*) FROM {rows} AND {' AND '.join(tests)}"
        result = await self.session.run(query, _as_parameters(values, classes))
        return int(result.rows[0][0]) == row_count(keys)

    async def run_update(self, derivation: SearchDerivation, before: Columns, expected: Columns) -> None:
        # The driver gives no count for a statement that starts with WITH.
        _, changed = await self.session.run_all([derivation.screened.statement.sql, "SELECT changes()"])
        if changed.rows[0][0] != row_count(before):
            raise skipped_rows(derivation.table, "update")

    def _integers(self, values: Sequence[Any]) -> list[int]:
        return _as_integers(values)

    def _has_strict_key(self, table: Table) -> bool:
        return table.uniques.get("rowid") == table.key

    def _on_conflict(self, table: Table) -> str:
        return " OR ABORT" if table.replaces_rows else ""

    def _blocks_each_row(self, key: ForeignKey) -> bool:
        return key.on_delete == "restrict"

    async def insert_new(self, table: Table, rows: Columns, returned: Sequence[str]) -> Columns:
        # Some releases do not apply the affinity in RETURNING.
        items = ", ".join(self.source.dialect.assigned(quoted(name), table.columns[name]) for name in returned)
        statement = f"{await self._insert_statement(table, rows)} RETURNING {items}"
        columns = await self._fetch_rows(statement, len(returned), is_numbered=False)
        return dict(zip(returned, columns, strict=True))

    async def insert_cycle(self, tables: Mapping[Table, Columns]) -> None:
        await self.session.run("PRAGMA defer_foreign_keys = ON")
        for table, rows in tables.items():
            await self.insert(table, rows)

    async def begin_undo(self) -> None:
        """A key that fails at once shows which rows are at fault, unlike one that fails at the commit."""
        await self.session.run("PRAGMA defer_foreign_keys = OFF")

    async def finish_undo(self, written: Sequence[tuple[Table, Columns]]) -> None:
        """SQLite cannot check deferred keys before the commit."""
        defers_all = (await self.session.run("PRAGMA defer_foreign_keys")).rows[0][0]
        for table, rows in written:
            for key in table.references:
                if (key.is_deferred or defers_all) and not rows.keys().isdisjoint(key.columns):
                    await self._require_parents(table, key, rows)

    async def _require_parents(self, table: Table, key: ForeignKey, rows: Columns) -> None:
        if not rows.keys() >= set(key.columns):
            rows, _ = await self.by_key(table, only(rows, table.key), key.columns)
        if await self.orphans(table, key, rows):
            raise Rejected(CHANGED_SINCE, f"A row of {key.parent[1]} that rows of {table.label} need does not exist.")


def _with_rowid_columns(table: Table, names: Iterable[str]) -> Table:
    """Return the table with a column for the rowid, if that is among the names."""
    model = next(iter(table.columns.values()))
    added = {name: replace(model, name=name, type="INTEGER") for name in names if name not in table.columns}
    return replace(table, columns={**table.columns, **added}) if added else table


def _stored_values(array: str) -> list[Any]:
    """Read a result of `_AS_JSON`. Raises ValueError if it has a real."""
    if _INTEGER_ARRAY.fullmatch(array):
        return ("i" + array[1:-1].replace(",", ",i")).split(",")
    return list(json.loads(array, parse_int="i".__add__, parse_float=int))


def _storage_classes(columns: Sequence[Sequence[Any]]) -> list[set[str]]:
    return list(map(_classes_in, columns))


def _classes_in(values: Sequence[Any]) -> set[str]:
    try:
        return set(map(itemgetter(0), values))
    except TypeError:  # a null
        return {value[0] if value else "" for value in values}


def _as_integers(values: Sequence[Any]) -> list[int]:
    return parse_integers(",".join(values).replace("i", ""), len(values))


def _as_parameters(values: Sequence[Any], classes: set[str]) -> list[Any]:
    if classes == {"i"}:
        return _as_integers(values)
    if classes <= {"t", ""}:
        return [value and value[1:] for value in values]
    if classes <= {"i", ""}:
        return [value and int(value[1:]) for value in values]
    return [value and _FROM_TEXT[value[0]](value[1:]) for value in values]
