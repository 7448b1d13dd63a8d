"""Decides which of a table's columns are the ones that a write saved.

PostgreSQL numbers its columns, so the answer is exact. Elsewhere, a rename looks like a drop and an addition, and Remit
goes by the values in other rows, and then by position and type. It reports what it has only assumed.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field

from adapters.database.rows.catalog import Table
from adapters.database.undo.layouts import WITHHELD, Layout


@dataclass
class Matching:
    """Saved columns, by their names at the time.

    Attributes:
        names: The name that each has now. A dropped column is omitted.
        assumed: Those for which that is likely but not known.
        is_exact: Whether the omitted ones are known not to have been renamed.
    """

    names: dict[str, str]
    assumed: set[str] = field(default_factory=set)
    is_exact: bool = False


def is_same_table(old: Layout, new: Layout) -> bool:
    """Whether the numbers can be compared. A restore from a dump renumbers the columns, and may reuse a table's ID."""
    if not old.identity or old.identity != new.identity:
        return False
    added = set(new.numbers.values()) - set(old.numbers.values())
    return all(number > max(old.numbers.values()) for number in added)


def match_columns(table: Table, old: Layout, new: Layout) -> Matching:
    """Match the columns of `old` with those that the table has now."""
    if not is_same_table(old, new):
        return _Comparison(table, old, new).matching()
    names = {number: name for name, number in new.numbers.items()}
    kept = {name: names[number] for name, number in old.numbers.items() if number in names}
    return Matching(kept, is_exact=True)


@dataclass(frozen=True)
class _Comparison:
    table: Table
    old: Layout
    new: Layout

    def matching(self) -> Matching:
        kept = [name for name in self.old.types if name in self.new.types and not self._was_replaced(name)]
        found = Matching({name: name for name in kept}, set(filter(self._may_be_replaced, kept)))
        added = _gaps(self.new.types, kept)
        for anchor, missing in _gaps(self.old.types, kept).items():
            self._match_gap(found, missing, added[anchor], is_last=not kept or anchor == kept[-1])
        return found

    def _match_gap(self, found: Matching, missing: list[str], added: list[str], *, is_last: bool) -> None:
        """Match the columns that have left a place between two others with those that are there now."""
        is_aligned = len(missing) == len(added) or (is_last and len(added) > len(missing))
        aligned = dict(zip(missing, added, strict=False)) if is_aligned else {}
        for name in missing:
            free = [each for each in self.new.types if each not in found.names.values()]
            holding = [each for each in free if self._holds(name, each) and (each in added or self._varies(each))]
            if len(holding) > 1 or any(self._has_rival(name, each, missing) for each in holding):
                holding = [each for each in holding if each == aligned.get(name)]
            if holding:
                found.names[name] = holding[0]
                if not self._varies(holding[0]):
                    found.assumed.add(name)
        for name, other in aligned.items():
            is_free = name not in found.names and other not in found.names.values()
            if is_free and name != other and self._could_be(name, other, is_last=is_last):
                found.names[name] = other
                found.assumed.add(name)

    def _has_rival(self, name: str, other: str, missing: list[str]) -> bool:
        """Two columns with equal values in the sample, such as two timestamps, could each have become `other`."""
        return any(self._agreement(each, other) >= self._agreement(name, other) for each in missing if each != name)

    def _could_be(self, name: str, other: str, *, is_last: bool) -> bool:
        """A guess must not put the values of a left-out column where agents can read them."""
        if name in self.old.hidden and other not in self.new.hidden:
            return False
        if self.old.types[name]:
            return self.old.types[name] == self.new.types[other] and not self._differs(name, other)
        return not (is_last and self._is_blank(other)) or self._has_dropped_nothing()

    def _has_dropped_nothing(self) -> bool:
        numbers = self.new.numbers.values()
        return bool(numbers) and max(numbers) == len(numbers)

    def _was_replaced(self, name: str) -> bool:
        """An UPDATE can empty a column too, so its position or its type must also have changed."""
        if not self.old.types[name]:
            return self._has_moved(name) and self._is_blank(name)
        if not self._differs(name, name):
            return False
        position = list(self.old.types).index(name)
        if any(self._holds(name, other) for other in list(self.new.types)[position : position + 1]):
            return True
        return self._is_blank(name) and (self._has_moved(name) or self.old.types[name] != self.new.types[name])

    def _may_be_replaced(self, name: str) -> bool:
        if self._has_moved(name):
            return not self._holds(name, name)
        return self._differs(name, name) and self._is_blank(name)

    def _has_moved(self, name: str) -> bool:
        """Whether a column that followed it now comes before it."""
        old, new = list(self.old.types), list(self.new.types)
        return not set(old[old.index(name) + 1 :]).isdisjoint(new[: new.index(name)])

    def _agreement(self, name: str, other: str) -> int:
        """Return in how many more of the sampled rows `other` has the value that `name` had than another one."""
        rows = self.old.sample.keys() & self.new.sample.keys()
        pairs = [(self.old.sample[row].get(name), self.new.sample[row].get(other)) for row in rows]
        telling = (pair for pair in pairs if any(pair) and not (all(pair) and WITHHELD in pair))
        return sum(1 if before == now else -1 for before, now in telling)

    def _holds(self, name: str, other: str) -> bool:
        return self._agreement(name, other) > 0

    def _differs(self, name: str, other: str) -> bool:
        return self._agreement(name, other) < 0

    def _values(self, name: str) -> set[str | None]:
        return {row.get(name) for row in self.new.sample.values()}

    def _varies(self, name: str) -> bool:
        return len(self._values(name)) > 1

    def _is_blank(self, name: str) -> bool:
        """Whether it looks like a new column, with no value or one default in all sampled rows."""
        values = self._values(name)
        return (
            len(values) == 1 and WITHHELD not in values and (None in values or bool(self.table.columns[name].default))
        )


def _gaps(names: Iterable[str], kept: Collection[str]) -> defaultdict[str, list[str]]:
    """Return the other columns by the kept one that precedes them."""
    gaps = defaultdict(list)
    anchor = ""
    for name in names:
        if name in kept:
            anchor = name
        else:
            gaps[anchor].append(name)
    return gaps
