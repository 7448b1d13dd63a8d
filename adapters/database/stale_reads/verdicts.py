"""Turns the comparison of each written table into a verdict, and names the read that settles a refusal."""

from collections import defaultdict
from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.reads.reader import Reader
from adapters.database.reads.results import VALUE_CHARS_MAX
from adapters.database.rows import display
from adapters.database.rows.catalog import Catalog
from adapters.database.stale_reads.comparison import Outcome, TableComparison
from adapters.database.stale_reads.reach import Reaches
from adapters.database.stale_reads.second_runs import SecondRuns
from adapters.database.stale_reads.session_reads import SessionReads
from adapters.database.stale_reads.settling_queries import QueryPart, settling_query
from adapters.database.stale_reads.written import CheckedValue, WrittenRow, WrittenTable
from remit import ReadHistory, ReadVerdict, ReplacedValue

_DOUBTS_NAMED_MAX: Final = 5
_DEPARTED: Final = "A row no longer meets the condition of the query that returned it."
_PARTLY_READ: Final = "The agent has read only the beginning of a text that this call replaces."
_LIMIT: Final = (
    "Remit has found no edit, but reached a limit of its check, so these rows may have changed since the agent read "
    "them: {names}."
)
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
        outcomes = {}
        for table, group in self._by_table(values).items():
            rows = list(dict.fromkeys(each.row for each in group))
            reads = SessionReads(history, table, rows, self._reader, self._reaches, self._runs)
            outcomes[table] = await TableComparison(reads, group).run()
        current = {each.value for outcome in outcomes.values() for each in outcome.current}
        wholes = {(each.object, each.field) for each in current}
        current.update(each for each in values if (each.object, each.part_of) in wholes)

        changed = []
        undecided = []
        reasons = []
        for table, outcome in outcomes.items():
            changed += [each.value for each in (*outcome.changed, *outcome.partly_read)]
            changed += [self._row_value(table, written) for written in outcome.departed]
            undecided += [self._row_value(table, written) for written in outcome.undecided]
            reasons += [_DEPARTED] * bool(outcome.departed) + [_PARTLY_READ] * bool(outcome.partly_read)
            self.unattributed.update(each.value for each in outcome.unattributed)
        doubt = self._doubt(_LIMIT, undecided)
        query = self._settling_query(outcomes, current) if changed and not self.is_partial else None
        if query is not None:
            advice = " ".join([*dict.fromkeys(reasons), f"Read again with: {query}"])
            return ReadVerdict(current=current, changed=changed, doubt=doubt, advice=advice)
        doubted = [each for each in changed if not self.can_skip or each in self.unattributed]
        changed = [each for each in changed if self.can_skip and each not in self.unattributed]
        return ReadVerdict(current=current, changed=changed, doubt=self._doubt(_DOUBT, doubted) or doubt)

    def _doubt(self, text: str, values: Sequence[ReplacedValue]) -> str:
        names = list(dict.fromkeys(map(self.name, values)))
        return text.format(names=display.list_first(names, _DOUBTS_NAMED_MAX)) if names else ""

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

    def _settling_query(self, outcomes: Mapping[WrittenTable, Outcome], current: Set[ReplacedValue]) -> str | None:
        """Return a query of all that can still stop the write, or else of what has. None if no result can hold that."""
        stopped = {}
        for table, outcome in outcomes.items():
            values = [*outcome.changed, *outcome.partly_read]
            values += [each for each in self.values.values() if each.row in outcome.departed and each.is_checked]
            if values:
                stopped[table] = values
        if any(len(each.stored_text or "") > VALUE_CHARS_MAX for values in stopped.values() for each in values):
            return None
        everything = self._by_table([value for value, checked in self.values.items() if checked.is_checked])
        unsettled = {
            table: [*stopped.get(table, ()), *values]
            for table, values in everything.items()
            if table in stopped or not all(each.value in current for each in values)
        }
        for groups in (stopped | unsettled, stopped):
            parts = []
            for table, values in groups.items():
                departed = outcomes[table].departed if table in outcomes else {}
                parts.append(QueryPart.of(table, values, [name for names in departed.values() for name in names]))
            if query := settling_query(parts, self.database.settings.read_rows_max):
                return query
        return None

    @cached_property
    def _reader(self) -> Reader:
        return Reader.of(self.database.settings.kind)(self.database)

    @cached_property
    def _reaches(self) -> Reaches:
        return Reaches(self.database, self.catalog)

    @cached_property
    def _runs(self) -> SecondRuns:
        return SecondRuns(self.database, self.catalog)
