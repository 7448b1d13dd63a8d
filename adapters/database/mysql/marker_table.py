"""The marker table on MySQL and MariaDB."""

# ruff: noqa: S608 (the table's name is quoted, and values are parameters)

from typing import Final

from adapters.database.marker_table import CLEARED_AT_ONCE, MarkerTable
from adapters.database.settings import Settings

PIECE_BYTES: Final = 2**20
"""A statement must fit in `max_allowed_packet`, so a longer payload continues in the rows KEY#1, KEY#2 and so on."""
_STORE: Final = """
INSERT INTO MARKER (`key`, summary, payload, written_at, has_payload)
VALUES ($1, $2, $3, UTC_TIMESTAMP(6), payload IS NOT NULL)
ON DUPLICATE KEY UPDATE summary = VALUES(summary),
  payload = VALUES(payload), written_at = VALUES(written_at), has_payload = VALUES(has_payload)
"""


def create_statement(settings: Settings) -> str:
    """Return the statement that creates the table. `has_payload` takes the place of a partial index."""
    return (
        f"CREATE TABLE IF NOT EXISTS {settings.marker} (`key` varchar(255) PRIMARY KEY, "
        "written_at datetime(6) NOT NULL, has_payload boolean NOT NULL DEFAULT 0, summary text NOT NULL, "
        "payload mediumblob, INDEX (has_payload, written_at)) ENGINE = InnoDB CHARACTER SET ascii COLLATE ascii_bin"
    )


class MysqlMarkerTable(MarkerTable):
    """Markers in the application's database."""

    async def claim(self, key: str) -> bool:
        # A plain INSERT would take a shared lock on a duplicate, and two waiting attempts would then deadlock.
        await self.defer(
            "INSERT INTO MARKER (`key`, summary, written_at) VALUES ($1, '', UTC_TIMESTAMP(6)) "
            "ON DUPLICATE KEY UPDATE summary = summary",
            key,
        )
        return bool(await self.run("SELECT 1 FROM MARKER WHERE `key` = $1 AND summary = '' FOR UPDATE", key))

    async def store(self, key: str, summary: str, payload: bytes | None) -> None:
        if payload is None:
            await self.defer(_STORE, key, summary, None)
            return
        # The last piece is shorter than the others, even if that makes it empty.
        first, *rest = (payload[start : start + PIECE_BYTES] for start in range(0, len(payload) + 1, PIECE_BYTES))
        await self.defer(_STORE, key, summary, first)
        for number, piece in enumerate(rest, start=1):
            await self.defer(_STORE, f"{key}#{number}", "{}", piece)

    async def payloads(self, condition: str, *parameters: object) -> list[bytes]:
        rows = await self.run(f"SELECT `key`, payload FROM MARKER WHERE has_payload = 1 AND {condition}", *parameters)
        joined = [await self._joined(key, first) for key, first in rows]
        return [payload for payload in joined if payload is not None]

    async def _joined(self, key: str, first: bytes) -> bytes | None:
        """Return a whole payload, or None if one of its pieces has expired."""
        pieces = [first]
        while len(pieces[-1]) == PIECE_BYTES:
            rows = await self.run("SELECT payload FROM MARKER WHERE `key` = $1", f"{key}#{len(pieces)}")
            if not rows or rows[0][0] is None:
                return None
            pieces.append(rows[0][0])
        return b"".join(pieces)

    async def clear_expired(self, keep_days: int) -> int:
        oldest = await self.run(
            "SELECT `key` FROM MARKER WHERE has_payload = 1 "
            f"AND written_at < UTC_TIMESTAMP() - INTERVAL {keep_days} DAY "
            f"ORDER BY written_at LIMIT {CLEARED_AT_ONCE} FOR UPDATE SKIP LOCKED"
        )
        for (key,) in oldest:
            await self.defer("UPDATE MARKER SET payload = NULL, has_payload = 0 WHERE `key` = $1", key)
        return len(oldest)
