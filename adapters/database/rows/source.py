"""Reads rows for a preview or inside a write."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from adapters.database.connection.client import Database
from adapters.database.connection.rounds import ask, ask_rows, both, together_by_key
from adapters.database.connection.session import Session
from adapters.database.privacy.known_secrets import KnownSecrets
from adapters.database.privacy.secret_sources import finder_of
from adapters.database.rows.catalog import Catalog, Column, Comparison, ForeignKey, Name, Table, UniqueKey
from adapters.database.rows.changes import (
    Budget,
    Identifier,
    Overlay,
    Row,
    RowChange,
    RowId,
    Unknown,
    by_table,
    known,
    pick,
)
from adapters.database.rows.dialect import Dialect, column_list
from adapters.database.settings import quoted
from adapters.database.statement.text import tokenize

Searched = tuple[Any, ...]
"""Stored values to look for. They include a null only for a key that takes nulls as equal."""
StoredRows = defaultdict[Table, dict[RowId, Row]]


class TooManyRows(Exception):
    """The rows do not fit in the call's budget."""


class Match(NamedTuple):
    """A row, and the searched values that found it."""

    values: Searched
    id: RowId
    row: Row


async def open_catalog(database: Database) -> Catalog:
    """Return an empty catalog. Call it outside a transaction."""
    catalog = await Catalog.of(database.settings.kind).open(database)
    catalog.secrets = KnownSecrets(finder_of(database).known)
    return catalog


