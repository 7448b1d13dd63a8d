"""Translates database driver errors into store errors that are either temporary or need an operator."""

import os
import re
import sqlite3
from pathlib import Path
from typing import Any, Final

from sqlalchemy.exc import DBAPIError

from execution.store.errors import StoreUnavailable, StoreUnusable, UnknownCommit

_DAMAGED: Final = ("malformed", "not a database", "corrupt", "could not decode", "no such table", "no such column")
_SHUT: Final = ("readonly", "unable to open")
_WRITABLE: Final = "give this user write access to the file and its directory; SQLite needs it even for reading"
_RESTORE: Final = "stop Remit, keep a copy of the damaged file, and restore the newest backup; nothing was changed"
_ROOM: Final = "free some space on the disk that holds the database; running processes then resume automatically"
_DISK: Final = "check the free disk space, and check the system log for disk failures"
_LOGIN: Final = (
    "correct the user and password in the database URL, and check the server's pg_hba.conf; running processes reread"
    " a URL file, but need a restart if the URL is in the environment"
)
_CREATE: Final = "correct the name in the database URL, or create the database with `createdb`"
_OWNER: Final = "connect as the role that owns the database and Remit's tables"
_PRIMARY: Final = "put the primary in the database URL, or list every server, as in postgresql://db1,db2/remit"
_REACH: Final = "check that PostgreSQL is running, and check the host, port and sslmode in the database URL"
_AUTHORITY: Final = (
    "name the server's authority with sslrootcert in the database URL; without that, ~/.postgresql/root.crt is used if"
    " it exists, even if it is for another database"
)
_AT_LIMIT: Final = r"^53300|too many c|slots are reserved|no more connections allowed|max clients reached"
_RAISE_LIMIT: Final = "lower `pool_size` under [database], stop unused processes, or raise the server's limit"
_POSTGRESQL: Final[tuple[tuple[str, type[StoreUnusable | StoreUnavailable], str, str], ...]] = (
    (r"^28|authentication failed|no password|pg_hba|role .* not ", StoreUnusable, "rejected the login", _LOGIN),
    (r'^3D000|database ".*" does not exist|no such database', StoreUnavailable, "does not exist", _CREATE),
    (r"^42501|^3F000|permission denied for", StoreUnusable, "denied access", _OWNER),
    (r"^25006|read-only", StoreUnavailable, "is a standby or is read-only", _PRIMARY),
    (r"^42P01", StoreUnavailable, "lacks a table", "check the database URL, or wait for a running restore to finish"),
    (r"^42703|^XX00[12]", StoreUnusable, "is damaged", "stop Remit and restore the newest backup"),
    (r"^53100", StoreUnavailable, "has a full disk", _ROOM),
    (_AT_LIMIT, StoreUnavailable, "has no free connection", _RAISE_LIMIT),
    (r"SSL error: .*(certificate verify|signature|padding)", StoreUnavailable, "is not trusted", _AUTHORITY),
    (r"^(?![0-9A-Z]{5}$)|^08|^57P", StoreUnavailable, "cannot be reached", _REACH),
)
"""Patterns for a SQLSTATE, or for the message of a connection error, which has none."""
IDLE_TIMEOUT: Final = "25P03"
LOCK_TIMEOUT: Final = "55P03"
_RETRIED: Final = ("40001", "40P01", LOCK_TIMEOUT, IDLE_TIMEOUT, "25006", "08", "57P")
"""Serialization failure, deadlock, lock timeout, idle timeout, demoted primary, lost connection and shutdown."""


def to_store_error(error: DBAPIError, target: str = "the database") -> StoreUnusable | StoreUnavailable:
    """Translate a database error into a store error. `target` is the database's display name."""
    return from_driver_error(error.orig, target)


