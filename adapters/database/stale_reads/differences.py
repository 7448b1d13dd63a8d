"""Compares the result that an agent got with that of the second run, in the cells that one value can have shaped."""

import re
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any, Final

from adapters.database.reads.results import CUT
from adapters.database.stale_reads import spelling
from adapters.database.stale_reads.documents import (
    NOT_JSON,
    form_of,
    is_container,
    is_within,
    member_at,
    parse_document,
)
from adapters.database.stale_reads.readings import Cells, Matches, Reading
from adapters.database.stale_reads.written import CheckedValue, is_small, words_of
from adapters.database.statement.json_paths import Path
from remit import ReplacedValue

_LATER_MASK: Final = re.compile(r"\[redacted\]|\[withheld:[^\]]*\]")
"""The engine hides Remit's own credentials after the connector has returned a result."""
_Form = Callable[[str | None], str | None]


@dataclass(frozen=True)
class Difference:
    """A read and its second run, for one value. `earlier` and `later` are their rows that can be about its row."""

    checked: CheckedValue
    reading: Reading
    earlier: Sequence[Cells]
    later: Sequence[Cells]
    is_by_name: bool

    @classmethod
    def of(cls, checked: CheckedValue, reading: Reading, second: Matches) -> Difference:
        """Take the rows that have a name of the row, or else all that are not about other rows."""
        written = checked.row
        first = reading.matches
        is_by_name = bool(first.of(written)) and (written in first.keyed or written not in reading.named_in_sql)
        if is_by_name and (reading.outline or written not in reading.named_in_sql):
            return cls(checked, reading, first.of(written), second.of(written), is_by_name=True)
        earlier = reading.rows_about(first, written, checked.column)
        return cls(checked, reading, earlier, reading.rows_about(second, written, checked.column), is_by_name=False)

    @property
    def has_vanished(self) -> bool:
        """Whether the row is no longer in the result."""
        return self.is_by_name and not self.later

    @cached_property
    def is_changed(self) -> bool:
        """A join may repeat a row that has a key more or less often, which says nothing about its values."""
        earlier = Counter(map(self._projected, self.earlier))
        later = Counter(map(self._projected, self._later_with_masks))
        if self.is_by_name and self.checked.row in self.reading.matches.keyed:
            return earlier.keys() != later.keys()
        return earlier != later

    @property
    def shown(self) -> Any:
        """The value that the read showed, if a cell that now is the present value has changed, and else UNKNOWN."""
        if len(set(map(self._projected, self.earlier))) != 1 or not self.later or not self.checked.is_known:
            return ReplacedValue.UNKNOWN
        for earlier, later in zip(self._projected(self.earlier[0]), self._projected(self.later[0]), strict=True):
            if earlier != later and self.checked.value.before in self._forms(later):
                options = self._forms(earlier)
                # These are what `coalesce` usually shows for NULL.
                return ReplacedValue.one_of([*options, None] if earlier in ("", "0") else options)
        return ReplacedValue.UNKNOWN

    @property
    def shown_texts(self) -> set[str]:
        """The texts that the second run has taken from the value."""
        outline = self.reading.outline
        positions = [each for each in self._positions if not outline or outline.outputs[each].mentioned]
        return {cell for cells in self.later for position in positions if (cell := cells[position])}

    def _forms(self, cell: str | None) -> list[Any]:
        if self.checked.path is None:
            return [spelling.of_read(self.checked.table.table.columns[self.checked.column], cell)]
        document = parse_document(cell)
        return [cell] if document is NOT_JSON else [form_of(document), cell]

    @cached_property
    def _later_with_masks(self) -> Sequence[Cells]:
        masked = {cell for cells in self.earlier for cell in cells if cell and _LATER_MASK.search(cell)}
        if not masked:
            return self.later
        return [[_as_masked(cell, masked) for cell in cells] for cells in self.later]

    def _projected(self, cells: Cells) -> tuple[str | None, ...]:
        return tuple(form(cells[position]) for position, form in self._positions.items())

    @cached_property
    def _positions(self) -> dict[int, _Form]:
        """The result's columns that are compared, each with what is taken from its cells."""
        positions = (each for each in range(len(self.reading.labels)) if self._may_show_value(each))
        forms = {position: self._form_at(position) for position in positions}
        return {position: form for position, form in forms.items() if form}

    def _may_show_value(self, position: int) -> bool:
        outline = self.reading.outline
        if outline is None or not self.reading.is_direct:
            return not (self.is_by_name and self._shows_another_column(position))
        columns = self.checked.columns
        # Without names, only their other cells tell that one row has left the result and another has entered it.
        is_choosing = not self.is_by_name and not outline.shaping.isdisjoint(columns)
        return is_choosing or not outline.outputs[position].inputs.isdisjoint(columns)

    def _shows_another_column(self, position: int) -> bool:
        """A short value can equal another column's by chance, so it must also stand under that column's name."""
        checked = self.checked
        table = checked.table
        cells = {each[position] for each in self.later}
        if len(cells) != 1:
            return False
        (cell,) = cells
        if table.shows_present(checked.row, checked.column, cell) and position not in self._positions_of_others:
            return False
        is_telling = cell is not None and not is_small(words_of(cell)) and not spelling.is_numeral(cell)
        for name, column in table.table.columns.items():
            may_be_column = is_telling or position in self.reading.positions_of(name)
            is_other = name != checked.column and not column.is_generated
            if is_other and may_be_column and table.shows_present(checked.row, name, cell):
                return True
        return False

    @cached_property
    def _positions_of_others(self) -> set[int]:
        others = (name for name in self.checked.table.table.columns if name != self.checked.column)
        return {position for name in others for position in self.reading.positions_of(name)}

    def _form_at(self, position: int) -> _Form | None:
        """Of a document, only the checked member counts. Return None for a cell that has only other members."""
        path = self.checked.path
        if path is None:
            return _whole
        outline = self.reading.outline
        view = outline.outputs[position].view if outline else None
        shown = view.path if view else None
        if shown and not (is_within(path, shown) or is_within(shown, path)):
            return None
        present = parse_document(self.checked.stored_text)
        documents = [parse_document(cells[position]) for cells in self.later if is_container(cells[position])]
        for length in range(len(path) + 1):
            if present is not NOT_JSON and member_at(present, path[:length]) in documents:
                return partial(member_form, path[length:])
        return _whole


def member_form(path: Path, cell: str | None) -> str | None:
    """Return a member of the document in a cell, or the cell if it has none."""
    document = parse_document(cell)
    return cell if document is NOT_JSON else form_of(member_at(document, path))


def is_partly_shown(text: str, shown: Collection[str]) -> bool:
    """Whether some of these cells begin a text, and together they do not reach its end."""
    parts = {each.removesuffix(CUT) if each not in text else each for each in shown} - {""}
    covered = 0
    while covered < len(text):
        starts = {part: text.rfind(part, 0, covered + len(part)) for part in parts}
        ends = {part: start + len(part) for part, start in starts.items() if start >= 0}
        furthest = max(ends, key=ends.__getitem__, default=None)
        if furthest is None or ends[furthest] <= covered:
            return covered > 0
        covered = ends[furthest]
        parts.remove(furthest)
    return False


def _whole(cell: str | None) -> str | None:
    return cell


def _as_masked(cell: str | None, masked: Collection[str]) -> str | None:
    """Return the masked text whose visible parts a cell has, or else the cell."""
    for each in masked if cell else ():
        first, *others = _LATER_MASK.split(each)
        if cell and cell.startswith(first) and cell.endswith(others[-1]) and all(part in cell for part in others):
            return each
    return cell
