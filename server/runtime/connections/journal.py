"""Opens a home's journal, and keeps the home from switching databases by accident.

An empty journal knows none of the earlier commands, so it would run repeated proposals again and forget revocations.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from _remit import platform
from execution.store.drivers.engine import display_name
from execution.store.errors import StoreUnusable
from execution.store.opening import is_used, open_store, read_without_migrating
from execution.store.writer import Store
from server.configuration.loader import DATABASE_URL_VARIABLE, POSTGRESQL_MARKER, Config
from server.configuration.settings import DatabaseSection
from server.runtime.connections.database_logins import follow_rotations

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


@contextmanager
def using_postgresql(home: Path) -> Iterator[None]:
    """Mark the home, and let `is_using_postgresql` see that this process has it open."""
    mark_postgresql(home)
    try:
        descriptor = os.open(home / POSTGRESQL_MARKER, os.O_RDONLY)
    except OSError:  # the home is read-only
        descriptor = None
    try:
        if descriptor is not None:
            with suppress(OSError):  # some mounted volumes have no locks
                platform.share_file(descriptor)
        yield
    finally:
        if descriptor is not None:
            os.close(descriptor)


def is_using_postgresql(home: Path) -> bool:
    """Whether a process has this home open with a PostgreSQL journal. The database is not contacted."""
    with suppress(FileNotFoundError), (home / POSTGRESQL_MARKER).open("rb") as marker:
        try:
            platform.lock_file(marker.fileno(), wait=False)
        except BlockingIOError:
            return True
    return False


def check_loaded(config: Config) -> None:
    """Raise StoreUnusable if the home has only a restored copy of its journal."""
    if config.has_journal_copy:
        raise StoreUnusable(
            "this home was restored, and its journal has not been loaded into PostgreSQL",
            "run `remit move-to-postgresql URL` with an empty database."
            " If the journal has survived, restore the backup again with --home-only",
        )


def _was_on_sqlite(config: Config) -> bool:
    return config.database.exists() and not (config.home / POSTGRESQL_MARKER).exists()
