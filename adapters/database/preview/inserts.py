"""Derives the rows of an INSERT, also with ON CONFLICT."""

# ruff: noqa: S608 (the agent's own SQL is put into queries that the database keeps from writing)

import asyncio
import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any, ClassVar, Final

from adapters.database.connection.rounds import together
from adapters.database.parts import Part
from adapters.database.preview.conflict_keys import (
    Proposal,
    adjusted_columns,
    conflict_doubt,
    find_conflicts,
    set_before_conflict,
)
from adapters.database.preview.derivation import Cell, Collect, Derivation, SearchDerivation, Underivable
from adapters.database.preview.expression_constraints import may_meet_other_rows
from adapters.database.preview.screening import Screened, require_assignable, writable_column
from adapters.database.rows.catalog import Column, UniqueKey
from adapters.database.rows.changes import Budget, Row, RowChange, RowId, Unknown, Value
from adapters.database.rows.dialect import SEQUENCE_FUNCTIONS
from adapters.database.rows.display import joined
from adapters.database.rows.source import RowSource, Searched
from adapters.database.settings import quoted
from adapters.database.statement.clauses import Malformed, OnConflict
from adapters.database.statement.text import Fragment, tokenize
from adapters.database.tools import LISTED_ROWS_MAX
from remit import ErrorCode, Rejected

_ROWS_PER_TURN: Final = 200
_EXCLUDED: Final = "excluded."
_RENAMED: Final = re.compile(r'excluded\."excluded\.((?:[^"]|"")+)"')
_AFTER_SELECT_LIST: Final = ("from", "where", "group", "order", "limit")


