"""Prepares an unpacked backup for the journal that it will use: its own copy, or one that has survived."""

import asyncio
import shutil
from pathlib import Path
from typing import Final

from _remit.error_codes import ErrorCode
from execution.store.incarnation import installation_of
from execution.store.maintenance import snapshot
from execution.store.opening import read_without_migrating
from server.configuration.loader import DATABASE_NAME, JOURNAL_COPY_MARKER, Config, load_settings_as_written
from server.exits import CommandFailed, ExitCode
from server.jobs.journal.archive import archive_folder
from server.runtime.connections.journal import mark_postgresql

_MARKER_TEXT: Final = "This home was restored, and remit.db is a copy. `remit move-to-postgresql URL` loads it.\n"


def mark_journal_copy(home: Path) -> None:
    """Keep the home from opening any PostgreSQL database, and from starting, until its copy is loaded."""
    (home / JOURNAL_COPY_MARKER).write_text(_MARKER_TEXT)


def use_postgresql_journal(copy: Path) -> None:
    """Drop the backup's journal, so that the home opens the database that it is configured for."""
    _delete_journal(copy)
    mark_postgresql(copy)
    (copy / JOURNAL_COPY_MARKER).unlink(missing_ok=True)


def use_sqlite_journal(previous: Path, copy: Path) -> None:
    """Replace the backup's journal with that of the previous home. Raises CommandFailed, StoreError."""
    journal = previous / DATABASE_NAME
    if not journal.is_file() or not snapshot.is_database(journal):
        fix = "Put the journal there and add --replace, or leave out --home-only to restore the backup's."
        raise CommandFailed(ErrorCode.USAGE, f"There is no journal to keep at {journal}.", fix, ExitCode.USAGE)
    _delete_journal(copy)
    snapshot.copy_database(journal, copy / DATABASE_NAME)


def _delete_journal(home: Path) -> None:
    for suffix in ("", *snapshot.SIDE_SUFFIXES):
        (home / f"{DATABASE_NAME}{suffix}").unlink(missing_ok=True)


def is_own_journal(home: Path) -> bool:
    """Whether the home's SQLite journal and its configuration are of the same installation."""
    owner = asyncio.run(read_without_migrating(home / DATABASE_NAME, installation_of))
    return owner == load_settings_as_written(home).installation.id


def keep_archives(previous: Path, copy: Path) -> None:
    """A journal that has survived may refer to later archives than the backup has."""
    config = Config(home=copy, settings=load_settings_as_written(copy), log_level="info", token_file=None)
    folder = archive_folder(config)
    if not folder.resolve().is_relative_to(copy.resolve()):
        return
    for archive in (previous / folder.relative_to(copy)).glob("*.db"):
        if snapshot.is_database(archive):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            snapshot.copy_database(archive, later := folder / f"{archive.name}.later")
            shutil.move(later, folder / archive.name)
