"""Finds the values that an undo's triggers have changed without reversing what the write's triggers did.

A trigger that takes stock for each new order line takes it again when an undo restores a deleted line. One that
computes a total afresh is right, and Remit cannot always tell the two apart, so a person decides. A guess from a name,
a type or the code only ever leaves a value alone: timestamps, version counters, aggregates and inserted rows move on.
"""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from decimal import Decimal, InvalidOperation
from typing import Final

from adapters.database.preview.trigger_adjustments import assigned_values, settable_columns
from adapters.database.rows.catalog import Table, Trigger
from adapters.database.rows.changes import RowChange, Value, pick
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.timestamps import carries_meaning, holds_times, words
from adapters.database.side_effects.leftovers import is_timestamp, paired
from adapters.database.side_effects.model import TableEffect
from adapters.database.statement.text import Fragment
from remit import ErrorCode, Rejected

_AGGREGATES: Final = frozenset({"count", "sum", "avg", "min", "max"})
_VERSION: Final = re.compile(r"\b(version|revision|rev)( (no|number|id))?$")
_ROUNDING: Final = Decimal("1e-4")
"""The part of a change by which floating-point sums may miss it."""


@dataclass(frozen=True)
class TriggerComparison:
    """Compares the side effects of one undo with those of its write.

    Attributes:
        triggers: All that the undo can fire.
        own_changes: The undo's own changes.
        has_first_values: No trigger of the write changed a value before one of its statements did. Only then does the
            undo know what its own rows held at the start.
        unmeasured: For a write that did not measure its side effects, the columns that it may have changed, by a
            table's `root`. The other columns of those tables are still compared.
    """

    dialect: Dialect
    of_write: Sequence[TableEffect]
    triggers: Collection[Trigger]
    own_changes: Sequence[RowChange]
    has_first_values: bool
    unmeasured: Mapping[str, Collection[str]] = field(default_factory=dict)

    def require_readable(self, of_undo: Sequence[TableEffect]) -> None:
        """Raises Rejected if only the undo's triggers have updated a table, and Remit cannot tell which rows."""
        for write, undo in paired(self.of_write, of_undo):
            is_unread = undo.has_unread_updates and not undo.changes("update")
            if is_unread and not (write.counts or write.may_have_more or self._only_keeps_books(undo.table)):
                raise Rejected(
                    ErrorCode.OUTCOME_DIFFERS,
                    f"The undo's triggers would change rows of {undo.table.label}, which does not reverse what the "
                    "command did. Remit cannot read those rows to show them, so the undo was rolled back.",
                )

    def unreversed(self, of_undo: Sequence[TableEffect]) -> list[RowChange]:
        """Return each such cell as a change of one column, from just before the undo to now."""
        own = {(each.table.root, pick(each.row, each.table.key)) for each in self.own_changes}
        found = []
        for write, undo in paired(self.of_write, of_undo):
            table = undo.table
            is_unread = write.has_unread_updates or (write.may_have_more and not write.rows)
            if is_unread and table.root not in self.unmeasured:
                continue  # the result reports that these could not be compared
            earlier = {change.id: change for change in write.rows}
            columns = {name for change in undo.changes("update") for name in change.written}
            columns.difference_update(self.unmeasured.get(table.root, ()))
            compared = {name for name in columns if not self._moves_on(name, write, undo)}
            adjusted = self._adjusted_columns(table)
            for change in undo.changes("update"):
                names = compared - adjusted if (table.root, change.id) in own else compared
                found += [
                    _cell(change, name)
                    for name in change.written
                    if name in names and self._is_unreversed(earlier.get(change.id), change, name)
                ]
        return found

    def _adjusted_columns(self, table: Table) -> set[str]:
        """Return the columns of the undo's own rows that are not compared. Pages name those that triggers adjust."""
        names = {
            name
            for trigger in table.triggers
            for action in ("insert", "update")
            if action in trigger.actions
            for name in settable_columns(self.dialect, table, trigger, action)
        }
        if not self.has_first_values:
            names.update(name for each in self.own_changes if each.table.root == table.root for name in each.written)
        return names

    def _assigned(self, table: Table, name: str) -> list[Fragment]:
        return [value for trigger in self.triggers for value in assigned_values(self.dialect, table, trigger, name)]

    def _only_keeps_books(self, table: Table) -> bool:
        """Whether the triggers' code assigns only columns that are expected to move on."""
        assigned = [name for name in table.columns if self._assigned(table, name)]
        return bool(assigned) and all(self._is_bookkeeping(table, name) for name in assigned)

    def _is_bookkeeping(self, table: Table, name: str) -> bool:
        column = table.columns[name]
        if column.on_update or _VERSION.search(words(name)):
            return True
        if holds_times(column) or name in table.stamped(table.triggers):
            return not carries_meaning(column) or name in table.stamped(table.triggers)
        values = self._assigned(table, name)
        own_name = self.dialect.name(name)
        return bool(values) and all(each.calls & _AGGREGATES and own_name not in each.names for each in values)

    def _moves_on(self, name: str, write: TableEffect, undo: TableEffect) -> bool:
        """Whether a column needs no comparison row by row."""
        table = undo.table
        if self._is_bookkeeping(table, name):
            return True
        of_write, of_undo = (
            [each for each in effect.changes("update") if name in each.written] for effect in (write, undo)
        )
        if is_timestamp(self.dialect, table, name, of_undo[0].row[name]) and not carries_meaning(table.columns[name]):
            return True
        first = difference(self.dialect, of_write, name)
        second = difference(self.dialect, of_undo, name)
        if not (first and second):
            return False
        values = self._assigned(table, name)
        counts_changes = bool(values) and all(
            [each.text for each in value.tokens[-2:]] == ["+", "1"] for value in values
        )
        # The amounts can cancel out across rows, if someone has moved the changed row to another parent.
        is_moved = {each.id for each in of_write} != {each.id for each in of_undo}
        return counts_changes or (is_moved and _are_opposite(first, second) and not self._moves_rows_between(table))

    def _moves_rows_between(self, parent: Table) -> bool:
        """Whether the undo itself gives rows another parent in this table."""
        updates = (change for change in self.own_changes if change.action == "update")
        return any(
            change.alters(key.columns)
            for change in updates
            for key in change.table.references
            if key.parent == (parent.schema, parent.name)
        )

    def _is_unreversed(self, write: RowChange | None, undo: RowChange, name: str) -> bool:
        if write is not None and write.action != "update":
            return False  # the write's triggers made the row, so it has no earlier value
        return write is None or name not in write.written or not is_reversed(self.dialect, write, undo, name)


