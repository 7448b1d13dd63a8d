"""Derives the rows of MySQL's statements.

The agent's own text never runs, because the server could not say which rows it changed. The writer derives the rows
again and writes them by key. So a statement whose rows not even the writer can derive is refused here.
"""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from collections.abc import Callable, Sequence
from typing import Any, Final

from adapters.database.connection.rounds import results_of
from adapters.database.connection.session import Request
from adapters.database.mysql.session import SHOW_WARNINGS, MysqlSession
from adapters.database.mysql.values.text_comparisons import with_conversion_warnings
from adapters.database.mysql.values.text_conversions import conversion_warnings
from adapters.database.mysql.writing.assignments import from_old_values
from adapters.database.preview.derivation import Cell, Collect, Derivation, SearchDerivation, Underivable
from adapters.database.preview.inserts import Derivations, InsertDerivation, UpsertDerivation
from adapters.database.preview.screening import Screened
from adapters.database.rows.catalog import Column
from adapters.database.rows.changes import Value
from adapters.database.rows.source import RowSource
from adapters.database.settings import quoted
from adapters.database.statement.clauses import Assignment
from adapters.database.statement.text import Fragment
from remit import ErrorCode, Rejected

_HARMLESS_WARNINGS: Final = (1287, 1681, 3170, 3719, 3720, 3778)  # deprecations, and the optimizer's memory limit
_UNION_ROWS_MAX: Final = 200
_SEPARATELY: Final = "Propose an INSERT for the new rows and an UPDATE for the others."


class _Queries(Derivation):
    """What the queries of all statements share."""

    @property
    def _session(self) -> MysqlSession:
        assert isinstance(self.source.session, MysqlSession)
        return self.source.session

    def require_derivable(self) -> None:
        """In MariaDB, a subquery's WITH clause does not see the CTEs that shadow the overlay's tables."""
        super().require_derivable()
        text = self.statement.text
        if self._shadowed and any((text.at(index), text.at(index + 1)) == ("(", "with") for index in range(len(text))):
            raise Underivable("it depends on an earlier statement")

    def _with_clause(self, *later: str) -> str:
        """Return the statement's WITH clause, after the CTEs that shadow the overlay's tables."""
        own = self.statement.ctes
        start = 2 if own.at(1) == "recursive" else 1
        tables = dict.fromkeys(self._shadowed.values())
        ctes = [f"{quoted(table.name)} AS ({self.source.overlaid(table)})" for table in tables]
        ctes += [*map(str, own[start:].split()), *later]
        return f"{own[:start] or 'WITH'} {', '.join(ctes)} " if ctes else ""

    def query(self, body: str, *, is_distinct: bool = False) -> str:
        return f"{self._with_clause()}SELECT {'DISTINCT ' if is_distinct else ''}* FROM ({body}) AS remit_query"

    async def probe(self, body: str) -> int:
        """The `*` that `query` adds would count as a use of every column that looks secret."""
        return await self._probe_query(f"{self._with_clause()}({body})")

    def _denial(self, message: str) -> Rejected:
        return super()._denial(f"{message} It says the same of a name that does not exist, so check spelling and case.")

    async def read(self, query: str, consume: Callable[[Sequence[Any]], None]) -> None:
        """A SELECT only warns of a failed conversion, after which `name = 0` matches every name."""
        (warned,) = await results_of(self._session, Request([query, SHOW_WARNINGS], consume))
        warnings = [message for _, number, message in warned.rows if int(number) not in _HARMLESS_WARNINGS]
        if not (warnings or self.source.locks or self.source.evaluates):
            tables = self.screened.mentioned.values()
            warnings = await conversion_warnings(self.source, query, self.statement.text, tables)
        if warnings:
            raise Rejected(
                ErrorCode.INVALID_VALUE,
                f"The database warns: {warnings[0].rstrip('.')}. The statement could match or store something else "
                "than it says. Give each value its column's type, and compare text with a quoted string.",
            )

    def _require_not_generated(self, column: Column, value: Fragment | None) -> None:
        if column.is_generated and str(value).lower() != "default":
            raise Rejected(
                ErrorCode.INVALID_SQL, f"{self.table.label}.{column.name} is generated, so it cannot be assigned."
            )


