"""Decides which of a table's checked values have changed since a session read them.

Of the reads that use a value's column, newest first:

1. One that shows the present value beside the row's key settles it, and so does the session's own write of that value.
2. One that names the row is run again, and the rows of the two results that are about that row are compared.
3. One that does not name the row is compared too. If the write chooses the row by an ID that no result had, that ID
   came from outside, as from a ticket. A report that happens to count the row must not stop such a write, so only the
   cells that come from the row itself are compared.

Besides, the row must still meet the condition of the newest read that returned it. A difference does not count if it
disappears when the session's own writes are taken out of the tables. If a second run fails, the value counts as
changed, because a new read then settles it by step 1.
"""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from adapters.database.reads.results import CUT
from adapters.database.stale_reads import spelling
from adapters.database.stale_reads.differences import Difference, is_partly_shown, member_form
from adapters.database.stale_reads.documents import is_within
from adapters.database.stale_reads.readings import Reading
from adapters.database.stale_reads.second_runs import LimitReached
from adapters.database.stale_reads.session_reads import SessionReads
from adapters.database.stale_reads.unnamed_rows import ShownColumn
from adapters.database.stale_reads.written import NO_ROW, CheckedValue, WrittenRow
from remit import ReplacedValue

_VALUES_PER_TURN: Final = 100
"""Judging seldom waits for anything, so it lets the worker's other tasks run after this many values."""


@dataclass
class Outcome:
    """What one session's reads say about one table's values.

    Attributes:
        current: The session knows their present state.
        changed: They have changed since it read them, or may have.
        unattributed: Those of `changed` for which only a result that does not name their row says so.
        partly_read: It has read only their beginnings.
        departed: The rows that no longer meet the condition of a read, each with the columns that may be the reason.
        undecided: The rows whose comparison has met a limit.
    """

    current: list[CheckedValue] = field(default_factory=list)
    changed: list[CheckedValue] = field(default_factory=list)
    unattributed: list[CheckedValue] = field(default_factory=list)
    partly_read: list[CheckedValue] = field(default_factory=list)
    departed: dict[WrittenRow, list[str]] = field(default_factory=dict)
    undecided: dict[WrittenRow, None] = field(default_factory=dict)


@dataclass
class _Evidence:
    """The reads that name one value's row and use its column, newest first, down to one that shows it plainly.

    Attributes:
        queries: Their queries. A newer read replaces an older one with the same.
        newest: The first of them.
        suspects: Those that must be run again.
        plain: The read that shows the value as it is stored, beside a key.
        shown: What that read showed.
        is_present: One of them shows the present value under the column's name.
    """

    queries: set[str] = field(default_factory=set)
    newest: Reading | None = None
    suspects: list[Reading] = field(default_factory=list)
    plain: Reading | None = None
    shown: Any = ReplacedValue.UNKNOWN
    is_present: bool = False


