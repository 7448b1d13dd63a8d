"""Transactions on PostgreSQL."""

from __future__ import annotations

import asyncio
import math
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from typing import Any, Final

import psycopg
from psycopg.adapt import AdaptersMap
from psycopg.conninfo import conninfo_to_dict
from psycopg.pq import TransactionStatus
from psycopg.types.string import TextLoader
from sqlalchemy.ext.asyncio import AsyncEngine, create_async_engine

from adapters._database.connection.session import Row, Rows, Session
from adapters._database.settings import Settings, literal, quoted
from remit import Rejected, Unavailable

CONNECTION_DEFAULTS: Final = {"connect_timeout": "10", "application_name": "remit", "tcp_user_timeout": "30000"}
_IDLE_CONNECTIONS_MAX: Final = 2
_CONNECTIONS_MAX: Final = 8
_POOL_WAIT_S: Final = 15.0
_ROLLBACK_TIMEOUT_S: Final = 5.0
_SERVER_TIMEOUT_MARGIN_S: Final = 1.0
# The time zone stays the database's own, because defaults and triggers store local times in `timestamp` columns.
_FORMATS: Final = {
    "DateStyle": "ISO",
    "IntervalStyle": "postgres",
    "extra_float_digits": "3",
    "bytea_output": "hex",
    "standard_conforming_strings": "on",
    "client_min_messages": "error",
}
_DURABLE_COMMIT: Final = (
    "SELECT set_config('synchronous_commit', 'local', true) WHERE current_setting('synchronous_commit') = 'off'"
)
# Advisory locks survive a rollback, and behind a pooler the session is only ours until the transaction ends.
_ROLLBACK: Final = "ROLLBACK TO SAVEPOINT remit_start; SELECT pg_catalog.pg_advisory_unlock_all(); ROLLBACK"


def login_parameters(settings: Settings, *, is_writer: bool) -> dict[str, Any]:
    """Return psycopg's arguments for one login. Prepared statements are off, because a pooler would lose them."""
    password = settings.writer_password if is_writer else settings.reader_password
    return {
        **CONNECTION_DEFAULTS,
        **conninfo_to_dict(settings.url),
        "user": (settings.writer if is_writer else settings.reader) + settings.login_suffix,
        "password": password.get() if password else None,
        "client_encoding": "UTF8",
        "prepare_threshold": None,
    }


def policy_setting_statements(settings: Settings) -> list[str]:
    """Return the statements that give row security policies their settings until the transaction ends."""
    pairs = (each.split("=", 1) for each in settings.policy_settings)
    return [f"SELECT pg_catalog.set_config({literal(name)}, {_escaped(value)}, true)" for name, value in pairs]


def replaced_login(login: str, actual: str) -> str:
    """Explain a connection that has another role than its login."""
    return (
        f'Remit logs in as "{login}", but a pooler connects to the database as "{actual}". '
        "The limits of Remit's login would not apply."
    )


def _escaped(text: str) -> str:
    """Return a literal that means the same before and after `standard_conforming_strings` is set."""
    return "E" + literal(text.replace("\\", "\\\\"))


def _text_adapters() -> AdaptersMap:
    adapters = AdaptersMap(psycopg.adapters)
    for info in adapters.types:
        adapters.register_loader(info.oid, TextLoader)
        adapters.register_loader(info.array_oid, TextLoader)
    return adapters


class _TextCursor(psycopg.AsyncRawCursor[Row]):
    """Returns every value as the server's text, and gives `%` no meaning."""

    _ADAPTERS: Final = _text_adapters()

    @property
    def adapters(self) -> AdaptersMap:
        return self._ADAPTERS


