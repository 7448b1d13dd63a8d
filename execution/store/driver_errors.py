"""Translates database driver errors into store errors that are either temporary or need an operator."""

from __future__ import annotations

import os
import sqlite3
from pathlib import Path
from typing import Final

from sqlalchemy.exc import DBAPIError

from execution.store.errors import StoreUnavailable, StoreUnusable, UnknownCommit

_DAMAGED: Final = ("malformed", "not a database", "corrupt", "could not decode", "no such table", "no such column")
_SHUT: Final = ("readonly", "unable to open")
_WRITABLE: Final = "give this user write access to the file and its directory; SQLite needs it even for reading"
_RESTORE: Final = "stop Remit, keep a copy of the damaged file, and restore the newest backup; nothing was changed"
_ROOM: Final = "free some space on the disk that holds the database; running processes then resume automatically"
_DISK: Final = "check the free disk space, and check the system log for disk failures"


def failure(error: DBAPIError, target: str = "the database") -> StoreUnusable | StoreUnavailable:
    """Translate a database error into a store error. `target` is the database's display name."""
    return judged(error.orig, target)


def judged(error: BaseException | None, target: str) -> StoreUnusable | StoreUnavailable:
    """Like `failure`, for a raw driver exception."""
    reason = " ".join(str(error).split())
    said = reason.lower()
    if any(words in said for words in _DAMAGED):
        return damaged(target, reason)
    if any(words in said for words in _SHUT):
        return not_writable(str(shut(Path(target)) or target))
    if _is_full(error):
        return StoreUnavailable("the disk is full, and nothing was written", _ROOM)
    if "disk i/o error" in said:
        return StoreUnavailable(f"the disk reported an I/O error ({_name(error)})", _DISK)
    return StoreUnavailable(reason)


def shut(database: Path) -> Path | None:
    """Return a database file that this user cannot write, if any.

    SQLite's side files inherit the mode the database had when they were created.
    """
    files = (database.with_name(database.name + beside) for beside in ("", "-wal", "-shm"))
    return next((file for file in files if file.exists() and not os.access(file, os.W_OK)), None)


def not_writable(file: str) -> StoreUnusable:
    """Build the error for an unwritable file."""
    return StoreUnusable(f"{file} cannot be written by this user", _WRITABLE)


def unanswered(error: Exception) -> StoreUnavailable | UnknownCommit:
    """Build the error for a failed commit.

    SQLite writes the commit page last, so a commit that fails on a full disk is known to have no effect.
    """
    if not isinstance(error, DBAPIError):
        return UnknownCommit(str(error))
    if _is_full(error.orig):
        return StoreUnavailable("the disk is full, and nothing was written", _ROOM)
    return UnknownCommit(f"the database did not confirm a commit ({' '.join(str(error.orig).split())})")


def _is_full(error: BaseException | None) -> bool:
    return getattr(error, "sqlite_errorcode", None) == sqlite3.SQLITE_FULL


def _name(error: BaseException | None) -> str:
    return str(getattr(error, "sqlite_errorname", "SQLITE_IOERR"))


def damaged(target: str, reason: str) -> StoreUnusable:
    """Build the error for a corrupt database."""
    return StoreUnusable(f"{target} is damaged ({reason})", _RESTORE)
