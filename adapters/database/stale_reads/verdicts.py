"""Turns the comparison of each written table into a verdict, and names the read that settles a refusal."""

# ruff: noqa: S608 (the queries are only shown to the agent)

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.reads.reader import Reader
from adapters.database.reads.results import RESULT_BYTES_MAX, VALUE_CHARS_MAX, json_size
from adapters.database.rows import display
from adapters.database.rows.catalog import Catalog
from adapters.database.stale_reads import spelling
from adapters.database.stale_reads.comparison import Outcome, TableComparison
from adapters.database.stale_reads.reach import Reaches
from adapters.database.stale_reads.second_runs import SecondRuns
from adapters.database.stale_reads.session_reads import SessionReads
from adapters.database.stale_reads.written import CheckedValue, WrittenRow, WrittenTable
from remit import ReadHistory, ReadVerdict, ReplacedValue

_LISTED_KEYS_MAX: Final = 50
_DOUBTS_NAMED_MAX: Final = 5
_PLAIN_KEY: Final = re.compile(r"[\w@.:+-]{1,64}", re.ASCII)
"""Any other key could be a sentence that someone has stored for the agent to follow."""
_DEPARTED: Final = "A row no longer meets the condition of the query that returned it."
_PARTLY_READ: Final = "The agent has read only the beginning of a text that this call replaces."
_DOUBT: Final = (
    "These values may have changed since the agent read them, or it read only their beginnings, and no single query "
    "returns them all: {names}."
)


@dataclass
class ReadCheck:
    """Compares the values of one preview with the reads of any session. `values` has all that can be checked.

    can_skip: the write can leave out single rows, which then need no query that settles them.
    is_partial: the write has further rows, so no query settles it.
    unattributed: the values that count as changed only because of a result that does not name their rows.
    """

    database: Database
    catalog: Catalog
    values: Mapping[ReplacedValue, CheckedValue]
    can_skip: bool = False
    is_partial: bool = False
    unattributed: set[ReplacedValue] = field(default_factory=set)
    _rows: dict[ReplacedValue, tuple[WrittenTable, WrittenRow]] = field(default_factory=dict)

    def name(self, value: ReplacedValue) -> str:
        """Name a value, or a row that has left a condition."""
        if value in self._rows:
            table, written = self._rows[value]
            return display.row_name(table.dialect, table.table, written.row)
        return self.values[value].name

    async def compare(self, history: ReadHistory, values: Sequence[ReplacedValue]) -> ReadVerdict:
        """Judge some of the values by one session's reads. Raises Unavailable."""
        current = []
        changed = []
        doubted = []
        reasons = []
        queries = []
        for table, group in self._by_table(values).items():
            rows = list(dict.fromkeys(each.row for each in group))
            reads = SessionReads(history, table, rows, self._reader, self._reaches, self._runs)
            outcome = await TableComparison(reads, group).run()
            current += [each.value for each in outcome.current]
            stopped = [each.value for each in (*outcome.changed, *outcome.partly_read)]
            stopped += [self._row_value(table, written) for written in outcome.departed]
            if not stopped:
                continue
            query = None if self.is_partial else self._settling_query(table, group, outcome)
            self.unattributed.update(each.value for each in outcome.unattributed)
            if query is None and self.can_skip:
                changed += [each for each in stopped if each not in self.unattributed]
                stopped = [each for each in stopped if each in self.unattributed]
            if query is None:
                doubted += stopped
                continue
            changed += stopped
            queries.append(query)
            reasons += [_DEPARTED] * bool(outcome.departed) + [_PARTLY_READ] * bool(outcome.partly_read)
        advice = " ".join([*dict.fromkeys(reasons), f"Read again with: {'; '.join(queries)}"]) if queries else ""
        names = list(dict.fromkeys(map(self.name, doubted)))
        doubt = _DOUBT.format(names=display.list_first(names, _DOUBTS_NAMED_MAX)) if doubted else ""
        return ReadVerdict(current=current, changed=changed, doubt=doubt, advice=advice)

    def _by_table(self, values: Sequence[ReplacedValue]) -> dict[WrittenTable, list[CheckedValue]]:
        """The members of a document that is checked as a whole need no check of their own."""
        wholes = {(each.object, each.field) for each in values if not each.part_of}
        groups = defaultdict(list)
        for value in values:
            if (value.object, value.part_of) not in wholes:
                groups[self.values[value].table].append(self.values[value])
        return groups

    def _row_value(self, table: WrittenTable, written: WrittenRow) -> ReplacedValue:
        value = ReplacedValue(object=written.id, before=None, after=ReplacedValue.UNKNOWN, how="removes")
        self._rows[value] = (table, written)
        return value

    def _settling_query(self, table: WrittenTable, group: Sequence[CheckedValue], outcome: Outcome) -> str | None:
        """Return a query of all checked values, or else of the stopped ones. None if no result can hold those."""
        stopped = [*outcome.changed, *outcome.partly_read]
        conditions = [name for names in outcome.departed.values() for name in names]
        stopped += [each for each in group if each.row in outcome.departed]
        for values in (group, stopped):
            rows = list(dict.fromkeys(each.row for each in values))
            columns = [*table.keys[0], *(each.column for each in values), *filter(table.is_readable, conditions)]
            if self._fits_result(table, rows, list(dict.fromkeys(columns)), stopped):
                return _query(table, rows, list(dict.fromkeys(columns)))
        return None

    def _fits_result(
        self, table: WrittenTable, rows: Sequence[WrittenRow], columns: Sequence[str], stopped: Sequence[CheckedValue]
    ) -> bool:
        if len(rows) > self.database.settings.read_rows_max or not table.has_readable_key(rows):
            return False
        if any(len(each.stored_text or "") > VALUE_CHARS_MAX for each in stopped):
            return False
        texts = ([str(table.present(written, name))[:VALUE_CHARS_MAX] for name in columns] for written in rows)
        return json_size(columns) + sum(map(json_size, texts)) <= RESULT_BYTES_MAX

    @cached_property
    def _reader(self) -> Reader:
        return Reader.of(self.database.settings.kind)(self.database)

    @cached_property
    def _reaches(self) -> Reaches:
        return Reaches(self.database, self.catalog)

    @cached_property
    def _runs(self) -> SecondRuns:
        return SecondRuns(self.database)


