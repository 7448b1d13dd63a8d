"""One open transaction, with the same methods on every database."""

from abc import abstractmethod
from collections.abc import AsyncGenerator, Callable, Iterator, Sequence
from contextlib import AbstractAsyncContextManager, aclosing, contextmanager
from dataclasses import dataclass, field
from typing import Any, ClassVar

from sqlalchemy.ext.asyncio import AsyncEngine

from adapters.database.connection.errors import driver_errors, translate
from adapters.database.connection.pool import PooledConnection
from adapters.database.parts import Part
from adapters.database.settings import Settings
from adapters.database.verdicts import Verdicts
from remit import ErrorCode, Rejected, Unavailable

Row = tuple[Any, ...]
Statement = str | tuple[str, Sequence[Any] | None]


def with_parameters(statement: Statement) -> tuple[str, Sequence[Any] | None]:
    """Return a statement's text and its parameters."""
    return (statement, None) if isinstance(statement, str) else statement


def require_no_nul(statements: Sequence[Statement]) -> None:
    """Raises Rejected, because libpq would silently drop the rest of the text, such as a WHERE clause."""
    if any("\0" in with_parameters(statement)[0] for statement in statements):
        raise Rejected(ErrorCode.INVALID_SQL, "The statement contains a NUL character.")


@dataclass(frozen=True)
class Rows:
    """A statement's result.

    Attributes:
        rows: A server's values are its own text, None, or bytes for binary strings. SQLite's can also be numbers.
        count: How many rows the statement returned or changed.
        generated_key: On MySQL, the first AUTO_INCREMENT value of an INSERT, or 0.
        type_ids: On PostgreSQL, the OID of each column's type.
    """

    columns: tuple[str, ...]
    rows: list[Row]
    count: int
    generated_key: int = 0
    type_ids: tuple[int, ...] = field(default=(), compare=False)


@dataclass(eq=False)
class Request:
    """Statements that can share a round trip with others, and their outcome.

    Attributes:
        consume: Gets each row as it arrives, in place of `results`.
        is_isolated: The transaction continues if the database refuses one of the statements.
    """

    statements: Sequence[Statement]
    consume: Callable[[Row], None] | None = None
    is_isolated: bool = False
    is_done: bool = False
    results: list[Rows] = field(default_factory=list)
    error: Rejected | Unavailable | None = None

    @property
    def is_fatal(self) -> bool:
        """Whether it has failed in a way that may have aborted the transaction."""
        return self.error is not None and not (self.is_isolated and isinstance(self.error, Rejected))

    @contextmanager
    def running(self) -> Iterator[None]:
        """Record the outcome of the block."""
        try:
            yield
        except (Rejected, Unavailable) as error:
            self.error = error
        self.is_done = True


