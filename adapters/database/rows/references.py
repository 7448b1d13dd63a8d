"""Finds the foreign keys that can block a DELETE although its cascades remove the referring rows too.

The outcome depends on whether the database checks such a key before or after it reaches those rows.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass

from adapters.database.rows.cascades import BLOCKING
from adapters.database.rows.catalog import ForeignKey, Table
from adapters.database.rows.changes import RowChange, by_table, known, pick
from adapters.database.rows.source import RowSource


@dataclass(frozen=True)
class Conflict:
    """A blocking key between two tables from which one statement deletes."""

    key: ForeignKey
    parent: Table
    child: Table

    def explained(self, *, is_certain: bool) -> str:
        """Return the cause and the way forward."""
        child = self.child.label
        return (
            f"Rows of {child} refer to rows of {self.parent.label} through "  # noqa: S608 (a message)
            f"({', '.join(self.key.columns)}), which has no cascade. The database "
            f"{'checks' if is_certain else 'may check'} that key before it removes them, and then rejects the DELETE. "
            f"Delete from {child} first, or change those rows, in an earlier statement."
        )


class References:
    """The references among the rows that one DELETE removes or changes. A row is its position in `changes`."""

    def __init__(self, changes: Sequence[RowChange]) -> None:
        self.changes = changes
        self._referring: defaultdict[tuple[ForeignKey, tuple[str, ...]], list[int]] = defaultdict(list)

    @classmethod
    async def among(cls, source: RowSource, changes: Sequence[RowChange]) -> References:
        """Index these changes. Values are compared exactly, so a reference through a collation is missed."""
        found = cls(changes)
        keys: defaultdict[str, set[ForeignKey]] = defaultdict(set)
        referring = [key for table in by_table(changes) for key in table.referenced_by]
        children = await source.tables(key.child for key in referring)
        for key in referring:
            keys[children[key.child].root].add(key)
        for row, change in enumerate(changes):
            for key in keys[change.table.root]:
                if values := known(map((change.before or {}).get, key.columns)):
                    found._referring[key, values].append(row)
        return found

    @property
    def own_rows(self) -> list[int]:
        """The rows that the statement itself matches."""
        return [row for row, change in enumerate(self.changes) if not change.cause]

    def children(self, row: int, key: ForeignKey) -> Sequence[int]:
        """Return the rows that refer to a row through a key."""
        before = self.changes[row].before or {}
        values = known(pick(before, key.parent_columns)) if before.keys() >= set(key.parent_columns) else None
        return self._referring.get((key, values), ()) if values else ()

    def conflict(self, key: ForeignKey, parent: int, child: int) -> Conflict:
        """Return the conflict between two rows."""
        return Conflict(key, self.changes[parent].table, self.changes[child].table)

    def blocking(self) -> Iterator[tuple[ForeignKey, int, int]]:
        """Yield each key that is checked at once, with a deleted row and a row that refers to it."""
        for row, change in enumerate(self.changes):
            for key in filter(blocks_at_once, change.table.referenced_by if change.after is None else ()):
                yield from ((key, row, child) for child in self.children(row, key))


def blocks_at_once(key: ForeignKey) -> bool:
    """Return whether a key rejects the deletion of a parent, and does not wait for the commit to do so."""
    return key.on_delete == "restrict" or (key.on_delete in BLOCKING and not key.is_deferred)


def possible_conflicts(tables: Iterable[Table]) -> list[Conflict]:
    """Return the conflicts that a deletion from all these tables can have, whatever its rows are."""
    named = {(table.schema, table.name): table for table in tables}
    return [
        Conflict(key, parent, named[key.child])
        for parent in named.values()
        for key in parent.referenced_by
        if blocks_at_once(key) and key.child in named
    ]


def overlaps(first: Collection[str], second: Collection[str]) -> bool:
    """Return whether two keys have a column in common."""
    return not set(first).isdisjoint(second)
