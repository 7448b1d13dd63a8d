"""The queries of one session, as they concern one written table."""

import asyncio
import json
import re
from collections.abc import AsyncIterator, Collection, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from itertools import islice
from typing import Final

from adapters.database.reads.diagnostics import shown_name
from adapters.database.reads.reader import Reader
from adapters.database.reads.results import Result
from adapters.database.rows.changes import Row, known, pick
from adapters.database.stale_reads.own_changes import OwnChanges, without_changes
from adapters.database.stale_reads.reach import Reaches
from adapters.database.stale_reads.readings import Cells, Matches, Reading
from adapters.database.stale_reads.second_runs import LimitReached, SecondRuns, may_omit_rows
from adapters.database.stale_reads.table_versions import Rewriter, TableVersion
from adapters.database.stale_reads.written import WrittenRow, WrittenTable
from remit import AgentRead, ReadHistory, Rejected

KEYLESS_QUERIES_MAX: Final = 50
"""Older ones do not count for a write with an ID from outside. Failing closed would hold each write of a busy bot."""
_WORD: Final = re.compile(r"\w+")
_REMEMBERED_CHARS_MAX: Final = 500
_QUOTE: Final = re.compile(r"['\"$]")
_IDENTIFIER: Final = re.compile(r"(?<![\w.])[^\W\d][\w.]*")
_LAST_LIMIT: Final = re.compile(r"\blimit\s++\d++[\s;]*+$", re.I)
_LITERAL: Final = re.compile(r"""(\\"[^"]*"|`[^`]*`)|'[^'\\]*'|(?<![\w.])\d+\b""")
"""In the JSON text of a query. The group is a quoted name, which must be kept."""


def _literals_in(arguments_json: str) -> str:
    """Return the query without the parts that are certainly no literals. What follows the first quote all stays."""
    sql = _LAST_LIMIT.sub("", str(json.loads(arguments_json).get("sql", "")))
    unquoted, *rest = _QUOTE.split(sql, maxsplit=1)
    return " ".join([_IDENTIFIER.sub("", unquoted), *rest])


_remembered_literals_in: Final = lru_cache(maxsize=8192)(_literals_in)


