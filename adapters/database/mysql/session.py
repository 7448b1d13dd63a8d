"""Transactions on MySQL and MariaDB.

Named locks and variables survive a rollback, so a connection is reset before another transaction uses it.
"""

import math
from asyncio import get_running_loop
from collections import deque
from collections.abc import AsyncGenerator, Iterator, Sequence
from contextlib import aclosing, contextmanager
from functools import cache, partial
from typing import Any, Final, cast

from asyncmy.connection import Connection
from asyncmy.cursors import Cursor, SSCursor
from asyncmy.errors import MySQLError
from sqlalchemy.ext.asyncio import AsyncEngine, create_async_engine

from adapters.database.connection.errors import translate
from adapters.database.connection.login import guarded_login
from adapters.database.connection.pool import POOL_OPTIONS
from adapters.database.connection.server_session import ServerSession
from adapters.database.connection.session import Request, Row, Rows, Statement, with_parameters
from adapters.database.mysql.address import parse_address
from adapters.database.mysql.connecting import Server, is_mariadb, login_of, send_reset
from adapters.database.mysql.control import SERVER_AND_TIME, Thread
from adapters.database.mysql.errors import error_number, is_from_server
from adapters.database.mysql.names import database_name, literal
from adapters.database.mysql.protection import strongest_url
from adapters.database.mysql.scripts import OwnSql, Script, scripts_for
from adapters.database.settings import Settings, quoted
from remit import ErrorCode, Rejected, Unavailable

SQL_MODE: Final = (
    "ANSI_QUOTES,STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO,ERROR_FOR_DIVISION_BY_ZERO,NO_ENGINE_SUBSTITUTION"
)
SHOW_WARNINGS: Final = "SHOW WARNINGS"
"""In a request with `consume`, its rows still go to the results."""
_CONNECTION_AGE_S_MAX: Final = 300
"""A connection keeps the roles that its login had at the start."""
_FIRST_SCRIPT_BYTES_MAX: Final = 2**16
_SCRIPT_BYTES_MAX: Final = 2**23
_REFUSED_COMMITS: Final = (1213, 3101)  # a conflict in a Galera cluster or in Group Replication
_CLOSING_STATES: Final = ("08", "70")
# The time zone stays the server's own, so that a time means what it means in any other client.
PINNED: Final = {
    "sql_mode": literal(SQL_MODE),
    "autocommit": "0",
    "completion_type": "0",
    "foreign_key_checks": "1",
    "unique_checks": "1",
    "sql_auto_is_null": "0",
    "sql_safe_updates": "0",
    "sql_select_limit": str(2**64 - 1),
    "sql_notes": "0",
    "group_concat_max_len": str(2**24),
    "lc_messages": "'en_US'",
}
_GLOBAL_PRIVILEGES: Final = "SELECT SUM(CRC32(privilege_type)) FROM information_schema.user_privileges"
# It fails under another login, so the server skips the statements that were sent with it.
_REQUIRE_LOGIN: Final = "SELECT (SELECT 1 UNION ALL SELECT 2 FROM DUAL WHERE HEX(LEFT(CURRENT_USER(), $1)) <> HEX($2))"


