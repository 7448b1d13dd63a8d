"""Access to a business database through SQLAlchemy, with one transaction per write.

`connect` opens a connection and `send` runs one transaction on it. An error before COMMIT proves that nothing was
applied, so it is a refusal. An error during COMMIT leaves the outcome unknown (`Lost`).

Calls run in threads, which cannot be cancelled. The thread and a caller that times out therefore decide under one lock
whether to commit or abandon, so an abandoned transaction never commits later.
"""

import asyncio
import contextlib
import hashlib
import threading
from collections.abc import Callable, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from functools import lru_cache
from pathlib import Path
from typing import Any, Final

import sqlalchemy as sa
from sqlalchemy.exc import (
    ArgumentError,
    NoSuchModuleError,
    NoSuchTableError,
    SQLAlchemyError,
)

from _remit.error_codes import ErrorCode
from _remit.progress import timed_request
from adapters.business_tables.dialects import CONNECT_S, SUPPORTED, begin_write, default_bounds, engine_for
from adapters.business_tables.errors import advice_for_code, classify_refusal, error_code
from execution.core.events import canonical
from execution.core.outcomes import (
    CannotTell,
    FailureClass,
    Landed,
    Lost,
    Receipt,
    Refused,
    Unprepared,
    Unsent,
    WriteOutcome,
)
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from execution.ports import Severity, Symptom

READ_S: Final = 10.0
THREADS_MAX: Final = 4

Work = Callable[[sa.Connection], WriteOutcome]
Row = sa.Row[Any]


class Database:
    """One database. `url` is a SQLAlchemy URL with a synchronous driver (sqlite, postgresql+psycopg).

    Raises ValueError for any other URL, without repeating it.
    """

    def __init__(self, url: str, *, bounds: Bounds | None = None) -> None:
        try:
            self.bounds = bounds or default_bounds(url)
            self.engine = engine_for(url)
        except ImportError as error:
            raise ValueError(f"the database driver {error.name} is not installed") from None
        except ArgumentError, NoSuchModuleError, ValueError, TypeError:
            raise ValueError("not a valid database URL") from None
        self._threads = ThreadPoolExecutor(max_workers=THREADS_MAX, thread_name_prefix="database")

    def create(self, table: sa.Table) -> None:
        """Create the table and its indexes if it is missing. Several processes may call this at once.

        Raises Unprepared, caused by the database's error, if the table still does not exist.
        """
        try:
            if not self._table_exists(table):
                self._create_table(table)
        except SQLAlchemyError as error:
            raise Unprepared(FailureClass.PERMANENT, "database_unreachable") from error

    def _table_exists(self, table: sa.Table) -> bool:
        with self.engine.connect() as connection:
            return sa.inspect(connection).has_table(table.name)

    def _create_table(self, table: sa.Table) -> None:
        try:
            with self.engine.begin() as connection:
                begin_write(connection)
                table.create(connection)
        except SQLAlchemyError:
            # Another process may have created it since the check. IF NOT EXISTS has the same race on PostgreSQL.
            if not self._table_exists(table):
                raise

    def prepare_write(self, operation: str, fields: Mapping[str, object], work: Work) -> Prepared:
        """Prepare a write. The digest covers its arguments, because the statements depend on existing rows."""
        text = canonical([operation, fields])
        return SqlWrite(self.engine, self._threads, self.bounds, hashlib.sha256(text.encode()).hexdigest(), work)

    async def read[T](self, query: Callable[[sa.Connection], T]) -> T | CannotTell:
        """Run a query on its own connection."""

        def run_query() -> T:
            with self.engine.connect() as connection:
                return query(connection)

        try:
            async with timed_request(READ_S):
                return await asyncio.wrap_future(self._threads.submit(run_query))
        except TimeoutError:
            return CannotTell(code=ErrorCode.NO_ANSWER_IN_TIME)
        except SQLAlchemyError as error:
            return CannotTell(code=error_code(error))

    async def probe(self, table: sa.Table, section: str, *, written: bool = True) -> tuple[Symptom, ...]:
        """Check that the table can be read and, if `written`, changed. No row is touched."""
        try:
            async with timed_request(READ_S):
                await asyncio.wrap_future(self._threads.submit(self._try_write_and_roll_back, table, written))
        except TimeoutError:
            return (_diagnosis_for_error_code(ErrorCode.NO_ANSWER_IN_TIME, section),)
        except SQLAlchemyError as error:
            return (_diagnosis_for_error_code(error_code(error), section),)
        dialect = self.engine.dialect.name
        ready = Symptom(code="table_ready", detail=f"{table.name} on {dialect}")
        return (ready,) if dialect in SUPPORTED else (ready, _unsupported_dialect_symptom(dialect))

    async def aclose(self) -> None:
        """Wait for running transactions to finish."""
        await asyncio.to_thread(self._threads.shutdown)
        self.engine.dispose()

    def _try_write_and_roll_back(self, table: sa.Table, written: bool) -> None:
        nothing = sa.false()
        if _file_missing(self.engine.url):
            raise NoSuchTableError(table.name)
        with self.engine.connect() as connection:
            begin_write(connection)
            try:
                connection.execute(sa.select(table).where(nothing)).all()
                if not written:
                    return
                connection.execute(sa.insert(table).from_select(table.columns.keys(), sa.select(table).where(nothing)))
                connection.execute(sa.update(table).where(nothing).values(revision=0))
            finally:
                connection.rollback()


