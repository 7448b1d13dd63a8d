"""Sets of rows on MySQL and MariaDB. A statement must fit in `max_allowed_packet`, so a set is sent in portions."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from functools import partial
from itertools import chain
from typing import Any, Final

from adapters.database.connection.rounds import ask_all, ask_rows, together
from adapters.database.mysql.dialect import json_table
from adapters.database.mysql.scripts import OwnSql
from adapters.database.mysql.session import MysqlSession
from adapters.database.mysql.values.repeated_hour import RepeatedInstants
from adapters.database.mysql.values.types import type_of
from adapters.database.mysql.writing.change_writer import ChangeWriter
from adapters.database.preview.derivation import SearchDerivation
from adapters.database.rows.cascades import BLOCKING
from adapters.database.rows.catalog import Column, Comparison, ForeignKey, Table
from adapters.database.rows.changes import RowChange
from adapters.database.rows.dialect import column_list
from adapters.database.sets.columns import Columns, as_rows, char_count, generations, only, row_count, take
from adapters.database.sets.storage import (
    Matches,
    SetStorage,
    as_updates,
    column_types,
    passes_on_unique_values,
)
from adapters.database.settings import quoted

_PORTION_ROWS_MAX: Final = 4_000
"""With many more keys in one condition, MySQL's range optimizer gives up and scans the table."""
_PORTION_CHARS_MAX: Final = 2**17
_CHARS_PER_VALUE: Final = 6
_JOINED_TYPES: Final = ("int", "decimal", "double", "char", "text", "binary", "blob", "json", "enum", "uuid")
"""The endings of the types whose values pass through JSON_TABLE unchanged."""
_DATE_TYPES: Final = ("date", "datetime", "timestamp")
_Consume = Callable[[Sequence[Any]], None]


