"""The queries of one session, as they concern one written table."""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import AsyncIterator, Collection, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from typing import Final

from adapters.database.reads.diagnostics import shown_name
from adapters.database.reads.reader import Reader
from adapters.database.reads.results import Result
from adapters.database.stale_reads.reach import Reaches
from adapters.database.stale_reads.readings import Matches, Reading
from adapters.database.stale_reads.second_runs import SecondRuns, may_omit_rows
from adapters.database.stale_reads.written import WrittenRow, WrittenTable
from remit import AgentRead, ReadHistory, Rejected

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
    """Its methods raise Unavailable. `rows` are those whose values are checked."""

    history: ReadHistory
    table: WrittenTable
    rows: Sequence[WrittenRow]
    reader: Reader
    reaches: Reaches
    runs: SecondRuns
    _readings: dict[str, Reading | None] = field(default_factory=dict)
    _second: dict[tuple[Reading, bool], tuple[Reading, Matches] | None] = field(default_factory=dict)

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

    async def newest_of_each_query(self) -> list[Reading]:
        """Return the last read of each query that uses the table, newest first, apart from lookups of other rows.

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
        readings = (self._reading(read) for text, read in newest.items() if shapes[text] in relevant)
        found = list(filter(None, readings))
        await self._add_reaches(found)
        return found

    async def _add_reaches(self, readings: Collection[Reading]) -> None:
        await self.reaches.load([each.sql for each in readings])
        for reading in readings:
            reading.reach = await self.reaches.of(reading.sql)
            reading.definitions = self.reaches.definitions(reading.reach)

    async def second_run(self, reading: Reading, *, is_unlimited: bool = False) -> tuple[Reading, Matches] | None:
        """Return the read, restored as far as its second run allows, and that run. None if that cannot be had.

        is_unlimited: look for the written rows that the read has returned, also beyond its limit.
        """
        if (reading, is_unlimited) not in self._second:
            result = await (self._unlimited(reading) if is_unlimited else self.runs.result(reading.sql))
            self._second[reading, is_unlimited] = self._paired(reading, result)
        return self._second[reading, is_unlimited]

    async def may_omit_rows(self, reading: Reading) -> bool:
        """Whether a row can be missing from the second run although it meets the read's condition."""
        result = await self.runs.result(reading.sql)
        return result is not None and may_omit_rows(reading.sql, self.table.dialect.kind, result)

    async def _unlimited(self, reading: Reading) -> Result | None:
        matches = reading.matches
        returned = [each for each in self.rows if matches.of(each)]
        found = [position for each in returned for position in matches.names.get(each, {}).values()]
        keyed = [position for name in self.table.table.key for position in reading.positions_of(name)]
        position = next(iter([*keyed, *found]), None)
        cells = set() if position is None else {row[position] for each in returned for row in matches.of(each)}
        texts = {each for each in cells if each is not None}
        return await self.runs.unlimited_result(reading, position, texts)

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