class MysqlSession(ServerSession):
    """A transaction.

    The server undoes only a failed statement, and would commit the others. So after an error, the writer's session
    accepts nothing but ROLLBACK TO SAVEPOINT, and otherwise rolls back when it ends.

    Attributes:
        is_running: A statement has been sent, and its result has not been read to the end.
        field_types: The protocol's type of each column that `columns_and_rows` has last yielded.
    """

    driver: Connection
    _script_bytes_max = _FIRST_SCRIPT_BYTES_MAX
    _is_reusable = True
    _has_reached_commit = True
    _is_aborted = False
    is_running = False
    field_types: tuple[int, ...] = ()

    @staticmethod
    def engine(settings: Settings, *, is_writer: bool) -> AsyncEngine:
        """Return a pool that limits the connections of one login."""
        server_at = cache(Server)

        async def connect() -> Connection:
            server = server_at(parse_address(settings.connection_url))
            return await server.connect(*login_of(settings, is_writer=is_writer))

        return create_async_engine(
            "mysql+asyncmy://",
            async_creator=guarded_login(connect, settings, is_writer=is_writer, strongest_url=strongest_url),
            hide_parameters=True,
            pool_recycle=_CONNECTION_AGE_S_MAX,
            **POOL_OPTIONS,
        )

    @property
    def is_mariadb(self) -> bool:
        """Whether the server is MariaDB."""
        return is_mariadb(self.driver)

    def _limits(self) -> dict[str, str]:
        """Return the variables with which the server stops a statement, a wait for a lock or an idle transaction."""
        limit_s = self._limit_s
        idle_s = str(math.ceil(self._idle_limit_s))
        limits = dict.fromkeys(("wait_timeout", "net_read_timeout", "net_write_timeout"), idle_s)
        lock_wait_s = str(math.ceil(self.settings.lock_timeout_s))
        limits |= dict.fromkeys(("innodb_lock_wait_timeout", "lock_wait_timeout"), lock_wait_s)
        if self.is_mariadb:
            return limits | {"max_statement_time": f"{limit_s:.3f}"}
        return limits | {"max_execution_time": str(math.ceil(limit_s * 1000))}

    async def read_everything(self) -> None:
        """Replace the writer's transaction with a read-only one."""
        await self.defer("ROLLBACK", "SET SESSION TRANSACTION READ ONLY", "START TRANSACTION")

    async def finish(self, statements: Sequence[Statement]) -> list[Rows]:
        """Run the statements and roll back."""
        return (await self.run_all([*statements, "ROLLBACK", "DO RELEASE_ALL_LOCKS()"]))[: len(statements)]

    async def end(self) -> bool:
        """Roll back, and return whether the connection can be used again."""
        return await super().end() and self._is_reusable

    @property
    def current_wait(self) -> object:
        """The state of the driver's buffers, for which it has no public attribute."""
        driver = cast("Any", self.driver)
        if not self.is_running or driver._transport is None:
            return None
        return self.requests, driver._next_seq_id, driver._proto.length, driver._transport.get_write_buffer_size()

    def _disconnect(self) -> None:
        if transport := cast("Any", self.driver)._transport:
            transport.abort()  # closing would first wait for unsent data
        self.driver.close()

    async def _send_rollback(self) -> bool:
        """A reset rolls back. Only another connection can stop a running statement."""
        if self.is_running:
            return False
        await send_reset(self.driver)
        self.connection.state["is_resetting"] = True
        return self._is_reusable or await self._previous_has_ended()

    def can_combine(self, request: Request) -> bool:
        """The reader's checks of a statement run in turn, because even compiling a query can evaluate parts of it."""
        return self._is_writer or request.consume is not None or all(map(_is_call, request.statements))

    async def exchange(self, requests: Sequence[Request]) -> None:
        """Run the requests up to the first that fails. A CALL adds each of its results that has columns."""
        waiting = deque((request, statement) for request in requests for statement in request.statements)
        statements = [statement for _, statement in waiting]
        for request in requests:
            request.is_done = not request.statements
        if not statements:
            return
        kind = SSCursor if any(request.consume for request in requests) else Cursor
        try:
            with self.translating(*statements), self._request():
                async with aclosing(self._cursors(statements, kind)) as cursors:
                    async for cursor in cursors:
                        await _deliver(cursor, *waiting[0])
                        request, _ = waiting.popleft()
                        request.is_done = True
        except (Rejected, Unavailable) as error:
            failed = waiting[0][0] if waiting else requests[-1]
            failed.error = error
            failed.is_done = True

    async def warnings(self) -> list[tuple[int, str]]:
        """Return the number and the message of each warning of the last statement."""
        return [(int(number), message) for _, number, message in (await self.run(SHOW_WARNINGS)).rows]

    async def columns_and_rows(self, sql: str) -> AsyncGenerator[Row]:
        """Run an agent's text in a request of its own. Yield the column names and then the rows, as they arrive."""
        await self._run_all([], [])
        with self._request():
            async with aclosing(self._cursors([sql], SSCursor)) as cursors:
                async for cursor in cursors:
                    self.field_types = tuple(column[1] for column in cursor.description or ())
                    yield _columns(cursor)
                    while (row := await cursor.fetchone()) is not None:
                        yield row

    async def _run_all(self, statements: Sequence[Statement], results: list[Rows]) -> None:
        with self._request():
            async with aclosing(self._cursors(statements, Cursor)) as cursors:
                async for cursor in cursors:
                    result = await _result(cursor)
                    results.append(result)

    async def _stream_all(self, statements: Sequence[Statement]) -> AsyncGenerator[tuple[int, Row]]:
        index = 0
        with self._request():
            async with aclosing(self._cursors(statements, SSCursor)) as cursors:
                async for cursor in cursors:
                    while cursor.description and (row := await cursor.fetchone()) is not None:
                        yield index, row
                    index += 1

    async def _commit(self) -> None:
        last = self._deferred
        self._deferred = ()
        results: list[Rows] = []
        try:
            await self._run_all([*last, "COMMIT"], results)
        finally:
            self._has_reached_commit = len(results) >= len(last)

    @property
    def is_aborted(self) -> bool:
        """After a failed statement, the writer accepts only a rollback."""
        return self._is_aborted

    def _proves_rollback(self, error: BaseException) -> bool:
        # An error that closes the connection need not be the response to the statement whose turn it was.
        is_response = not (getattr(error, "sqlstate", None) or "08").startswith(_CLOSING_STATES)
        return (is_response and not self._has_reached_commit) or error_number(error) in _REFUSED_COMMITS

    @contextmanager
    def _request(self) -> Iterator[None]:
        """Record what an error in the block means for the connection."""
        try:
            yield
        except MySQLError as error:
            self.is_running = not is_from_server(error)
            if isinstance(translate(error, self.settings), Unavailable):  # a new one may reach a new primary
                self._is_reusable = False
            raise
        except UnicodeDecodeError:
            raise Rejected(ErrorCode.INVALID_VALUE, "The database returned text that is not valid UTF-8.") from None

    async def _cursors(self, statements: Sequence[Statement], kind: type[Cursor]) -> AsyncGenerator[Cursor]:
        """Yield a cursor at each statement's result. The writer's transaction is aborted unless all are read."""
        unwanted = len(self._deferred)
        pending = [*self._deferred, *statements]
        self._deferred = ()
        if self._failure:
            raise self._failure
        if self._is_aborted and not (pending and with_parameters(pending[0])[0].startswith("ROLLBACK TO ")):
            raise Rejected(ErrorCode.INVALID_SQL, "An earlier statement failed, so the transaction is rolled back.")
        self._is_aborted = self._is_writer
        for script in scripts_for(pending if self._is_open else [*self._opening, *pending], self._script_bytes_max):
            first = 0 if self._is_open else len(self._opening)
            if self._is_open:
                cursor = await self._send(script, kind)
            else:
                cursor = await self._open(partial(self._send_opening, script, kind))
            for position in range(first, len(script.texts)):
                if position:
                    await cursor.nextset()
                if position in script.checks:
                    continue
                if unwanted:
                    unwanted -= 1
                else:
                    yield cursor
            await cursor.close()
            self.is_running = False
        self._is_aborted = False

    async def _send(self, script: Script, kind: type[Cursor]) -> Cursor:
        self.is_running = True
        if script.may_hold_several:  # the driver would run several statements, but the server prepares only one
            await (await self.driver.prepare(script.sql)).close()  # type: ignore[no-untyped-call]  # untyped stub
        cursor = self.driver.cursor(kind)
        await cursor.execute(script.sql)
        return cursor

    def _opening_statements(self) -> Sequence[Statement]:
        variables = ", ".join(f"{name} = {value}" for name, value in (PINNED | self._limits()).items())
        # The mode is the session's, because DDL would end a transaction and run outside it.
        mode = "READ COMMITTED, READ WRITE" if self._is_writer else "REPEATABLE READ, READ ONLY"
        login = f"{self.settings.reader}@"
        return [
            "SET NAMES utf8mb4",
            f"SELECT CURRENT_USER(), @@GLOBAL.init_connect, @@max_allowed_packet, ({_GLOBAL_PRIVILEGES}), "
            f"{SERVER_AND_TIME} LIMIT 1",
            f"SET SESSION {variables}",
            *([] if self._is_writer else [(_REQUIRE_LOGIN, [len(login), login])]),
            OwnSql(f"USE {quoted(database_name(self.settings))}"),  # reloads the privileges on the database
            f"SET SESSION TRANSACTION ISOLATION LEVEL {mode}",
            "START TRANSACTION",
        ]

    async def _previous_has_ended(self) -> bool:
        if not self.connection.state.pop("is_resetting", False):
            return True
        packet = await self.driver.read_packet()  # type: ignore[no-untyped-call]  # untyped stub
        return bool(packet.is_ok_packet())

    async def _send_opening(self, script: Script, kind: type[Cursor]) -> Cursor:
        """Return a cursor at the result of the last opening statement."""
        if thread := self.connection.state.get("thread"):
            self._identify(thread)
        sent_at_s = get_running_loop().time()
        cursor = await self._send(script, kind)
        self.connection.network.record_round_trip(get_running_loop().time() - sent_at_s)
        await cursor.nextset()
        (facts,) = await cursor.fetchall()
        current, init_connect, packet_bytes_max, privileges, server, now_s, clock_sequence = facts
        thread = Thread(self.driver.thread_id(), server, int(now_s), clock_sequence)
        self._identify(self.connection.state.setdefault("thread", thread))
        if self.connection.state.setdefault("privileges", privileges) != privileges:
            raise Unavailable(message="The login's global privileges have changed, which needs a new connection.")
        actual = current.rpartition("@")[0]
        if not self._is_writer and actual != self.settings.reader:
            problem = f'Remit logs in as "{self.settings.reader}", but the server treats it as "{actual}".'
            raise Rejected(ErrorCode.LOGIN_REPLACED, f"{problem} The limits of Remit's login would not apply.")
        self._script_bytes_max = min(int(packet_bytes_max) // 2, _SCRIPT_BYTES_MAX)
        self._is_reusable = not init_connect  # a reset would lose what it sets, such as the time zone
        for _ in self._opening[2:]:
            await cursor.nextset()
        return cursor


def _columns(cursor: Cursor) -> tuple[str, ...]:
    return tuple(column[0] for column in cursor.description or ())


async def _result(cursor: Cursor) -> Rows:
    if not cursor.description:
        return Rows((), [], cast("int", cursor.rowcount), cursor.lastrowid or 0)
    rows = list(await cursor.fetchall())
    return Rows(_columns(cursor), rows, len(rows))


def _is_call(statement: Statement) -> bool:
    return with_parameters(statement)[0].startswith("CALL ")


async def _deliver(cursor: Cursor, request: Request, statement: Statement) -> None:
    if _is_call(statement):
        while cursor.description:  # a procedure ends with a result that has no columns
            request.results.append(await _result(cursor))
            await cursor.nextset()
    elif request.consume and statement != SHOW_WARNINGS:
        while (row := await cursor.fetchone()) is not None:
            request.consume(row)
    else:
        request.results.append(await _result(cursor))
