"""Derives from a write the SELECT that returns its rows and their new values."""

# ruff: noqa: S608 (the agent's own SQL is put into queries that the database keeps from writing)

import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final

from adapters.database.connection.rounds import ask, ask_rows, both
from adapters.database.preview.indirect_reads import IndirectReads
from adapters.database.preview.screening import Screened, require_assignable, writable_column
from adapters.database.privacy.screening import require_screened
from adapters.database.rows.catalog import Column
from adapters.database.rows.changes import LEFT_OUT, Identifier, Row, RowChange, Unknown, Value
from adapters.database.rows.dialect import SEQUENCE_FUNCTIONS, Misfit
from adapters.database.rows.refusals import is_unreadable, why_unreadable
from adapters.database.rows.source import RowSource
from adapters.database.settings import quoted
from adapters.database.statement.clauses import Assignment, OnConflict
from adapters.database.statement.text import Fragment
from remit import ErrorCode, Rejected

Collect = Callable[[RowChange], None]
_DENIED_CODE_OR_TYPE: Final = re.compile("permission denied for (schema|function|type) ")


class Underivable(Exception):
    """The statement's rows cannot be known before it runs. The argument completes "because ..."."""


@dataclass(frozen=True)
class Cell:
    """How a column gets its new value: from `sql`, which the query evaluates, or else it is `value`."""

    column: Column
    sql: str = ""
    value: Value = None
    names: frozenset[str] = frozenset()


