"""A SQLite database for the simulation. The connector's real code runs on it, in memory and without threads.

No statement yields to the event loop, so a transaction is atomic on virtual time. Others can write between two of them.
"""

import asyncio
import sqlite3
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, closing, contextmanager
from typing import Any, Final, cast

from adapters.database.connection.client import Database
from adapters.database.connection.errors import driver_errors, translate
from adapters.database.connection.pool import Network
from adapters.database.connection.session import Session
from adapters.database.settings import Settings
from adapters.database.sqlite.session import SqliteSession
from adapters.database.sqlite.setup.preparation import MARKER_STATEMENTS
from adapters.database.verdicts import Verdicts
from remit import Unavailable

SETTINGS: Final = Settings(path="/simulation.db")
"""The path is never opened."""
_LATENCY_S: Final = 0.02


class MemoryFile:
    """The committed content of the database. Each connection works on a copy of it."""

    def __init__(self, schema: str) -> None:
        with closing(sqlite3.connect(":memory:", isolation_level=None)) as connection:
            connection.executescript(";".join(("PRAGMA page_size = 1024", schema, *MARKER_STATEMENTS)))
            self.content = connection.serialize()

    @contextmanager
    def connect(self) -> Iterator[sqlite3.Connection]:
        """Open a copy of the database. Changes are lost unless the caller stores them in `content`."""
        with closing(sqlite3.connect(":memory:", isolation_level=None)) as connection:
            connection.deserialize(self.content)
            yield connection

    def execute(self, sql: str) -> None:
        """Run and commit a statement, as another application would."""
        with self.connect() as connection:
            connection.execute(sql)
            self.content = connection.serialize()


class SimulatedDatabase(Database):
    """The connector's client. `on_commit` gets the new content of each commit, and must store it in the file.

    An UPDATE of `locked_table` fails as if another writer held its rows.
    """

    def __init__(self, file: MemoryFile, on_commit: Callable[[bytes], None], locked_table: str = "") -> None:
        self.settings = SETTINGS
        self.verdicts = Verdicts()
        self.network = Network()
        self._file = file
        self._locked_table = locked_table
        self._on_commit = on_commit

    async def aclose(self) -> None:
        """Do nothing, because no connection outlasts its transaction."""

    @asynccontextmanager
    async def _transaction(
        self, timeout_s: float, *, is_writer: bool, is_total: bool = False
    ) -> AsyncIterator[Session]:
        await asyncio.sleep(_LATENCY_S)
        with self._file.connect() as connection:
            session = _InlineSession(connection, self._on_commit, self._locked_table)
            session.verdicts = self.verdicts
            try:
                await session.begin(timeout_s, is_writer=is_writer)
                yield session
            except driver_errors(self.settings) as error:
                raise translate(error, self.settings) from None


class _InlineSession(SqliteSession):
    def __init__(self, connection: sqlite3.Connection, on_commit: Callable[[bytes], None], locked_table: str) -> None:
        super().__init__(SETTINGS, cast("Any", None), _InlineDriver(connection))  # writes do not use SQLAlchemy
        self._sqlite = connection
        self._on_commit = on_commit
        self._locked_table = locked_table

    async def cursor(self, sql: str, parameters: Sequence[Any] | None = None) -> Any:
        target = sql.partition(" SET ")[0]
        if self._locked_table and target.startswith("UPDATE") and self._locked_table in target:
            raise Unavailable(message="The table is locked.")
        return await super().cursor(sql, parameters)

    async def _commit(self) -> None:
        await super()._commit()
        self._on_commit(self._sqlite.serialize())


class _InlineDriver:
    """Gives a connection or a cursor the interface of aiosqlite, with methods that finish at once."""

    def __init__(self, target: sqlite3.Connection | sqlite3.Cursor) -> None:
        vars(self)["_target"] = target

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self._target, name, value)

    async def execute(self, sql: str, parameters: Any = None) -> _InlineDriver:
        return _InlineDriver(self._target.execute(sql, parameters or ()))

    async def __aiter__(self) -> AsyncIterator[Any]:
        for row in self._target:
            yield row

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._target, name)
        if not callable(attribute):
            return attribute

        async def method(*arguments: Any, **options: Any) -> Any:
            return attribute(*arguments, **options)

        return method