class TableComparison:
    """One comparison. `run` raises Unavailable."""

    def __init__(self, reads: SessionReads, values: Sequence[CheckedValue]) -> None:
        self._reads = reads
        self._history = reads.history
        self._table = reads.table
        self._evidence = {checked: _Evidence() for checked in values}
        self._newest: dict[WrittenRow, Reading] = {}
        self._learned: set[WrittenRow] = set()
        self._already_written: set[tuple[WrittenRow, str]] = set()
        self._other_reads: dict[str, list[Reading]] = {}
        self._changed_rows: dict[tuple[Reading, str], Collection[WrittenRow]] = {}
        self._outcome = Outcome()

    async def run(self) -> Outcome:
        """Return what the session's reads say."""
        await self._gather()
        for number, (checked, evidence) in enumerate(self._evidence.items(), start=1):
            try:
                await self._judge(checked, evidence)
            except LimitReached:
                self._outcome.undecided[checked.row] = None
            if number % _VALUES_PER_TURN == 0:
                await asyncio.sleep(0)
        refused = {checked.row for checked in {*self._outcome.changed}.difference(self._outcome.unattributed)}
        for written, reading in self._newest.items():
            try:
                if written not in refused and (columns := await self._departure(written, reading)):
                    self._outcome.departed[written] = columns
            except LimitReached:
                self._outcome.undecided[written] = None
        return self._outcome

    async def _gather(self) -> None:
        undecided = defaultdict(list)
        for checked in self._evidence:
            undecided[checked.row].append(checked)
        async for reading in self._reads.naming():
            matches = reading.matches
            for written in dict.fromkeys([*matches.keyed, *matches.named, *reading.asked_for]):
                if written not in undecided:
                    continue
                if reading.teaches(written):
                    self._learned.add(written)
                if reading.has_returned(written):
                    self._newest.setdefault(written, reading)
                undecided[written] = [each for each in undecided[written] if not self._add_evidence(each, reading)]
                if not undecided[written]:
                    del undecided[written]
            if not undecided:
                return

    def _add_evidence(self, checked: CheckedValue, reading: Reading) -> bool:
        """Return whether the read makes older ones irrelevant."""
        evidence = self._evidence[checked]
        if reading.used.isdisjoint(checked.columns) or reading.sql in evidence.queries:
            return False
        if not reading.matches.of(checked.row) and reading.excludes(checked.row, checked.column):
            return False
        evidence.queries.add(reading.sql)
        evidence.newest = evidence.newest or reading
        shown = _shown_plainly(checked, reading)
        is_present = checked.is_known and shown == checked.value.before
        evidence.is_present |= is_present
        if not is_present:
            evidence.suspects.append(reading)
        if shown is ReplacedValue.UNKNOWN or reading.outline is None:  # a view may give anything a column's name
            return False
        evidence.plain = reading
        evidence.shown = shown
        return True

    async def _judge(self, checked: CheckedValue, evidence: _Evidence) -> None:
        outcome = self._outcome
        plain = evidence.plain
        if plain and plain in evidence.suspects and await self._is_explained(checked, plain, evidence.shown):
            outcome.current.append(checked)
            return
        texts: set[str] = set()
        is_seen = plain is not None or evidence.is_present
        for reading in evidence.suspects:
            if await self._is_own_value(checked, reading):
                outcome.current.append(checked)
                return
            difference = await self._difference(checked, reading)
            if difference is None or difference.is_changed:
                if difference is not None and await self._is_explained_by(difference):
                    outcome.current.append(checked)
                    return
                if difference is None or not await self._is_own_difference(checked, reading):
                    outcome.changed.append(checked)
                    return
            texts |= difference.shown_texts
            is_seen |= difference.is_by_name and reading.selects(checked.column)
        if await self._is_changed_back(checked, plain or evidence.newest):
            outcome.changed.append(checked)
        elif not is_seen and await self._has_changed_unnamed(checked, evidence):
            outcome.changed.append(checked)
            outcome.unattributed.append(checked)
        elif not (plain or evidence.is_present) and is_partly_shown(checked.replaced_text or "", texts):
            outcome.partly_read.append(checked)
        elif evidence.queries:
            outcome.current.append(checked)

    async def _is_changed_back(self, checked: CheckedValue, reading: Reading | None) -> bool:
        """Whether a value looks as it was read only because someone has replaced the session's own write of it."""
        if reading is None or not checked.is_known or checked.value.before == checked.value.after:
            return False
        return await self._history.was_overwritten(checked.value, reading.read)

    async def _has_changed_unnamed(self, checked: CheckedValue, evidence: _Evidence) -> bool:
        """Step 3. The agent itself says that its write rests on the reads of `based_on`."""
        is_from_outside = checked.row not in self._learned and self._table.is_chosen_by_id(checked.row)
        showing = checked.column if is_from_outside and not self._history.is_named else ""
        if showing not in self._other_reads:
            self._other_reads[showing] = await self._reads.newest_of_each_query(showing)
        newer: list[Reading] = []
        for reading in self._other_reads[showing]:
            if reading.sql in evidence.queries or not reading.may_rest_on(checked):
                continue
            if await self._is_own_value(checked, reading):
                return False
            difference = await self._difference(checked, reading)
            if difference is None:
                return True
            if difference.is_changed and showing:
                is_changed = checked.row in await self._rows_with_changed_cell(reading, showing)
            else:
                is_changed = difference.is_changed and not await self._is_own_difference(checked, reading)
            if is_changed:
                return not await self._is_shown_unnamed(checked, newer)
            newer.append(reading)
        return False

    async def _rows_with_changed_cell(self, reading: Reading, column: str) -> Collection[WrittenRow]:
        """If the rows' share of the result cannot be found, any of them may be the one."""
        if (reading, column) not in self._changed_rows:
            reverted = await self._reads.second_run(reading, is_reverted=True)
            second = reverted or await self._reads.second_run(reading)
            assert second is not None
            shown = ShownColumn(second[0], column)
            later = second[1].rows
            is_reverted = reverted is not None
            rows: Collection[WrittenRow] = ()
            if shown.has_lost_cells(later):
                rows = self._reads.rows
                without = await self._reads.rows_without_written(reading, is_reverted=is_reverted)
                if without is not None:
                    rows = shown.changed_rows(self._reads.rows, later, without, is_reverted=is_reverted)
            if rows:
                await self._reads.require_known_writes(reading)
            self._changed_rows[reading, column] = rows
        return self._changed_rows[reading, column]

    async def _is_shown_unnamed(self, checked: CheckedValue, readings: Iterable[Reading]) -> bool:
        """Whether one of these reads has returned the present value from its row."""
        for reading in readings:
            second = await self._reads.second_run(reading) if reading.positions_of(checked.column) else None
            without = second and await self._reads.rows_without_written(reading, is_reverted=False)
            if second is None or without is None:
                continue
            if ShownColumn(second[0], checked.column).shows_present(checked.row, second[1].rows, without):
                return True
        return False

    async def _difference(self, checked: CheckedValue, reading: Reading) -> Difference | None:
        """Return None if the read cannot be repeated as the primary would answer it."""
        if await self._lags(checked.row, reading):
            return None
        second = await self._reads.second_run(reading)
        difference = second and Difference.of(checked, *second)
        if difference and difference.has_vanished:
            second = await self._reads.second_run(reading, checked.row)
            return second and Difference.of(checked, *second)
        return difference

    async def _is_own_difference(self, checked: CheckedValue, reading: Reading) -> bool:
        """Whether the read gives its earlier result without the session's own writes.

        Such a write may have moved the row to another group, so a result without its name is compared as a whole.
        """
        reverted = await self._reads.second_run(reading, checked.row, is_reverted=True)
        if reverted is not None:
            restored, later = reverted
            if Counter(map(tuple, restored.matches.rows)) == Counter(map(tuple, later.rows)):
                return True
            remaining = Difference.of(checked, restored, later)
            others = reading.used - checked.columns
            has_moved = not remaining.is_by_name and await self._has_written(checked.row, others, reading)
            if not (remaining.is_changed or has_moved):
                return True
        await self._reads.require_known_writes(reading)
        return False

    async def _lags(self, written: WrittenRow, reading: Reading) -> bool:
        return written in await self._reads.runs.lagging(self._table, reading.used)

    async def _is_own_value(self, checked: CheckedValue, reading: Reading) -> bool:
        """Whether the session has supplied the present value since the read, or has inserted the row with it."""
        return await self._history.is_own_change(checked.value, reading.read, NO_ROW)

    async def _is_explained_by(self, difference: Difference) -> bool:
        checked = difference.checked
        reading = difference.reading
        if await self._is_explained(checked, reading, difference.shown):
            return True
        root = checked.row.members.get(checked.column, {}).get(())
        if root is None or checked.path is not None:
            return False
        # A read may print a document otherwise than it is stored, and its root member is independent of that.
        as_member = replace(difference, checked=checked.as_member((), root), is_by_name=True)
        return await self._history.is_own_change(root, reading.read, as_member.shown)

    async def _is_explained(self, checked: CheckedValue, reading: Reading, shown: Any) -> bool:
        """Whether the session has made the change itself, or someone else has made the write's own."""
        if await self._history.is_own_change(checked.value, reading.read, shown):
            return True
        # Comparing the new value with a secret would confirm a guess of it.
        if checked.is_known and self._history.is_already_written(
            checked.value, reading.read, _or_present(checked, shown)
        ):
            self._already_written.add((checked.row, checked.column))
            return True
        return False

    async def _departure(self, written: WrittenRow, reading: Reading) -> list[str]:
        """If the row no longer meets the read's condition, return its columns that may be the reason."""
        columns = [
            name
            for name in reading.unconfirmed_conditions(written)
            if name not in written.selection.tested and (written, name) not in self._already_written
        ]
        if not columns or await self._has_written(written, columns, reading):
            return []
        if await self._lags(written, reading):
            return columns
        for is_reverted in (False, True):
            second = await self._reads.second_run(reading, written, is_reverted=is_reverted)
            if second and second[1].of(written):
                return []
        await self._reads.require_known_writes(reading)
        return columns

    async def _has_written(self, written: WrittenRow, columns: Iterable[str], reading: Reading) -> bool:
        for name in columns:
            if await self._history.was_written(self._table.value_of(written, name), reading.read):
                return True
        return False