class Derivation(ABC):
    """What the three kinds of statement share: the overlay's tables, and telling which values can be known."""

    def __init__(self, source: RowSource, screened: Screened) -> None:
        self.source = source
        self.dialect = source.dialect
        self.screened = screened
        self.table = screened.table
        overlay = source.overlay
        self._shadowed = {name: table for name, table in screened.mentioned.items() if overlay.covers(table)}
        self.statement = screened.statement
        if qualified := {name: self.dialect.quoted(table.name) for name, table in self._shadowed.items() if name[0]}:
            self.statement = self.dialect.parse(self.statement.text.replacing(qualified))
        self.unknown_names = {
            self.dialect.name(name) for table in self._shadowed.values() for name in overlay.unknown_columns(table.root)
        }
        self.indirect = IndirectReads(source, screened, self.statement.text)
        self.written: tuple[str, ...] = ()
        self.notes: list[str] = []

    @abstractmethod
    async def check(self) -> None:
        """Have the database test every expression against the reader's grants. The source must have no overlay."""

    @abstractmethod
    async def scan(self, collect: Collect, limit: int, *, is_slim: bool = False) -> None:
        """Pass on at most `limit` of the statement's own changes. Slim ones have no ID and fewer columns."""

    @abstractmethod
    async def count(self) -> int:
        """Return how many rows the statement changes."""

    def require_derivable(self) -> None:
        """Raises Underivable if the overlay cannot be put in the place of the tables."""
        tables = self.screened.mentioned.values()
        names = {(table.name, table.root) for table in tables}
        is_ambiguous = any(
            name == table.name and root != table.root for table in self._shadowed.values() for name, root in names
        )
        uses_row_numbers = bool(self._shadowed and self.statement.text.names & self.dialect.row_numbers)
        if is_ambiguous or uses_row_numbers or any(table.root in self.source.overlay.opaque for table in tables):
            raise Underivable("it depends on an earlier statement")

    def query(self, body: str, *, is_distinct: bool = False) -> str:
        """Put a SELECT under the statement's WITH clause, and that under CTEs that shadow the overlay's tables."""
        shadows = {table.name: table for table in self._shadowed.values()}
        ctes = [f"{quoted(name)} AS NOT MATERIALIZED ({self.source.overlaid(each)})" for name, each in shadows.items()]
        select = f"SELECT {'DISTINCT ' if is_distinct else ''}* FROM ({self.statement.ctes} {body}) AS remit_query"
        return f"WITH {', '.join(ctes)} {select}" if ctes else select

    async def probe(self, body: str) -> int:
        """Compile a SELECT of the statement's expressions, and return its number of columns."""
        return await self._probe_query(self.query(body))

    async def _probe_query(self, query: str) -> int:
        try:
            _, result = await both(
                self.source.session, self._screen(query), ask(self.source.session, f"{query} LIMIT 0")
            )
        except Rejected as error:
            if error.code != ErrorCode.PERMISSION_DENIED and "is prohibited" not in error.message:
                raise
            raise self._denial(error.message) from None
        return len(result.columns)

    async def _screen(self, query: str) -> None:
        if not (self.source.locks or self.source.evaluates):  # the preview has done it for the writer
            await require_screened(self.source.session, query)

    def _denial(self, message: str) -> Rejected:
        """Explain why the reader may not evaluate the statement. The database's message may name no column."""
        tables = dict.fromkeys(self.screened.mentioned.values())
        if _DENIED_CODE_OR_TYPE.match(message) and all(table.visible for table in tables):
            advice = "The operator must grant that to Remit's reader and writer."
            return Rejected(ErrorCode.PERMISSION_DENIED, f"The statement needs a privilege: {message} {advice}")
        statement = self.statement
        values = (each.value for each in (*statement.assignments, *(statement.conflict or OnConflict()).assignments))
        clauses = (statement.ctes, statement.joined, statement.where, statement.order, statement.source, *values)
        names = {name for clause in clauses for name in clause.names}
        used = [(each, name) for each in tables for name in each.hidden if self.dialect.name(name) in names]
        advice = "A write can use only the tables and columns that the query tool can read."
        settings = self.source.session.settings
        if blamed := [(each, "") for each in tables if is_unreadable(settings, each)] + used:
            return Rejected(ErrorCode.LEFT_OUT, f"{why_unreadable(settings, *blamed[0])} {advice}")
        return Rejected(ErrorCode.LEFT_OUT, f"{advice} The database said: {message}")

    async def read(self, query: str, consume: Callable[[Sequence[Any]], None]) -> None:
        """Run a query that evaluates the statement's expressions, and pass on each result."""
        await ask_rows(self.source.session, query, consume)

    async def count_of(self, query: str) -> int:
        """Return the number of a query's rows."""
        return int((await ask(self.source.session, f"SELECT count(*) FROM ({query}) AS remit_count")).rows[0][0])

    def varies(self, text: Fragment, column: Column | None = None) -> bool:
        """Whether an expression must be left to the write."""
        return not self.source.evaluates and self.dialect.varies(text, column)

    def passes_on_unknowns(self, *sources: Fragment) -> bool:
        """Whether a WITH or FROM clause may give another name to a value that is not known."""
        return any(
            self.varies(text)
            or ("select" in text.words and bool(text.names & self.unknown_names))
            or self.indirect.in_source(text)
            for text in sources
        )

    def require_no_sequences(self, *clauses: Fragment) -> None:
        """Raises Underivable if a clause that the query must evaluate uses a sequence."""
        if any(clause.calls & SEQUENCE_FUNCTIONS for clause in clauses):
            raise Underivable("they depend on a sequence")

    def cell(self, column: Column, text: Fragment, sql: str, *, is_unknown: bool) -> Cell:
        """Decide whether the preview can evaluate an expression."""
        if is_unknown or self.varies(text, column) or self.indirect.in_value(text):
            return Cell(column, value=Unknown(str(text), sql=str(text)))
        return Cell(column, sql, names=text.names)

    def stamped_cell(self, cell: Cell, text: Fragment | str, stamped: Collection[str]) -> Cell:
        """Account for a trigger that sets the column too."""
        if cell.column.name not in stamped or self.source.evaluates:
            return cell
        return Cell(cell.column, value=Unknown(f"{text}, unless a trigger sets it"))

    def items(self, column: Column, sql: str) -> list[str]:
        """Return the select items for a new value. `take` reads them."""
        items = [self.dialect.read_assigned(sql, column)]
        return [*items, self.dialect.read(f"({sql})", column)] if self.dialect.is_cut(column) else items

    def take(self, column: Column, values: Iterator[Any]) -> Value:
        """Read a new value from a result."""
        value = self.dialect.decode(next(values))
        try:
            if self.dialect.is_cut(column) and (next(values) or "").rstrip(" ") != (value or "").rstrip(" "):
                raise Misfit("is too long")
            return None if value is None else self.dialect.fitted(value, column)
        except Misfit as misfit:
            message = f"A value {misfit} for {self.table.label}.{column.name} ({column.type})."
            raise Rejected(ErrorCode.INVALID_VALUE, message) from None


