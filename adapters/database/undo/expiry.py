"""Clears the copies of rows that no undo can use any more."""

import asyncio
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.marker_table import CLEARED_AT_ONCE, MarkerTable

_PAUSE_S: Final = 0.1
"""Lets the application write in between, which SQLite does not allow during a transaction."""


async def clear_expired(database: Database, keep_days: int) -> None:
    """Clear the older payloads in short transactions. Their markers stay, so the writes are still recognized."""
    if database.settings.read_only:
        return
    while True:
        async with database.writing() as session:
            cleared = await MarkerTable.of(database.settings.kind)(session).clear_expired(keep_days)
            await session.commit()
        if cleared < CLEARED_AT_ONCE:
            return
        await asyncio.sleep(_PAUSE_S)
