"""Transactions on SQLite. It has no logins, so an authorizer takes the place of the reader's grants."""

import os
import re
import sqlite3
import sys
from collections.abc import AsyncGenerator, Collection, Sequence
from itertools import chain
from pathlib import Path
from typing import Any, Final
from weakref import WeakSet

import aiosqlite
from sqlalchemy.ext.asyncio import AsyncEngine, create_async_engine
from sqlalchemy.pool import NullPool

from adapters.database.connection.session import Row, Rows, Session, Statement, with_parameters
from adapters.database.settings import MARKER_TABLE, Settings
from adapters.database.sqlite.column_types import SQLITE_TABLES, SQLITE_TYPES
from adapters.database.sqlite.location import SQLITE_SCHEMA
from adapters.database.sqlite.probe_sql import add_coarse_masks
from remit import ErrorCode, Rejected, Unavailable

_STEPS_PER_CHECK: Final = 20_000
_BATCH_ROWS: Final = 100
_BATCH_ROWS_MAX: Final = 2_000
_BATCH_BYTES: Final = 2**20
_WRITER_CACHE_KIB: Final = 16_384
"""Changed pages that do not fit are written before the commit, often repeatedly. Without WAL, that stops readers."""
_READER_VALUE_BYTES_MAX: Final = 100_000_000
# The file is opened read-only, so SQLite compiles a write and then refuses to run it.
_READER_ACTIONS: Final = frozenset(
    getattr(sqlite3, f"SQLITE_{name}") for name in ("SELECT", "RECURSIVE", "INSERT", "UPDATE", "DELETE")
)
_READER_PRAGMAS: Final = frozenset(
    {"table_list", "table_info", "table_xinfo", "foreign_key_list", "index_list", "index_info", "index_xinfo"}
    | {"data_version", "module_list"}  # full-text search reads the first
)
_FORBIDDEN_FUNCTIONS: Final = frozenset({"load_extension", "fts3_tokenizer", "sqlite_log", "geopoly_debug"})
"""Those that SQLite marks as DIRECTONLY, because they have effects outside the file."""
_TABLES_WITH_RAW_VALUES: Final = frozenset({"sqlite_dbpage", "sqlite_stat3", "sqlite_stat4"})


class InvalidText(bytes):
    """A TEXT value that is not valid UTF-8."""


def _decode(value: bytes) -> str | InvalidText:
    try:
        return value.decode()
    except UnicodeDecodeError:
        return InvalidText(value)


def _unquoted(text: str) -> str:
    return re.sub(r"""["'`\[\]]+""", " ", text).lower()


def _mentions(text: str, name: str) -> bool:
    return re.search(rf"(?<![a-z_]){re.escape(name.strip())}(?![a-z0-9_])", text) is not None


class _Cursor(sqlite3.Cursor):
    def fetchmany(self, size: int | None = 1) -> list[Any]:
        """Return fewer rows than asked for if they are large."""
        rows: list[Any] = []
        taken_bytes = 0
        while taken_bytes < _BATCH_BYTES and (wanted := min((size or 1) - len(rows), _BATCH_ROWS)):
            if not (more := super().fetchmany(wanted)):
                break
            rows += more
            taken_bytes += sum(map(sys.getsizeof, chain.from_iterable(more)))
        return rows


class _Connection(sqlite3.Connection):
    """SQLite keeps a closed connection's locks while one of its statements is unfinished, so this ends them first."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._cursors = WeakSet[sqlite3.Cursor]()

    def execute(self, sql: str, parameters: Any = (), /) -> sqlite3.Cursor:
        cursor = self.cursor(_Cursor)
        self._cursors.add(cursor)
        return cursor.execute(sql, parameters)

    def close(self) -> None:
        while self._cursors:
            self._cursors.pop().close()
        super().close()


class _ReaderConnection(_Connection):
    """SQLite runs inside the worker, so a query must not build values of any size."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, _READER_VALUE_BYTES_MAX)
        add_coarse_masks(self)


