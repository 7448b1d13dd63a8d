"""Writes the rows of an undo on PostgreSQL."""

from collections.abc import Mapping, Sequence
from typing import Final

from adapters.database.connection.rounds import ask
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import RowChange
from adapters.database.undo.restorer import Restorer

_COLUMN_NUMBERS: Final = """
SELECT c.oid, attname, attnum
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute ON attrelid = c.oid
WHERE nspname = $1 AND relname = $2 AND attnum > 0 AND NOT attisdropped ORDER BY attnum
"""


class PostgresqlRestorer(Restorer):
    """Defers the constraints that allow it."""

    overriding = " OVERRIDING SYSTEM VALUE"
    prefix = "left(CAST({} AS text), 64)"

    @staticmethod
    def prefix_text(prefix: str) -> str:
        return prefix

    async def column_numbers(self, table: Table) -> tuple[str, dict[str, int]]:
        rows = (await ask(self.source.session, _COLUMN_NUMBERS, [table.schema, table.name])).rows
        return rows[0][0] if rows else "", {name: int(number) for _, name, number in rows}

    async def begin(self) -> None:
        await self.source.session.defer("SET CONSTRAINTS ALL DEFERRED")

    async def finish(self) -> None:
        await self.source.session.run("SET CONSTRAINTS ALL IMMEDIATE")

    async def insert_cycle(self, groups: Mapping[Table, Sequence[RowChange]]) -> bool:
        # Foreign keys are checked at the end of a statement, so one statement fills all the tables.
        statements = (self._insert_statement(table, changes) for table, changes in groups.items())
        ctes = ", ".join(f"step{index} AS ({sql})" for index, sql in enumerate(statements))
        await self.source.session.defer(f"WITH {ctes} SELECT 1")
        return True