class _Search(_Queries, SearchDerivation):
    def __init__(self, source: RowSource, screened: Screened) -> None:
        super().__init__(source, screened)
        self.alias = str(self.statement.target[-1:]) or self.alias  # in its own case, which can matter
        self.where = with_conversion_warnings(self.statement.where, screened.mentioned.values())
        if (position := self._newest_row()) is not None:
            self.where = f"{self.alias}.remit_row = {position}"
        if self.joined and not source.key(self.table):
            raise Rejected(
                ErrorCode.UNSUPPORTED_STATEMENT,
                f"{self.table.label} has no readable key, so its rows cannot be told apart in a join. Use a subquery.",
            )

    def _newest_row(self) -> int | None:
        """Return the position in the overlay of the row that `WHERE id = LAST_INSERT_ID()` selects."""
        where = self.statement.where
        is_comparison = [where[-4:].at(index) for index in range(4)] == ["=", "last_insert_id", "(", ")"]
        name = where[2:-4] if where.at(1) == "." else where[:-4]
        if self.source.newest_key is None or self.joined or not is_comparison or len(name) != 1:
            return None
        column = self.dialect.column(self.table, name.tokens[0].text)
        for position, row in enumerate(self.source.overlay.rows[self.table.root].values()):
            if column and column.is_serial and row.get(column.name) is self.source.newest_key:
                return position
        return None

    def assign(self, assignments: Sequence[Assignment]) -> None:
        columns = {each.column: self._column(each) for each in assignments}
        for each in assignments:
            self._require_not_generated(columns[each.column], each.value)
        super().assign(from_old_values(self.statement, assignments, columns))

    async def check(self) -> None:
        """Compile the values in a WHERE clause too, which like SET allows no aggregate or window function."""
        await super().check()
        if tests := [f"({each.value}) IS NULL" for each in self.assignments if each.value.calls]:
            await self.probe(f"SELECT 1 FROM {self._tables()} WHERE {' OR '.join(tests)}")

    def _instants(self) -> dict[str, str]:
        """Name a column for the text of each TIMESTAMP, which a union with the overlay turns into a local time."""
        names = (name for name in self.table.visible if self.table.columns[name].base == "timestamp")
        return {name: f"remit_instant_{index}" for index, name in enumerate(names)}

    def _with_instants(self, items: Sequence[str]) -> list[str]:
        """Take a TIMESTAMP that is read or copied from its column in `_instants`."""
        exact = {}
        for name, carried in self._instants().items():
            column = self.table.columns[name]
            (stored,) = self.source.select_list(self.table, [name], self.alias)
            exact[stored] = f"{self.alias}.{carried}"
            for each in self.assignments:
                is_alike = self._column(each).type == column.type
                if is_alike and self._is_own_column(each.value, name):
                    copied = self.dialect.read_assigned(each.sql, column)
                    exact[copied] = f"COALESCE({self.alias}.{carried}, {copied})"
        return [exact.get(item, item) for item in items]

    def _is_own_column(self, value: Fragment, name: str) -> bool:
        own = [self.statement.alias or self.statement.table, ".", self.dialect.name(name)]
        return [token.text for token in value.tokens] in (own, own[-1:]) and value.tokens[-1].is_name

    def _tables(self) -> str:
        statement = self.statement
        target = str(statement.target) or self.table.sql
        if self.source.overlay.covers(self.table):
            instants = self._instants()
            extras = dict(zip(instants.values(), self.source.select_list(self.table, instants), strict=True))
            target = f"({self.source.overlaid(self.table, is_numbered=True, extras=extras)}) AS {self.alias}"
        if statement.action == "insert":
            return f"{self.joined} STRAIGHT_JOIN {target}"
        return statement.tables.substituting([(statement.target, target)])

    def _body(self, items: Sequence[str]) -> str:
        limit = "" if self.statement.limit is None else f" LIMIT {self.statement.limit}"
        return f"SELECT {self._selection(items)}{limit}"

    def _selection(self, items: Sequence[str]) -> str:
        """Return what stands between SELECT and LIMIT."""
        key = [f"{self.alias}.{quoted(name)}" for name in self.table.visible_key]
        text = f"{_named(items)} FROM {self._tables()} WHERE ({self.where or 'true'})"
        if self.statement.joined:  # an outer join can have rows without the changed table
            text += f" AND {self.alias}.{quoted(self.source.key(self.table)[0])} IS NOT NULL"
        order = list(map(str, self.statement.order.split()))
        if self.statement.limit is not None:  # the preview and the write must break ties in the same way
            order += key
        return f"{text} ORDER BY {', '.join(order)}" if order else text

    def _scan_query(self, items: Sequence[str], limit: int, *, is_distinct: bool) -> str:
        """A subquery would lose its order, in which the rows must be written."""
        if self.statement.limit is not None:
            limit = min(limit, self.statement.limit)
        if self.source.overlay.covers(self.table):
            items = self._with_instants(items)
        lock = self.source.lock(self.table, self.alias)
        if lock and not self._session.is_mariadb:
            lock += f" OF {self.alias}"
        select = "SELECT DISTINCT" if is_distinct else "SELECT"
        return f"{self._with_clause()}{select} {self._selection(items)} LIMIT {limit}{lock}"