class SqlWrite:
    """One transaction (`execution.core.definition.Prepared`)."""

    def __init__(
        self, engine: sa.Engine, threads: ThreadPoolExecutor, bounds: Bounds, request_digest: str, work: Work
    ) -> None:
        self._engine, self._threads, self._work = engine, threads, work
        self._bounds, self._digest = bounds, request_digest
        self._connection: sa.Connection | None = None
        self._running: Future[WriteOutcome] | None = None
        self._commit = _CommitDecision()

    @property
    def request_digest(self) -> str:
        return self._digest

    @property
    def bounds(self) -> Bounds:
        return self._bounds

    async def connect(self) -> WriteOutcome | None:
        opening = self._threads.submit(self._engine.connect)
        try:
            async with asyncio.timeout(CONNECT_S):
                self._connection = await asyncio.wrap_future(opening)
        except TimeoutError:
            opening.add_done_callback(_close_late_connection)
            return Unsent(code="connect_timeout")
        except SQLAlchemyError as error:
            code = error_code(error)
            return Unsent(
                code=code if code in (ErrorCode.NOT_AUTHENTICATED, ErrorCode.DATABASE_MISSING) else "connect_failed"
            )
        return None

    async def send(self, deadline_s: float) -> WriteOutcome:
        connection, self._connection = self._connection, None
        if connection is None:
            return Unsent(code=ErrorCode.NO_CONNECTION)
        self._running = self._threads.submit(self._run_transaction, connection)
        try:
            async with asyncio.timeout(deadline_s):
                return await asyncio.shield(asyncio.wrap_future(self._running))
        except TimeoutError:
            if self._commit.abandon():
                return Refused(failure=FailureClass.TRANSIENT, code=ErrorCode.NO_ANSWER_IN_TIME)
            return Lost(code=ErrorCode.NO_ANSWER_IN_TIME)

    async def close(self) -> None:
        self._commit.abandon()
        connection, self._connection = self._connection, None
        if connection is not None:
            await asyncio.wrap_future(self._threads.submit(connection.close))

    def _run_transaction(self, connection: sa.Connection) -> WriteOutcome:
        with contextlib.closing(connection):
            try:
                begin_write(connection)
                answer = self._work(connection)
            except SQLAlchemyError as error:
                return classify_refusal(error)
            if not isinstance(answer, Landed):
                return answer
            if not self._commit.claim_commit():
                return Refused(failure=FailureClass.TRANSIENT, code=ErrorCode.NO_ANSWER_IN_TIME)
            try:
                connection.commit()
            except SQLAlchemyError:
                return Lost(code="commit_unknown")
            return answer


def select_row(connection: sa.Connection, table: sa.Table, key: str, *, locked: bool = False) -> Row | None:
    """Return the row with this key. `locked` holds a row lock until the transaction ends."""
    return connection.execute(_select_by_key(table, locked), {"key": key}).one_or_none()


@lru_cache(maxsize=32)
def _select_by_key(table: sa.Table, locked: bool) -> sa.Select[Any]:
    """Building a statement costs more than running it."""
    query = sa.select(table).where(table.c.key == sa.bindparam("key"))
    return query.with_for_update() if locked else query


def upsert_row(connection: sa.Connection, table: sa.Table, row: Row | None, fields: Mapping[str, Any]) -> WriteOutcome:
    """Insert the row, or update it if its revision is unchanged. A row that already matches is left alone."""
    key, said = fields["key"], {name: fields[name] for name in fields if name == "status"}
    if row is None:
        connection.execute(sa.insert(table), {**fields, "revision": 1})
        return Landed(receipt=row_receipt(key, 1, **said))
    if row_has_values(row, fields):
        return Landed(receipt=row_receipt(key, row.revision, **said))
    done = connection.execute(
        sa.update(table)
        .where(table.c.key == key, table.c.revision == row.revision)
        .values(**fields, revision=row.revision + 1, changed_at=sa.func.now())
    )
    if done.rowcount != 1:
        return Refused(failure=FailureClass.TRANSIENT, code=ErrorCode.RACED)
    return Landed(receipt=row_receipt(key, row.revision + 1, **said))


def row_has_values(row: Row, fields: Mapping[str, Any]) -> bool:
    """Return whether the row has all these values."""
    return all(getattr(row, name) == value for name, value in fields.items())


def row_receipt(key: str, revision: int, **said: str) -> Receipt:
    """Return a receipt with the key as resource id and the revision as version."""
    return Receipt(resource_id=key, version=str(revision), data=said)


class _CommitDecision:
    """The choice between committing and abandoning a transaction. The first caller wins."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._taken: str | None = None

    def claim_commit(self) -> bool:
        """Whether the commit may be submitted."""
        return self._decide_once("commit")

    def abandon(self) -> bool:
        """Whether it is certain that nothing is committed."""
        return self._decide_once("abandon")

    def _decide_once(self, what: str) -> bool:
        with self._lock:
            self._taken = self._taken or what
            return self._taken == what


def _file_missing(url: sa.URL) -> bool:
    """Check the path first, because connecting to SQLite would create the file."""
    named = url.database if url.get_backend_name() == "sqlite" else None
    return named not in (None, "", ":memory:") and not Path(str(named)).exists()


def _diagnosis_for_error_code(code: str, section: str) -> Symptom:
    return Symptom(code=code, severity=Severity.PROBLEM, fix=advice_for_code(code, section))


def _unsupported_dialect_symptom(dialect: str) -> Symptom:
    return Symptom(
        code="dialect_unsupported",
        severity=Severity.WARNING,
        detail=f"Remit sets no statement time limit on {dialect}, so a write with an unknown outcome may need a review",
        fix="Use PostgreSQL or SQLite, or set max_run_s and max_run_source to a limit that the server enforces.",
    )


def _close_late_connection(opening: Future[sa.Connection]) -> None:
    if opening.exception() is None:
        opening.result().close()