@dataclass
class SessionReads:
    """Its methods raise Unavailable or LimitReached. `rows` are those whose values are checked."""

    history: ReadHistory
    table: WrittenTable
    rows: Sequence[WrittenRow]
    reader: Reader
    reaches: Reaches
    runs: SecondRuns
    _readings: dict[str, Reading | None] = field(default_factory=dict)
    _second: dict[tuple[Reading, bool, bool], tuple[Reading, Matches] | None] = field(default_factory=dict)
    _stored: Collection[Row] | None = None
    _own: dict[str, OwnChanges] = field(default_factory=dict)
    _earlier: dict[str, list[TableVersion]] = field(default_factory=dict)

    async def naming(self) -> AsyncIterator[Reading]:
        """Yield the reads whose query or result has a name of a written row, newest first."""
        async for read in self.history.reads():
            if not self._may_name_row(read):
                continue
            await asyncio.sleep(0)  # parsing a page of reads would otherwise hold up the worker's other tasks
            reading = self._reading(read)
            if reading and reading.outline is None:  # only its views tell which labels can have a key
                await self._add_reaches([reading])
            if reading and (reading.matches.keyed or reading.matches.named or reading.named_in_sql):
                await self._add_reaches([reading])
                yield reading

    def _may_name_row(self, read: AgentRead) -> bool:
        """Only cells and literals name a row. The 1 in `address_1` or `LIMIT 1` is no reason to parse a query."""
        may_be_named_in = self.table.may_be_named_in
        if may_be_named_in(read.searchable_result.partition('"rows"')[2]):
            return True
        arguments = read.arguments_json
        literals_in = _remembered_literals_in if len(arguments) <= _REMEMBERED_CHARS_MAX else _literals_in
        return may_be_named_in(arguments) and may_be_named_in(literals_in(arguments))

    async def newest_of_each_query(self, showing: str = "") -> list[Reading]:
        """Return the last read of each query that uses the table, newest first, apart from lookups of other rows.

        With `showing`, return only the newest that show this column row by row, and without the table's key.
        Queries that differ only in their literals use the same columns, so one of them can rule out all.
        """
        newest: dict[str, AgentRead] = {}
        async for read in self.history.reads():
            if '"rows"' in read.result_json:
                newest.setdefault(read.arguments_json, read)
        shapes = {text: _LITERAL.sub(r"\1?", text) for text in newest}
        samples: dict[str, Reading] = {}
        for text, read in newest.items():
            if shapes[text] not in samples and (reading := self._reading(read)):
                samples[shapes[text]] = reading
        await self._add_reaches(samples.values())
        relevant = {shape for shape, each in samples.items() if each.used and not each.is_lookup}
        if showing:
            relevant = {each for each in relevant if samples[each].showing(showing) and not samples[each].shows_key}
        readings = (self._reading(read) for text, read in newest.items() if shapes[text] in relevant)
        found = list(islice(filter(None, readings), KEYLESS_QUERIES_MAX if showing else None))
        await self._add_reaches(found)
        return found

    async def _add_reaches(self, readings: Collection[Reading]) -> None:
        await self.reaches.load([each.sql for each in readings])
        for reading in readings:
            reading.reach = await self.reaches.of(reading.sql)
            reading.definitions = self.reaches.definitions(reading.reach)

    async def second_run(
        self, reading: Reading, written: WrittenRow | None = None, *, is_reverted: bool = False
    ) -> tuple[Reading, Matches] | None:
        """Return the read, restored as far as its second run allows, and that run. None if that cannot be had.

        written: a row to look for also beyond the query's limit, if the read has returned it.
        is_reverted: run it on the tables as they were before the session's own writes. None if there were none.
        """
        second = await self._run(reading, is_reverted=is_reverted, is_unlimited=False)
        if second is None or written is None or second[1].of(written) or not second[0].matches.of(written):
            return second
        result = await self.runs.result(reading.sql, reading.read, self.history)
        if result is None or not may_omit_rows(reading.sql, self.table.dialect.kind, result):
            return second
        return await self._run(reading, is_reverted=is_reverted, is_unlimited=True)

    async def rows_without_written(self, reading: Reading, *, is_reverted: bool) -> Sequence[Cells] | None:
        """Return what the query gives if the table lacks the checked rows, or None if that cannot be had."""
        table = self.table.table
        versions = await self._earlier_tables(reading) if is_reverted else []
        own = next((each for each in versions if each.table.sql == table.sql), TableVersion(table))
        key = self.table.keys[0]
        removed = [values for each in self.rows if (values := known(pick(each.row, key)))]
        versions = [replace(own, key=key, removed_keys=removed), *(each for each in versions if each is not own)]
        sql = Rewriter(self.table.dialect, versions, reading.definitions).rewritten(reading.sql)
        result = await self.runs.result(sql, reading.read, self.history) if sql else None
        return result["rows"] if result and len(result["columns"]) == len(reading.labels) else None

    async def require_known_writes(self, reading: Reading) -> None:
        """Raise LimitReached if a write of the session that was too large to record can explain a difference."""
        if not (await self._own_changes(reading)).is_complete:
            raise LimitReached

    async def _run(self, reading: Reading, *, is_reverted: bool, is_unlimited: bool) -> tuple[Reading, Matches] | None:
        key = (reading, is_reverted, is_unlimited)
        if key not in self._second:
            sql: str | None = reading.sql
            if is_reverted:
                versions = await self._earlier_tables(reading)
                rewriter = Rewriter(self.table.dialect, versions, reading.definitions)
                sql = rewriter.rewritten(reading.sql) if versions else None
            result = None
            if sql:
                result = await (
                    self._unlimited(reading, sql) if is_unlimited else self.runs.result(sql, reading.read, self.history)
                )
            self._second[key] = self._paired(reading, result)
        return self._second[key]

    async def _own_changes(self, reading: Reading) -> OwnChanges:
        read = reading.read
        if read.command_id not in self._own:
            assert reading.reach is not None
            self._own[read.command_id] = OwnChanges.of(await self.history.records_after(read), reading.reach.names)
        return self._own[read.command_id]

    async def _earlier_tables(self, reading: Reading) -> list[TableVersion]:
        """Return the query's tables that the session has changed since the read, without those changes."""
        if reading.read.command_id not in self._earlier:
            versions = []
            for name, changes in (await self._own_changes(reading)).listed.items():
                table = await self.runs.table(name) if changes else None
                if table is not None:
                    checked = await self._stored_rows() if table.sql == self.table.table.sql else ()
                    versions.append(without_changes(table, changes, checked))
            self._earlier[reading.read.command_id] = versions
        return self._earlier[reading.read.command_id]

    async def _stored_rows(self) -> Collection[Row]:
        if self._stored is None:
            self._stored = await self.runs.stored_rows(self.table.table, [each.row for each in self.rows])
        return self._stored

    async def _unlimited(self, reading: Reading, sql: str) -> Result | None:
        matches = reading.matches
        returned = [each for each in self.rows if matches.of(each)]
        found = [position for each in returned for position in matches.names.get(each, {}).values()]
        keyed = [position for name in self.table.table.key for position in reading.positions_of(name)]
        position = next(iter([*keyed, *found]), None)
        cells = set() if position is None else {row[position] for each in returned for row in matches.of(each)}
        texts = {each for each in cells if each is not None}
        return await self.runs.unlimited_result(reading, sql, position, texts, self.history)

    def _paired(self, reading: Reading, result: Result | None) -> tuple[Reading, Matches] | None:
        if result is None or len(result["columns"]) != len(reading.labels):
            return None
        if reading.read.has_placeholders:
            reading = replace(reading, read=reading.read.restored(result))
        return reading, reading.match(result["rows"])

    def _reading(self, read: AgentRead) -> Reading | None:
        if read.command_id not in self._readings:
            sql = self._query_of(read)
            if read.has_placeholders:  # the aliases in the query restore the result's labels
                read = read.restored(_WORD.findall(f"{sql} {sql.lower()}"))
            self._readings[read.command_id] = Reading(read, sql, self.table) if sql else None
        return self._readings[read.command_id]

    def _query_of(self, read: AgentRead) -> str:
        """Return nothing for an error, an EXPLAIN or a SHOW."""
        if "rows" not in read.result or "columns" not in read.result:
            return ""
        try:
            sql = self.reader.normalized(read.arguments["sql"])
            is_diagnostic = self.reader.parse_explain(sql) or shown_name(sql) is not None
        except Rejected:
            return ""
        return "" if is_diagnostic else sql