class SqliteSession(Session):
    """A transaction on a connection of its own, so temporary objects end with it."""

    driver: aiosqlite.Connection
    has_logins = False
    _is_ending = False
    _is_reader = False
    _tables: Collection[str] = ()
    _unlisted: Sequence[str] = ()

    @staticmethod
    def engine(settings: Settings, *, is_writer: bool) -> AsyncEngine:
        """Return an engine that never creates the file."""

        async def connect() -> aiosqlite.Connection:
            if not os.access(settings.path, os.R_OK):
                cause = f"The file {settings.path} is missing, or Remit's user cannot read it."
                fix = "Restore it. If it has moved, run `remit wrap NAME --database FILE`."
                raise Unavailable(condition="changed", cause=cause, fix=fix)
            uri = f"{Path(settings.path).as_uri()}?mode={'rw' if is_writer else 'ro'}"
            factory = _Connection if is_writer else _ReaderConnection
            return await aiosqlite.connect(
                uri, uri=True, timeout=settings.lock_timeout_s, isolation_level=None, factory=factory
            )

        return create_async_engine(
            "sqlite+aiosqlite://",
            async_creator=connect,
            isolation_level="AUTOCOMMIT",
            hide_parameters=True,
            poolclass=NullPool,
        )

    async def begin(self, timeout_s: float, *, is_writer: bool) -> None:
        """Start the transaction. The writer takes the database's write lock at once."""
        self.driver.text_factory = _decode
        await self.driver.set_progress_handler(lambda: self._is_ending, _STEPS_PER_CHECK)
        start = f"BEGIN IMMEDIATE; PRAGMA cache_size = -{_WRITER_CACHE_KIB}" if is_writer else "BEGIN DEFERRED"
        await self.driver.executescript(f"PRAGMA foreign_keys = ON; {start}")
        if not is_writer:
            if self.settings.only:
                await self._load_unlisted()
            self._is_reader = True
            await self.driver.set_authorizer(self.authorize_reader)

    async def _load_unlisted(self) -> None:
        """The allow list is about the application's tables. SQLite also asks about its own, and about WITH queries."""
        self._tables = {name.lower() for name, _ in (await self.run(SQLITE_TABLES)).rows}
        columns = (row[:3] for row in (await self.run(SQLITE_TYPES)).rows)
        self._unlisted = [".".join(name) for name in columns if not self.settings.allows(*name)]

    async def read_everything(self) -> None:
        """Remove the reader's authorizer. The file stays open read-only."""
        await self.driver.set_authorizer(None)

    async def end(self) -> bool:
        """Interrupt a running statement. Closing the connection then rolls back."""
        self._is_ending = True
        await self.driver.close()
        return False

    async def cursor(self, sql: str, parameters: Sequence[Any] | None = None) -> aiosqlite.Cursor:
        """Start a statement. Raises the driver's errors."""
        if self._is_reader:
            self._refuse_unchecked_join(sql)
        return await self.driver.execute(sql, parameters)

    def _refuse_unchecked_join(self, sql: str) -> None:
        """SQLite does not ask the authorizer about the columns that USING and NATURAL compare."""
        text = _unquoted(sql)
        is_natural = _mentions(text, "natural") and _mentions(text, "join")
        if not (is_natural or _mentions(text, "using")):
            return
        entries = [_unquoted(entry).split(".")[1:] for entry in (*self.settings.leave_out, *self._unlisted)]
        for table, *column in filter(None, [*entries, [MARKER_TABLE], *([name] for name in _TABLES_WITH_RAW_VALUES)]):
            if _mentions(text, table) and (is_natural or all(_mentions(text, part) for part in column)):
                raise Rejected(ErrorCode.PERMISSION_DENIED, f"Part of {table} is left out, so join it with ON.")

    def authorize_reader(self, action: int, first: str | None, second: str | None, *_: str | None) -> int:
        """Decide about one step of a statement that SQLite is compiling."""
        name = (first or "").lower()
        if action == sqlite3.SQLITE_READ and self.reads_markers:
            is_allowed = name == MARKER_TABLE
        elif action == sqlite3.SQLITE_READ:
            is_hidden = self.settings.hides if name in self._tables else self.settings.leaves_out
            is_allowed = not (name in _TABLES_WITH_RAW_VALUES or is_hidden(SQLITE_SCHEMA, name, second or ""))
        elif action == sqlite3.SQLITE_PRAGMA:
            is_allowed = name in _READER_PRAGMAS
        elif action == sqlite3.SQLITE_FUNCTION:
            is_allowed = (second or "").lower() not in _FORBIDDEN_FUNCTIONS
        else:
            is_allowed = action in _READER_ACTIONS
        return sqlite3.SQLITE_OK if is_allowed else sqlite3.SQLITE_DENY

    async def _run_all(self, statements: Sequence[Statement], results: list[Rows]) -> None:
        for statement in statements:
            cursor = await self.cursor(*with_parameters(statement))
            rows = [tuple(row) for row in await cursor.fetchall()]
            columns = tuple(column[0] for column in cursor.description or ())
            results.append(Rows(columns, rows, len(rows) if columns else cursor.rowcount))

    async def _stream_all(self, statements: Sequence[Statement]) -> AsyncGenerator[tuple[int, Row]]:
        for index, statement in enumerate(statements):
            cursor = await self.cursor(*with_parameters(statement))
            fetched = 0
            # Each fetch waits for another thread. They grow slowly, because the caller may want no more rows.
            while batch := list(await cursor.fetchmany(min(max(fetched // 4, _BATCH_ROWS), _BATCH_ROWS_MAX))):
                fetched += len(batch)
                for row in batch:
                    yield index, tuple(row)

    async def _commit(self) -> None:
        await self.driver.execute("COMMIT")

    def _proves_rollback(self, error: BaseException) -> bool:
        return getattr(error, "sqlite_errorname", "").startswith(("SQLITE_BUSY", "SQLITE_CONSTRAINT"))
