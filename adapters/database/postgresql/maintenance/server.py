"""The client of both connectors. Maintenance is rare, so each call opens a connection of its own."""

import math
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from typing import Any, Final

import psycopg
from psycopg.rows import dict_row

from adapters.database.connection.login import guarded_login
from adapters.database.postgresql.errors import PostgresqlErrors
from adapters.database.postgresql.login import login_parameters
from adapters.database.postgresql.lost_clients import SETUP_SAFEGUARDS
from adapters.database.postgresql.maintenance.functions import OWN_ERROR
from adapters.database.postgresql.maintenance.settings import MaintenanceSettings
from adapters.database.settings import quoted
from remit import ErrorCode, Rejected, Unavailable

Row = dict[str, Any]
Connection = psycopg.AsyncConnection[Row]
APPLICATION: Final = "remit maintenance"
_QUERY_S: Final = 20.0
_LOCK_WAIT_S: Final = 3.0
"""Longer than the default `deadlock_timeout`, after which an autovacuum gives way."""
_SET: Final = """
SELECT pg_catalog.set_config(name, value, $3) FROM ROWS FROM (pg_catalog.unnest($1::pg_catalog.text[]),
  pg_catalog.unnest($2::pg_catalog.text[])) AS wanted (name, value)
WHERE pg_catalog.current_setting(name, true) IS NOT NULL
"""
_ALWAYS: Final = {"search_path": "pg_catalog, pg_temp", "DateStyle": "ISO", "TimeZone": "UTC", "jit": "off"}
# A build that loses its client goes on, and leaves a valid index. Afterwards the session ends, and frees its locks.
_OUTLIVING_CLIENT: Final = {
    "lock_timeout": "0",
    "transaction_timeout": "0",
    "client_connection_check_interval": "0",
    "idle_session_timeout": "60s",
    "tcp_keepalives_idle": "15s",
    "tcp_keepalives_interval": "5s",
    "client_min_messages": "warning",
}
_MISSING_FUNCTION: Final = ("42883", "3F000")


class Locked(Rejected):
    """A lock was in the way. Retries would pause the whole system, and with it the tool that ends the lock's holder."""

    def __init__(self) -> None:
        super().__init__(
            "table_locked",
            "Another transaction holds a lock that this needs, and the activity shows which. When that has ended, "
            "propose this again.",
        )


class Server:
    """One database, as the login for maintenance. `option` is the one that sets that login up."""

    def __init__(self, settings: MaintenanceSettings, option: str) -> None:
        self.settings = settings
        self._database = settings.database
        self._fix = self._database.with_system_name(f"Run `{self._database.setup_command} {option}`.")
        self._log_in = guarded_login(self._connect, self._database, is_writer=True)

    def function(self, name: str) -> str:
        """Return the qualified name of one of the owner's functions."""
        return quoted(self.settings.marker_schema, name)

    def needs_setup(self, cause: str) -> Unavailable:
        """Return the condition of a database in which setup must run again."""
        return Unavailable(condition="changed", cause=cause, fix=self._fix)

    @asynccontextmanager
    async def transaction(self, timeout_s: float = _QUERY_S, *, writes: bool = False) -> AsyncIterator[Connection]:
        """Open a transaction that a pooler can carry. Raises Rejected or Unavailable only if it had no effect."""
        with self._translating(may_have_written=False):
            connection = await self._open()
        async with connection:
            with self._translating(may_have_written=writes):
                async with connection.transaction():
                    limits = {"statement_timeout": _duration(timeout_s), "lock_timeout": _duration(_LOCK_WAIT_S)}
                    await _set(connection, _ALWAYS | limits, is_local=True)
                    await connection.execute(SETUP_SAFEGUARDS)
                    yield connection

    @asynccontextmanager
    async def session(self, timeout_s: float = _QUERY_S, *, writes: bool = False) -> AsyncIterator[Connection]:
        """Open a session for statements that cannot run in a transaction. They wait for locks until the timeout."""
        with self._translating(may_have_written=False):
            connection = await self._open()
        async with connection:
            with self._translating(may_have_written=False):
                await require_direct(connection)
                limit = {"statement_timeout": _duration(timeout_s)}
                await _set(connection, _ALWAYS | _OUTLIVING_CLIENT | limit, is_local=False)
            with self._translating(may_have_written=writes):
                yield connection

    async def _connect(self) -> Connection:
        parameters = login_parameters(self._database, is_writer=True)
        parameters["application_name"] = APPLICATION
        return await Connection.connect(
            autocommit=True, row_factory=dict_row, cursor_factory=psycopg.AsyncRawCursor, **parameters
        )

    async def _open(self) -> Connection:
        try:
            return await self._log_in()
        except Unavailable as error:
            if error.condition == "login_refused":
                error.fix = self._fix
            error.fix = self._database.with_system_name(error.fix)
            raise

    @contextmanager
    def _translating(self, *, may_have_written: bool) -> Iterator[None]:
        try:
            yield
        except psycopg.Error as error:
            if may_have_written and error.diag.severity_nonlocalized != "ERROR":
                raise ConnectionError("The connection to PostgreSQL was lost.") from None
            raise self.failure(error) from None

    def failure(self, error: psycopg.Error) -> Rejected | Unavailable:
        """Classify an error. The server's message is withheld, because the owner's rights let it quote any value."""
        if error.sqlstate == OWN_ERROR:
            return Rejected(ErrorCode.PERMISSION_DENIED, error.diag.message_primary or "")
        if error.sqlstate in _MISSING_FUNCTION and self.settings.marker_schema in str(error):
            return self.needs_setup("The functions for maintenance are missing. A restore may have dropped them.")
        if error.sqlstate is None:
            return Unavailable(message="The connection to PostgreSQL was lost.")
        failure = PostgresqlErrors(self._database).classify(error)
        if isinstance(error, psycopg.errors.LockNotAvailable):
            return Locked()
        if failure.code == ErrorCode.TIMEOUT:
            return Rejected(failure.code, "It did not finish in time, or was cancelled, so PostgreSQL stopped it.")
        message = (
            f"PostgreSQL reported {type(error).__name__} ({error.sqlstate}). "
            "Its message can quote hidden values, so it is only in the server's log."
        )
        return Unavailable(message=message) if failure.is_transient else Rejected(failure.code, message)


async def rows_of(connection: Connection, query: str, *parameters: Any) -> list[Row]:
    """Run a query with the parameters $1, $2 and so on."""
    return await (await connection.execute(query.encode(), parameters)).fetchall()


async def value_of(connection: Connection, query: str, *parameters: Any) -> Any:
    """Return the first value of a query, or None if it has no row."""
    rows = await rows_of(connection, query, *parameters)
    return next(iter(rows[0].values())) if rows else None


async def require_direct(connection: Connection) -> None:
    """A pooler gives its clients process IDs of its own, and may move a session's locks to another client."""
    if await value_of(connection, "SELECT pg_catalog.pg_backend_pid()") != connection.info.backend_pid:
        raise Rejected(ErrorCode.PERMISSION_DENIED, "This needs a direct connection, but the URL leads to a pooler.")


async def _set(connection: Connection, values: Mapping[str, str], *, is_local: bool) -> None:
    await rows_of(connection, _SET, list(values), list(values.values()), is_local)


def _duration(seconds: float) -> str:
    return f"{math.ceil(seconds * 1000)}ms"
