"""Classifies SQLite's errors."""

from __future__ import annotations

import sqlite3
from typing import Final

from adapters._database.connection.errors import Errors, Failure, code_by_prefix

_CODES: Final = {
    "SQLITE_INTERRUPT": "timeout",
    "SQLITE_AUTH": "permission_denied",
    "SQLITE_READONLY": "read_only",
    "SQLITE_CONSTRAINT_TRIGGER": "refused_by_trigger",
    "SQLITE_CONSTRAINT": "constraint_violated",
    "SQLITE_MISMATCH": "invalid_value",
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
