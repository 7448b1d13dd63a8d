"""The saved rows that are not back yet: those that no undo has reached, and those that one has left."""

import base64
import zlib
from collections import Counter
from collections.abc import Sequence

from adapters.database.batches.chunks import Chunk
from adapters.database.batches.ledger import Position, read_chunk
from adapters.database.markers import Marker
from adapters.database.preview.reversibility import REVERSE
from adapters.database.preview.undo_triggers import Event
from adapters.database.rows.cascades import paths
from adapters.database.rows.source import RowSource
from adapters.database.sets.columns import values_at
from adapters.database.sets.row_set import RowSet, of_families
from adapters.database.undo.migrations import Migration


def pending_chunks(position: Position) -> list[int]:
    """Return the numbers of the chunks that have such rows, in the order of an undo."""
    return sorted({*range(1, position.chunks + 1), *map(int, position.left)}, reverse=True)


class PendingRows:
    """Those of one chunk.

    Attributes:
        families: The numbers of their families, in the order of an undo.
        migration: What has happened to their columns since they were saved.
    """

    def __init__(
        self, position: Position, number: int, chunk: Chunk, migration: Migration, sets: Sequence[RowSet]
    ) -> None:
        self.number = number
        self.migration = migration
        self._position = position
        self._size = chunk.size
        self._events = [group.event for group in chunk.groups]
        self._left = _unpacked(position.left.get(str(number)))
        unreached = self._size if number <= position.chunks else 0
        if number == position.chunks:
            unreached -= position.undone
        self._sets = sets
        self.families: Sequence[int] = range(unreached - 1, -1, -1)
        if self._left:
            self._sets = [self._not_restored(rows, unreached) for rows in sets]
            self.families = sorted({family for rows in self._sets for family in rows.families}, reverse=True)

    @classmethod
    async def load(cls, source: RowSource, marker: Marker, position: Position, number: int) -> PendingRows:
        """Read a chunk of the write that has this marker. Raises Rejected if it cannot be restored any more."""
        chunk = await read_chunk(marker, number)
        migration = await chunk.migration(source)
        return cls(position, number, chunk, migration, await chunk.row_sets(source, migration))

    def _not_restored(self, rows: RowSet, unreached: int) -> RowSet:
        pairs = enumerate(zip(rows.families, rows.numbers, strict=True))
        return rows.at([row for row, (family, number) in pairs if family < unreached or number in self._left])

    def rows(self, families: Sequence[int]) -> list[RowSet]:
        """Return these families' rows, with today's column names."""
        return of_families(self._sets, families)

    async def undo_events(self, source: RowSource) -> list[Event]:
        """Return the writes of the whole undo. Other chunks can have rows of cascades that this one lacks."""
        saved = self._position.saved
        own = self._sets[0]
        pairs = zip(self._events, self._sets, strict=True)
        events = [(rows.table, rows.action, rows.written) for name, rows in pairs if name in saved]
        if own.action == "delete":
            chains, _ = await paths(source, own.table, own.action, ())
            links = (link for *_, link in chains if f"{link.action} {link.child.label}" in saved)
            events += [(link.child, link.action, link.written) for link in links]
        return [(table, REVERSE[action], written) for table, action, written in dict.fromkeys(events)]

    def settle(self, families: Sequence[int], left: set[int]) -> int:
        """Record in the position that these families are back, except for the rows in `left`. Count all their rows."""
        position = self._position
        restored = Counter[str]()
        for event, rows in zip(self._events, self._sets, strict=True):
            numbers = values_at(rows.numbers, rows.positions_in(families))
            if left:
                numbers = [number for number in numbers if number not in left]
            restored[event] += len(numbers)
            if self._left:
                self._left.difference_update(numbers)
        position.saved = dict(Counter(position.saved) - restored)
        self._left |= left
        position.left.pop(str(self.number), None)
        if self._left:
            position.left[str(self.number)] = _packed(self._left)
        if self.number == position.chunks:
            position.undone = max(position.undone, self._size - families[-1])
            if position.undone == self._size:
                position.chunks -= 1
                position.undone = 0
        return restored.total() + len(left)


def _packed(rows: set[int]) -> str:
    """Every batch stores the position again, so a million rows that are left must take little space in it."""
    flags = bytes(row in rows for row in range(max(rows) + 1))
    return base64.b64encode(zlib.compress(flags)).decode()


def _unpacked(text: str | None) -> set[int]:
    flags = zlib.decompress(base64.b64decode(text)) if text else b""
    return {row for row, is_set in enumerate(flags) if is_set}
