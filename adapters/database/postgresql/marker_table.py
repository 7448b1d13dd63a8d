"""The marker table on PostgreSQL."""

# ruff: noqa: S608 (the table's name is quoted, and values are parameters)

from adapters.database.marker_table import CLEARED_AT_ONCE, MarkerTable


class PostgresqlMarkerTable(MarkerTable):
    """Markers in Remit's own schema."""

    placeholder = "$"
    payload_hex = "encode(payload, 'hex')"

    async def clear_expired(self, keep_days: int) -> int:
        oldest = (
            f"SELECT key FROM MARKER WHERE payload IS NOT NULL AND written_at < now() - interval '{keep_days} days' "
            f"ORDER BY written_at LIMIT {CLEARED_AT_ONCE} FOR UPDATE SKIP LOCKED"
        )
        return len(await self.run(f"UPDATE MARKER SET payload = NULL WHERE key = ANY ({oldest}) RETURNING key"))