class PostgresqlSession(Session):
    """A transaction whose settings are all local to it."""

    driver: psycopg.AsyncConnection[Row]
    _is_on_standby = False

    @staticmethod
    def engine(settings: Settings, *, is_writer: bool) -> AsyncEngine:
        """Return the pool of one login."""

        async def connect() -> psycopg.AsyncConnection[Row]:
            return await psycopg.AsyncConnection.connect(**login_parameters(settings, is_writer=is_writer))

        return create_async_engine(
            "postgresql+psycopg://",
            async_creator=connect,
            isolation_level="AUTOCOMMIT",
            use_native_hstore=False,
            hide_parameters=True,
            pool_pre_ping=True,
            pool_size=_IDLE_CONNECTIONS_MAX,
            max_overflow=_CONNECTIONS_MAX - _IDLE_CONNECTIONS_MAX,
            pool_timeout=_POOL_WAIT_S,
        )

    async def begin(self, timeout_s: float, *, is_writer: bool) -> None:
        """Start the transaction. The server's own timeouts end it if this process dies or freezes."""
        timeout_ms = str(math.ceil((timeout_s + _SERVER_TIMEOUT_MARGIN_S) * 1000))
        local = _FORMATS | {
            "statement_timeout": timeout_ms,
            "idle_in_transaction_session_timeout": timeout_ms,
            "lock_timeout": str(math.ceil(self.settings.lock_timeout_s * 1000)),
        }
        if self.settings.time_zone:
            local["TimeZone"] = self.settings.time_zone
        if self.settings.date_order:
            local["DateStyle"] += f", {self.settings.date_order}"
        mode = "READ COMMITTED READ WRITE" if is_writer else "REPEATABLE READ READ ONLY"
        statements = [f"BEGIN ISOLATION LEVEL {mode}"]
        statements += [f"SET LOCAL {name} = {literal(value)}" for name, value in local.items()]
        if self.settings.search_path:
            statements.append(f"SET LOCAL search_path = {', '.join(map(quoted, self.settings.search_path))}")
        if is_writer:
            statements.append(_DURABLE_COMMIT)
        statements += [*policy_setting_statements(self.settings), "SAVEPOINT remit_start"]
        if not is_writer:
            statements.append(f"SELECT session_user WHERE session_user <> {_escaped(self.settings.reader)}::name")
        try:
            cursor = await self.driver.execute("; ".join(statements))
        except psycopg.errors.FeatureNotSupported:  # READ WRITE during recovery
            self._is_on_standby = True
            raise Unavailable(message="The server is a read-only standby, as during a failover.") from None
        while cursor.nextset():
            pass
        if not is_writer and (other := await cursor.fetchone()):
            raise Rejected("login_replaced", replaced_login(self.settings.reader, other[0]))

    async def read_everything(self) -> None:
        """Make the writer's transaction read-only."""
        await self.run("SET TRANSACTION READ ONLY")

    async def end(self) -> bool:
        """Roll back whatever is not committed, and return whether the connection can be used again."""
        if self._is_on_standby:  # a new connection may reach the new primary
            return False
        try:
            if self.driver.info.transaction_status in (TransactionStatus.INTRANS, TransactionStatus.INERROR):
                async with asyncio.timeout(_ROLLBACK_TIMEOUT_S):
                    await self.driver.execute(_ROLLBACK)
        except (psycopg.Error, TimeoutError):
            return False
        return self.driver.info.transaction_status == TransactionStatus.IDLE

    async def _run(self, sql: str, parameters: Sequence[Any] | None) -> Rows:
        async with _TextCursor(self.driver) as cursor:
            async with self.driver.pipeline():  # forces the extended protocol, which takes only one statement
                await cursor.execute(sql, parameters)
            if cursor.description is None:
                return Rows((), [], cursor.rowcount)
            return Rows(tuple(column.name for column in cursor.description), await cursor.fetchall(), cursor.rowcount)

    async def _stream(self, sql: str, parameters: Sequence[Any] | None) -> AsyncGenerator[Row, None]:
        async with _TextCursor(self.driver) as cursor:
            source: Any = cursor.stream(sql, parameters)
            async with aclosing(source):
                async for row in source:
                    yield row
        await self.driver.execute(";")  # libpq stays in single-row mode if the next statement is in a pipeline

    async def _commit(self) -> None:
        # In an aborted transaction the first statement fails, where COMMIT alone would silently roll back.
        await self.driver.execute("SELECT pg_catalog.pg_advisory_unlock_all(); COMMIT")

    def _proves_rollback(self, error: BaseException) -> bool:
        if not isinstance(error, psycopg.Error) or error.diag.severity_nonlocalized != "ERROR":
            return False
        return not (error.sqlstate or "08").startswith(("08", "40003", "57P", "58", "XX"))
