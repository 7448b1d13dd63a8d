"""The statements with which an undo writes rows."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from abc import abstractmethod
from collections.abc import Iterable, Mapping, Sequence

from adapters.database.connection.rounds import ask
from adapters.database.parts import Part
from adapters.database.rows.cascades import Cascade
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Row, RowChange, pick
from adapters.database.rows.dialect import column_list
from adapters.database.rows.source import RowSource
from adapters.database.settings import quoted


class Restorer(Part):
    """Writes rows by their keys. The default methods need VALUES lists and UPDATE ... FROM.

    A write may be sent with the next query, which then raises its error.

    Attributes:
        overriding: The clause that lets an INSERT give a value to a column that the database numbers.
        prefix: The expression for the start of a value of any type, as text.
    """

    overriding = ""
    prefix = "substr(hex({}), 1, 128)"

    def __init__(self, source: RowSource) -> None:
        self.source = source

    @staticmethod
    def prefix_text(prefix: str) -> str:
        """Return the text that a result of `prefix` stands for. MySQL's HEX() of a number can have an odd length."""
        return bytes.fromhex(prefix.zfill(len(prefix) + len(prefix) % 2)).decode(errors="replace")

    async def require_safe(self, cascade: Cascade) -> None:
        """Raise Rejected if the database could not check these changes afterwards, or not roll them back."""

    async def column_numbers(self, table: Table) -> tuple[str, dict[str, int]]:
        """Return a table's ID and the numbers of its columns, if the database has any that survive a migration."""
        return "", {}

    async def value_prefixes(self, table: Table, rows_max: int) -> Sequence[Sequence[object]]:
        """Return the start of every value in the table's first rows."""
        items = ", ".join(self.prefix.format(quoted(name)) for name in table.columns)
        return (await ask(self.source.session, f"SELECT {items} FROM {table.sql} LIMIT {rows_max}")).rows

    @abstractmethod
    async def begin(self) -> None:
        """Prepare the transaction to accept the earlier rows."""

    async def finish(self) -> None:
        """Run the checks that `begin` has deferred, if the database can do that before the commit."""

    async def delete(self, table: Table, rows: Sequence[Row]) -> None:
        """Delete the rows that have these rows' keys."""
        values = self._values(table, table.key, (pick(row, table.key) for row in rows))
        await self.source.session.defer(
            f"DELETE FROM {table.sql} WHERE ({column_list(table.key)}) IN (SELECT * FROM ({values}) AS v)"
        )

    async def update_all(self, table: Table, batches: Sequence[Sequence[RowChange]]) -> None:
        """Make one batch of updates after another."""
        for batch in batches:
            await self.update(table, batch)

    async def update(self, table: Table, changes: Sequence[RowChange]) -> None:
        """Make updates that assign the same columns."""
        written = changes[0].written
        rows = ((*change.id, *pick(change.row, written)) for change in changes)
        values = self._values(table, (*table.key, *written), rows)
        assignments = ", ".join(f"{quoted(name)} = v.column{len(table.key) + n + 1}" for n, name in enumerate(written))
        join = " AND ".join(f"t.{quoted(name)} = v.column{index + 1}" for index, name in enumerate(table.key))
        await self.source.session.defer(f"UPDATE {table.sql} AS t SET {assignments} FROM ({values}) AS v WHERE {join}")

    async def insert(self, table: Table, changes: Sequence[RowChange]) -> None:
        """Insert rows, which may refer to each other."""
        await self.source.session.defer(self._insert_statement(table, changes))

    async def insert_cycle(self, groups: Mapping[Table, Sequence[RowChange]]) -> bool:
        """Fill tables that refer to each other. Return False instead if `insert` can fill them in any order."""
        return False

    def _insert_statement(self, table: Table, changes: Sequence[RowChange]) -> str:
        columns = changes[0].written
        values = self._values(table, columns, (pick(change.row, columns) for change in changes))
        return f"INSERT INTO {table.sql} ({column_list(columns)}){self.overriding} {values}"

    def _values(self, table: Table, columns: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
        stored = [[value if isinstance(value, str) else None for value in row] for row in rows]
        return self.source.dialect.values([table.columns[name] for name in columns], stored)
