"""Writes the rows of an undo on SQLite."""

from __future__ import annotations

from adapters.database.undo.restorer import Restorer


class SqliteRestorer(Restorer):
    """Leaves all foreign keys to be checked at the commit."""

    async def begin(self) -> None:
        await self.source.session.run("PRAGMA defer_foreign_keys = ON")
