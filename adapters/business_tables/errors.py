"""Turns database errors into stable codes, and says which of them a retry can fix.

PostgreSQL and MySQL errors are classified by SQLSTATE, which does not depend on the server's language. The message text
is used only where the driver reports no SQLSTATE: for SQLite, and for errors while connecting.
"""

from typing import Final

from sqlalchemy.exc import IntegrityError, InterfaceError, NoSuchTableError, OperationalError, SQLAlchemyError

from _remit.error_codes import ErrorCode
from execution.core.outcomes import FailureClass, Refused, Unprepared

_BY_SQLSTATE: Final = {  # a full SQLSTATE, or its two-character class
    "08": ErrorCode.DATABASE_UNAVAILABLE,
    "22": "value_rejected",
    "23": ErrorCode.CONSTRAINT_VIOLATED,
    "23000": ErrorCode.RACED,
    "23505": ErrorCode.RACED,
    "25006": ErrorCode.DATABASE_READ_ONLY,
    "25P03": ErrorCode.DATABASE_BUSY,
    "28": ErrorCode.NOT_AUTHENTICATED,
    "3D": ErrorCode.DATABASE_MISSING,
    "3F": "schema_missing",
    "40": ErrorCode.DATABASE_BUSY,
    "42": ErrorCode.TABLE_DIFFERS,
    "42501": ErrorCode.NOT_PERMITTED,
    "42P01": ErrorCode.TABLE_MISSING,
    "42S02": ErrorCode.TABLE_MISSING,
    "53": ErrorCode.DATABASE_UNAVAILABLE,
    "55P03": ErrorCode.DATABASE_BUSY,
    "57": ErrorCode.DATABASE_UNAVAILABLE,
    "57014": ErrorCode.DATABASE_BUSY,
    "58": ErrorCode.DATABASE_UNAVAILABLE,
}
_UNSPECIFIC: Final = ("", "HY000", "42000")
_CONNECT_WORDS: Final = {
    ErrorCode.NOT_AUTHENTICATED: ("authentication", "no password", 'role "', "pg_hba.conf", "access denied"),
    ErrorCode.DATABASE_MISSING: ("does not exist", "no such database", "unknown database"),
}
_STATEMENT_WORDS: Final = {
    ErrorCode.DATABASE_READ_ONLY: ("read-only",),
    ErrorCode.NOT_PERMITTED: ("readonly", "denied"),
    ErrorCode.TABLE_DIFFERS: ("column",),
    ErrorCode.TABLE_MISSING: ("no such table", "does not exist", "doesn't exist"),
    ErrorCode.DATABASE_BUSY: ("locked", "timeout"),
}
_TRANSIENT: Final = frozenset(
    {ErrorCode.DATABASE_BUSY, ErrorCode.DATABASE_READ_ONLY, ErrorCode.DATABASE_UNAVAILABLE, ErrorCode.RACED}
)
_FIXES: Final = {
    "database_busy": "Another session holds a lock on the table. End that session or wait for it.",
    "database_missing": "The database does not exist. Create it, or correct its name in the URL of [{section}].",
    "database_read_only": "The server is read-only. Point the URL of [{section}] at the primary.",
    "not_authenticated": "The database rejected the login. Check the user and password in the URL of [{section}].",
    "not_permitted": "Grant the database user SELECT, INSERT and UPDATE on the table (and CREATE for `remit migrate`).",
    "schema_missing": "No schema in the search path exists. Create it, or correct the URL of [{section}].",
    "table_differs": "A column is missing or has the wrong type. Compare with the table that `remit migrate` creates.",
    "table_missing": "Run `remit migrate` as a database user that may create tables, or create the table by hand.",
}
_UNREACHABLE: Final = "Check the URL in [{section}] and that the database is reachable from this machine."


def sqlstate(error: SQLAlchemyError) -> str:
    """Return the error's SQLSTATE, or an empty string if the driver reports none."""
    cause = getattr(error, "orig", None)
    return str(getattr(cause, "sqlstate", None) or getattr(cause, "pgcode", None) or "")


def error_code(error: SQLAlchemyError) -> str:
    """Return a stable code. The error's own text may contain row data, so it never leaves this module."""
    if isinstance(error, NoSuchTableError):
        return ErrorCode.TABLE_MISSING
    state, text = sqlstate(error), str(getattr(error, "orig", "")).lower()
    if state not in _UNSPECIFIC:
        return _BY_SQLSTATE.get(state) or _BY_SQLSTATE.get(state[:2], "statement_rejected")
    if isinstance(error, IntegrityError):
        return ErrorCode.RACED if "unique" in text or "duplicate" in text else ErrorCode.CONSTRAINT_VIOLATED
    known = _CONNECT_WORDS if getattr(error, "statement", None) is None else _STATEMENT_WORDS
    default = (
        ErrorCode.DATABASE_UNAVAILABLE if isinstance(error, OperationalError | InterfaceError) else "statement_rejected"
    )
    return next((code for code, words in known.items() if any(word in text for word in words)), default)


def cause_error_code(error: Unprepared) -> str:
    """Return the code of the database error that made `create_table` fail."""
    return error_code(error.__cause__) if isinstance(error.__cause__, SQLAlchemyError) else error.code


def classify_refusal(error: SQLAlchemyError) -> Refused:
    """Classify an error raised before COMMIT, when the transaction is known not to have been applied."""
    code = error_code(error)
    return Refused(failure=FailureClass.TRANSIENT if code in _TRANSIENT else FailureClass.PERMANENT, code=code)


def advice_for_code(code: str, section: str) -> str:
    """Return advice for the operator. `section` names the part of remit.toml that configures the database."""
    return _FIXES.get(code, _UNREACHABLE).format(section=section)