class InsertDerivation(Derivation):
    """An INSERT, as if no row conflicted."""

    def __init__(self, source: RowSource, screened: Screened) -> None:
        super().__init__(source, screened)
        self._rows = self.statement.value_rows()
        self._columns: list[Column] = []
        self._stamped = self.table.stamped(self.table.fired_by("insert"))

    async def name_columns(self) -> None:
        """Find the columns that get values. Without a list, they are the table's first ones."""
        names = self.statement.columns
        if names is None:
            width = await self._width()
            names = tuple(self.dialect.name(name) for name in self._unnamed_columns()[:width])
        self._columns = [writable_column(self.source, self.table, name) for name in names]
        self.written = tuple(column.name for column in self._columns)
        if len(set(self.written)) < len(names) or any(len(row) != len(names) for row in self._rows or ()):
            raise Malformed("VALUES")
        for position, column in enumerate(self._columns):
            for row in self._rows or [self._select_items()]:
                require_assignable(self.table, column, row[position] if row else None, is_update=False)

    async def check(self) -> None:
        if self._rows is None:
            await self.probe(f"SELECT * FROM ({self.statement.source}) AS s")
            return
        expressions = {
            self.dialect.read(self._typed(str(text), column), column)
            for row in self._rows
            for column, text in zip(self._columns, row, strict=True)
            if not text.is_constant and str(text).lower() != "default"
        }
        if expressions:
            await self.probe(f"SELECT * FROM (VALUES {', '.join(f'({each})' for each in expressions)}) AS v")

    async def _width(self) -> int:
        """Return the number of values in each row."""
        if self._rows:
            return len(self._rows[0])
        return await self.probe(f"SELECT * FROM ({self.statement.source}) AS s")

    def _unnamed_columns(self) -> list[str]:
        """Return the columns that get the values of an INSERT without a column list."""
        return list(self.table.columns)

    def _typed(self, sql: str, column: Column) -> str:
        """Return an expression as an item of a VALUES list, which has one type for each column."""
        return self.dialect.assigned(sql, column)

    def _asks_for_number(self, value: Value) -> bool:
        """Whether the database replaces this value in a column that it numbers."""
        return False

    async def count(self) -> int:
        if self._rows is not None:
            return len(self._rows)
        return await self.count_of(self._over_source(self._select_cells()[0], "1 AS one"))

    async def scan(self, collect: Collect, limit: int, *, is_slim: bool = False) -> None:
        self.require_no_sequences(self.statement.ctes)
        defaults = await self._defaults()
        if self._rows is None:
            select, cells = self._select_cells()
            items = [item for cell in cells if cell.sql for item in self.items(cell.column, cell.sql)]
            named = ", ".join(f"{item} AS remit_{index}" for index, item in enumerate([*items, "0"]))
            queries = [self._over_source(select, named)]
            rows = [cells]
        else:
            has_unknown_source = self.passes_on_unknowns(self.statement.ctes)
            rows = []
            for number, row in enumerate(self._rows, start=1):
                rows.append(self._value_cells(row, defaults, has_unknown_source))
                if number % _ROWS_PER_TURN == 0:
                    await asyncio.sleep(0)  # lets the worker's other tasks run
            queries = list(map(self.query, self._values_bodies(rows)))

        def consume(result: Sequence[Any]) -> None:
            after = self._row(rows[int(result[-1])], defaults, iter(result))
            collect(RowChange(self.table, () if is_slim else (object(),), None, after, self.written))

        await together(self.source.session, [self.read(f"{query} LIMIT {limit}", consume) for query in queries])

    async def cells(self) -> list[Cell]:
        """Return how each column of an INSERT with a query gets its value. Raises Underivable."""
        return self._select_cells()[1]

    def select_items(self, items: Sequence[str]) -> str:
        """Return a query of expressions over the SQL of `cells`. Its columns are remit_0, remit_1 and so on."""
        named = ", ".join(f"{item} AS remit_{index}" for index, item in enumerate(items))
        return self._over_source(self._select_cells()[0], named)

    def _source_cte(self, select: str) -> str:
        names = ", ".join(f"c{index}" for index in range(len(self._columns)))
        return f"remit_source({names}) AS ({select})"

    def _over_source(self, select: str, items: str) -> str:
        """Return a query of the INSERT's query, whose columns are called c0, c1 and so on."""
        return self.query(f"SELECT * FROM (WITH {self._source_cte(select)} SELECT {items} FROM remit_source) AS s")

    async def _defaults(self) -> Row:
        defaults = await self.source.defaults([self.table.columns[name] for name in self.table.visible])
        for trigger in self.table.fired_by("insert"):
            for name, value in defaults.items():
                if name not in self.written and not isinstance(value, Unknown) and trigger.may_set(name):
                    default = self.table.columns[name].default or "NULL"
                    defaults[name] = Unknown(f"{default}, unless a trigger sets it")
        return {name: defaults[name] for name in self.table.visible}

    def _insert_cell(self, column: Column, text: Fragment, sql: str, has_unknown_source: bool) -> Cell:
        is_unknown = not text.is_constant and (has_unknown_source or bool(text.names & self.unknown_names))
        cell = self.cell(column, text, sql, is_unknown=is_unknown)
        return self.stamped_cell(cell, text, self._stamped)

    def _value_cells(self, row: Sequence[Fragment], defaults: Row, has_unknown_source: bool) -> list[Cell]:
        return [
            Cell(column, value=defaults[column.name])
            if len(text) == 1 and text.at(0) == "default"
            else self._insert_cell(column, text, str(text), has_unknown_source)
            for column, text in zip(self._columns, row, strict=True)
        ]

    def _values_bodies(self, rows: Sequence[Sequence[Cell]]) -> list[str]:
        """Return queries of the rows. Every row has items for every column, and `_row` skips those without SQL."""
        listed = []
        for index, cells in enumerate(rows):
            items = [item for cell in cells for item in self._items_or_nulls(cell)]
            listed.append(f"({', '.join([*items, str(index)])})")
        return [f"SELECT * FROM (VALUES {', '.join(listed)}) AS v"]

    def _items_or_nulls(self, cell: Cell) -> list[str]:
        return self.items(cell.column, cell.sql) if cell.sql else ["NULL"] * (1 + self.dialect.is_cut(cell.column))

    def _select_list(self) -> tuple[int, int]:
        """Return where the select list of the INSERT's query starts and ends."""
        select = self.statement.source
        return 2 if select.at(1) in ("distinct", "all") else 1, select.find(*_AFTER_SELECT_LIST)

    def _select_items(self) -> list[Fragment]:
        """Return the query's expression for each column, or nothing if it is not a plain SELECT of them."""
        select = self.statement.source
        items = select[slice(*self._select_list())].split()
        is_plain = select.at(0) == "select" and select.find("union", "except", "intersect") == len(select)
        if not is_plain or len(items) != len(self._columns) or any(item.at(len(item) - 1) == "*" for item in items):
            return []
        return items

    def _select_cells(self) -> tuple[str, list[Cell]]:
        """Return the INSERT's query without its calls of sequences, and how each column gets its value."""
        select = self.statement.source
        start, end = self._select_list()
        items = self._select_items()
        if not items:
            has_unknowns = self.varies(select) or self.passes_on_unknowns(self.statement.ctes) or self.unknown_names
            if has_unknowns or self.indirect.in_value(select):
                raise Underivable("its query has values that are computed at the time of the write")
            cells = [Cell(column, f"c{index}") for index, column in enumerate(self._columns)]
            return str(select), [self.stamped_cell(cell, "the query's value", self._stamped) for cell in cells]
        rest = select[end:]
        self.require_no_sequences(rest)
        has_unknown_source = self.passes_on_unknowns(self.statement.ctes, rest[: rest.find("where")])
        cells = [
            self._insert_cell(column, item, f"c{index}", has_unknown_source or self.indirect.in_choice(item, rest))
            for index, (column, item) in enumerate(zip(self._columns, items, strict=True))
        ]
        kept = ", ".join("NULL" if item.calls & SEQUENCE_FUNCTIONS else str(item) for item in items)
        return f"{select[:start]} {kept} {rest}", cells

    def _row(self, cells: Sequence[Cell], defaults: Row, values: Iterator[Any]) -> Row:
        row: dict[str, Value] = dict(defaults)
        for cell in cells:
            column = cell.column
            value = self.take(column, values) if cell.sql or self._rows is not None else None
            row[column.name] = value if cell.sql else cell.value
            if column.is_serial and self._asks_for_number(row[column.name]):
                row[column.name] = Unknown("generated")
        for name in self.table.visible_key:  # each row's unknown key is a different one
            if isinstance(value := row[name], Unknown):
                row[name] = Unknown(value.description, sql=value.sql)
        return row


