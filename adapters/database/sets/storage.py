"""The statements that read and write many rows at once."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

import re
import sys
from abc import abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import count
from typing import Any, ClassVar, Final

from pydantic_core import from_json

from adapters.database.connection.rounds import ask
from adapters.database.parts import Part
from adapters.database.preview.derivation import SearchDerivation
from adapters.database.rows.catalog import Column, Comparison, ForeignKey, Table
from adapters.database.rows.changes import Budget, RowChange
from adapters.database.rows.dialect import column_list
from adapters.database.rows.source import RowSource, TooManyRows
from adapters.database.sets.columns import (
    Columns,
    as_rows,
    generations,
    identities,
    is_uniform,
    only,
    positions_of,
    row_count,
    take,
)
from adapters.database.settings import quoted
from adapters.database.tools import Action
from adapters.database.undo.restorer import Restorer
from adapters.database.write.verification import other_outcome
from remit import Rejected

_INTEGER_TYPES: Final = ("tinyint", "smallint", "mediumint", "int", "integer", "bigint")
_INTEGER_LIST: Final = re.compile("[-0-9,]++")
_SCANNED_PER_KEY_MAX: Final = 2


@dataclass(frozen=True)
class Matches:
    """Rows of a table. `positions` has, for each, the position of the searched values that found it."""

    positions: Sequence[int]
    values: Columns

    def missing(self, searched: int) -> list[int]:
        """Return the positions that found no row."""
        return sorted(set(range(searched)).difference(self.positions))


class SetStorage(Part):
    """One database's way to move sets of rows. Its reads raise TooManyRows once they exceed the budget.

    Attributes:
        lookup_join: Joins searched values to a table, so that they are looked up in its index.
        writes_values: Remit evaluates an UPDATE's new values and writes them by key.
        row_address: The system columns, with their types, that identify a locked row of a table without a key.
    """

    lookup_join: ClassVar[str] = "JOIN"
    writes_values: ClassVar[bool] = False
    row_address: ClassVar[Mapping[str, str]] = {}

    def __init__(self, source: RowSource, budget: Budget | None = None) -> None:
        self.source = source
        self.session = source.session
        self.budget = budget or Budget(sys.maxsize // 2, sys.maxsize // 2)
        self.restorer = Restorer.of(source.dialect.kind)(source)

    @abstractmethod
    async def fetch(self, query: str, width: int, *, is_numbered: bool = False) -> list[list[Any]]:
        """Return a result by column. It has `width` stored values, followed by an integer if it is numbered."""

    async def fetch_once(self, query: str, width: int) -> list[list[Any]]:
        """Like `fetch`, for a query whose first rows cost as much as all of them."""
        return await self.fetch(query, width)

    @abstractmethod
    async def relation(self, types: Sequence[Column], values: Sequence[Sequence[Any]]) -> str:
        """Return a query of the values as column1, column2 and so on. The last column is the position, from 0."""

    @abstractmethod
    async def lock_rows(self, derivation: SearchDerivation, items: Sequence[str]) -> list[list[Any]]:
        """Lock the rows of a statement, and return these expressions for them."""

    @abstractmethod
    async def run_update(self, derivation: SearchDerivation, before: Columns, expected: Columns) -> Columns | None:
        """Update the locked rows. Return their new values if that is free. Raises Rejected if other rows change."""

    async def delete_returning(self, derivation: SearchDerivation) -> Columns | None:
        """Run a DELETE that sets nothing off, and return its rows. Return None instead if that would be no faster."""
        return None

    def _spend(self, rows: int, chars: int) -> None:
        self.budget.rows -= rows
        self.budget.chars -= chars
        if self.budget.rows < 0 or self.budget.chars < 0:
            raise TooManyRows

    async def find(
        self,
        table: Table,
        searched: Columns,
        names: Sequence[str] = (),
        *,
        types: Sequence[Column] = (),
        comparison: Comparison | None = None,
    ) -> Matches:
        """Return some columns of the rows with the searched values, which have these `types` or their columns'."""
        if not row_count(searched):
            return Matches([], {name: [] for name in names})
        types = types or column_types(table, searched)
        # Reading a few other rows is harmless, unless that locks them or each value can have many.
        may_have_gaps = tuple(searched) == table.key and not self.source.lock(table, "t")
        condition = self._key_range(table, searched, may_have_gaps=may_have_gaps)
        if condition and types[0].base.lower() in _INTEGER_TYPES:
            return await self._scan(table, searched, names, condition)
        return await self._look_up(table, searched, names, types, comparison or Comparison())

    def _key_range(self, table: Table, searched: Columns, *, may_have_gaps: bool = False) -> str:
        """Return a condition for distinct integers that fill a range, which is much faster than a lookup of each."""
        (name, values), *others = searched.items()
        if others or table.columns[name].base.lower() not in _INTEGER_TYPES:
            return ""
        width_max = len(values) * (_SCANNED_PER_KEY_MAX if may_have_gaps else 1)
        try:
            first, last = self._integers([values[0], values[-1]])
            if abs(last - first) >= width_max:
                return ""
            numbers = self._integers(values)
        except TypeError, ValueError:  # a null, or a value that was saved with another type
            return ""
        numbers.sort()
        lowest = numbers[0]
        highest = numbers[-1]
        if highest - lowest >= width_max or len(set(numbers)) < len(values):
            return ""
        return f"{quoted(name)} BETWEEN {lowest} AND {highest}"

    def _integers(self, values: Sequence[Any]) -> list[int]:
        return parse_integers(",".join(values), len(values))

    def _limit(self, table: Table, searched: Columns) -> str:
        """A key finds at most one row, and a LIMIT can make the database copy each."""
        return "" if tuple(searched) == table.key else f" LIMIT {self.budget.rows + 1}"

    async def _scan(self, table: Table, searched: Columns, names: Sequence[str], condition: str) -> Matches:
        ((name, values),) = searched.items()
        selected = list(dict.fromkeys([*names, name]))
        query = (
            f"SELECT {', '.join(self.source.select_list(table, selected, 't'))} FROM {own_rows(table)} AS t"
            f"{self.source.dialect.index_hint(table, [name])} WHERE {condition}"
            f"{self._limit(table, searched)}{self.source.lock(table, 't')}"
        )
        rows = dict(zip(selected, await self.fetch(query, len(selected)), strict=True))
        if not rows[name] or rows[name] == values:
            return Matches(range(row_count(rows)), only(rows, names))
        positions = dict(zip(values, count()))
        wanted = positions_of(map(positions.__contains__, rows[name]))
        return Matches([positions[rows[name][row]] for row in wanted], take(only(rows, names), wanted))

    async def _look_up(
        self, table: Table, searched: Columns, names: Sequence[str], types: Sequence[Column], comparison: Comparison
    ) -> Matches:
        items = [*self.source.select_list(table, names, "t"), f"v.column{len(searched) + 1}"]
        relation = await self.relation(types, list(searched.values()))
        hint = self.source.dialect.index_hint(table, list(searched))
        query = (
            f"SELECT {', '.join(items)} FROM ({relation}) AS v {self.lookup_join} {own_rows(table)} AS t{hint} "
            f"ON {joined_on(searched, comparison)}{self._limit(table, searched)}{self.source.lock(table, 't')}"
        )
        query = await self._exact(query, types, list(searched.values()))
        *values, positions = await self.fetch(query, len(names), is_numbered=True)
        return Matches(positions, dict(zip(names, values, strict=True)))

    async def _exact(self, sql: str, types: Sequence[Column], values: Sequence[Sequence[Any]]) -> str:
        """See `Dialect.exact`."""
        return sql

    async def by_key(self, table: Table, keys: Columns, names: Sequence[str]) -> tuple[Columns, list[int]]:
        """Return columns in the order of the keys, and the positions of the missing rows, whose values are None."""
        matches = await self.find(table, keys, names)
        rows = row_count(keys)
        if matches.positions == range(rows) or matches.positions == list(range(rows)):
            return matches.values, []
        order = [-1] * rows
        for index, position in enumerate(matches.positions):
            order[position] = index
        padded = {name: [*column, None] for name, column in matches.values.items()}
        return take(padded, order), matches.missing(rows)

    async def read_back(
        self, table: Table, keys: Columns, names: Sequence[str], expected: Columns
    ) -> tuple[Columns, list[int]]:
        """Like `by_key`. A database may confirm the expected values instead of sending them."""
        return await self.by_key(table, keys, names)

    async def orphans(self, table: Table, key: ForeignKey, rows: Columns) -> list[int]:
        """Return the positions of the rows whose parent does not exist."""
        referred = identities(rows, key.columns)
        distinct = list({value: row for row, value in enumerate(referred) if value is not None}.values())
        searched = take(dict(zip(key.parent_columns, only(rows, key.columns).values(), strict=True)), distinct)
        matches = await self.find(await self.source.table(key.parent), searched, types=column_types(table, key.columns))
        lacking = {referred[distinct[index]] for index in matches.missing(len(distinct))}
        return [row for row, value in enumerate(referred) if value in lacking]

    async def children(self, table: Table, key: ForeignKey, rows: Columns, names: Sequence[str] = ()) -> Matches:
        """Return some columns of the rows that refer to these rows."""
        searched = dict(zip(key.columns, only(rows, key.parent_columns).values(), strict=True))
        child = await self.source.table(key.child)
        types = column_types(table, key.parent_columns)
        return await self.find(child, searched, names, types=types, comparison=table.referred_as(key))

    async def insert(self, table: Table, rows: Columns) -> None:
        """Insert saved rows, which may refer to each other."""
        await ask(self.session, await self._insert_statement(table, rows))

    async def rowids(self, table: Table, rows: Columns) -> Sequence[int]:
        """Return where these rows are stored, if an undo can put them there again and no column says so."""
        return ()

    async def with_rowids(self, table: Table, rows: Columns, rowids: Sequence[int]) -> Columns:
        """Return saved rows in a form that `insert` stores under these rowids, as far as those are free."""
        return rows

    async def _insert_statement(self, table: Table, rows: Columns) -> str:
        head = f"INSERT{self._on_conflict(table)} INTO {table.sql} ({column_list(list(rows))})"
        return f"{head}{self.restorer.overriding} {await self._inserted_rows(table, rows)}"

    async def _inserted_rows(self, table: Table, rows: Columns) -> str:
        relation = await self.relation(column_types(table, rows), list(rows.values()))
        items = ", ".join(f"column{number}" for number in range(1, len(rows) + 1))
        return f"SELECT {items} FROM ({relation}) AS v"

    def _on_conflict(self, table: Table) -> str:
        return ""

    @abstractmethod
    async def insert_new(self, table: Table, rows: Columns, returned: Sequence[str]) -> Columns:
        """Insert rows whose other columns take their defaults, and return these columns as far as they are known."""

    @abstractmethod
    async def insert_cycle(self, tables: Mapping[Table, Columns]) -> None:
        """Fill tables that refer to each other."""

    async def update(self, table: Table, keys: Columns, values: Columns) -> None:
        """Give the rows with these keys new values, in any order."""
        if assignments := self._constant_assignments(table, values):
            head = f"UPDATE{self._on_conflict(table)} {own_rows(table)} SET {assignments}"
            await self._run_on(table, head, [keys])
        else:
            await self._update_joined(table, keys, values)

    def _constant_assignments(self, table: Table, values: Columns) -> str:
        """Return a SET clause if all rows get the same values, as in the undo of a backfill."""
        if not all(map(is_uniform, values.values())):
            return ""
        literal = self.source.dialect.literal
        return ", ".join(f"{quoted(name)} = {literal(each[0], table.columns[name])}" for name, each in values.items())

    async def _update_joined(self, table: Table, keys: Columns, values: Columns) -> None:
        relation = await self.relation(column_types(table, [*keys, *values]), [*keys.values(), *values.values()])
        assignments = (f"{quoted(name)} = v.column{number}" for number, name in enumerate(values, len(keys) + 1))
        await ask(
            self.session,
            f"UPDATE{self._on_conflict(table)} {own_rows(table)} AS t SET {', '.join(assignments)} "
            f"FROM ({relation}) AS v WHERE {joined_on(keys)}",
        )

    async def delete(self, table: Table, rows: Columns) -> None:
        """Delete rows by their keys. Where the database checks each row in turn, children go before their parents."""
        keys = only(rows, table.key)
        blocking = [key for key in table.references if key.parent == key.child and self._blocks_each_row(key)]
        ordered = generations(rows, blocking) if blocking else None
        portions = [take(keys, each) for each in reversed(ordered)] if ordered else [keys]
        await self._run_on(table, f"DELETE FROM {own_rows(table)}", portions)

    def _blocks_each_row(self, key: ForeignKey) -> bool:
        return False

    async def _run_on(self, table: Table, statement: str, portions: Sequence[Columns]) -> None:
        """Run an UPDATE or a DELETE for each portion of keys in turn."""
        for keys in portions:
            condition = self._key_range(table, keys) if self._has_strict_key(table) else ""
            if not condition:
                relation = await self.relation(column_types(table, keys), list(keys.values()))
                items = ", ".join(f"column{number}" for number in range(1, len(keys) + 1))
                condition = f"({column_list(list(keys))}) IN (SELECT {items} FROM ({relation}) AS v)"
            await ask(self.session, f"{statement} WHERE {condition}")

    def _has_strict_key(self, table: Table) -> bool:
        """Whether a key of integers can hold nothing between two of them."""
        return True

    async def begin_undo(self) -> None:
        """Prepare the transaction to accept earlier rows."""
        await self.restorer.begin()

    async def finish_undo(self, written: Sequence[tuple[Table, Columns]]) -> None:
        """Run the checks of these values that would otherwise wait for the commit."""
        await self.restorer.finish()


