"""Finds the few numbers by which a large set differs from an earlier one, of which only a small table was kept.

This is an invertible Bloom lookup table. Each number is added to one cell in each part of the table. After the earlier
table is subtracted, a cell that holds a single number gives it away, and removing that number frees other cells.
"""

import base64
import struct
from collections.abc import Sequence
from typing import Final

_SEEDS: Final = (0x9E3779B97F4A7C15, 0xC2B2AE3D27D4EB4F, 0x165667B19E3779F9, 0xD6E8FEB86659FD93)
"""One for each part. With three parts, a small table would fail too often."""
_CELLS_PER_PART_MIN: Final = 128
_FIELD_BITS: Final = 32
_FIELD_MASK: Final = 2**_FIELD_BITS - 1
_CELL_MASK: Final = 2**64 - 1
_WAITING_MAX: Final = 2_000


class DifferenceTable:
    """Numbers have 32 bits. A cell holds their sum in its lower half, and that of a second hash in its upper half."""

    def __init__(self, cells: list[int]) -> None:
        self._cells = cells
        self._part = len(cells) // len(_SEEDS)
        self._waiting: dict[int, list[int]] = {1: [], -1: []}

    @classmethod
    def for_differences(cls, count: int) -> DifferenceTable:
        """Return an empty table that can list this many differences."""
        return cls([0] * (len(_SEEDS) * (_CELLS_PER_PART_MIN + count * 3 // 8)))

    @classmethod
    def unpack(cls, packed: str) -> DifferenceTable:
        """Reverse `pack`."""
        data = base64.b64decode(packed)
        return cls([cell for (cell,) in struct.iter_unpack("<Q", data)])

    def pack(self) -> str:
        """Return the table as a text."""
        self._enter_waiting()
        data = struct.pack(f"<{len(self._cells)}Q", *(cell & _CELL_MASK for cell in self._cells))
        return base64.b64encode(data).decode()

    def add(self, number: int, times: int = 1) -> None:
        """Add a number, or with -1 subtract it."""
        waiting = self._waiting[times]
        waiting.append(number)
        if len(waiting) == _WAITING_MAX:
            self._enter_waiting()

    def missing_numbers(self) -> list[int] | None:
        """Empty the table, and return the numbers that were subtracted but never added. None if there are too many."""
        self._enter_waiting()
        missing = []
        pending = list(range(len(self._cells)))
        for _ in range(len(self._cells) * (len(_SEEDS) + 1)):
            if not pending:
                break
            index = pending.pop()
            if found := self._single_number(index):
                number, times, indexes = found
                entry = self._cells[index]
                for each in indexes:
                    self._cells[each] -= entry
                pending += indexes
                if times < 0:
                    missing.append(number)
        return None if any(cell & _CELL_MASK for cell in self._cells) else missing

    def _single_number(self, index: int) -> tuple[int, int, list[int]] | None:
        """Return a cell's only number, how many times it was added, and all its cells."""
        for times in (1, -1):
            if cell := self._cells[index] * times & _CELL_MASK:
                entry, *slots = _hashes(cell & _FIELD_MASK)
                indexes = [part * self._part + slot % self._part for part, slot in enumerate(slots)]
                if cell == entry and index in indexes:
                    return cell & _FIELD_MASK, times, indexes
        return None

    def _enter_waiting(self) -> None:
        cells = self._cells
        size = self._part
        for times, numbers in self._waiting.items():
            entries, *parts = _hashes_of_all(numbers)
            entries = [entry * times for entry in entries]
            for start, slots in zip(range(0, len(cells), size), parts, strict=True):
                for slot, entry in zip(slots, entries, strict=True):
                    cells[start + slot % size] += entry
            numbers.clear()


def _hashes_of_all(numbers: Sequence[int]) -> list[Sequence[int]]:
    """Python's time goes into each operation, so this hashes one long integer with a lane of 128 bits per number."""
    lanes = struct.Struct("<" + "Q8x" * len(numbers))
    joined = int.from_bytes(lanes.pack(*numbers), "little")
    ones = int.from_bytes(lanes.pack(*[1] * len(numbers)), "little")
    return [lanes.unpack(each.to_bytes(lanes.size, "little")) for each in _hashes(joined, ones)]


def _hashes(number: int, ones: int = 1) -> list[int]:
    """Return a number's entry, followed by what chooses its cell in each part. `ones` has a 1 in each lane.

    The checksums of similar rows are related, so they cannot choose cells themselves.
    """
    cell_mask = _CELL_MASK * ones
    field_mask = _FIELD_MASK * ones
    mixed = (number + ones) * _SEEDS[0] & cell_mask
    mixed = ((mixed ^ mixed >> 29) & cell_mask) * _SEEDS[1] & cell_mask
    mixed = (mixed ^ mixed >> _FIELD_BITS) & cell_mask
    entry = (mixed & field_mask << _FIELD_BITS) | number
    return [entry, *(mixed * seed >> _FIELD_BITS & field_mask for seed in _SEEDS)]
