"""Changes in batches on SQLite."""

import zlib
from collections.abc import Collection, Sequence
from typing import Final

from adapters.database.batches.batcher import Batcher, Key
from adapters.database.rows.catalog import Table
from adapters.database.sqlite.session import SqliteSession

_BUSY_SLEEP_S_MAX: Final = 0.1
_PAUSE_MARGIN_S: Final = 0.02
_JOINED_VALUES_MAX: Final = 100
"""An expression can be only 1,000 levels deep."""
_AS_TEXT: Final = (
    "CASE typeof({0}) WHEN 'integer' THEN {0} WHEN 'text' THEN length({0}) || ':' || {0} ELSE quote({0}) END"
)


class SqliteBatcher(Batcher):
    """Writers do not queue for the lock, so a pause must outlast the sleep of one that waits."""

    claim_stops_writers = True

    @staticmethod
    def pause_s(held_s: float) -> float:
        """SQLite's busy handler sleeps for up to half of the time that it has waited plus 6 ms, and at most 0.1 s."""
        return min(held_s / 2, _BUSY_SLEEP_S_MAX) + _PAUSE_MARGIN_S

    @property
    def has_integer_key(self) -> bool:
        """Any column but the row ID can hold values of every type."""
        table = self.target.table
        return len(table.key) == 1 and table.columns[table.key[0]].is_serial

    def key_of(self, number: int) -> Key:
        return [f"i{number}"]

    def plain(self, stored: str) -> str:
        return stored[1:]

    async def prepare_checksums(self) -> None:
        session = self.source.session
        assert isinstance(session, SqliteSession)
        await session.driver.create_function("remit_checksum", 1, zlib.crc32, deterministic=True)

    def checksum(self, values: Sequence[str]) -> str:
        """`quote` would end a text at its first null character, and is slow to return an integer's digits."""
        if len(values) > _JOINED_VALUES_MAX:
            starts = range(0, len(values), _JOINED_VALUES_MAX)
            values = [self.checksum(values[start : start + _JOINED_VALUES_MAX]) for start in starts]
        row = " || ',' || ".join(map(_AS_TEXT.format, values))
        return f"remit_checksum(CAST({row} AS BLOB))"

    def space_separated(self, numbers: Sequence[str]) -> str:
        if len(numbers) > _JOINED_VALUES_MAX:
            starts = range(0, len(numbers), _JOINED_VALUES_MAX)
            numbers = [self.space_separated(numbers[start : start + _JOINED_VALUES_MAX]) for start in starts]
        return "(" + " || ' ' || ".join(numbers) + ")"

    def _is_one_of(self, numbers: str) -> str:
        """Compiling a long list of constants takes longer than changing their rows."""
        return f"IN (SELECT value FROM json_each('[{numbers}]'))"  # noqa: S608 (they are integers)

    async def definitions(self, views: Collection[Table], calls: Collection[str]) -> list[tuple[str, str]]:
        query = "SELECT sql FROM sqlite_master WHERE type = 'view' AND name = ?1"
        run = self.source.session.run
        return [(f"view {view.label}", (await run(query, [view.name])).rows[0][0]) for view in views]
