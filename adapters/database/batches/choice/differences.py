"""Finds the few numbers by which a large set differs from an earlier one, of which only a small table was kept.

This is an invertible Bloom lookup table. Each number is added to one cell in each part of the table. After the earlier
table is subtracted, a cell that holds a single number gives it away, and removing that number frees other cells.
"""

import base64
import struct
from collections.abc import Iterator
from typing import Final

_SEEDS: Final = (0x9E3779B97F4A7C15, 0xC2B2AE3D27D4EB4F, 0x165667B19E3779F9, 0xD6E8FEB86659FD93)
"""One for each part. With three parts, a small table would fail too often."""
_CELLS_PER_PART_MIN: Final = 128
_FIELD_BITS: Final = 32
_FIELD_MASK: Final = 2**_FIELD_BITS - 1
_CELL_MASK: Final = 2**64 - 1


class DifferenceTable:
    """Numbers have 32 bits. A cell holds their sum in its lower half, and that of a second hash in its upper half."""

    def __init__(self, cells: list[int]) -> None:
        self._cells = cells
        self._part = len(cells) // len(_SEEDS)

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
        data = struct.pack(f"<{len(self._cells)}Q", *(cell & _CELL_MASK for cell in self._cells))
        return base64.b64encode(data).decode()

    def add(self, number: int, times: int = 1) -> None:
        """Add a number, or with -1 subtract it."""
        entry = _entry(number) * times
        for index in self._indexes(number):
            self._cells[index] += entry

    def missing_numbers(self) -> list[int] | None:
        """Empty the table, and return the numbers that were subtracted but never added. None if there are too many."""
        missing = []
        pending = list(range(len(self._cells)))
        for _ in range(len(self._cells) * (len(_SEEDS) + 1)):
            if not pending:
                break
            found = self._single_number(pending.pop())
            if found is None:
                continue
            number, times = found
            self.add(number, -times)
            pending += self._indexes(number)
            if times < 0:
                missing.append(number)
        return None if any(cell & _CELL_MASK for cell in self._cells) else missing

    def _single_number(self, index: int) -> tuple[int, int] | None:
        for times in (1, -1):
            cell = self._cells[index] * times & _CELL_MASK
            number = cell & _FIELD_MASK
            if cell and cell == _entry(number) and index in self._indexes(number):
                return number, times
        return None

    def _indexes(self, number: int) -> Iterator[int]:
        mixed = _mixed(number)
        for part, seed in enumerate(_SEEDS):
            yield part * self._part + ((mixed * seed & _CELL_MASK) >> _FIELD_BITS) % self._part


def _mixed(number: int) -> int:
    """The checksums of similar rows are related, so they cannot choose cells themselves."""
    mixed = (number + 1) * _SEEDS[0] & _CELL_MASK
    mixed = (mixed ^ mixed >> 29) * _SEEDS[1] & _CELL_MASK
    return mixed ^ mixed >> _FIELD_BITS


def _entry(number: int) -> int:
    return (_mixed(number) >> _FIELD_BITS << _FIELD_BITS) | number
