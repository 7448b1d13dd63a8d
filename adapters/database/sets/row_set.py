"""Rows of one table that a batch has changed in the same way."""

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace

from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import RowChange, pick
from adapters.database.sets.columns import Columns, as_rows, only, positions_of, take, values_at
from adapters.database.tools import Action


@dataclass(frozen=True)
class RowSet:
    """The rows' old and new values.

    Attributes:
        before: Whole rows if they were deleted, the key and the changed columns if updated, and empty if inserted.
        after: Whole rows if they were inserted, the changed columns if updated, and empty if deleted.
        families: The number of each row's family.
        cause: The table whose foreign key changed them. Empty for the statement's own rows.
        numbers: In an undo, the number of each row in its chunk.
        rowids: Where SQLite stored deleted rows, if no column says so.
    """

    table: Table
    before: Columns
    after: Columns
    families: Sequence[int]
    written: tuple[str, ...] = ()
    cause: str = ""
    numbers: Sequence[int] = ()
    rowids: Sequence[int] = ()

    def __len__(self) -> int:
        return len(self.families)

    @property
    def action(self) -> Action:
        """What the batch did to them."""
        if not self.before:
            return "insert"
        return "update" if self.after else "delete"

    @property
    def values(self) -> Columns:
        """The rows as the batch left them, or as they were if it deleted them."""
        return {**self.before, **self.after}

    @property
    def keys(self) -> Columns:
        """The key columns of `values`."""
        return only(self.values, self.table.key)

    def at(self, positions: Sequence[int]) -> RowSet:
        """Return the rows at these ascending positions."""
        if len(positions) == len(self):
            return self
        return replace(
            self,
            before=take(self.before, positions),
            after=take(self.after, positions),
            families=values_at(self.families, positions),
            numbers=values_at(self.numbers, positions) if self.numbers else (),
            rowids=values_at(self.rowids, positions) if self.rowids else (),
        )

    def without(self, positions: Collection[int]) -> RowSet:
        """Return the other rows."""
        return self.at(sorted(set(range(len(self))).difference(positions))) if positions else self

    def positions_in(self, families: Collection[int]) -> Sequence[int]:
        """Return the positions of the rows of these families."""
        if isinstance(families, range) and isinstance(self.families, range) and abs(families.step) == 1:
            return _overlap(self.families, families)
        positions = positions_of(map(set(families).__contains__, self.families))
        if positions and positions[-1] - positions[0] + 1 == len(positions):
            return range(positions[0], positions[-1] + 1)
        return positions

    def changes(self, limit: int) -> list[RowChange]:
        """Return the first rows one by one."""
        first = self.at(range(min(limit, len(self))))
        old_rows = as_rows(first.before)
        changes = []
        for position, row in enumerate(as_rows(first.values)):
            before = old_rows[position] if old_rows else None
            after = row if self.after else None
            row_id = pick(before or row, self.table.key)
            changes.append(RowChange(self.table, row_id, before, after, self.written, self.cause))
        return changes


def of_families(sets: Iterable[RowSet], families: Collection[int]) -> list[RowSet]:
    """Return the rows of some families, without the sets that have none."""
    return [part for rows in sets if (part := rows.at(rows.positions_in(families)))]


def _overlap(numbers: range, consecutive: range) -> range:
    """Return the positions of the numbers that are among the consecutive ones, without visiting each."""
    if not consecutive:
        return range(0)
    ascending = numbers if numbers.step > 0 else numbers[::-1]
    start = bisect_left(ascending, min(consecutive[0], consecutive[-1]))
    stop = bisect_right(ascending, max(consecutive[0], consecutive[-1]))
    return range(start, stop) if numbers.step > 0 else range(len(numbers) - stop, len(numbers) - start)
