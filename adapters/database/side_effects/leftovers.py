"""Compares the side effects of an undo with those of its write, to find what is not as it was before the write."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from decimal import Decimal, InvalidOperation
from typing import Final

from adapters.database.connection.rounds import together
from adapters.database.preview.prediction import counted
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import CHANGED_SINCE, Row, RowChange, RowId, Value, by_table, pick
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.display import joined
from adapters.database.rows.source import RowSource
from adapters.database.rows.timestamps import carries_meaning
from adapters.database.side_effects.attribution import Attribution
from adapters.database.side_effects.model import TableEffect, content_columns
from adapters.database.side_effects.report import columns_of
from remit import Rejected

_TIMESTAMP: Final = re.compile(r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d")


@dataclass
class Leftovers:
    """What triggers have left different after a write and its undo.

    Attributes:
        rows: Rows from their values before the write to those now. `written` has the columns that differ.
        causes: The side effects that changed those columns.
        growth: How many more rows each table has.
        uncompared: Tables in which triggers changed rows that Remit could not read.
        uncounted: Tables of which Remit cannot tell whether triggers changed more rows.
    """

    rows: list[RowChange] = field(default_factory=list)
    causes: list[RowChange] = field(default_factory=list)
    growth: dict[str, int] = field(default_factory=dict)
    uncompared: list[str] = field(default_factory=list)
    uncounted: list[str] = field(default_factory=list)

    @property
    def notice(self) -> str:
        """Sentences for the person. They have no values."""
        parts = [
            f"{counted(len(rows))} of {table.label} with other values{columns_of(rows)}"
            for table, rows in by_table(self.rows).items()
        ]
        for label, count in self.growth.items():
            parts.append(
                f"{counted(count)} added to {label}" if count > 0 else f"{counted(-count)} missing from {label}"
            )
        sentences = [f"Compared with before the command, triggers have left {joined(parts)}."] if parts else []
        if self.uncompared:
            sentences.append(f"Triggers changed rows of {joined(self.uncompared)} that Remit could not compare.")
        if self.uncounted:
            sentences.append(f"Triggers may have left changes in {joined(self.uncounted)} that Remit could not count.")
        return " ".join(sentences)

    def unrestored_fields(self, own_changes: Sequence[RowChange]) -> list[str]:
        """Return the columns that the undo has written itself, and that lack their earlier values all the same."""
        written: defaultdict[tuple[str, RowId], set[str]] = defaultdict(set)
        for table, changes in by_table(each for each in own_changes if each.after).items():
            stamps = table.stamped(table.triggers)
            for change in changes:
                names = (name for name in change.written if change.before is None or name not in stamps)
                written[table.root, pick(change.row, table.key)].update(names)
        found = {
            f"{change.table.label}.{name}"
            for change in self.rows
            for name in written[change.table.root, change.id].intersection(change.written)
        }
        return sorted(found)

    def wrong_fields(self, dialect: Dialect, own_changes: Sequence[RowChange]) -> list[str]:
        """Return those, and the other differences except bookkeeping times, version numbers and added rows."""
        names = [label for label, count in self.growth.items() if count < 0]
        names += self.unrestored_fields(own_changes)
        for change in self.rows:
            table = change.table
            versions = table.stamped(table.triggers)
            for name in change.written:
                if is_timestamp(dialect, table, name, change.row[name]):
                    is_wrong = carries_meaning(table.columns[name])
                else:
                    is_wrong = name not in versions
                if is_wrong:
                    names.append(f"{table.label}.{name}")
        return sorted(set(names))


def is_timestamp(dialect: Dialect, table: Table, name: str, value: Value) -> bool:
    """Whether a value has a date and a time."""
    return isinstance(value, str) and _TIMESTAMP.match(str(dialect.show(value, table.columns[name]))) is not None


def paired(
    of_write: Sequence[TableEffect], of_undo: Sequence[TableEffect]
) -> Iterator[tuple[TableEffect, TableEffect]]:
    """Return the write's and the undo's effect on each table that has one of them."""
    first = {each.table.root: each for each in of_write}
    second = {each.table.root: each for each in of_undo}
    for root, either in (first | second).items():
        nothing = TableEffect(either.table, Counter(), is_complete=True)
        yield first.get(root, nothing), second.get(root, nothing)


async def require_only_own_deletions(
    of_write: Sequence[TableEffect], of_undo: Sequence[TableEffect], attribution: Attribution
) -> None:
    """Refuse an undo whose triggers delete rows other than those that the write's triggers inserted."""
    for write, undo in paired(of_write, of_undo):
        if not undo.lost_rows:
            continue
        own = max(write.counts["insert"] - write.counts["delete"], 0)
        if write.is_complete and undo.is_complete:
            own = sum([await _was_inserted(each, write, attribution) for each in undo.changes("delete")])
        if undo.lost_rows > own:
            raise Rejected(
                CHANGED_SINCE,
                f"The undo's triggers would delete {counted(undo.lost_rows - own)} from {undo.table.label} that this "
                "command did not write, or that someone has changed since. The undo was rolled back.",
            )


