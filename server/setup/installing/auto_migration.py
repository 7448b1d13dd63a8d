"""Migrates a SQLite home when `remit up` starts. A PostgreSQL journal is shared, so it needs `remit migrate`."""

import asyncio
from pathlib import Path

from _remit.error_codes import ErrorCode
from execution.store.errors import StoreError
from execution.store.opening import HEAD, REVISIONS, read_without_migrating, stored_version
from execution.text.timestamps import format_timestamp
from server.configuration.loader import Config
from server.exits import CommandFailed
from server.machine import SystemClock


def pending_migration(config: Config) -> str | None:
    """Return the schema of an older SQLite journal. Raises CommandFailed if it is not safe to migrate it now."""
    if config.uses_postgresql:
        return None
    try:
        version = asyncio.run(read_without_migrating(config.journal, stored_version))
    except StoreError:
        return None  # opening the journal reports the cause
    if version == HEAD or version not in REVISIONS:
        return None
    from server.setup.installing.upgrade import check_upgrade, format_counts

    if stranded := asyncio.run(check_upgrade(config)).unfinishable_commands:
        counts = format_counts(stranded)
        message = f"The journal was not migrated, because this release cannot finish some commands: {counts}."
        raise CommandFailed(ErrorCode.STORE_TOO_OLD, message, "Run `remit upgrade --check` to see what to do.")
    return version


def migrate_if_needed(config: Config) -> Path | None:
    """Back up and migrate an older journal, and return the backup. Raises CommandFailed or StoreError."""
    version = pending_migration(config)
    if version is None:
        return None
    from execution.store.maintenance.exclusive import migrate_with_backup
    from server.configuration.upgrade_copies import new_copy_path
    from server.setup.installing.upgrade_notes.announcement import announce_migration

    stamp = format_timestamp(SystemClock().now_ms()).replace(":", "")
    backup = new_copy_path(config.home, version, stamp)
    migrate_with_backup(config.database, backup)
    announce_migration(config.home, version)
    return backup
