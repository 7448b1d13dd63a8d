"""Writes the rows of an undo on SQLite."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from collections.abc import Sequence

from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import RowChange, pick
from adapters.database.rows.dialect import column_list
from adapters.database.sqlite.rowids import separate_rowid
from adapters.database.undo.restorer import Restorer


class SqliteRestorer(Restorer):
    """Leaves all foreign keys to be checked at the commit."""

    async def begin(self) -> None:
        await self.source.session.run("PRAGMA defer_foreign_keys = ON")

    async def insert(self, table: Table, changes: Sequence[RowChange]) -> None:
        """Give each row its earlier rowid, unless a newer row has that."""
        session = self.source.session
        wanted = [change.rowid for change in changes if change.rowid is not None]
        if not (wanted and (rowid := await separate_rowid(session, table))):
            await super().insert(table, changes)
            return
        taken = await session.run(f"SELECT {rowid} FROM {table.sql} WHERE {rowid} IN ({', '.join(map(str, wanted))})")
        free = set(wanted) - {number for (number,) in taken.rows}
        # Those with a rowid come first, or a new one could be the same.
        ordered = sorted(changes, key=lambda change: change.rowid not in free)
        names = changes[0].written
        columns = [table.columns[name] for name in names]
        rows = []
        for change in ordered:
            stored = [value if isinstance(value, str) else None for value in pick(change.row, names)]
            literals = ", ".join(map(self.source.dialect.literal, stored, columns))
            rows.append(f"({change.rowid if change.rowid in free else 'NULL'}, {literals})")
        await session.defer(f"INSERT INTO {table.sql} ({rowid}, {column_list(names)}) VALUES {', '.join(rows)}")