async def _was_inserted(deleted: RowChange, write: TableEffect, attribution: Attribution) -> bool:
    """Whether the write's triggers inserted this row as it is now, or an equal one that triggers have replaced."""
    inserted = write.changes("insert")
    for change in inserted:
        if change.id == deleted.id:
            names = [name for name in change.row if name in deleted.row]
            return not await attribution.edited(change, deleted.row, names)
    names = content_columns(deleted)
    return any(tuple(map(change.row.get, names)) == pick(deleted.row, names) for change in inserted)


async def compare(source: RowSource, of_write: Sequence[TableEffect], of_undo: Sequence[TableEffect]) -> Leftovers:
    """Return the leftovers. Call it after the undo's last statement."""
    found = Leftovers()
    comparisons = []
    for write, undo in paired(of_write, of_undo):
        table = write.table
        counts = write.counts + undo.counts
        if growth := counts["insert"] - counts["delete"]:
            found.growth[table.label] = growth
        if write.has_unread_updates or undo.has_unread_updates:
            found.uncompared.append(table.label)
        if write.may_have_more or undo.may_have_more:
            found.uncounted.append(table.label)
        if "select" in table.rights:
            comparisons.append(_compare_rows(source, write, undo, found))
    await together(source.session, comparisons)
    return found


async def _compare_rows(source: RowSource, write: TableEffect, undo: TableEffect, found: Leftovers) -> None:
    table = write.table
    first = {change.id: change for change in write.rows if change.before}
    second = {change.id: change for change in undo.changes("update")}
    current = await source.by_key(table, (change.row for change in (first | second).values()))
    for key, row in current.items():
        changes = [each[key] for each in (first, second) if key in each]
        before: dict[str, Value] = {}
        for change in reversed(changes):
            before |= change.before or {}
        compared = [name for name in before if not table.columns[name].is_generated]
        names = tuple(
            name for name in compared if row[name] != before[name] and not _cancel_out(source.dialect, changes, name)
        )
        if names:
            found.rows.append(RowChange(table, key, before, row, names))
            found.causes += [RowChange(table, key, each.before, each.after or row, names) for each in changes]


def _cancel_out(dialect: Dialect, changes: Sequence[RowChange], name: str) -> bool:
    """Whether the changes add up to zero. A total is then right, although others have changed it in between."""
    total = Decimal(0)
    for change in (each for each in changes if name in each.written):
        try:
            total += _number(dialect, change, change.after, name) - _number(dialect, change, change.before, name)
        except InvalidOperation:
            return False
    return total == 0 and all(change.after for change in changes)


def _number(dialect: Dialect, change: RowChange, row: Row | None, name: str) -> Decimal:
    """Raises InvalidOperation unless the value is a number."""
    value = (row or {}).get(name)
    return Decimal(str(dialect.show(value, change.table.columns[name])) if isinstance(value, str) else "")
