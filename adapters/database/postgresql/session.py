"""Transactions on PostgreSQL."""

import math
import os
import socket
from asyncio import get_running_loop
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing, suppress
from typing import Final, cast

import psycopg
from psycopg.pq import TransactionStatus
from sqlalchemy.ext.asyncio import AsyncEngine, create_async_engine

from adapters.database.connection.login import guarded_login
from adapters.database.connection.pool import POOL_OPTIONS
from adapters.database.connection.server_session import ServerSession
from adapters.database.connection.session import Request, Row, Rows, Statement
from adapters.database.postgresql.control import labels, new_identity
from adapters.database.postgresql.login import login_parameters
from adapters.database.postgresql.lost_clients import lost_client_settings
from adapters.database.postgresql.pipeline import Pipeline
from adapters.database.postgresql.protection import strongest_url
from adapters.database.settings import Settings, literal, quoted
from remit import ErrorCode, Rejected, Unavailable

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
_UNLOCK: Final = "SELECT pg_catalog.pg_advisory_unlock_all()"
_ROLLBACK: Final = ("ROLLBACK TO SAVEPOINT remit_start", _UNLOCK, "ROLLBACK")
_ISOLATE: Final = "SAVEPOINT remit_request"
# After a success the savepoint moves, so the recovery changes nothing and the request keeps its locks.
_KEEP: Final = ("RELEASE SAVEPOINT remit_request", _ISOLATE)
_RECOVER: Final = ("ROLLBACK TO SAVEPOINT remit_request", "RELEASE SAVEPOINT remit_request")
# It fails under another role, so the server skips the statements that were sent with it.
_REQUIRE_LOGIN: Final = "SELECT 1 / (session_user = $1::name)::int"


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


def _opening_statements(settings: Settings, limit_s: float, *, is_writer: bool) -> list[Statement]:
    local = _FORMATS | {
        "statement_timeout": str(math.ceil(limit_s * 1000)),
        "lock_timeout": str(math.ceil(settings.lock_timeout_s * 1000)),
    }
    if settings.time_zone:
        local["TimeZone"] = settings.time_zone
    if settings.date_order:
        local["DateStyle"] += f", {settings.date_order}"
    if settings.search_path:
        local["search_path"] = ", ".join(map(quoted, settings.search_path))
    changes = (f"pg_catalog.set_config('{name}', {_escaped(value)}, true)" for name, value in local.items())
    return [
        f"BEGIN ISOLATION LEVEL {'READ COMMITTED READ WRITE' if is_writer else 'REPEATABLE READ READ ONLY'}",
        f"SELECT session_user, {', '.join(changes)}",
        _DURABLE_COMMIT if is_writer else (_REQUIRE_LOGIN, [settings.reader]),
        *policy_setting_statements(settings),
        "SAVEPOINT remit_start",
    ]


