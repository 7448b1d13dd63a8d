"""The marker table on SQLite."""

# ruff: noqa: S608 (the table's name is quoted, and values are parameters)

from adapters.database.marker_table import CLEARED_AT_ONCE, MarkerTable


class SqliteMarkerTable(MarkerTable):
    """Markers in the application's file, on which the writer holds the only lock."""

    lock = ""

    async def clear_expired(self, keep_days: int) -> int:
        oldest = (
            f"SELECT key FROM MARKER WHERE payload IS NOT NULL AND written_at < datetime('now', '-{keep_days} days') "
            f"ORDER BY written_at LIMIT {CLEARED_AT_ONCE}"
        )
        return len(await self.run(f"UPDATE MARKER SET payload = NULL WHERE key IN ({oldest}) RETURNING key"))