class MysqlSetStorage(SetStorage):
    """Values that need a statement of their own, such as very long ones, are left to the writer of single rows."""

    session: MysqlSession
    lookup_join = "STRAIGHT_JOIN"
    writes_values = True

    async def fetch(self, query: str, width: int, *, is_numbered: bool = False) -> list[list[Any]]:
        return await self._collect(partial(ask_rows, self.session, query), width, is_numbered=is_numbered)

    async def _collect(
        self, read: Callable[[_Consume], Awaitable[None]], width: int, *, is_numbered: bool = False
    ) -> list[list[Any]]:
        values: list[Any] = []
        budget = self.budget

        def consume(row: Sequence[Any]) -> None:
            budget.chars -= sum(map(len, filter(None, row)))
            if budget.chars >= 0:
                values.extend(row)

        await read(consume)
        step = width + is_numbered
        self._spend(len(values) // step, 0)  # only now, because leaving a stream early would abort the transaction
        columns = [self._as_text(values[index::step]) for index in range(width)]
        return [*columns, list(map(int, values[width::step]))] if is_numbered else columns

    def _as_text(self, values: Sequence[Any]) -> list[Any]:
        try:
            return list(map(bytes.decode, values))
        except TypeError, UnicodeDecodeError:  # a null, or a value that the dialect refuses
            return list(map(self.source.dialect.decode, values))

    async def relation(self, types: Sequence[Column], values: Sequence[Sequence[Any]]) -> str:
        return self.source.dialect.numbered(types, list(zip(*values, strict=True)))

    async def _exact(self, sql: str, types: Sequence[Column], values: Sequence[Sequence[Any]]) -> str:
        times = _timestamps(types, values)
        return OwnSql((await RepeatedInstants.among(self.session, times)).exact(sql, times))

    async def _look_up(
        self, table: Table, searched: Columns, names: Sequence[str], types: Sequence[Column], comparison: Comparison
    ) -> Matches:
        portions = list(_portions(searched))
        find_portion = super()._look_up
        results = await together(
            self.session, [find_portion(table, each, names, types, comparison) for each in portions]
        )
        positions: list[int] = []
        start = 0
        for portion, matches in zip(portions, results, strict=True):
            positions += [start + position for position in matches.positions]
            start += row_count(portion)
        return Matches(positions, {name: list(chain(*(each.values[name] for each in results))) for name in names})

    async def lock_rows(self, derivation: SearchDerivation, items: Sequence[str]) -> list[list[Any]]:
        query = derivation.select_as_scan(items, self.budget.rows + 1)
        return await self._collect(partial(derivation.read, query), len(items))

    async def run_update(self, derivation: SearchDerivation, before: Columns, expected: Columns) -> None:
        table = derivation.table
        keys = only(before, table.key)
        has_defaults = any(not isinstance(column[0], str | None) for column in expected.values())
        if has_defaults or passes_on_unique_values(table, before, expected):
            await ChangeWriter(self.source, table).write(as_updates(table, keys, expected))
        else:
            await self.update(table, keys, expected)

    def _constant_assignments(self, table: Table, values: Columns) -> str:
        if _needs_single_rows(table, take(values, [0])) or any(
            table.columns[name].base == "timestamp" for name in values
        ):
            return ""
        return super()._constant_assignments(table, values)

    async def _update_joined(self, table: Table, keys: Columns, values: Columns) -> None:
        can_join = all(_can_join(table.columns[name], column) for name, column in values.items())
        if not can_join or _needs_single_rows(table, values) or keys.keys() & values.keys():
            await self.restorer.update(table, as_updates(table, keys, values))
            return
        rows = {**keys, **values}
        target = f"{table.sql} AS t{self.source.dialect.index_hint(table, list(keys))}"

        def statement(portion: Columns) -> str:
            # MariaDB would copy a subquery of these expressions into columns that are too short.
            given, items = json_table(column_types(table, rows), list(zip(*portion.values(), strict=True)))
            pairs = [f"t.{quoted(name)} = {item}" for name, item in zip(rows, items, strict=True)]
            condition = " AND ".join(pairs[: len(keys)])
            return f"UPDATE {given} STRAIGHT_JOIN {target} ON {condition} SET {', '.join(pairs[len(keys) :])}"

        await self._write(table, [rows], statement)

    async def insert(self, table: Table, rows: Columns) -> None:
        own_keys = [key for key in table.references if key.parent == key.child]
        ordered = generations(rows, own_keys) if own_keys else []
        if ordered is None or _needs_single_rows(table, rows) or _set_by_triggers(table, table.key):
            await self.insert_cycle({table: rows})
        else:
            await self._insert_in_order(table, take(rows, list(chain(*ordered))) if ordered else rows)

    async def _insert_in_order(self, table: Table, rows: Columns) -> None:
        head = f"INSERT INTO {table.sql} ({column_list(list(rows))}) VALUES "
        await self._write(table, [rows], lambda each: f"{head}({'),('.join(map(','.join, _literals(table, each)))})")

    async def insert_cycle(self, tables: Mapping[Table, Columns]) -> None:
        await self.restorer.insert_cycle({table: _as_inserts(table, rows) for table, rows in tables.items()})

    async def insert_new(self, table: Table, rows: Columns, returned: Sequence[str]) -> Columns:
        # In an application's session, 0 asks for the next number as NULL does.
        serials = [name for name in rows if table.columns[name].is_serial]
        rows = {**rows, **{name: [None if value == "0" else value for value in rows[name]] for name in serials}}
        has_keys = all(name in rows and None not in rows[name] for name in table.key)
        if has_keys and not (_set_by_triggers(table, table.key) or _needs_single_rows(table, rows)):
            await self._insert_in_order(table, rows)
        else:
            written = await ChangeWriter(self.source, table).write(_as_inserts(table, rows))
            rows = {**rows, **{name: [change.row[name] for change in written] for name in table.key}}
        certain = [name for name in rows if name in table.key or not _set_by_triggers(table, [name])]
        return only(rows, [name for name in returned if name in certain] or rows)

    async def delete(self, table: Table, rows: Columns) -> None:
        if table.key:
            await super().delete(table, rows)
        else:
            await self.restorer.delete(table, as_rows(rows))

    def _blocks_each_row(self, key: ForeignKey) -> bool:
        return key.on_delete in BLOCKING

    async def _run_on(self, table: Table, statement: str, portions: Sequence[Columns]) -> None:
        def limited(keys: Columns) -> str:
            return f"{statement} WHERE {self._key_range(table, keys) or _has_keys(table, keys)}"

        await self._write(table, portions, limited)

    async def _write(self, table: Table, sets: Sequence[Columns], statement: Callable[[Columns], str]) -> None:
        portions = [portion for rows in sets for portion in _portions(rows)]
        times = [_timestamps(column_types(table, each), list(each.values())) for each in portions]
        instants = await RepeatedInstants.among(self.session, chain(*times))
        statements = map(instants.exact, map(statement, portions), times)
        await ask_all(self.session, [OwnSql(sql) for sql in statements])

    async def begin_undo(self) -> None:
        """A failed attempt to insert a circle of rows leaves the checks off."""
        await super().begin_undo()
        await self.session.defer("SET foreign_key_checks = 1")


def _portions(rows: Columns) -> Iterator[Columns]:
    count = row_count(rows)
    chars = char_count(rows.values()) + count * len(rows) * _CHARS_PER_VALUE
    size = max(min(_PORTION_ROWS_MAX, count * _PORTION_CHARS_MAX // max(chars, 1)), 1)
    if 0 < count <= size:
        yield rows
        return
    for start in range(0, count, size):
        yield from _portions({name: column[start : start + size] for name, column in rows.items()})


def _literals(table: Table, rows: Columns) -> Iterator[tuple[str, ...]]:
    columns = []
    for name, values in rows.items():
        literal = type_of(table.columns[name]).literal
        columns.append(["NULL" if value is None else literal(value) for value in values])
    return zip(*columns, strict=True)


def _has_keys(table: Table, keys: Columns) -> str:
    """MariaDB scans the table for `(a, b) IN (...)`."""
    *leading, last = map(quoted, keys)
    endings: dict[tuple[str, ...], list[str]] = {}
    for key in _literals(table, keys):
        endings.setdefault(key[:-1], []).append(key[-1])
    conditions = []
    for start, values in endings.items():
        equal = "".join(f"{name} = {value} AND " for name, value in zip(leading, start, strict=True))
        conditions.append(f"{equal}{last} IN ({','.join(values)})")
    return " OR ".join(conditions)


def _timestamps(types: Sequence[Column], values: Sequence[Sequence[Any]]) -> set[Any]:
    return set(chain(*(column for each, column in zip(types, values, strict=True) if each.base == "timestamp")))


def _can_join(column: Column, values: Sequence[Any]) -> bool:
    if column.base in _DATE_TYPES:  # a cast can refuse a date with zeros, which an assignment accepts
        return "-00" not in "".join(filter(None, values))
    return column.base.endswith(_JOINED_TYPES) and not column.base.endswith("point")


def _needs_single_rows(table: Table, rows: Columns) -> bool:
    """Whether a value must be sent in pieces, or is an ENUM's error value."""
    has_long_value = any(max(map(len, filter(None, each)), default=0) > _PORTION_CHARS_MAX for each in rows.values())
    return has_long_value or any(table.columns[name].base == "enum" and "" in rows[name] for name in rows)


def _set_by_triggers(table: Table, names: Sequence[str]) -> bool:
    return any(trigger.may_set(name) for trigger in table.fired_by("insert") for name in names)


def _as_inserts(table: Table, rows: Columns) -> list[RowChange]:
    return [RowChange(table, (), None, row, tuple(rows)) for row in as_rows(rows)]
