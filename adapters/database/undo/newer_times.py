"""Lets an undo go ahead after bookkeeping timestamps have moved on, without setting them back."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace

from adapters.database.preview.bookkeeping import bookkeeping_columns
from adapters.database.rows.changes import Row, RowChange, RowId, by_table
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.display import joined
from adapters.database.rows.timestamps import is_newer, records_activity
from adapters.database.statement.clauses import Statement


def movable_columns(dialect: Dialect, steps: Iterable[tuple[Statement, Sequence[RowChange]]]) -> dict[str, list[str]]:
    """Return by table the columns that are bookkeeping for every statement of a write that has changed the table."""
    found: dict[str, list[str]] = {}
    for statement, step in steps:
        for table, changes in by_table(step).items():
            updates = [change for change in changes if change.action == "update"]
            names = [name for name in bookkeeping_columns(dialect, statement, table) if not _is_flag(name, updates)]
            if any(change.alters(table.visible_key) for change in updates):  # `NewerTimes` knows a row by one key
                names = []
            found[table.root] = [name for name in found.get(table.root, names) if name in names]
    return {root: names for root, names in found.items() if names}


def _is_flag(name: str, updates: Sequence[RowChange]) -> bool:
    """A first value can mark a row as closed or deleted, so an undo that kept any time there would undo nothing."""
    filled = (change for change in updates if name in change.written and (change.before or {})[name] is None)
    return any(not records_activity(change.table.columns[name]) for change in filled)


class NewerTimes:
    """The newer times that one undo finds. `movable` is what `movable_columns` returned for its write."""

    def __init__(self, dialect: Dialect, movable: Mapping[str, Collection[str]]) -> None:
        self._dialect = dialect
        self._movable = movable
        self._kept: defaultdict[tuple[str, RowId], set[str]] = defaultdict(set)
        self._kept_labels: set[str] = set()

    def other_edits(self, left: RowChange, row: Row, edited: Sequence[str]) -> list[str]:
        """Record the edited columns that only have a newer time than the write left, and return the others."""
        table = left.table
        movable = (name for name in edited if name in self._columns(left))
        newer = {name for name in movable if is_newer(self._dialect, table.columns[name], left.row[name], row[name])}
        for name in newer:
            self._kept[table.root, left.id].add(name)
            self._kept_labels.add(f"{table.label}.{name}")
        return [name for name in edited if name not in newer]

    def keeping(self, changes: Iterable[RowChange]) -> list[RowChange]:
        """Return the undo's changes with the newer times. Assigning them keeps MySQL's ON UPDATE from moving them."""
        remaining = []
        for change in changes:
            names = self._kept.get((change.table.root, change.id))
            if not (names and change.before and change.after):
                remaining.append(change)
                continue
            kept = replace(change, after={**change.after, **{name: change.before[name] for name in names}})
            if kept.alters(kept.written):
                remaining.append(kept)
        return remaining

    @property
    def notice(self) -> str:
        """A sentence for the undo's page and its result. It has no values."""
        if names := joined(sorted(self._kept_labels)):
            return f"The undo does not set back the newer times in {names}, which came after the command."
        return ""

    def _columns(self, left: RowChange) -> Collection[str]:
        if left.before is None:  # the undo would delete this row, and new activity stops a deletion
            return ()
        return self._movable.get(left.table.root, ())
