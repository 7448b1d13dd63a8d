"""Finds a new reference that leads into another parent, such as an attendee who gets the ticket of another event.

Two references of a row can lead to the same table. They are expected to agree only if they do in the table's other
rows, because a customer and a warehouse may well be in different countries.
"""

from collections.abc import Hashable, Iterator, Sequence
from itertools import combinations
from typing import Final, NamedTuple, Protocol

from adapters.database.rows.catalog import ForeignKey, Table
from adapters.database.rows.changes import Row, RowChange, known

_AGREEING_ROWS_MIN: Final = 3
_EXAMINED_MAX: Final = 200
Path = tuple[ForeignKey, ...]


class Parents(Protocol):
    """The rows that have been read. See `Relatives`."""

    def keys(self, table: Table) -> Sequence[ForeignKey]:
        """Return a table's references."""

    def parent(self, key: ForeignKey, row: Row) -> tuple[Table, Row] | None:
        """Return the row that a key refers to."""

    def row(self, change: RowChange) -> Row:
        """Return the whole row of a change."""


class Crossing(NamedTuple):
    """Two ways from a row to one table that end at different rows. The first has two steps."""

    first: Path
    second: Path

    def is_unusual(self, relatives: Parents, sample: Sequence[Row]) -> bool:
        """Whether both ways end at the same row for all of these other rows."""
        ends = [(_end(relatives, self.first, row), _end(relatives, self.second, row)) for row in sample]
        agreements = [first == second for first, second in ends if first and second]
        return len(agreements) >= _AGREEING_ROWS_MIN and all(agreements)


def crossings(relatives: Parents, changes: Sequence[RowChange]) -> list[Crossing]:
    """Return those that the changes to one table would leave, in which a written reference has a part."""
    found: dict[Crossing, None] = {}
    for change in changes[:_EXAMINED_MAX]:
        written = [key for key in relatives.keys(change.table) if not set(key.columns).isdisjoint(change.written)]
        if change.after is None or not written:
            continue
        row = {**relatives.row(change), **change.after}
        paths = sorted(_paths(relatives, change, row), key=lambda path: (-len(path), path[0] not in written))
        for first, second in combinations(paths, 2):
            is_compared = len(first) > 1 and first[0] != second[0] and _target(first) == _target(second)
            if is_compared and (first[0] in written or second[0] in written):
                ends = {_end(relatives, first, row), _end(relatives, second, row)}
                if None not in ends and len(ends) > 1:
                    found[Crossing(first, second)] = None
    return list(found)


def _paths(relatives: Parents, change: RowChange, row: Row) -> Iterator[Path]:
    for key in relatives.keys(change.table):
        yield (key,)
        if parent := relatives.parent(key, row):
            yield from ((key, further) for further in relatives.keys(parent[0]))


def _target(path: Path) -> Hashable:
    return path[-1].parent, path[-1].parent_columns


def _end(relatives: Parents, path: Path, row: Row) -> tuple[str, ...] | None:
    if len(path) > 1:
        parent = relatives.parent(path[0], row)
        row = parent[1] if parent else {}
    return known(map(row.get, path[-1].columns))
