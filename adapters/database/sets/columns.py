"""Operations on rows that are held as one list of stored values for each column."""

from collections.abc import Hashable, Iterable, Mapping, Sequence
from itertools import compress, count
from operator import ne
from typing import Any

from adapters.database.rows.catalog import ForeignKey
from adapters.database.rows.changes import Row

Columns = Mapping[str, Sequence[Any]]


def row_count(columns: Columns) -> int:
    """Return the number of rows."""
    return len(next(iter(columns.values()), ()))


def char_count(columns: Iterable[Sequence[Any]]) -> int:
    """Return the total length of the values."""
    return sum(len("".join(filter(None, column))) for column in columns)


def is_uniform(values: Sequence[Any]) -> bool:
    """Whether there are values, and all are equal."""
    return bool(values) and values[0] == values[-1] and values.count(values[0]) == len(values)


def only(columns: Columns, names: Iterable[str]) -> dict[str, Sequence[Any]]:
    """Return some of the columns."""
    return {name: columns[name] for name in names}


def take(columns: Columns, positions: Sequence[int]) -> dict[str, Sequence[Any]]:
    """Return the rows at these positions."""
    return {name: values_at(column, positions) for name, column in columns.items()}


def values_at(column: Sequence[Any], positions: Sequence[int]) -> Sequence[Any]:
    """Like `take` for one column."""
    if isinstance(positions, range):
        return column[positions.start : positions.stop : positions.step]
    return [column[position] for position in positions]


def positions_of(flags: Iterable[object]) -> list[int]:
    """Return the positions of the flags that are true."""
    return list(compress(count(), flags))


def differing(first: Columns, second: Columns, names: Iterable[str]) -> list[int]:
    """Return the positions of the rows that differ in one of these columns."""
    positions: set[int] = set()
    for name in names:
        if first[name] != second[name]:
            unequal = positions_of(map(ne, first[name], second[name]))
            if len(unequal) == len(first[name]):
                return unequal
            positions.update(unequal)
    return sorted(positions)


def identities(columns: Columns, names: Sequence[str]) -> Sequence[Hashable]:
    """Return one hashable value for each row. It is None if one of these columns is null, as that matches no row."""
    if len(names) == 1:
        return columns[names[0]]
    return [None if None in values else values for values in zip(*(columns[name] for name in names), strict=True)]


def as_rows(columns: Columns) -> list[Row]:
    """Return a mapping for each row."""
    return [dict(zip(columns, values, strict=True)) for values in zip(*columns.values(), strict=True)]


def references(parents: Columns, children: Columns, key: ForeignKey) -> list[tuple[int, int]]:
    """Return the positions of each parent and child that a key connects. Values are compared exactly."""
    if not (parents.keys() >= set(key.parent_columns) and children.keys() >= set(key.columns)):
        return []
    positions = dict(zip(identities(parents, key.parent_columns), count()))
    positions.pop(None, None)
    referred = enumerate(identities(children, key.columns))
    return [(positions[value], child) for child, value in referred if value in positions]


def generations(rows: Columns, keys: Iterable[ForeignKey]) -> list[list[int]] | None:
    """Divide one table's rows so that each refers only to earlier generations. Return None if they form a circle."""
    waiting = [0] * row_count(rows)
    children: dict[int, list[int]] = {}
    for key in keys:
        for parent, child in references(rows, rows, key):
            if parent != child:
                waiting[child] += 1
                children.setdefault(parent, []).append(child)
    ordered = []
    generation = [row for row, parents in enumerate(waiting) if not parents]
    while generation:
        ordered.append(generation)
        generation = []
        for parent in ordered[-1]:
            for child in children.get(parent, ()):
                waiting[child] -= 1
                if not waiting[child]:
                    generation.append(child)
    return None if any(waiting) else ordered