class PostgresqlSession(ServerSession):
    """A transaction whose settings are all local to it."""

    driver: psycopg.AsyncConnection[Row]
    combines_all = True
    rollback_statements = _ROLLBACK
    _ahead: Sequence[Request] = ()

    @staticmethod
    def engine(settings: Settings, *, is_writer: bool) -> AsyncEngine:
        """Return the pool of one login."""

        async def connect() -> psycopg.AsyncConnection[Row]:
            return await psycopg.AsyncConnection.connect(**login_parameters(settings, is_writer=is_writer))

        return create_async_engine(
            "postgresql+psycopg://",
            async_creator=guarded_login(connect, settings, is_writer=is_writer, strongest_url=strongest_url),
            isolation_level="AUTOCOMMIT",
            use_native_hstore=False,
            hide_parameters=True,
            **POOL_OPTIONS,
        )

    async def read_everything(self) -> None:
        """Make the writer's transaction read-only."""
        await self.defer("SET TRANSACTION READ ONLY")

    async def finish(self, statements: Sequence[Statement]) -> list[Rows]:
        """Run the statements and roll back, in one round trip."""
        return (await self.run_all([*statements, *_ROLLBACK]))[: len(statements)]

    def send_ahead(self, request: Request) -> None:
        """Run a request with the next one, which gets its error."""
        self._ahead = [*self._ahead, request]

    async def exchange(self, requests: Sequence[Request]) -> None:
        """Run the requests in one round trip. The server resumes after an error only at the end of a group."""
        self._ahead = [request for request in self._ahead if request not in requests]
        groups: list[list[Statement]] = [[]]
        for request in requests:
            if request.is_isolated:
                groups[-1] += [_ISOLATE, *request.statements, *_KEEP]
                groups.append(list(_RECOVER))
            else:
                groups[-1] += request.statements
        with self.translating(*(statement for group in groups for statement in group)):
            await self._send(*groups)
            for request in requests:
                unfinished = self._pipeline.unfinished
                with request.running(), self.translating():
                    await self._receive(request)
                if self._pipeline.unfinished == unfinished:  # an error on this side leaves results unread
                    request.is_isolated = False
                if request.is_fatal:
                    return
                if request.is_isolated:
                    await self._skip(_RECOVER)
            await self._pipeline.end_group()

    async def _receive(self, request: Request) -> None:
        if request.is_isolated:
            await self._skip([_ISOLATE])
        for _ in request.statements:
            if request.consume:
                await self._pipeline.pass_rows(request.consume)
            else:
                request.results.append(await self._pipeline.result())
        if request.is_isolated:
            await self._skip(_KEEP)
            await self._pipeline.end_group()

    async def _skip(self, statements: Sequence[Statement]) -> None:
        for _ in statements:
            await self._pipeline.result()

    @property
    def current_wait(self) -> object:
        """The pipeline's wait for the socket."""
        pipeline: Pipeline | None = self.connection.state.get("pipeline")
        return pipeline and pipeline.current_wait

    def _disconnect(self) -> None:
        # libpq still owns the descriptor, and the event loop may be watching it.
        with suppress(psycopg.Error, OSError), socket.socket(fileno=os.dup(self.driver.fileno())) as duplicate:
            duplicate.shutdown(socket.SHUT_RDWR)

    async def _send_rollback(self) -> bool:
        if self.driver.closed:
            return False
        await self._pipeline.cancel()
        if not self._is_idle:
            self._pipeline.send([_ROLLBACK])
            self.is_rolling_back = True
        return True

    @property
    def _pipeline(self) -> Pipeline:
        state = self.connection.state
        if "pipeline" not in state:
            state["pipeline"] = Pipeline(self.driver)
        return cast("Pipeline", state["pipeline"])

    @property
    def _is_idle(self) -> bool:
        return self.driver.info.transaction_status == TransactionStatus.IDLE

    async def _run_all(self, statements: Sequence[Statement], results: list[Rows]) -> None:
        await self._send(statements)
        for _ in statements:
            result = await self._pipeline.result()
            results.append(result)
        await self._pipeline.end_group()

    async def _stream_all(self, statements: Sequence[Statement]) -> AsyncGenerator[tuple[int, Row]]:
        await self._send(statements)
        for index in range(len(statements)):
            async with aclosing(self._pipeline.rows()) as rows:
                async for row in rows:
                    yield index, row
        await self._pipeline.end_group()

    async def _commit(self) -> None:
        # In an aborted transaction the first statement fails, where COMMIT alone would silently roll back.
        await self._run_all([_UNLOCK, "COMMIT"], [])

    async def _send(self, statements: Sequence[Statement], *later_groups: Sequence[Statement]) -> None:
        """Send statements after those that were put off, and read the results of the latter."""
        deferred = self._deferred
        ahead = self._ahead
        groups = [[*deferred, *(sql for request in ahead for sql in request.statements), *statements], *later_groups]
        if self._is_open:
            await self._pipeline.cancel()  # a stream may have been left before its end
            if self._is_idle:  # the server would commit the statements by itself
                raise Rejected(ErrorCode.INVALID_SQL, "The transaction has already ended.")
            self._pipeline.send(groups)
        else:
            await self._open(lambda: self._send_opening(groups))
        self._deferred = ()
        self._ahead = ()
        await self._skip(deferred)
        for request in ahead:
            request.results = [await self._pipeline.result() for _ in request.statements]
            request.is_done = True

    def _opening_statements(self) -> Sequence[Statement]:
        return _opening_statements(self.settings, self._limit_s, is_writer=self._is_writer)

    def _safeguards(self, identity: int) -> str:
        """Return the statement after which the transaction can be found and ended without this connection."""
        marks = labels(identity, idle_limit_s=self._idle_limit_s, statement_limit_s=self._limit_s)
        limits = lost_client_settings(self._idle_limit_s, self._limit_s if self.locks_rows else None)
        return f"SELECT {', '.join(marks)}, {limits}"

    async def _previous_has_ended(self) -> bool:
        # A pooler can change the server connection after a rollback, so nothing is sent before its response.
        await self._pipeline.drain()
        return self._is_idle

    async def _send_opening(self, groups: Sequence[Sequence[Statement]]) -> None:
        identity = new_identity()  # a second try must not be ended together with the first
        self._identify(identity)
        begin, *settings = self._opening
        self._pipeline.send(groups, [begin, self._safeguards(identity), *settings])
        sent_at_s = get_running_loop().time()
        try:
            await self._pipeline.result()
        except psycopg.errors.FeatureNotSupported:  # READ WRITE during recovery
            raise Unavailable(message="The server is a read-only standby, as during a failover.") from None
        self.connection.network.record_round_trip(get_running_loop().time() - sent_at_s)
        await self._pipeline.result()
        login = (await self._pipeline.result()).rows[0][0]
        try:
            for _ in self._opening[2:]:
                await self._pipeline.result()
        except psycopg.errors.DivisionByZero:
            raise Rejected(ErrorCode.LOGIN_REPLACED, replaced_login(self.settings.reader, login)) from None

    def _proves_rollback(self, error: BaseException) -> bool:
        if not isinstance(error, psycopg.Error) or error.diag.severity_nonlocalized != "ERROR":
            return False
        return not (error.sqlstate or "08").startswith(("08", "40003", "57P", "58", "XX"))