class UpsertDerivation(InsertDerivation):
    """An INSERT with ON CONFLICT. Its conflicting rows are derived as an UPDATE that joins the proposed ones."""

    @property
    def _conflict(self) -> OnConflict:
        assert self.statement.conflict is not None
        return self.statement.conflict

    def update(self, proposed: str, key: UniqueKey | None = None) -> SearchDerivation:
        """Return DO UPDATE as an UPDATE. The proposed columns are renamed, so that plain names mean the table's."""
        renamed = {
            ("excluded", self.dialect.name(name)): f"excluded.{quoted(_EXCLUDED + name)}" for name in self.table.visible
        }

        def rewritten(text: Fragment) -> Fragment:
            return tokenize(text.replacing(renamed), self.dialect.kind) if text else text

        update = Derivations.of(self.dialect.kind).search(self.source, self.screened)
        update.assign([replace(each, value=rewritten(each.value)) for each in self._conflict.assignments])
        update.joined = f"({proposed}) AS excluded"
        conditions = _same_key(key, update.alias) if key else []
        update.where = " AND ".join([*conditions, f"({rewritten(self._conflict.where) or 'true'})"])
        return update

    async def check(self) -> None:
        await super().check()
        if self._conflict.assignments:
            # With constants as the proposed row, the planner could drop a subquery before it checks the grants.
            columns = ", ".join(f"{quoted(name)} AS {quoted(_EXCLUDED + name)}" for name in self.table.visible)
            await self.update(f"SELECT {columns} FROM {self.table.sql} LIMIT 1").check()

    async def count(self) -> int:
        found: list[RowChange] = []
        await self.scan(found.append, LISTED_ROWS_MAX + 1)
        return len(found)

    def conflict_keys(self) -> list[UniqueKey]:
        """Return the keys in which a conflict is handled. Raises Underivable."""
        target = self._conflict.target
        keys = list(self.table.unique_keys.values())
        if target.at(0) == "on":
            keys = [key for name, key in self.table.unique_keys.items() if name == target.tokens[-1].text]
        elif target:
            names = {
                str(item) if len(item) > 1 else item.tokens[0].text for item in (target.inside() or target).split()
            }
            keys = [key for key in keys if set(map(self.dialect.name, key.columns)) == names]
        if not (keys and self.table.visible_key) or any(
            not set(key.columns) <= set(self.table.visible) for key in keys
        ):
            raise Underivable("Remit cannot tell which of them conflict")
        return keys

    async def scan(self, collect: Collect, limit: int, *, is_slim: bool = False) -> None:
        keys = self.conflict_keys()
        self.require_no_sequences(self._conflict.where)
        await self._scan_proposed(await self._proposed(is_slim), keys, collect, limit)

    async def _scan_proposed(
        self, proposed: Sequence[RowChange], keys: Sequence[UniqueKey], collect: Collect, limit: int
    ) -> None:
        """Pass on the new rows, and then the updates of the rows with which the others conflict."""
        proposals = await find_conflicts(self.source, self.table, keys, [change.row for change in proposed])
        conflicting: defaultdict[UniqueKey, list[Row]] = defaultdict(list)
        taken: set[tuple[UniqueKey, Searched]] = set()
        updated: set[RowId] = set()
        created = []
        for change, proposal in zip(proposed, proposals, strict=True):
            is_repeated = not (taken.isdisjoint(proposal.entries) and updated.isdisjoint(proposal.stored))
            if self._conflict.assignments and (is_repeated or len(proposal.stored) > 1):
                raise Rejected(
                    ErrorCode.AMBIGUOUS_UPDATE,
                    f"A new row conflicts with two rows of {self.table.label}, or two conflict with each other or with "
                    "the same one. Propose an INSERT for the new rows and an UPDATE for the others.",
                )
            updated.update(proposal.stored)
            for key in proposal.stored.values():
                conflicting[key].append(proposal.row)
            if not (proposal.stored or is_repeated):
                taken |= proposal.entries
                created.append(proposal)
                collect(change)
        self._state_doubts(proposals, created, keys, are_too_many=len(created) >= limit)
        if conflicting and self._conflict.assignments and not self._conflict.target:
            await self._require_no_other_conflicts(proposals)
        if conflicting and (names := self._adjusted_inputs()):
            self._doubt_inputs(joined(names))
        for key, rows in conflicting.items() if self._conflict.assignments else ():
            await self._scan_updates(rows, key, collect, limit)

    async def _require_no_other_conflicts(self, proposals: Sequence[Proposal]) -> None:
        """Without a target, the database may update the row that it finds in a partial or expression index instead."""
        rows = [proposal.row for proposal in proposals]
        found = [proposal.stored for proposal in proposals]
        for index in self.table.expression_indexes:
            if await may_meet_other_rows(self.source, self.table, index, rows, found):
                raise Underivable(f"only the write will tell which rows conflict with them in the index {index.name}")

    def _adjusted_inputs(self) -> list[str]:
        """Return the proposed columns that the update reads, and that a trigger may have set by then."""
        values = (each.value for each in self._conflict.assignments)
        read = {name for value in values if "excluded" in value.names for name in value.names}
        settable = set_before_conflict(self.dialect, self.table)
        return sorted(name for name in settable if self.dialect.name(name) in read)

    def _doubt_inputs(self, names: str) -> None:
        self.notes.append(
            f"Remit cannot tell whether a trigger adjusts {names} in the proposed row, from which an existing row of "
            f"{self.table.label} is updated. If that changes a value shown here, the call is rolled back."
        )

    def _state_doubts(
        self,
        proposals: Sequence[Proposal],
        created: Sequence[Proposal],
        keys: Sequence[UniqueKey],
        *,
        are_too_many: bool,
    ) -> None:
        """Raises Underivable, or adds a note, if the rows may have conflicts that were not found.

        The write of listed rows never updates a row that was not listed, so a wrong guess only rolls it back.
        """
        self.notes = []
        if not proposals or self.source.evaluates:
            return
        unknown = [name for proposal in created for name in proposal.unknown]
        if created and not self._conflict.target:
            unknown += [f"the index {index.name}" for index in self.table.expression_indexes]
        doubtful = [name for proposal in proposals for name in proposal.unknown]
        doubtful += adjusted_columns(self.dialect, self.table, keys)
        names = joined(list(dict.fromkeys([*unknown, *doubtful])) or [""])
        if not names:
            return
        if are_too_many or (unknown and self._conflict.assignments):
            raise Underivable(f"only the write will tell whether existing rows conflict with them in {names}")
        self.notes = [conflict_doubt(self.table, names)]

    async def _proposed(self, is_slim: bool) -> list[RowChange]:
        """Return the rows that would be inserted if none conflicted."""
        budget = Budget()
        proposed: list[RowChange] = []
        await super().scan(lambda each: proposed.append(each) if budget.take(each.after) else None, budget.rows + 1)
        if is_slim or budget.rows < 0 or budget.chars < 0:
            raise Underivable("there are too many to find their conflicts")
        return proposed

    async def _scan_updates(self, conflicting: Sequence[Row], key: UniqueKey, collect: Collect, limit: int) -> None:
        """Pass on the updates of the rows with which these proposed ones conflict in a key."""
        update = self.update(self.source.listed(self.table, conflicting, _EXCLUDED), key)
        update.unknown_names |= {
            self.dialect.name(_EXCLUDED + name)
            for row in conflicting
            for name, value in row.items()
            if isinstance(value, Unknown)
        }
        await update.scan(lambda change: collect(_with_proposed_values(change, conflicting)), limit)


