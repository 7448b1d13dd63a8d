"""The PostgreSQL connections of one process, which its reads and writes share.

The pool opens connections on demand and closes all but one when they are idle. It does not use up the server's limit:
an additional connection is kept only while a few remain for other processes, such as the emergency stop. A thread that
cannot get a new connection waits for one that its process already has.
"""

import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Final

from sqlalchemy import Connection, Engine, event
from sqlalchemy.exc import DBAPIError, SQLAlchemyError

from execution.store.connection import READING
from execution.store.errors import StoreUnavailable
from execution.store.sql.driver_errors import is_at_connection_limit, is_disconnect

POOL_SIZE_DEFAULT: Final = 6
IDLE_MAX_S: Final = 10.0
SPARE: Final = 3
"""The connections that an additional one must leave free on the server."""
GROW_AGAIN_S: Final = 10.0
"""How long the pool stays at its size after the server had no connection to spare."""
FIRST_RETRY_S: Final = 0.25
WAIT_MAX_S: Final = 20.0
_OPTION: Final = "remit_pool"


@dataclass(eq=False, slots=True)
class _ConnectionWaiter:
    reading: bool


class ConnectionPool:
    """Lends connections in order of request. Reads leave one for writes, if there are several.

    `free_on_server` returns how many more connections the server would accept, or None if that is unknown.
    """

    def __init__(self, engine: Engine, size: int, free_on_server: Callable[[Connection], int | None]) -> None:
        self._engine, self._size, self._free_on_server = engine, size, free_on_server
        self._changed = threading.Condition()
        self._idle: deque[tuple[Connection, float]] = deque()
        self._waiters: list[_ConnectionWaiter] = []
        self._open = self._reading = 0
        self._grow_at_s = 0.0
        self._refusal: DBAPIError | None = None
        self._reaper: threading.Timer | None = None
        engine.update_execution_options(**{_OPTION: self})
        event.listen(engine, "engine_disposed", lambda _: self._close_idle())

    @contextmanager
    def borrow(self, *, reading: bool = False) -> Iterator[Connection]:
        """Lend a connection. It is closed if the block leaves a transaction open. Raises DBAPIError or StoreError."""
        conn = self._acquire_connection(reading)
        try:
            yield conn.execution_options(**{READING: reading})
        except DBAPIError as error:
            if is_disconnect(error):  # the others are probably broken too
                conn.invalidate()
                self._close_idle()
            raise
        finally:
            self._release_connection(conn, reading)

    def _acquire_connection(self, reading: bool) -> Connection:
        waiter, until_s = _ConnectionWaiter(reading), time.monotonic() + WAIT_MAX_S
        while True:
            with self._changed:
                self._wait_for_turn(waiter, until_s)
                self._reading += reading
                if self._idle:
                    return self._idle.pop()[0]
                is_first = not self._open
                self._open += 1
            conn = None
            try:
                conn = self._connect(is_first)
            finally:
                if conn is None:
                    self._release_connection(None, reading)
            if conn is not None:
                return conn

    def _wait_for_turn(self, waiter: _ConnectionWaiter, until_s: float) -> None:
        self._waiters.append(waiter)
        try:
            while next(filter(self._can_serve, self._waiters), None) is not waiter:
                if time.monotonic() > until_s:
                    if self._refusal is not None and not self._open:
                        raise self._refusal
                    raise StoreUnavailable("all connections to the journal are busy")
                self._changed.wait(FIRST_RETRY_S)
        finally:
            self._waiters.remove(waiter)
            self._changed.notify_all()

    def _can_serve(self, waiter: _ConnectionWaiter) -> bool:
        most = self._size if time.monotonic() >= self._grow_at_s else self._open
        if waiter.reading and self._reading >= max(1, most - 1):
            return False
        return bool(self._idle) or self._open < most

    def _connect(self, is_first: bool) -> Connection | None:
        """Open a connection. Return None, and stop growing for a while, if the server has none to spare."""
        try:
            conn = self._engine.connect()
        except DBAPIError as error:
            if not is_at_connection_limit(error):
                raise
            self._refusal = error
        else:
            if is_first or (free := self._free_on_server(conn)) is None or free >= SPARE:
                return conn
            _discard_connection(conn)
        self._grow_at_s = time.monotonic() + GROW_AGAIN_S
        return None

    def _release_connection(self, conn: Connection | None, reading: bool) -> None:
        if conn is not None and (conn.invalidated or conn.in_transaction()):
            _discard_connection(conn)
            conn = None
        with self._changed:
            self._reading -= reading
            if conn is None:
                self._count_closed_connection()
            else:
                self._idle.append((conn, time.monotonic()))
                self._schedule_idle_cleanup()
            self._changed.notify_all()

    def _count_closed_connection(self) -> None:
        self._open -= 1
        if not self._open:
            self._grow_at_s = min(self._grow_at_s, time.monotonic() + FIRST_RETRY_S)

    def _schedule_idle_cleanup(self) -> None:
        if self._reaper is None and self._open > 1 and self._idle:
            self._reaper = threading.Timer(self._idle[0][1] + IDLE_MAX_S - time.monotonic(), self._close_expired_idle)
            self._reaper.name, self._reaper.daemon = "remit-pool", True
            self._reaper.start()

    def _close_expired_idle(self) -> None:
        with self._changed:
            while self._open > 1 and self._idle and self._idle[0][1] + IDLE_MAX_S <= time.monotonic():
                _discard_connection(self._idle.popleft()[0])
                self._count_closed_connection()
            self._reaper = None
            self._schedule_idle_cleanup()

    def _close_idle(self) -> None:
        with self._changed:
            while self._idle:
                _discard_connection(self._idle.pop()[0])
                self._count_closed_connection()
            if self._reaper is not None:
                self._reaper.cancel()
                self._reaper = None


def pool_of(engine: Engine) -> ConnectionPool:
    """Return the pool of a PostgreSQL journal's engine."""
    pool: ConnectionPool = engine.get_execution_options()[_OPTION]
    return pool


def _discard_connection(conn: Connection) -> None:
    """Close the connection without a round trip."""
    with suppress(SQLAlchemyError):
        conn.invalidate()
        conn.close()
