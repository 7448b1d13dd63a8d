"""Classifies psycopg's errors."""

import os
import re
from typing import Final

import psycopg

from adapters.database.connection.errors import Errors, Failure, Obstacle, code_by_prefix
from adapters.database.settings import Settings
from remit import ErrorCode

_TRANSIENT_STATES: Final = ("08", "28", "3D", "40", "53", "55P03", "57P", "58", "25P03")
_CONTENTION_STATES: Final = ("40", "55P03")
_CODES: Final = {
    "57014": ErrorCode.TIMEOUT,
    "25P04": ErrorCode.TIMEOUT,
    "42501": ErrorCode.PERMISSION_DENIED,
    "25006": ErrorCode.READ_ONLY,
    "23": ErrorCode.CONSTRAINT_VIOLATED,
    "22": ErrorCode.INVALID_VALUE,
    "P0": ErrorCode.REFUSED_BY_TRIGGER,
}
LOGIN_FAILURE: Final = re.compile(
    r'authentication failed|no password supplied|role ".*" does not exist|no such user|user not found|wrong password',
    re.IGNORECASE,
)
TLS_FAILURE: Final = re.compile(
    r"certificate|does not support SSL|SSL error|verified SSL|channel binding|authentication method requirement"
)
UNTRUSTED: Final = re.compile(r"SSL error: (?!.*(alert|eof))")
"""A handshake that the client ended. OpenSSL has other words for it if two authorities have the same name."""
_DEFAULT_AUTHORITY: Final = "~/.postgresql/root.crt"
_OBSTACLES: Final = {
    Obstacle.PASSWORD: LOGIN_FAILURE,
    Obstacle.NO_DATABASE: re.compile(r'database ".*" does not exist|no such database'),
    Obstacle.FULL: re.compile(r"too many (clients|connections)|connection slots|no more connections|[Mm]ax client"),
    Obstacle.NOT_ALLOWED: re.compile(r"pg_hba\.conf|not permitted to log in|permission denied for database"),
    Obstacle.TLS: TLS_FAILURE,
}
"""In order of precedence, because a message has a line for each attempt, such as with and without TLS."""
_KEY_DETAIL: Final = re.compile(r"Key \((.*?)\)=")


class PostgresqlErrors(Errors):
    """Errors by their SQLSTATE."""

    driver_error = psycopg.Error

    def classify(self, error: psycopg.Error) -> Failure:
        """Return what the error means."""
        state = error.sqlstate or ""
        is_transient = state.startswith(_TRANSIENT_STATES) if state else isinstance(error, psycopg.OperationalError)
        return Failure(
            code_by_prefix(_CODES, state),
            _message(error, self.settings),
            is_transient,
            state.startswith(_CONTENTION_STATES),
        )

    def obstacle(self, error: psycopg.Error) -> Obstacle:
        """libpq gives a failed connection no SQLSTATE, so this reads the messages of PostgreSQL and its poolers."""
        matching = (obstacle for obstacle, pattern in _OBSTACLES.items() if pattern.search(str(error)))
        return next(matching, Obstacle.NO_CONNECTION)

    def local_advice(self, error: psycopg.Error) -> str:
        """Name the default authority's file if a certificate was checked against it."""
        uses_default = "sslrootcert" not in self.settings.connection_url
        return default_authority_advice() if uses_default and UNTRUSTED.search(str(error)) else ""


def default_authority_advice() -> str:
    """Name the file against which libpq checks every server without being asked, if it exists."""
    if not os.path.isfile(os.path.expanduser(_DEFAULT_AUTHORITY)):
        return ""
    return (
        f"Unless the URL has sslrootcert, the certificate is checked against {_DEFAULT_AUTHORITY}. If that file is "
        "for another database, rename it and name it in that database's URL."
    )


def _message(error: psycopg.Error, settings: Settings) -> str:
    """Cascades and triggers can run with the owner's rights, and an error's detail then quotes whole rows."""
    diagnostic = error.diag
    if not diagnostic.message_primary:
        return " ".join(str(error).split())
    parts = [diagnostic.message_primary]
    key = _KEY_DETAIL.match(diagnostic.message_detail or "")
    if key and not settings.only and not settings.hides(diagnostic.schema_name or "", diagnostic.table_name or ""):
        hidden_names = {entry.rpartition(".")[2] for entry in settings.leave_out}
        if not any(name in key[1] for name in hidden_names):
            parts.append(diagnostic.message_detail or "")
    if diagnostic.message_hint:
        parts.append(diagnostic.message_hint)
    return " ".join(part if part.endswith((".", "?")) else f"{part}." for part in parts)
