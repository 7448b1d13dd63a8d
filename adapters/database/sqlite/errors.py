"""Classifies SQLite's errors."""

import sqlite3
from typing import Final

from adapters.database.connection.errors import Errors, Failure, code_by_prefix
from remit import ErrorCode

_CODES: Final = {
    "SQLITE_INTERRUPT": ErrorCode.TIMEOUT,
    "SQLITE_AUTH": ErrorCode.PERMISSION_DENIED,
    "SQLITE_READONLY": ErrorCode.READ_ONLY,
    "SQLITE_CONSTRAINT_TRIGGER": ErrorCode.REFUSED_BY_TRIGGER,
    "SQLITE_CONSTRAINT": ErrorCode.CONSTRAINT_VIOLATED,
    "SQLITE_MISMATCH": ErrorCode.INVALID_VALUE,
}
_CONTENTION: Final = ("SQLITE_BUSY", "SQLITE_LOCKED")
_TRANSIENT: Final = tuple(
    f"SQLITE_{name}" for name in ("BUSY", "LOCKED", "CANTOPEN", "IOERR", "FULL", "NOTADB", "PROTOCOL", "READONLY_")
)


class SqliteErrors(Errors):
    """Errors by the name of their result code."""

    driver_error = sqlite3.Error

    def classify(self, error: sqlite3.Error) -> Failure:
        """Return what the error means."""
        state = getattr(error, "sqlite_errorname", "")
        return Failure(
            code_by_prefix(_CODES, state), str(error), state.startswith(_TRANSIENT), state.startswith(_CONTENTION)
        )
