"""Runs an agent's queries again, through the read tool's own path, so that the results have the same masks."""

# ruff: noqa: S608 (names are quoted, values are escaped, and the reader may run any query)

import asyncio
from collections.abc import Collection, Sequence
from datetime import datetime
from functools import partial
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.file_tables import FileTable
from adapters.database.files.joining import with_files
from adapters.database.preview.clock import Clock, read_moment, reads_clock
from adapters.database.reads.query import result_of
from adapters.database.reads.results import Result
from adapters.database.rows.catalog import Catalog, Name, Table
from adapters.database.rows.changes import Row, known, pick
from adapters.database.rows.dialect import column_list
from adapters.database.rows.source import RowSource
from adapters.database.stale_reads.readings import Reading
from adapters.database.stale_reads.written import WrittenRow, WrittenTable
from adapters.database.statement.text import Fragment, tokenize
from remit import AgentRead, ReadHistory, Rejected

RUNS_MAX: Final = 200
REPLICA_WAIT_S: Final = 5.0
_RUNS_S_MAX: Final = 60.0
_REPLICA_POLL_S: Final = 0.25
_FETCHED_ROWS: Final = 100
_LIMITS: Final = ("limit", "offset", "fetch")
_Cells = Sequence[str | None]


class LimitReached(Exception):
    """One of Remit's limits keeps it from telling whether a value has changed."""