def from_driver_error(error: BaseException | None, target: str) -> StoreUnusable | StoreUnavailable:
    """Like `to_store_error`, for a raw driver exception."""
    if hasattr(error, "sqlstate"):
        return _from_postgresql(error, target)
    reason = " ".join(str(error).split())
    said = reason.lower()
    if any(words in said for words in _DAMAGED):
        return corruption_error(target, reason)
    if any(words in said for words in _SHUT):
        return not_writable_error(str(unwritable_file(Path(target)) or target))
    if _is_disk_full(error):
        return StoreUnavailable("the disk is full, and nothing was written", _ROOM)
    if "disk i/o error" in said:
        return StoreUnavailable(f"the disk reported an I/O error ({_sqlite_error_name(error)})", _DISK)
    return StoreUnavailable(reason)


def _from_postgresql(error: Any, target: str) -> StoreUnusable | StoreUnavailable:
    reason = _join_lines(str(error.diag.message_primary or error))  # the detail would quote row values
    for pattern, kind, problem, fix in _POSTGRESQL:
        if re.search(pattern, error.sqlstate or reason):
            return kind(f"{target} {problem} ({reason})", fix)
    return StoreUnavailable(reason)


def _join_lines(text: str) -> str:
    """libpq puts its hints on lines of their own, without a full stop before them."""
    return " ".join(re.sub(r"(?<![.:?!\s])\s*\n", ". ", text.strip()).split())


def can_retry(error: BaseException | None) -> bool:
    """Return whether PostgreSQL ended the transaction for a reason that a new one on a new connection may not meet."""
    if not isinstance(error, DBAPIError) or not hasattr(error.orig, "sqlstate"):
        return False
    state = sqlstate(error)
    return state.startswith(_RETRIED) if state else type(error.orig).__name__ in ("OperationalError", "DatabaseError")


def is_disconnect(error: DBAPIError) -> bool:
    """Return whether the connection to PostgreSQL was lost, or leads to a server that is no longer the primary."""
    return can_retry(error) and sqlstate(error) not in ("40001", "40P01", LOCK_TIMEOUT)


def is_at_connection_limit(error: DBAPIError) -> bool:
    """Return whether PostgreSQL or its pooler refused a connection because it has too many."""
    return re.search(_AT_LIMIT, sqlstate(error) or str(error.orig), re.IGNORECASE) is not None


def sqlstate(error: BaseException | None) -> str:
    """Return PostgreSQL's code for a SQLAlchemy error, or an empty string."""
    return getattr(getattr(error, "orig", None), "sqlstate", None) or ""


def unwritable_file(database: Path) -> Path | None:
    """Return a database file that this user cannot write, if any.

    SQLite's side files inherit the mode the database had when they were created.
    """
    files = (database.with_name(database.name + beside) for beside in ("", "-wal", "-shm"))
    return next((file for file in files if file.exists() and not os.access(file, os.W_OK)), None)


def not_writable_error(file: str) -> StoreUnusable:
    """Build the error for an unwritable file."""
    return StoreUnusable(f"{file} cannot be written by this user", _WRITABLE)


def commit_error(error: Exception) -> StoreUnavailable | UnknownCommit:
    """Build the error for a failed commit.

    SQLite writes the commit page last, so a commit that fails on a full disk is known to have no effect.
    """
    if not isinstance(error, DBAPIError):
        return UnknownCommit(str(error))
    if _is_disk_full(error.orig):
        return StoreUnavailable("the disk is full, and nothing was written", _ROOM)
    return UnknownCommit(f"the database did not confirm a commit ({' '.join(str(error.orig).split())})")


def _is_disk_full(error: BaseException | None) -> bool:
    return getattr(error, "sqlite_errorcode", None) == sqlite3.SQLITE_FULL


def _sqlite_error_name(error: BaseException | None) -> str:
    return str(getattr(error, "sqlite_errorname", "SQLITE_IOERR"))


def corruption_error(target: str, reason: str) -> StoreUnusable:
    """Build the error for a corrupt database."""
    return StoreUnusable(f"{target} is damaged ({reason})", _RESTORE)
