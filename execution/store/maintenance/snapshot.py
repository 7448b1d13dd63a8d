"""Copies a SQLite file while other processes write to it."""

import sqlite3
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

from execution.store.drivers.engine import FILE_MODE
from execution.store.errors import StoreUnavailable

SIDE_SUFFIXES: Final = ("-wal", "-shm", "-journal")
"""SQLite applies these files to whichever database has their name, so they must never be copied."""
_HEADER: Final = b"SQLite format 3\0"
_BUSY_TIMEOUT_S: Final = 30


def is_database(path: Path) -> bool:
    """Return whether the file is a SQLite database. This drops any lock that this process holds on it."""
    with path.open("rb") as file:
        return file.read(len(_HEADER)) == _HEADER


def copy_database(source: Path, target: Path) -> None:
    """Copy one committed state of `source` to a new file, and check its structure. Raises StoreUnavailable."""
    target.touch(mode=FILE_MODE, exist_ok=False)
    try:
        with closing(_connect(source, _BUSY_TIMEOUT_S)) as original, closing(sqlite3.connect(target)) as copy:
            original.backup(copy)  # in one step, because a write between two steps would restart it
            (finding,) = copy.execute("PRAGMA integrity_check(1)").fetchone()
    except sqlite3.Error as error:
        finding = str(error)
    if finding != "ok":
        raise StoreUnavailable(f"{source} could not be copied: {finding}", "check the free space and `remit doctor`")


def is_open_elsewhere(path: Path) -> bool:
    """Return whether another connection has this WAL database open. A missing or damaged file is not open."""
    with suppress(sqlite3.Error), closing(_connect(path, 1)) as database:
        try:
            database.executescript("PRAGMA locking_mode=EXCLUSIVE; BEGIN EXCLUSIVE; END")
        except sqlite3.OperationalError as error:
            return error.sqlite_errorcode & 0xFF == sqlite3.SQLITE_BUSY
    return False


def _connect(path: Path, timeout_s: float) -> sqlite3.Connection:
    return sqlite3.connect(f"{path.absolute().as_uri()}?mode=rw", uri=True, timeout=timeout_s)
