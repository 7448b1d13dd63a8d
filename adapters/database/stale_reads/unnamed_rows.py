"""Finds out whether a cell that has changed in a result without names comes from a row that is about to be written.

The query runs once more without the written rows. What is missing then is their share of the result.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from adapters.database.stale_reads.readings import Cells, Reading
from adapters.database.stale_reads.written import WrittenRow

_Line = tuple[str | None, ...]


@dataclass(frozen=True)
class ShownColumn:
    """The cells in which a read shows one column row by row, with those beside them that tell rows apart."""

    reading: Reading
    column: str

    def has_lost_cells(self, later: Sequence[Cells]) -> bool:
        """Whether something that the agent saw is no longer in the result."""
        return bool(self._lost(later))

    def changed_rows(
        self, rows: Sequence[WrittenRow], later: Sequence[Cells], without_rows: Sequence[Cells], *, is_reverted: bool
    ) -> set[WrittenRow]:
        """Return those of the rows whose cell may be another one now than the agent saw.

        is_reverted: the results lack the session's own writes, so they need not have the rows' present values.
        """
        lost = self._lost(later)
        share = self._lines(later) - self._lines(without_rows)
        changed: set[WrittenRow] = set()
        for line in share & (self._lines(later) - self._lines(self.reading.matches.rows)):
            if any(self._shown(each) != self._shown(line) for each in lost):
                fitting = [each for each in rows if self._fits(line, each)]
                changed.update(rows if is_reverted and not fitting else fitting)
        outline = self.reading.outline
        if outline and self.column in {*outline.filters, *outline.fixed}:  # the edit can take its row out of the result
            absent = (each for each in rows if not any(self._fits(line, each) for line in share))
            changed.update(each for each in absent if any(self._fits(line, each, self.column) for line in lost))
        return changed

    def shows_present(self, written: WrittenRow, later: Sequence[Cells], without_rows: Sequence[Cells]) -> bool:
        """Whether the agent saw the row's value as it is stored."""
        share = (self._lines(later) - self._lines(without_rows)) & self._lines(self.reading.matches.rows)
        return bool(self.reading.positions_of(self.column)) and any(self._fits(line, written) for line in share)

    def _lost(self, later: Sequence[Cells]) -> Counter[_Line]:
        return self._lines(self.reading.matches.rows) - self._lines(later)

    def _lines(self, rows: Sequence[Cells]) -> Counter[_Line]:
        """A line is a result's row without its other cells, such as a count or another table's column."""
        reading = self.reading
        kept = {*reading.showing(self.column)}
        kept.update(position for name in reading.table.table.columns for position in reading.positions_of(name))
        return Counter(tuple(cell if at in kept else None for at, cell in enumerate(cells)) for cells in rows)

    def _shown(self, line: _Line) -> _Line:
        return tuple(line[position] for position in self.reading.showing(self.column))

    def _fits(self, line: _Line, written: WrittenRow, ignored: str = "") -> bool:
        """Whether the line has the row's present value in each column that it shows as it is stored."""
        table = self.reading.table
        for name in table.table.columns:
            cells = (line[position] for position in self.reading.positions_of(name))
            if name != ignored and not all(table.may_show_present(written, name, each) for each in cells):
                return False
        return True
