"""Writes the rows of an undo on PostgreSQL."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from adapters._database.rows.catalog import Table
from adapters._database.rows.changes import RowChange
from adapters._database.undo.restorer import Restorer


class PostgresqlRestorer(Restorer):
    """Defers the constraints that allow it."""

    overriding = " OVERRIDING SYSTEM VALUE"

    async def begin(self) -> None:
        await self.source.session.run("SET CONSTRAINTS ALL DEFERRED")

    async def finish(self) -> None:
        await self.source.session.run("SET CONSTRAINTS ALL IMMEDIATE")

    async def insert_cycle(self, groups: Mapping[Table, Sequence[RowChange]]) -> bool:
        # Foreign keys are checked at the end of a statement, so one statement fills all the tables.
        statements = (self._insert_statement(table, changes) for table, changes in groups.items())
        ctes = ", ".join(f"step{index} AS ({sql})" for index, sql in enumerate(statements))
        await self.source.session.run(f"WITH {ctes} SELECT 1")
        return True