class SecondRuns:
    """The second runs of one preview. Its methods raise Unavailable or LimitReached."""

    def __init__(self, database: Database, catalog: Catalog) -> None:
        self._database = database
        self._catalog = catalog
        self._results: dict[tuple[str, str], Result | None] = {}
        self._spent_s = 0.0
        self._lagging: dict[tuple[WrittenTable, frozenset[str]], set[WrittenRow]] = {}
        self._wait_until: float | None = None

    async def result(self, sql: str, read: AgentRead, history: ReadHistory) -> Result | None:
        """Return what a query gives now with the read's files, or None if it fails."""
        files = read.arguments.get("files", ())
        key = (sql, ascii(files))
        if key not in self._results:
            if len(self._results) >= RUNS_MAX or self._spent_s >= _RUNS_S_MAX:
                raise LimitReached
            clock = asyncio.get_running_loop().time
            began = clock()
            try:
                if files:
                    tables = list(map(FileTable.model_validate, files))
                    (sql,), _ = await with_files(self._database, partial(_file, history, read), tables, [sql])
                self._results[key] = await result_of(self._database, sql)
            except Rejected:
                self._results[key] = None
            self._spent_s += clock() - began
        return self._results[key]

    async def table(self, name: Name) -> Table | None:
        """Return a table that the session has changed, or None if it no longer exists."""
        if loaded := next((each for each in self._catalog.loaded() if (each.schema, each.name) == name), None):
            return loaded
        try:
            async with self._database.reading() as session:
                return await self._catalog.table(session, name)
        except Rejected:
            return None

    async def stored_rows(self, table: Table, rows: Sequence[Row]) -> Collection[Row]:
        """Return the rows as they are now. In a plan, a call has them as the earlier calls will leave them."""
        if not table.visible_key:
            return rows
        try:
            async with self._database.reading() as session:
                return (await RowSource(session, self._catalog).by_key(table, rows)).values()
        except Rejected:
            return rows

    async def unlimited_result(
        self, reading: Reading, sql: str, position: int | None, cells: Collection[str], history: ReadHistory
    ) -> Result | None:
        """Return the rows that have one of these cells, without the query's limit, and with the clock at its time."""
        kind = self._database.settings.kind
        text = tokenize(sql, kind)
        text = text[: text.find(";")]
        body = await self._at_moment(text[: text.find(*_LIMITS)], reading.read.at_ms)
        if position is None or not cells:
            return await self.result(body, reading.read, history)
        names = [f"c{index}" for index in range(len(reading.labels))]
        listed = ", ".join(_literals(kind, cell) for cell in sorted(cells))
        query = f"WITH remit_read({', '.join(names)}) AS (\n{body}\n) SELECT * FROM remit_read"
        return await self.result(f"{query} WHERE {names[position]} IN ({listed})", reading.read, history)

    async def _at_moment(self, text: Fragment, at_ms: int) -> str:
        if not reads_clock(text):
            return str(text)
        async with self._database.reading() as session:
            zone = (await read_moment(session)).tzinfo
        moment = datetime.fromtimestamp(at_ms / 1000, zone)
        clock = Clock.of(text.kind)()
        found = filter(None, (clock.read_at(text, index, moment, ()) for index in range(len(text))))
        reads = sorted((each for each in found if each.fixed), key=lambda each: each.piece.tokens[0].start)
        return text.substituting((each.piece, f" {each.fixed} ") for each in reads)

    async def lagging(self, table: WrittenTable, columns: Collection[str]) -> set[WrittenRow]:
        """Wait until the replica has these values as the primary does, and return the rows for which it does not.

        A second run on a replica that lacks an edit would confirm the stale read.
        """
        if self._database.replica is None:
            return set()
        names = frozenset(filter(table.is_readable, columns))
        if (table, names) not in self._lagging:
            chunks = (table.rows[start : start + _FETCHED_ROWS] for start in range(0, len(table.rows), _FETCHED_ROWS))
            behind = [await self._wait_for_replica(table, chunk, names) for chunk in chunks]
            self._lagging[table, names] = {each for rows in behind for each in rows}
        return self._lagging[table, names]

    async def _wait_for_replica(
        self, table: WrittenTable, rows: Sequence[WrittenRow], columns: frozenset[str]
    ) -> Collection[WrittenRow]:
        clock = asyncio.get_running_loop().time
        stored = await self._cells(table, rows, columns, on_primary=True)
        while True:
            copied = await self._cells(table, rows, columns, on_primary=False)
            rows = [each for each in rows if stored is None or copied is None or stored.get(each) != copied.get(each)]
            if not rows:
                return rows
            self._wait_until = self._wait_until or clock() + REPLICA_WAIT_S
            if clock() >= self._wait_until:
                return rows
            await asyncio.sleep(_REPLICA_POLL_S)

    async def _cells(
        self, table: WrittenTable, rows: Sequence[WrittenRow], columns: frozenset[str], *, on_primary: bool
    ) -> dict[WrittenRow, list[_Cells]] | None:
        """Return what a read shows of each row. Rows whose keys it spells otherwise share all that it returns."""
        key = table.keys[0]
        values = [known(pick(each.row, key)) or () for each in rows]
        condition = table.dialect.among([table.table.columns[name] for name in key], values)
        names = column_list([*key, *sorted(columns - set(key))])
        sql = f"SELECT {names} FROM {table.table.sql} WHERE {condition} ORDER BY {column_list(key)}"
        try:
            result = await result_of(self._database, sql, on_primary=on_primary)
        except Rejected:
            return None
        if len(result["rows"]) < len(rows) and "truncated" in result:
            middle = len(rows) // 2
            first = await self._cells(table, rows[:middle], columns, on_primary=on_primary)
            second = await self._cells(table, rows[middle:], columns, on_primary=on_primary)
            return None if first is None or second is None else first | second
        found: list[_Cells] = result["rows"]
        by_key = {tuple(map(table.key_form, key, cells)): [cells] for cells in found}
        return {each: by_key.get(table.stored_key(each, key) or (), found) for each in rows}


async def _file(history: ReadHistory, read: AgentRead, ref: str) -> bytes:
    content = await history.file(read, ref)
    if content is None:
        raise Rejected("file_missing")
    return content


def may_omit_rows(sql: str, kind: str, result: Result) -> bool:
    """Whether a row can be missing from a result because of a limit or the time."""
    text = tokenize(sql, kind)
    return "truncated" in result or text.find(*_LIMITS) < len(text) or reads_clock(text)


def _literals(kind: str, cell: str) -> str:
    """SQLite does not convert a string to compare it with a computed number."""
    escaped = cell.replace("\\", "\\\\") if kind == "mysql" else cell
    literal = "'" + escaped.replace("'", "''") + "'"
    return f"{literal}, {cell}" if kind == "sqlite" and cell.isascii() and cell.isdigit() else literal