class Session(Part):
    """A transaction. Its methods raise Rejected or Unavailable, with the driver's error as the cause.

    On a server each method usually takes one round trip, however many statements it is given.

    Attributes:
        driver: The driver's own connection.
        reads_markers: Lets SQLite's reader read the marker table. No statement of an agent may run then.
        running_branches: How many coroutines of `rounds.together` are running, one inside the other.
        requests: How many requests it has made.
        on_progress: Called at the start and at the end of each request.
    """

    has_logins: ClassVar[bool] = True
    combines_all: ClassVar[bool] = False
    """Whether requests of any kind can share a round trip."""
    rollback_statements: ClassVar[Sequence[str]] = ()
    """They can follow the last queries in their round trip, so that `end` has nothing to send."""

    def __init__(self, settings: Settings, connection: PooledConnection, driver: Any) -> None:
        self.settings = settings
        self.connection = connection
        self.driver = driver
        self.verdicts = Verdicts()
        self.is_commit_sent = False
        self.reads_markers = False
        self.running_branches = 0
        self.requests = 0
        self.on_progress: Callable[[], None] = lambda: None

    async def run(self, sql: str, parameters: Sequence[Any] | None = None) -> Rows:
        """Run one statement; the database refuses several. Placeholders are `$1` on a server and `?1` on SQLite."""
        return (await self.run_all([(sql, parameters)]))[0]

    async def run_all(self, statements: Sequence[Statement]) -> list[Rows]:
        """Run the statements in order, and return the result of each. None runs after one has failed."""
        results, error = await self.run_until_error(statements)
        if error:
            raise error
        return results

    async def run_until_error(
        self, statements: Sequence[Statement]
    ) -> tuple[list[Rows], Rejected | Unavailable | None]:
        """Like `run_all`, but return an error together with the results of the statements before it."""
        results: list[Rows] = []
        try:
            with self.translating(*statements):
                if statements:
                    await self._run_all(statements, results)
        except (Rejected, Unavailable) as error:
            return results, error
        return results, None

    async def defer(self, *statements: Statement) -> None:
        """Run statements whose results are not needed. They may go with the next request, which gets their errors."""
        await self.run_all(statements)

    async def finish(self, statements: Sequence[Statement]) -> list[Rows]:
        """Like `run_all` for a transaction's last statements. If they succeed, it may be rolled back with them."""
        return await self.run_all(statements)

    @property
    def is_aborted(self) -> bool:
        """Whether it is known that further queries would fail because of an earlier one."""
        return False

    def can_combine(self, request: Request) -> bool:
        """Whether `exchange` saves a round trip by taking this request together with others."""
        return False

    def send_ahead(self, request: Request) -> None:
        """Run a request with the next one, if that is free. Otherwise it stays as it is."""

    async def exchange(self, requests: Sequence[Request]) -> None:
        """Run one request, or several that `can_combine` accepts, and record the outcome in each.

        Those after a fatal error may stay as they are. This default can combine only requests with `consume`.
        """
        first = requests[0]
        if first.consume is None:
            with first.running():
                first.results = await self.run_all(first.statements)
            return
        consumers = [each.consume for each in requests for _ in each.statements if each.consume]
        with first.running():
            async with self.stream_all([sql for each in requests for sql in each.statements]) as rows:
                async for index, row in rows:
                    consumers[index](row)
        for request in requests:  # a stream does not tell which of its statements has failed
            request.error = first.error
            request.is_done = True

    def stream(
        self, sql: str, parameters: Sequence[Any] | None = None
    ) -> AbstractAsyncContextManager[AsyncGenerator[Row]]:
        """Like `run` for a statement that returns rows, in bounded memory. Run nothing else inside the block.

        Leaving the block before the last row can cancel the statement, which aborts the transaction.
        """

        async def rows() -> AsyncGenerator[Row]:
            async with self.stream_all([(sql, parameters)]) as source:
                async for _, row in source:
                    yield row

        return aclosing(rows())

    def stream_all(
        self, statements: Sequence[Statement]
    ) -> AbstractAsyncContextManager[AsyncGenerator[tuple[int, Row]]]:
        """Like `stream` for several statements. Each row comes after the index of its statement."""

        async def rows() -> AsyncGenerator[tuple[int, Row]]:
            if not statements:
                return
            with self.translating(*statements):
                async with aclosing(self._stream_all(statements)) as source:
                    async for item in source:
                        yield item

        return aclosing(rows())

    async def commit(self, *statements: Statement) -> None:
        """Run the statements, and commit if they succeed. Raises ConnectionError if the outcome is unknown."""
        await self.defer(*statements)
        self.is_commit_sent = True
        try:
            await self._commit()
        except driver_errors(self.settings) as error:
            failure = translate(error, self.settings)
            if self._proves_rollback(error):
                raise failure from None
            raise ConnectionError(f"The outcome of COMMIT is unknown: {failure.message}") from None

    @contextmanager
    def translating(self, *statements: Statement) -> Iterator[None]:
        """Raise Rejected or Unavailable for whatever goes wrong with the statements inside the block."""
        require_no_nul(statements)
        self.requests += bool(statements)
        self.on_progress()
        try:
            yield
        except driver_errors(self.settings) as error:
            raise translate(error, self.settings) from error
        finally:
            self.on_progress()

    @staticmethod
    @abstractmethod
    def engine(settings: Settings, *, is_writer: bool) -> AsyncEngine:
        """Return the source of the reader's or the writer's connections."""

    @abstractmethod
    async def read_everything(self) -> None:
        """Turn a new transaction into one that cannot write, but can read what is left out."""

    @abstractmethod
    async def begin(self, timeout_s: float, *, is_writer: bool) -> None:
        """Start the transaction."""

    @abstractmethod
    async def end(self) -> bool:
        """Roll back whatever is not committed, and return whether the connection can be used again."""

    @abstractmethod
    async def _run_all(self, statements: Sequence[Statement], results: list[Rows]) -> None:
        """Append each statement's result as it arrives."""

    @abstractmethod
    def _stream_all(self, statements: Sequence[Statement]) -> AsyncGenerator[tuple[int, Row]]: ...

    @abstractmethod
    async def _commit(self) -> None: ...

    @abstractmethod
    def _proves_rollback(self, error: BaseException) -> bool: ...