def is_reversed(dialect: Dialect, write: RowChange, undo: RowChange, name: str) -> bool:
    """Whether the second update of a cell has put back its value, or has changed it by the opposite amount."""
    is_untouched = (undo.before or {})[name] == write.row[name]
    if is_untouched and undo.row[name] == (write.before or {})[name]:
        return True
    return _are_opposite(difference(dialect, [write], name), difference(dialect, [undo], name))


def _cell(change: RowChange, name: str) -> RowChange:
    names = (*change.table.key, name)
    before, after = ({each: row[each] for each in names} for row in (change.before or {}, change.row))
    return RowChange(change.table, change.id, before, after, (name,))


def difference(dialect: Dialect, changes: Sequence[RowChange], name: str) -> Decimal | None:
    """Return how much these updates add to a column, or None unless it holds numbers."""
    total = Decimal(0)
    try:
        for change in changes:
            total += _number(dialect, change.table, name, change.row[name])
            total -= _number(dialect, change.table, name, (change.before or {})[name])
    except InvalidOperation:
        return None
    return total if total.is_finite() else None


def _number(dialect: Dialect, table: Table, name: str, value: Value) -> Decimal:
    """Raises InvalidOperation. A total can start as null."""
    column = table.columns[name]
    text = str(dialect.show(value, column)) if isinstance(value, str) else "0"
    return Decimal(re.sub(r"[^\d-]", "", text) if column.base == "money" else text)


def _are_opposite(first: Decimal | None, second: Decimal | None) -> bool:
    if first is None or second is None:
        return False
    return abs(first + second) <= min(abs(first) * _ROUNDING, _ROUNDING)