class _Insert(_Queries, InsertDerivation):
    async def name_columns(self) -> None:
        width = len(self.statement.columns or ()) or await self._width()
        for row in self._rows or ():
            if len(row) != width:
                raise Rejected(ErrorCode.INVALID_SQL, f"Each row must have {width} values, but one has {len(row)}.")
        await super().name_columns()
        for position, column in enumerate(self._columns):
            for row in self._rows or [[]]:
                self._require_not_generated(column, row[position] if row else None)

    async def _width(self) -> int:
        is_all_defaults = self._rows is not None and not any(self._rows)
        return 0 if is_all_defaults else len(self._unnamed_columns())

    def _unnamed_columns(self) -> list[str]:
        return [name for name, column in self.table.columns.items() if not column.is_invisible]

    def _asks_for_number(self, value: Value) -> bool:
        return value in (None, "0")

    def _over_source(self, select: str, items: str) -> str:
        return f"{self._with_clause(self._source_cte(select))}SELECT {items} FROM remit_source"

    async def check(self) -> None:
        if self._rows is None:
            # MySQL checks the reader's rights only for those columns of a subquery that are used.
            items = ", ".join(f"c{index}" for index in range(len(self._columns)))
            await self._probe_query(self._over_source(str(self.statement.source), items))
            return
        texts = {str(text) for row in self._rows for text in row if not text.is_constant}
        for body in _unions([[f"({text}) IS NULL"] for text in texts if text.lower() != "default"]):
            await self.probe(body)

    def _values_bodies(self, rows: Sequence[Sequence[Cell]]) -> list[str]:
        listed = [[item for cell in cells for item in self._items_or_nulls(cell)] for cells in rows]
        return _unions([[*items, str(index)] for index, items in enumerate(listed)])


class _Upsert(UpsertDerivation, _Insert):
    """ON DUPLICATE KEY UPDATE applies to a conflict in any unique key."""

    async def check(self) -> None:
        table = self.table
        keyed = (table.columns[name] for key in table.uniques.values() for name in key)
        if not table.key or table.expression_indexes or any(each.is_hidden or each.is_generated for each in keyed):
            raise Rejected(
                ErrorCode.UNSUPPORTED_STATEMENT,
                f"Remit cannot tell which rows of {table.label} conflict. {_SEPARATELY}",
            )
        await super().check()

    async def scan(self, collect: Collect, limit: int, *, is_slim: bool = False) -> None:
        if is_slim and not self.source.evaluates:
            raise Rejected(
                ErrorCode.UNSUPPORTED_STATEMENT, f"There are too many rows to find their conflicts. {_SEPARATELY}"
            )
        try:
            proposed = await self._proposed(is_slim=False)
        except Underivable as reason:
            raise Rejected(
                ErrorCode.UNSUPPORTED_STATEMENT, f"The rows are unknown, because {reason}. {_SEPARATELY}"
            ) from None
        await self._scan_proposed(proposed, list(self.table.unique_keys.values()), collect, limit)

    def _doubt_inputs(self, names: str) -> None:
        """Remit would update the row without firing that trigger, so the write could not notice the difference."""
        raise Rejected(
            ErrorCode.UNSUPPORTED_STATEMENT,
            f"A trigger may adjust {names} before an existing row of {self.table.label} is updated. {_SEPARATELY}",
        )


class MysqlDerivations(Derivations):
    """The derivations of MySQL and MariaDB."""

    search = _Search
    insert = _Insert
    upsert = _Upsert


def _named(items: Sequence[str]) -> str:
    return ", ".join(f"{item} AS remit_{index}" for index, item in enumerate(items))


def _unions(rows: Sequence[Sequence[str]]) -> list[str]:
    """Return queries that together evaluate these rows of expressions."""
    selects = [f"SELECT {_named(items)}" for items in rows]
    starts = range(0, len(selects), _UNION_ROWS_MAX)
    return [" UNION ALL ".join(selects[start : start + _UNION_ROWS_MAX]) for start in starts]