@dataclass
class RowSource:
    """The tables as one transaction sees them, with an overlay.

    Attributes:
        sees_hidden: It runs as the writer, and its rows have all columns.
        locks: It locks the rows that it reads.
        finds_patterns: The rows are read for a page, which sums up even those that are too many to keep.
        evaluates: The rows are read to be written by key, so even expressions such as `now()` get their values.
        newest_key: The key in the overlay that the session will report as the last one generated, if that is known.
    """

    session: Session
    catalog: Catalog
    overlay: Overlay = field(default_factory=Overlay)
    sees_hidden: bool = False
    locks: bool = False
    budget: Budget = field(default_factory=Budget)
    finds_patterns: bool = False
    evaluates: bool = False
    newest_key: Unknown | None = None

    def __post_init__(self) -> None:
        self.dialect = Dialect.of(self.session.settings.kind)()

    async def table(self, name: Name) -> Table:
        """Return a table by its exact name."""
        return await self.catalog.table(self.session, name)

    async def tables(self, names: Iterable[Name]) -> dict[Name, Table]:
        """Return several tables, which are loaded at once."""
        return await together_by_key(self.session, {name: self.table(name) for name in dict.fromkeys(names)})

    def columns(self, table: Table) -> tuple[str, ...]:
        """Return the columns that its rows have."""
        return tuple(table.columns) if self.sees_hidden and "select" in table.rights else table.visible

    def key(self, table: Table) -> tuple[str, ...]:
        """Return the columns that identify its rows, if any."""
        return table.key if self.sees_hidden and "select" in table.rights else table.visible_key

    def select_list(self, table: Table, columns: Iterable[str], alias: str = "") -> list[str]:
        """Return the expressions whose results `decode` takes."""
        return [self.dialect.read(column_list([name], alias), table.columns[name]) for name in columns]

    def decode(self, columns: Sequence[str], values: Sequence[Any]) -> Row:
        """Make a row of the first values of a result."""
        if self.dialect.returns_stored_values:
            return dict(zip(columns, values))  # noqa: B905 (the lengths differ, and a keyword slows every row)
        return dict(zip(columns, map(self.dialect.decode, values), strict=False))

    def lock(self, table: Table, alias: str) -> str:
        """Return the clause that locks a query's rows."""
        return self.dialect.lock(alias) if self.locks and table.can_lock else ""

    def listed(self, table: Table, rows: Collection[Row], prefix: str = "", *, names: Sequence[str] = ()) -> str:
        """Return a query of these rows, in which unknown values are null and `remit_row` is the position."""
        names = names or table.visible
        columns = [table.columns[name] for name in names]
        values = [[_stored(row[name]) for name in names] for row in rows]
        listed = self.dialect.numbered(columns, values)
        items = [
            f"{self.dialect.comparable(f'column{index + 1}', column, [row[index] for row in values])} "
            f"AS {quoted(prefix + column.name)}"
            for index, column in enumerate(columns)
        ]
        return f"SELECT {', '.join(items)}, column{len(names) + 1} AS remit_row FROM ({listed}) AS v"

    def overlaid(self, table: Table, *, is_numbered: bool = False, extras: Mapping[str, str] | None = None) -> str:
        """Return a query of the table's visible columns after the overlay's changes.

        `extras` has the names and expressions of further columns, which are null in the overlay's own rows.
        """
        extras = extras or {}
        columns = column_list(table.visible)
        computed = "".join(f", {sql} AS {name}" for name, sql in extras.items())
        union = f"SELECT {columns}, -1 AS remit_row{computed} FROM {table.sql}"
        if rows := self.overlay.rows[table.root]:
            listed = self.listed(table, rows.values())
            if extras:
                listed = f"SELECT l.*{', NULL' * len(extras)} FROM ({listed}) AS l"
            union += f" UNION ALL {listed}"
        items = [columns, *(["remit_row"] if is_numbered else []), *extras]
        query = f"SELECT {', '.join(items)} FROM ({union}) AS u"
        key = table.visible_key
        removed = [each for each in map(known, self.overlay.removed[table.root]) if each and len(each) == len(key)]
        if not removed:
            return query
        # The condition is outside the union, so that the database can still use the table's indexes in a join.
        is_removed = self.dialect.among([table.columns[name] for name in key], removed)
        return f"{query} WHERE remit_row >= 0 OR ({is_removed}) IS NOT TRUE"

    async def matching(
        self,
        table: Table,
        columns: Sequence[str],
        searched: Iterable[Searched],
        *,
        types: Sequence[Column] = (),
        is_only: bool = False,
        limit: int | None = None,
        budget: Budget | None = None,
        comparison: Comparison | None = None,
    ) -> list[Match]:
        """Return the rows whose columns equal one of the searched tuples, which have these `types` or the columns'.

        Raises TooManyRows if they exceed `budget`. `is_only` leaves out the tables that inherit from this one.
        With a key's `comparison`, the rows are those that the key takes as equal, also in the overlay.
        """
        wanted = list(dict.fromkeys(searched))
        if not wanted:
            return []
        types = types or [table.columns[name] for name in columns]
        listed = self.dialect.numbered(types, wanted)
        names = self.columns(table)
        removed = self.overlay.removed[table.root]
        condition = _same_values(columns, wanted, comparison or Comparison())
        only = "ONLY " if is_only and table.is_inherited else ""
        query = (
            f"SELECT {', '.join(self.select_list(table, names, 't'))}, v.column{len(columns) + 1} FROM ({listed}) AS v "
            f"{self.dialect.lookup_join} {only}{table.sql} AS t{self.dialect.index_hint(table, columns)} ON {condition}"
        )
        limit = max(budget.rows, 0) + 1 if budget else limit
        query += "" if limit is None else f" LIMIT {limit + len(removed)}"
        query = await self.dialect.exact(self.session, query, types, wanted)
        identify = Identifier(self.key(table))
        found = []
        fits = True

        def collect(result: Sequence[Any]) -> None:
            nonlocal fits
            row = self.decode(names, result)
            if fits and (row_id := identify(row)) not in removed:
                fits = budget is None or budget.take(row)
                found.append(Match(wanted[int(result[-1])], row_id, row))

        _, planned = await both(
            self.session,
            ask_rows(self.session, query + self.lock(table, "t"), collect),
            self._matching_overlay(table, columns, wanted, comparison),
        )
        if not fits:
            raise TooManyRows
        return found + planned

    async def _matching_overlay(
        self, table: Table, columns: Sequence[str], wanted: Sequence[Searched], comparison: Comparison | None
    ) -> list[Match]:
        key = UniqueKey(tuple(columns), comparison or Comparison())
        rows = self.overlay.rows[table.root].items()
        keyed = [(values, row_id, row) for row_id, row in rows if (values := key.entry(row))]
        if not keyed:
            return []
        same = await self.representatives(table, key, [*wanted, *(each[0] for each in keyed)]) if comparison else {}
        searched = defaultdict(list)
        for values in wanted:
            searched[same.get(values, values)].append(values)
        return [
            Match(each, row_id, row) for values, row_id, row in keyed for each in searched[same.get(values, values)]
        ]

    async def representatives(
        self, table: Table, key: UniqueKey, values: Iterable[Searched]
    ) -> dict[Searched, Searched]:
        """Map each of these values to the first one that the key takes as equal, such as `bob` to `Bob`."""
        distinct = list(dict.fromkeys(values))
        types = [table.columns[name] for name in key.columns]
        collations = key.comparison.collations or [""] * len(types)
        if len(distinct) < 2 or not any(map(self.dialect.equates_texts, types, collations)):
            return dict(zip(distinct, distinct, strict=True))
        groups = ", ".join(key.comparison.collated(f"column{index + 1}", index) for index in range(len(types)))
        position = f"column{len(types) + 1}"
        listed = self.dialect.numbered(types, distinct)
        query = f"SELECT {position}, min({position}) OVER (PARTITION BY {groups}) FROM ({listed}) AS v"
        result = await ask(self.session, await self.dialect.exact(self.session, query, types, distinct))
        return {distinct[int(own)]: distinct[int(first)] for own, first in result.rows}

    async def children(
        self,
        parent: Table,
        key: ForeignKey,
        searched: Iterable[Searched],
        *,
        limit: int | None = None,
        budget: Budget | None = None,
    ) -> list[Match]:
        """Return the rows that refer through a foreign key to these values of the parent."""
        return await self.matching(
            await self.table(key.child),
            key.columns,
            searched,
            types=[parent.columns[name] for name in key.parent_columns],
            is_only=True,
            limit=limit,
            budget=budget,
            comparison=parent.referred_as(key),
        )

    async def by_key(self, table: Table, rows: Iterable[Row]) -> dict[RowId, Row]:
        """Return the current rows that have the keys of these rows."""
        key = self.key(table)
        searched = (values for row in rows if (values := known(pick(row, key))))
        return {match.values: match.row for match in await self.matching(table, key, searched)}

    async def current(self, changes: Iterable[RowChange]) -> StoredRows:
        """Like `by_key` for the rows of changes to any tables, which are read at once."""
        reads = {table: self.by_key(table, [each.row for each in group]) for table, group in by_table(changes).items()}
        return defaultdict(dict, await together_by_key(self.session, reads))

    async def defaults(self, columns: Sequence[Column]) -> dict[str, str | Unknown | None]:
        """Return the columns' defaults. Only constants are evaluated, because a function might write."""
        found: dict[str, str | Unknown | None] = {}
        constants = []
        for column in columns:
            text = tokenize(column.default, self.dialect.kind)
            if column.is_generated or column.is_serial:
                found[column.name] = Unknown("generated")
            elif "nextval" in text.calls:
                found[column.name] = Unknown("generated", sql=column.default)
            elif self.dialect.is_computed_default(text, column):
                found[column.name] = Unknown(column.default, sql=column.default)
            elif text:
                constants.append(column)
            else:
                found[column.name] = None
        if constants:
            items = (self.dialect.read_assigned(column.default, column) for column in constants)
            result = await ask(self.session, f"SELECT {', '.join(items)}")
            found |= self.decode([column.name for column in constants], result.rows[0])
        return found


def _stored(value: str | Unknown | None) -> str | None:
    return None if isinstance(value, Unknown) else value


def _same_values(columns: Sequence[str], wanted: Sequence[Searched], comparison: Comparison) -> str:
    """Return the condition that joins the table `t` to the list `v` of searched values."""
    conditions = []
    for index, name in enumerate(columns):
        may_be_null = comparison.nulls_are_equal and any(values[index] is None for values in wanted)
        conditions.append(
            comparison.condition(f"t.{quoted(name)}", f"v.column{index + 1}", index, may_be_null=may_be_null)
        )
    return " AND ".join(conditions)
