"""Divides a write's saved rows into histories, each of which can be undone by itself.

A history has everything that the write did to one row, in all its statements. Rows that passed a key on to each other,
as after `id = id + 1`, share one.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field

from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Row, RowChange, RowId, pick
from adapters.database.rows.source import StoredRows
from adapters.database.undo.saved_rows import Saved

Place = tuple[str, RowId]
"""A table's `root`, and a key in it."""


def place_of(table: Table, row: Row) -> Place:
    """Return where a version of a row is."""
    return table.root, pick(row, table.key)


@dataclass(eq=False)
class History:
    """`steps` has the changes by the index of their statement. `numbers` and `left` are as in `Saved`."""

    steps: defaultdict[int, list[RowChange]] = field(default_factory=lambda: defaultdict(list))
    numbers: list[int] = field(default_factory=list)
    left: list[RowChange] = field(default_factory=list)

    @property
    def changes(self) -> list[RowChange]:
        """The changes in the order in which they were made."""
        return [change for step in self.steps.values() for change in step]

    @property
    def places(self) -> set[Place]:
        """The keys that its rows have had."""
        return {place for change in self.changes for place in _places(change)}

    def rewind(self, rows: dict[Place, Row]) -> Iterator[RowChange]:
        """Take `rows` from after the write to before it, and yield each change with all the values known of its row."""
        for step in reversed(self.steps.values()):
            later = [rows.pop(place_of(each.table, each.after), {}) if each.after else {} for each in step]
            for change, known in zip(step, later, strict=True):
                after = change.after and {**known, **change.after}
                before = change.before and {**known, **change.before}
                if before:
                    rows[place_of(change.table, before)] = before
                yield change.with_rows(before, after)

    def has_earlier_values(self, stored: StoredRows, bookkeeping: Mapping[str, Collection[str]]) -> bool:
        """Whether its rows are no longer as the write left them, because they are as they were before it."""
        earlier: dict[Place, Row] = {}
        for _ in self.rewind(earlier):
            pass
        is_as_left = True
        for left in self.left:
            row = _stored_row(stored, left)
            ignored = _maintained_columns(left) | set(bookkeeping.get(left.table.root, ()))
            if not _agrees(row, earlier.get(place_of(left.table, left.row)), ignored):
                return False
            is_as_left &= _agrees(row, left.after, ignored)
        return not is_as_left


def _places(change: RowChange) -> list[Place]:
    return [place_of(change.table, row) for row in (change.before, change.after) if row]


def _stored_row(stored: StoredRows, left: RowChange) -> Row | None:
    """Under a collation such as NOCASE, a key also finds a row that spells it differently."""
    key = pick(left.row, left.table.key)
    row = stored[left.table].get(key)
    return row if row is not None and pick(row, left.table.key) == key else None


def _maintained_columns(left: RowChange) -> set[str]:
    table = left.table
    stamps = {*table.automatic_stamps, *table.stamped(table.triggers)}
    if left.action == "update":
        stamps -= set(left.written)
    return stamps | {name for name, column in table.columns.items() if column.is_generated}


def _agrees(row: Row | None, saved: Row | None, ignored: Collection[str]) -> bool:
    if row is None or saved is None:
        return row is saved
    return all(row[name] == value for name, value in saved.items() if name not in ignored)


def is_as_left(saved: Saved, stored: StoredRows) -> bool:
    """Whether nothing at all has happened to the saved rows. It is much faster than listing their histories."""
    return all(_agrees(_stored_row(stored, left), left.after, ()) for left in saved.left)


def histories_of(saved: Saved) -> list[History]:
    """Return the histories, in the order of their first changes."""
    merged: dict[Place, Place] = {}

    def representative(place: Place) -> Place:
        while (parent := merged.get(place, place)) != place:
            merged[place] = merged.get(parent, parent)
            place = merged[place]
        return place

    for step in saved.steps:
        for places in map(_places, step):
            merged[representative(places[-1])] = representative(places[0])
    found: defaultdict[Place, History] = defaultdict(History)
    for index, (step, numbers) in enumerate(zip(saved.steps, saved.numbers, strict=True)):
        for change, number in zip(step, numbers, strict=True):
            history = found[representative(place_of(change.table, change.row))]
            history.steps[index].append(change)
            history.numbers.append(number)
    for left in saved.left:
        if own := found.get(representative(place_of(left.table, left.row))):
            own.left.append(left)
    return list(found.values())
