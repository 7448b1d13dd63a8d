"""Opens a home's journal, and keeps the home from switching databases by accident.

An empty journal knows none of the earlier commands, so it would run repeated proposals again and forget revocations.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Final

from execution.store._drivers.engine import display_name
from execution.store.errors import StoreUnusable
from execution.store.opening import is_used, open_store, read_without_migrating
from execution.store.writer import Store
from server._connections.database_logins import follow_rotations
from server.configuration.loader import DATABASE_URL_VARIABLE, POSTGRESQL_MARKER, Config
from server.configuration.settings import DatabaseSection

_MARKER_TEXT: Final = "The journal of this home is in PostgreSQL. This file keeps Remit from using SQLite here.\n"


async def open_journal(config: Config) -> Store:
    """Open the configured journal. Raises ConfigError or StoreError.

    An empty PostgreSQL database is set up only in place of a SQLite journal that was never used.
    """
    if not config.uses_postgresql:
        return open_store(config.journal)
    await check_switch(config)
    url = str(config.journal)
    follow_rotations(url, config.journal_url)
    section = config.settings.database or DatabaseSection()
    return open_store(url, create=_was_on_sqlite(config), pool_size=section.pool_size)


async def check_switch(config: Config) -> None:
    """Raise StoreUnusable if using PostgreSQL would leave the data in the home's SQLite journal behind."""
    if config.uses_postgresql and _was_on_sqlite(config) and await read_without_migrating(config.database, is_used):
        raise StoreUnusable(
            f"this home is set to use {display_name(config.journal)}, but its journal is still in {config.database}",
            f"run `remit move-to-postgresql`, or unset {DATABASE_URL_VARIABLE} and [database] to stay on SQLite",
        )


def mark_postgresql(home: Path) -> None:
    """Record that the home's journal is in PostgreSQL."""
    with suppress(OSError), (home / POSTGRESQL_MARKER).open("x") as marker:  # a read-only home cannot use SQLite
        marker.write(_MARKER_TEXT)


def _was_on_sqlite(config: Config) -> bool:
    return config.database.exists() and not (config.home / POSTGRESQL_MARKER).exists()
