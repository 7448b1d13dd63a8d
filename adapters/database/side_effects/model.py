"""The side effects of one transaction, by table."""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import RowChange, pick
from adapters.database.rows.source import RowSource
from adapters.database.tools import Action
from remit import Rejected

ROWS_MAX: Final = 1_000
"""If triggers change more rows of one table, Remit keeps only their counts."""
Counts = Counter[tuple[str, Action]]
"""Numbers of rows, by a table's `root` and the action."""


@dataclass(frozen=True)
class TableEffect:
    """Changes to one table.

    Attributes:
        rows: The known changes, from the start of the transaction to now. `written` has the columns that differ.
        is_complete: Whether `rows` has all of them.
        is_truncated: TRUNCATE has removed its rows, which the database does not count.
        may_have_more: Triggers can write to the table, and may have made changes that `counts` lacks.
    """

    table: Table
    counts: Counter[Action]
    rows: Sequence[RowChange] = ()
    is_complete: bool = False
    is_truncated: bool = False
    may_have_more: bool = False

    def changes(self, action: Action) -> list[RowChange]:
        """Return the known rows with this action."""
        return [change for change in self.rows if change.action == action]

    @property
    def has_unread_updates(self) -> bool:
        """Whether it counts more updates than it has rows for."""
        return self.counts["update"] > len(self.changes("update"))

    @property
    def lost_rows(self) -> int:
        """How many rows were deleted and not replaced by an equal row."""
        if not self.is_complete:
            return max(self.counts["delete"] - self.counts["insert"], int(self.is_truncated))
        deleted = self.changes("delete")
        if not deleted:
            return 0
        names = content_columns(deleted[0])
        gone = Counter(pick(change.row, names) for change in deleted)
        added = Counter(tuple(map(change.row.get, names)) for change in self.changes("insert"))
        return (gone - added).total()


def content_columns(change: RowChange) -> list[str]:
    """Return the columns in which two rows must agree for one to replace the other."""
    return [name for name in change.row if not _is_filled_in(change.table, name)]


def _is_filled_in(table: Table, name: str) -> bool:
    """Whether a column gets a new value each time that a row is inserted, such as a serial number or a time."""
    column = table.columns[name]
    is_time = column.base.startswith("timestamp") or column.default.upper() == "CURRENT_TIMESTAMP"
    return column.is_serial or column.is_generated or "(" in column.default or is_time


def excess(table: Table, counts: Counter[Action], expected: Counts) -> Counter[Action]:
    """Return the part of a table's counts that the statements and their cascades do not explain."""
    return +Counter({action: count - expected[table.root, action] for action, count in counts.items()})


def encode(effects: Iterable[TableEffect]) -> list[Any]:
    """Return the JSON that a marker keeps."""
    return [
        {
            "table": [each.table.schema, each.table.name],
            "counts": each.counts,
            "rows": [[change.before, change.after, change.written] for change in each.rows],
            "is_complete": each.is_complete,
            "may_have_more": each.may_have_more,
        }
        for each in effects
    ]


async def decode(source: RowSource, document: Iterable[Any]) -> list[TableEffect]:
    """Read the result of `encode`. A dropped table is omitted, and an altered one keeps only its counts."""
    effects = []
    for each in document:
        try:
            table = await source.table(tuple(each["table"]))
        except Rejected:
            continue
        counted = TableEffect(table, Counter(each["counts"]), may_have_more=each.get("may_have_more", False))
        versions = [row for before, after, _ in each["rows"] for row in (before, after) if row]
        if not all(table.key and set(table.key) <= row.keys() <= table.columns.keys() for row in versions):
            effects.append(counted)
            continue
        rows = [
            RowChange(table, pick(before or after, table.key), before, after, tuple(written))
            for before, after, written in each["rows"]
        ]
        effects.append(replace(counted, rows=rows, is_complete=each["is_complete"]))
    return effects
