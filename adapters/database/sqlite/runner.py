"""Runs approved statements on SQLite."""

from __future__ import annotations

from collections.abc import Sequence

from adapters.database.preview.prediction import (
    Effect,
)
from adapters.database.rows.changes import (
    Row,
    RowChange,
    pick,
)
from adapters.database.settings import quoted
from adapters.database.write.returning import ReturningRunner
from adapters.database.write.verification import (
    require_count,
)


class SqliteRunner(ReturningRunner):
    """Makes up for what SQLite's RETURNING leaves out."""

    def _returned_items(self, effect: Effect, columns: Sequence[str]) -> list[str]:
        # The clause takes no alias, and some releases do not apply the affinity.
        return [self.source.dialect.assigned(quoted(name), effect.table.columns[name]) for name in columns]

    async def _returned_rows(self, effect: Effect, own: Sequence[RowChange], key: Sequence[str]) -> list[Row]:
        returned = await super()._returned_rows(effect, own, key)
        if key and effect.action == "delete":
            # A row that a cascade has deleted first is not returned. All rows are read again afterwards.
            keys = {pick(row, key) for row in returned}
            returned += [change.row for change in own if change.id not in keys]
        return returned

    async def _run_unknown(self, effect: Effect) -> None:
        await self.source.session.run(effect.screened.statement.sql)
        # The driver gives no count for a statement that starts with WITH.
        require_count(effect, (await self.source.session.run("SELECT changes()")).rows[0][0])