def _shows_present(checked: CheckedValue, reading: Reading) -> bool:
    """Whether the query's text says that a cell is the value, and that cell has the present one."""
    if not checked.is_known:
        return False
    if checked.path is None and reading.states_present(checked.row, checked.column):
        return True
    answers = set()
    for path, cell in reading.views_of(checked.row, checked.column):
        if checked.path is None and not path:
            answers.add(checked.table.shows_present(checked.row, checked.column, cell))
        elif checked.path is not None and is_within(checked.path, path):
            answers.add(member_form(checked.path[len(path) :], cell) == checked.value.before)
    return answers == {True}


def _shown_plainly(checked: CheckedValue, reading: Reading) -> Any:
    """Return the value that a read shows beside the row's key, or UNKNOWN."""
    if _shows_present(checked, reading):
        return checked.value.before
    cells = reading.cells_of(checked.row, checked.column)
    if len(cells) != 1:
        return ReplacedValue.UNKNOWN
    (cell,) = cells
    if cell is not None and cell.endswith(CUT) and cell != checked.stored_text:
        return ReplacedValue.UNKNOWN
    if checked.path is None:
        return spelling.of_read(checked.table.table.columns[checked.column], cell)
    return member_form(checked.path, cell)


def _or_present(checked: CheckedValue, shown: Any) -> Any:
    """Without the earlier value, only a text that has no number is certainly not the result of counting."""
    if shown is not ReplacedValue.UNKNOWN:
        return shown
    present = checked.value.before
    return "" if isinstance(present, str) and present and not any(map(str.isdigit, present)) else present