class SearchDerivation(Derivation):
    """An UPDATE or a DELETE."""

    def __init__(self, source: RowSource, screened: Screened) -> None:
        super().__init__(source, screened)
        self.assign(self.statement.assignments)
        self.joined = str(self.statement.joined)
        self.where = str(self.statement.where)
        self.alias = quoted(self.statement.alias or self.table.name)

    def assign(self, assignments: Sequence[Assignment]) -> None:
        """Set the SET clause."""
        self.assignments = assignments
        self.written = tuple(dict.fromkeys(self._column(each).name for each in assignments))

    def _column(self, assignment: Assignment) -> Column:
        column = writable_column(self.source, self.table, assignment.column)
        require_assignable(self.table, column, None if assignment.part else assignment.value, is_update=True)
        return column

    def _body(self, items: Sequence[str]) -> str:
        target = f"{'ONLY ' if self.statement.is_only else ''}{self.table.sql}"
        if self.source.overlay.covers(self.table):
            target = f"({self.source.overlaid(self.table, is_numbered=True)}) AS {self.alias}"
        elif self.statement.alias:
            target += f" AS {self.alias}"
        named = ", ".join(f"{item} AS remit_{index}" for index, item in enumerate(items))
        body = f"SELECT {named} FROM {target}{', ' if self.joined else ''}{self.joined}"
        return f"{body} WHERE {self.where}" if self.where else body

    def select(self, columns: Sequence[str]) -> str:
        """Return a query of some columns of the matching rows."""
        return self.select_items([f"{self.alias}.{quoted(name)}" for name in columns])

    def select_items(self, items: Sequence[str], lock: str = "") -> str:
        """Return a query of expressions over the matching rows. Its columns are remit_0, remit_1 and so on."""
        return self.query(self._body(items) + lock)

    def select_as_scan(self, items: Sequence[str], limit: int) -> str:
        """Like `select_items`, with the locks and the order of `scan`."""
        return self._scan_query(items, limit, is_distinct=False)

    async def check(self) -> None:
        items = ["1"]
        for each in self.assignments:
            if each.part:
                items += [f"({each.part[:1]}){each.part[1:]}", f"({each.sql})"]
            elif str(each.value).lower() != "default":
                items.append(self.dialect.assigned(each.sql, self._column(each)))
        await self.probe(self._body(items))

    async def count(self) -> int:
        key = self.source.select_list(self.table, self.source.key(self.table), self.alias)
        return await self.count_of(self.query(self._body(key or ["1"]), is_distinct=bool(key and self.joined)))

    async def cells(self) -> list[Cell]:
        """Return how each assigned column gets its value. Raises Underivable."""
        statement = self.statement
        self.require_no_sequences(statement.ctes, statement.joined, statement.where)
        has_unknown_source = self.passes_on_unknowns(statement.ctes, statement.joined)
        stamped = self.table.stamped(self.table.fired_by("update", self.written))
        cells = {}
        for each in self.assignments:
            column = self._column(each)
            text = each.value
            reads_other_rows = bool(self.joined) or "select" in text.words
            is_unknown = (has_unknown_source and not text.is_constant) or (
                reads_other_rows and bool(text.names & self.unknown_names)
            )
            if each.part:
                parts = (f"{other.part} = {other.value}" for other in self.assignments if other.column == each.column)
                cell = Cell(column, value=Unknown(", ".join(parts)))
            elif str(text).lower() == "default":
                cell = Cell(column, value=(await self.source.defaults([column]))[column.name])
            else:
                cell = self.cell(column, text, each.sql, is_unknown=is_unknown)
            cells[column.name] = self.stamped_cell(cell, text, stamped)
        return list(cells.values())

    async def scan(self, collect: Collect, limit: int, *, is_slim: bool = False) -> None:
        cells = await self.cells()
        key = self.source.key(self.table)
        names = self.source.columns(self.table)
        if is_slim and key and cells:
            names = tuple(
                dict.fromkeys(
                    (*key, *(name for name in self.written if name in names), *self.table.name_columns.values())
                )
            )
        unread = {name: LEFT_OUT for name in self.written if name not in names}
        planned = list(self.source.overlay.rows[self.table.root].items())
        items = self.source.select_list(self.table, names, self.alias)
        items += [item for cell in cells if cell.sql for item in self.items(cell.column, cell.sql)]
        items.append(f"{self.alias}.remit_row" if planned else "-1")
        identify = Identifier(key)
        linked = {*key, *(name for each in self.table.referenced_by for name in each.parent_columns)}
        assigned_keys = linked.intersection(self.written)
        failure: Exception | None = None
        query = self._scan_query(items, limit, is_distinct=bool(key and self.joined))

        def consume(result: Sequence[Any]) -> None:
            nonlocal failure
            if (position := int(result[-1])) >= 0:
                row_id, before = planned[position]
            else:
                before = self.source.decode(names, result)
                row_id = () if is_slim else identify(before)
            if unread:
                before = {**before, **unread}
            assigned = self._assigned(cells, before, iter(result[len(names) :]))
            if assigned_keys and any(isinstance(assigned[name], Unknown) for name in assigned_keys):
                failure = Underivable("it computes a key at the time of the write")
            collect(RowChange(self.table, row_id, before, {**before, **assigned} if cells else None, self.written))

        await self.read(query, consume)
        if failure:  # only now, because leaving a stream early would abort the transaction
            raise failure

    def _scan_query(self, items: Sequence[str], limit: int, *, is_distinct: bool) -> str:
        body = self._body(items) + self.source.lock(self.table, self.alias)
        return f"{self.query(body, is_distinct=is_distinct)} LIMIT {limit}"

    def _assigned(self, cells: Sequence[Cell], before: Row, values: Iterator[Any]) -> dict[str, Value]:
        assigned: dict[str, Value] = {}
        for cell in cells:
            assigned[cell.column.name] = self.take(cell.column, values) if cell.sql else cell.value
        if self.unknown_names:
            unknown = {self.dialect.name(name) for name, value in before.items() if isinstance(value, Unknown)}
            assigned |= {cell.column.name: Unknown(cell.sql) for cell in cells if cell.names & unknown}
        return assigned
