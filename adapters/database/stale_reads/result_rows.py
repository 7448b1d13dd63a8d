"""Works out what each row of a query's result says about one scan: its key, its columns, and whether it has a row."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from adapters.database.stale_reads.cells import may_be_fallback
from adapters.database.stale_reads.relations import Scan, Term, terms_by_position
from adapters.database.stale_reads.selects import Select
from adapters.database.stale_reads.syntax import Constant
from adapters.database.stale_reads.views import View

Cells = Sequence[str | None]


@dataclass(frozen=True)
class _Source:
    """Where the value of a column can be found."""

    positions: list[int]
    constant: str | None
    equal: set[Term]


class ScanInResult:
    """A scan of the written table, in a result with these labels."""

    def __init__(self, select: Select, scan: Scan, labels: Sequence[str]) -> None:
        self._select = select
        self._scan = scan
        self._terms = terms_by_position(select.outputs, labels)
        self._optional = {position: term for position, term in self._terms.items() if term.scan.sides}
        self._sources: dict[tuple[Term, frozenset[int]], _Source] = {}
        self.shown = [(position, term) for position, term in self._terms.items() if term.scan is scan]

    def present_sides(self, cells: Cells) -> frozenset[int]:
        """Return the optional parts of the query that this row has a value from."""
        terms = (term for position, term in self._optional.items() if _has_value(cells[position], term.view))
        return frozenset(side for term in terms for side in term.scan.sides)

    def key_in(self, cells: Cells, columns: Sequence[str], present: frozenset[int]) -> list[str] | None:
        """Return the values that these columns have if the scan has a row, or None if one is unknown."""
        texts = []
        for column in columns:
            text = self._text(Term(self._scan, column), cells, present | self._scan.sides)
            if text is None:
                return None
            texts.append(text)
        return texts

    def stated(self, present: frozenset[int]) -> Iterator[tuple[Term, tuple[Constant, ...]]]:
        """Yield the scan's terms that a condition limits to some constants."""
        for fact in self._select.facts:
            if fact.term.scan is self._scan and fact.constants and fact.sides <= present:
                yield fact.term, fact.constants

    def meets(self, selection: Select, cells: Cells, present: frozenset[int]) -> bool:
        """Whether the row certainly meets all conditions of another query, which uses each of its tables once."""
        scans = {}
        for theirs in selection.scans:
            same = (
                [self._scan]
                if theirs.is_target
                else [each for each in self._select.scans if each.table == theirs.table]
            )
            if len(same) != 1 or not same[0].sides <= present:
                return False
            scans[theirs] = same[0]
        for fact in selection.facts:
            if fact.term.scan not in scans or (fact.other and fact.other.scan not in scans):
                return False
            term = _compared(fact.term._replace(scan=scans[fact.term.scan]))
            if fact.other:
                is_met = (
                    _compared(fact.other._replace(scan=scans[fact.other.scan])) in self._source(term, present).equal
                )
            else:
                is_met = self._text(term, cells, present) in {each.text for each in fact.constants} - {None}
            if not is_met:
                return False
        return True

    def _text(self, term: Term, cells: Cells, present: frozenset[int]) -> str | None:
        source = self._source(term, present)
        positions = source.positions if cells else ()
        return next(
            (cells[each] for each in positions if _has_value(cells[each], self._terms[each].view)), source.constant
        )

    def _source(self, own: Term, present: frozenset[int]) -> _Source:
        source = self._sources.get((own, present))
        if source is not None:
            return source
        facts = [each for each in self._select.facts if each.sides <= present]
        pairs = [{_compared(each.term), _compared(each.other)} for each in facts if each.other]
        equal = {own}
        while linked := [pair for pair in pairs if pair & equal and not pair <= equal]:
            equal.update(*linked)
        positions = [position for position, term in self._terms.items() if _compared(term) in equal]
        # Another table may spell the value in another case, so the scan's own column comes first.
        positions.sort(key=lambda position: _compared(self._terms[position]) != own)
        fixed = (each for each in facts if len(each.constants) == 1 and _compared(each.term) in equal)
        source = _Source(positions, next((each.constants[0].text for each in fixed), None), equal)
        self._sources[own, present] = source
        return source


def _compared(term: Term) -> Term:
    return term._replace(view=replace(term.view, fallback=None, is_converted=False))


def _has_value(cell: str | None, view: View) -> bool:
    return cell is not None and not may_be_fallback(cell, view)
