"""Finds out why a batch of a DELETE has left some of its chosen rows, from the checksums of their columns."""

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field

from adapters.database.batches.choice.checksums import Member

_Rows = list[list[str]]


@dataclass
class Skipped:
    """The chosen rows of one batch that still exist after it.

    Attributes:
        unmatched: How many are as they were, and so have stayed for the statement's conditions.
        edited: The columns that have changed, as `table.column`.
        gained: The labels of the tables with new rows that refer to them.
        positions: Where they are among the batch's chosen rows.
    """

    remaining: int = 0
    unmatched: int = 0
    edited: set[str] = field(default_factory=set)
    gained: set[str] = field(default_factory=set)
    positions: set[int] = field(default_factory=set)

    def compare(self, members: Sequence[Member], chosen: str, current: str) -> None:
        """Add the differences between two values of one family's `remit_columns`. Release 0.8.0 stored no `chosen`."""
        earlier = _by_member(chosen)
        for number, now in _by_member(current).items():
            member = members[number]
            width = len(member.watched["columns"])
            for index, name in enumerate(member.added, start=width):
                if any(row[index : index + 1] == ["1"] for row in now):
                    self.edited.add(f"{member.table.label}.{name}")
            if chosen:
                self._compare_rows(member, earlier[number], now)

    def _compare_rows(self, member: Member, then: _Rows, now: _Rows) -> None:
        """The rows of a table are not paired, so a column has changed if it has a value that it did not have."""
        table = member.table
        names = enumerate(member.watched["columns"])
        changed = {name for index, name in names if _values(now, index) - _values(then, index)}
        if len(now) > len(then) or not changed.isdisjoint(table.key):
            self.gained.add(table.label)
        else:
            self.edited.update(f"{table.label}.{name}" for name in changed)


def _by_member(listed: str) -> defaultdict[int, _Rows]:
    """Parse a text such as `0 3012 77,1 9 4011 850`, in which each row starts with the number of its member."""
    found: defaultdict[int, _Rows] = defaultdict(list)
    for row in filter(None, listed.split(",")):
        number, *checksums = row.split()
        found[int(number)].append(checksums)
    return found


def _values(rows: _Rows, index: int) -> Counter[str]:
    return Counter(value for row in rows for value in row[index : index + 1])