def storage_of(source: RowSource, budget: Budget | None = None) -> SetStorage:
    """Return the storage for a transaction."""
    return SetStorage.of(source.dialect.kind)(source, budget)


def parse_integers(listed: str, expected: int) -> list[int]:
    """Parse integers between commas, faster than `int`. Raises ValueError unless there are as many as expected."""
    numbers: list[int] = from_json(f"[{listed}]") if _INTEGER_LIST.fullmatch(listed) else []
    if len(numbers) != expected:
        raise ValueError("not a list of integers")
    return numbers


def column_types(table: Table, names: Iterable[str]) -> list[Column]:
    """Return the columns with these names."""
    return [table.columns[name] for name in names]


def own_rows(table: Table) -> str:
    """Name a table without those that inherit from it, which its keys do not cover."""
    return f"ONLY {table.sql}" if table.is_inherited else table.sql


def joined_on(names: Iterable[str], comparison: Comparison | None = None) -> str:
    """Return the condition that joins the table `t` to the first columns of the relation `v`."""
    collated = (comparison or Comparison()).collated
    return " AND ".join(f"{collated(f't.{quoted(name)}', at)} = v.column{at + 1}" for at, name in enumerate(names))


def as_updates(table: Table, keys: Columns, values: Columns) -> list[RowChange]:
    """Convert updates for a writer that takes single rows."""
    pairs = zip(as_rows(keys), as_rows(values), strict=True)
    return [RowChange(table, tuple(key.values()), key, {**key, **row}, tuple(values)) for key, row in pairs]


def passes_on_unique_values(table: Table, old: Columns, new: Columns) -> bool:
    """Whether a row may take another's unique value, as after `position = position + 1`. Their order then matters."""
    for name in {name for columns in table.uniques.values() for name in columns if name in new and name in old}:
        moves = [(held, taken) for held, taken in zip(old[name], new[name], strict=True) if held != taken]
        if {held for held, _ in moves} & {taken for _, taken in moves if taken is not None}:
            return True
    return False


def skipped_rows(table: Table, action: Action) -> Rejected:
    """Return the refusal of a statement that has changed fewer rows than it was given."""
    return other_outcome(dict.fromkeys(table.triggers, table), f"did not {action} all the rows of {table.label}")
