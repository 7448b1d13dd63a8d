"""Turns a driver's error into `Rejected` or `Unavailable`, with the database's message but no hidden value."""

from __future__ import annotations

import re
import sqlite3
from typing import Final

import psycopg
from sqlalchemy.exc import DBAPIError, SQLAlchemyError

from adapters._database.settings import Settings
from remit import Rejected, Unavailable

DRIVER_ERRORS: Final = (psycopg.Error, sqlite3.Error, SQLAlchemyError, UnicodeEncodeError)
MESSAGE_CHARS_MAX: Final = 800
_TRANSIENT_STATES: Final = ("08", "28", "3D", "40", "53", "55P03", "57P", "58", "25P03")
_POSTGRESQL_CODES: Final = {
    "57014": "timeout",
    "42501": "permission_denied",
    "25006": "read_only",
    "23": "constraint_violated",
    "22": "invalid_value",
    "P0": "refused_by_trigger",
}
_SQLITE_CODES: Final = {
    "SQLITE_INTERRUPT": "timeout",
    "SQLITE_AUTH": "permission_denied",
    "SQLITE_READONLY": "read_only",
    "SQLITE_CONSTRAINT_TRIGGER": "refused_by_trigger",
    "SQLITE_CONSTRAINT": "constraint_violated",
    "SQLITE_MISMATCH": "invalid_value",
}
_SQLITE_TRANSIENT: Final = tuple(
    f"SQLITE_{name}" for name in ("BUSY", "LOCKED", "CANTOPEN", "IOERR", "FULL", "NOTADB", "PROTOCOL", "READONLY_")
)
_KEY_DETAIL: Final = re.compile(r"Key \((.*?)\)=")


def translate(error: BaseException, settings: Settings) -> Rejected | Unavailable:
    """Classify one of `DRIVER_ERRORS`. It must come from before COMMIT, so that nothing can have been applied."""
    if isinstance(error, DBAPIError) and error.orig is not None:
        error = error.orig
    if isinstance(error, UnicodeEncodeError):
        return Rejected("invalid_sql", "The statement is not valid Unicode text.")
    if isinstance(error, psycopg.Error):
        state = error.sqlstate or ""
        message = _postgresql_message(error, settings)
        is_transient = state.startswith(_TRANSIENT_STATES) if state else isinstance(error, psycopg.OperationalError)
        codes = _POSTGRESQL_CODES
    elif isinstance(error, sqlite3.Error):
        state = getattr(error, "sqlite_errorname", "")
        message = str(error)
        is_transient = state.startswith(_SQLITE_TRANSIENT)
        codes = _SQLITE_CODES
    else:
        return Unavailable(message="All of Remit's connections to the database are in use.")
    for secret in (settings.reader_password, settings.writer_password):
        if secret is not None and secret.get():
            message = message.replace(secret.get(), "[secret]")
    message = message[:MESSAGE_CHARS_MAX]
    if is_transient:
        return Unavailable(message=message)
    return Rejected(next((code for prefix, code in codes.items() if state.startswith(prefix)), "invalid_sql"), message)


def _postgresql_message(error: psycopg.Error, settings: Settings) -> str:
    """Cascades and triggers can run with the owner's rights, and an error's detail then quotes whole rows."""
    diagnostic = error.diag
    if not diagnostic.message_primary:
        return " ".join(str(error).split())
    parts = [diagnostic.message_primary]
    key = _KEY_DETAIL.match(diagnostic.message_detail or "")
    if key and not settings.hides(diagnostic.schema_name or "", diagnostic.table_name or ""):
        hidden_names = {entry.rpartition(".")[2] for entry in settings.leave_out}
        if not any(name in key[1] for name in hidden_names):
            parts.append(diagnostic.message_detail or "")
    if diagnostic.message_hint:
        parts.append(diagnostic.message_hint)
    return " ".join(part if part.endswith((".", "?")) else f"{part}." for part in parts)