def _same_key(key: UniqueKey, alias: str) -> list[str]:
    """Return the conditions that join a stored row to the proposed one with which it conflicts."""
    pairs = ((f"{alias}.{quoted(name)}", f"excluded.{quoted(_EXCLUDED + name)}") for name in key.columns)
    return [key.comparison.condition(*pair, position, may_be_null=True) for position, pair in enumerate(pairs)]


def _with_proposed_values(change: RowChange, proposed: Sequence[Row]) -> RowChange:
    """Describe an unknown value as the statement has it, without the names that `update` gives to proposed columns."""

    def original(found: re.Match[str]) -> str:
        name = found[1].replace('""', '"')
        values = {value.description if isinstance(value := row.get(name), Unknown) else None for row in proposed}
        description = values.pop() if len(values) == 1 else None
        if description is None:
            return f"excluded.{name}"
        return description if found[0] == found.string else f"({description})"

    renamed = {
        name: replace(value, expression=_RENAMED.sub(original, value.description))
        for name in change.written
        if isinstance(value := change.row[name], Unknown) and _RENAMED.search(value.description)
    }
    return change.with_rows(change.before, {**change.row, **renamed}) if renamed else change


class Derivations(Part):
    """A database's derivation for each kind of statement."""

    search: ClassVar[type[SearchDerivation]] = SearchDerivation
    insert: ClassVar[type[InsertDerivation]] = InsertDerivation
    upsert: ClassVar[type[InsertDerivation]] = UpsertDerivation


async def derive(source: RowSource, screened: Screened) -> Derivation:
    """Return the derivation for a statement's kind."""
    statement = screened.statement
    kinds = Derivations.of(source.dialect.kind)
    if statement.action != "insert":
        return kinds.search(source, screened)
    derivation = (kinds.insert if statement.conflict is None else kinds.upsert)(source, screened)
    await derivation.name_columns()
    return derivation