def _query(table: WrittenTable, rows: Sequence[WrittenRow], columns: Sequence[str]) -> str:
    stored = table.table
    name = ".".join(_quoted(table, each) for each in ([stored.schema] * (stored.label != stored.name) + [stored.name]))
    select = f"SELECT {', '.join(_quoted(table, each) for each in columns)} FROM {name}"
    key = table.keys[0]
    forms = [[str(table.present(written, each)) for each in key] for written in rows]
    if len(rows) > _LISTED_KEYS_MAX or not all(_PLAIN_KEY.fullmatch(text) for each in forms for text in each):
        return f"{select} WHERE <the rows that this call changes>"
    literals = [", ".join(_literal(table, *pair) for pair in zip(key, each, strict=True)) for each in forms]
    names = ", ".join(_quoted(table, each) for each in key)
    if len(key) == 1:
        return f"{select} WHERE {names} IN ({', '.join(literals)})"
    return f"{select} WHERE ({names}) IN ({', '.join(f'({each})' for each in literals)})"


def _quoted(table: WrittenTable, name: str) -> str:
    """An agent writes for MySQL's default mode, in which double quotes enclose a string."""
    mark = "`" if table.dialect.kind == "mysql" else '"'
    return f"{mark}{name.replace(mark, mark * 2)}{mark}"


def _literal(table: WrittenTable, name: str, text: str) -> str:
    return text if spelling.is_number(table.table.columns[name]) and spelling.is_numeral(text) else f"'{text}'"
