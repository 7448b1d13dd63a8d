"""Runs approved statements on SQLite."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from collections.abc import Sequence
from dataclasses import replace

from adapters.database.preview.prediction import (
    Effect,
)
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import (
    Row,
    RowChange,
    RowId,
    by_table,
    known,
    pick,
)
from adapters.database.sets.storage import joined_on
from adapters.database.settings import quoted
from adapters.database.sqlite.rowids import separate_rowid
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

    async def _lock(self, effect: Effect) -> list[RowChange]:
        locked = await super()._lock(effect)
        rowids: dict[tuple[Table, RowId], int] = {}
        for table, deleted in by_table(change for change in locked if change.after is None).items():
            keys = [key for change in deleted if (key := known(pick(change.row, table.key)))]
            if keys and (rowid := await separate_rowid(self.source.session, table)):
                listed = self.source.dialect.numbered([table.columns[name] for name in table.key], keys)
                result = await self.source.session.run(
                    f"SELECT v.column{len(table.key) + 1}, t.{rowid} "
                    f"FROM ({listed}) AS v CROSS JOIN {table.sql} AS t ON {joined_on(table.key)}"
                )
                rowids |= {(table, keys[position]): number for position, number in result.rows}
        if not rowids:
            return locked
        return [replace(change, rowid=rowids.get((change.table, change.id))) for change in locked]

    async def _run_unknown(self, effect: Effect) -> None:
        await self.source.session.run(effect.screened.statement.sql)
        # The driver gives no count for a statement that starts with WITH.
        require_count(effect, (await self.source.session.run("SELECT changes()")).rows[0][0])
