"""Writes given values to given rows. Writes and undos on MySQL change rows only through this module."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final, cast

from adapters.database.connection.session import Rows
from adapters.database.mysql.scripts import OwnSql
from adapters.database.mysql.session import MysqlSession
from adapters.database.mysql.values.long_values import has_long_values, packet_limit, sent_ahead
from adapters.database.mysql.values.repeated_hour import RepeatedInstants
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Row, RowChange, Unknown, Value, known, pick
from adapters.database.rows.dialect import column_list
from adapters.database.rows.source import RowSource
from adapters.database.settings import quoted
from remit import ErrorCode, Rejected

_BATCH_ROWS_MAX: Final = 200
_BATCH_CHARS_MAX: Final = 2**18
_ALWAYS_ACCEPTED_BYTES: Final = 2**20
_INDEXED_TYPES: Final = ("tinyint", "smallint", "mediumint", "int", "bigint", "char", "varchar", "binary")


def batches(changes: Iterable[RowChange]) -> Iterator[list[RowChange]]:
    """Divide changes into runs that one statement can make, keeping their order."""
    batch: list[RowChange] = []
    chars = 0
    for change in changes:
        searched = {} if change.table.key else change.before or {}
        size = sum(
            len(value) for value in (*pick(change.row, change.written), *searched.values()) if isinstance(value, str)
        )
        is_full = len(batch) == _BATCH_ROWS_MAX or chars + size > _BATCH_CHARS_MAX
        if batch and (is_full or (change.action, change.written) != (batch[0].action, batch[0].written)):
            yield batch
            batch = []
            chars = 0
        batch.append(change)
        chars += size
    if batch:
        yield batch


@dataclass(frozen=True)
class RowWriter:
    """Writes one table's rows, a batch at a time. An unknown value stands for the column's default.

    Its statements wait until `flush`, so that many share a round trip.
    """

    source: RowSource
    table: Table
    _instants: RepeatedInstants
    _waiting: list[tuple[str, Callable[[Rows], None] | None]] = field(default_factory=list)

    @classmethod
    async def of(cls, source: RowSource, table: Table, changes: Iterable[RowChange]) -> RowWriter:
        """Return a writer for the rows and values of these changes."""
        key = source.key(table)
        given: list[Row] = []
        for change in changes:
            given.append({name: change.row[name] for name in change.written})
            if change.before:
                given.append({name: change.before[name] for name in key})
        session = cast("MysqlSession", source.session)
        return cls(source, table, await RepeatedInstants.among(session, _timestamps(table, given)))

    async def add(self, sql: str, on_result: Callable[[Rows], None] | None = None) -> None:
        """Add a statement of Remit's own. One that is too long would look like a lost connection."""
        size = len(sql.encode())
        if size > _ALWAYS_ACCEPTED_BYTES:
            limit = await packet_limit(self.source.session)
            if size + 1 >= limit:
                problem = f"Writing a row of {self.table.label} takes {size:,} bytes"
                raise Rejected(ErrorCode.INVALID_VALUE, f"{problem}, but the server's max_allowed_packet is {limit:,}.")
        self._waiting.append((OwnSql(sql), on_result))

    async def flush(self) -> list[Rows]:
        """Run the waiting statements, and return their results."""
        waiting = list(self._waiting)
        self._waiting.clear()
        results = await self.source.session.run_all([sql for sql, _ in waiting])
        for (_, on_result), result in zip(waiting, results, strict=True):
            if on_result:
                on_result(result)
        return results

    async def insert(
        self, columns: Sequence[str], rows: Sequence[Row], on_result: Callable[[Rows], None] | None = None
    ) -> None:
        """Insert rows in order."""
        sent = await self._sent_ahead(columns, rows)
        values = (", ".join(sent.get(name) or self._literal(name, row[name]) for name in columns) for row in rows)
        statement = f"INSERT INTO {self.table.sql} ({column_list(columns)}) VALUES ({'), ('.join(values)})"
        await self.add(self._exact(statement, ({name: row[name] for name in columns} for row in rows)), on_result)

    async def update(self, changes: Sequence[RowChange]) -> None:
        """Assign the written columns."""
        rows = [change.before or {} for change in changes]
        if len(changes) > 1 and (self._needs_single_updates(changes) or await self._have_other_copies(rows)):
            for change in changes:
                await self.update([change])
            return
        written = changes[0].written
        sent = await self._sent_ahead(written, [change.row for change in changes])
        values = {name: sent.get(name) or self._new_value(name, changes) for name in written}
        assignments = ", ".join(f"{quoted(name)} = {value}" for name, value in values.items())
        await self._run_on(f"UPDATE {self.table.sql} SET {assignments}", rows, changes)

    async def delete(self, rows: Sequence[Row]) -> None:
        """Delete rows. If they can refer to each other, they go in the given order."""
        is_tree = any(key.parent == key.child for key in self.table.references)
        if not (is_tree or await self._have_other_copies(rows)):
            await self._run_on(f"DELETE FROM {self.table.sql}", rows)
            return
        for row in rows:
            await self._run_on(f"DELETE FROM {self.table.sql}", [row])

    def has_values(self, row: Row) -> str:
        """Return the condition that a row has the same bytes as this one in each column whose value is known."""
        read = self.source.dialect.read
        conditions = self._narrowing([row])
        for name, value in row.items():
            column = self.table.columns[name]
            if value is None:
                conditions.append(f"{quoted(name)} IS NULL")
            elif isinstance(value, str):
                conditions.append(f"HEX({read(quoted(name), column)}) = '{value.encode().hex().upper()}'")
        return " AND ".join(conditions) or "TRUE"

    async def _sent_ahead(self, columns: Sequence[str], rows: Sequence[Row]) -> dict[str, str]:
        """A large row is alone in its batch."""
        if len(rows) > 1 or not has_long_values(columns, rows[0]):
            return {}
        await self.flush()  # a waiting statement may use the same variables
        return await sent_ahead(self.source.session, self.table, columns, rows[0])

    def _equals_one_of(self, rows: Sequence[Row]) -> str:
        return " AND ".join([*self._narrowing(rows), f"({' OR '.join(map(self.has_values, rows))})"])

    def _narrowing(self, rows: Sequence[Row]) -> list[str]:
        """Return cheap conditions that all these rows meet, and for which the server can use an index."""
        conditions = []
        for name in rows[0]:
            values = known(row[name] for row in rows)
            if values and self.table.columns[name].base in _INDEXED_TYPES:
                conditions.append(f"{quoted(name)} IN ({', '.join(self._literal(name, each) for each in set(values))})")
        return conditions

    async def _have_other_copies(self, rows: Sequence[Row]) -> bool:
        """Whether one condition for several rows without a key would also match identical rows that must stay."""
        if self._key or len(rows) == 1:
            return False
        query = f"SELECT 1 FROM {self.table.sql} WHERE {self._equals_one_of(rows)} LIMIT {len(rows) + 1}"
        await self.add(query)
        return (await self.flush())[-1].count != len(rows)

    @property
    def _key(self) -> tuple[str, ...]:
        return self.source.key(self.table)

    def _needs_single_updates(self, changes: Sequence[RowChange]) -> bool:
        """The server checks unique and foreign keys after each row, so the order of the rows matters for those."""
        written = changes[0].written
        keys = (self._key, *self.table.uniques.values(), *(key.parent_columns for key in self.table.referenced_by))
        if not self._key and len({pick(change.row, written) for change in changes}) > 1:
            return True
        computed = (name for name, column in self.table.columns.items() if column.is_generated)
        if self.table.expression_indexes or any(name in key for name in (*written, *computed) for key in keys):
            return True
        return any(isinstance(value, Unknown) for change in changes for value in pick(change.row, written))

    def _new_value(self, name: str, changes: Sequence[RowChange]) -> str:
        rows: defaultdict[Value, list[Row]] = defaultdict(list)
        for change in changes:
            rows[change.row[name]].append(change.row)
        if len(rows) == 1:
            return self._literal(name, changes[0].row[name])
        cases = (f"WHEN {self._has_keys(some)} THEN {self._literal(name, value)}" for value, some in rows.items())
        return f"CASE {' '.join(cases)} END"

    def _literal(self, name: str, value: Value) -> str:
        column = self.table.columns[name]
        if isinstance(value, Unknown):
            return "NULL" if column.is_serial else "DEFAULT"  # the default of a serial column is the key 0
        return self.source.dialect.literal(value, column)

    def _has_keys(self, rows: Sequence[Row]) -> str:
        """Return a condition for which both servers use the index. MariaDB scans the table for `(a, b) IN (...)`."""
        key = self._key
        if len(key) == 1:
            return f"{quoted(key[0])} IN ({', '.join(self._literal(key[0], row[key[0]]) for row in rows)})"
        each = (" AND ".join(f"{quoted(name)} = {self._literal(name, row[name])}" for name in key) for row in rows)
        return f"({') OR ('.join(each)})"

    def _exact(self, statement: str, rows: Iterable[Row]) -> str:
        return self._instants.exact(statement, _timestamps(self.table, rows))

    async def _run_on(self, statement: str, rows: Sequence[Row], updates: Sequence[RowChange] = ()) -> None:
        """Run an UPDATE or DELETE on these rows. A row without a key cannot be read back, so it is counted."""
        condition = self._has_keys(rows) if self._key else f"{self._equals_one_of(rows)} LIMIT {len(rows)}"
        given = [{name: row[name] for name in self._key} for row in rows]
        given += [{name: change.row[name] for name in change.written} for change in updates]

        def require_count(result: Rows) -> None:
            is_expected = result.count <= len(rows) if self._key else result.count == len(rows)
            if not is_expected:
                message = f"The database matched other rows of {self.table.label}, so the transaction was rolled back."
                raise Rejected(ErrorCode.OUTCOME_DIFFERS, message)

        await self.add(self._exact(f"{statement} WHERE {condition}", given), require_count)


def _timestamps(table: Table, rows: Iterable[Row]) -> Iterator[Value]:
    names = [name for name, column in table.columns.items() if column.base == "timestamp"]
    return (row[name] for row in rows for name in names if name in row)
