"""Finds what the triggers of an undo in batches do to columns that the write's triggers could not change.

The write did not measure its side effects, so nothing can be compared in the other columns.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from adapters.database.connection.client import Database
from adapters.database.preview.reversibility import REVERSE
from adapters.database.preview.trigger_adjustments import assigned_values
from adapters.database.preview.trigger_guard import undo_scope
from adapters.database.preview.trigger_scope import TriggerScope
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import RowChange, pick
from adapters.database.rows.source import RowSource
from adapters.database.sets.row_set import RowSet
from adapters.database.side_effects.model import ROWS_MAX, TableEffect
from adapters.database.side_effects.observer import Observer
from adapters.database.side_effects.unreversed import TriggerComparison
from adapters.database.undo.trigger_choices import SignedChoice
from adapters.database.undo.trigger_results import settle
from remit import Call

FAMILIES_MAX: Final = ROWS_MAX // 2
"""In a larger batch, the triggers are likely to change more rows than an observer keeps."""


@dataclass
class TriggerCheck:
    """The check of one batch, which may try its rows in several parts."""

    observer: Observer
    comparison: TriggerComparison
    choice: SignedChoice

    @classmethod
    async def start(cls, call: Call[Any, Database], source: RowSource, saved: Sequence[RowSet]) -> TriggerCheck | None:
        """Start before these rows are restored. Return None if there is nothing to check."""
        tables = {rows.table for rows in saved}
        if not (any(table.triggers for table in tables) and all(table.key for table in tables)):
            return None
        of_undo = await undo_scope(source, [(rows.table, REVERSE[rows.action], rows.written) for rows in saved])
        firing = (rows for rows in saved if not (rows.cause and rows.table.has_silent_cascades))
        of_write = await undo_scope(source, [(rows.table, rows.action, rows.written) for rows in firing])
        if of_write.unknown:
            return None
        shared = [table for table in source.catalog.loaded() if table.label in of_write.tables]
        columns = {table.root: _assigned(source, table, of_write) for table in shared}
        has_own_column = any(_assigned(source, table, of_undo) - columns[table.root] for table in shared)
        if of_undo.updated <= of_write.tables and not has_own_column:
            return None
        for rows in (rows for rows in saved if rows.action == "update"):  # a later part can see an earlier one's rows
            columns.setdefault(rows.table.root, set()).update(rows.written)
        unmeasured = [TableEffect(table, Counter(), may_have_more=True) for table in shared]
        fired = [trigger for trigger, _ in of_undo.fired]
        comparison = TriggerComparison(
            source.dialect, unmeasured, fired, (), has_first_values=False, unmeasured=columns
        )
        observer = await Observer.start(source, call.client, tables, is_undo=True)
        return cls(observer, comparison, SignedChoice.of(call, is_by_column=True))

    async def begin_part(self) -> None:
        """The database's counters include the earlier parts, even those that were rolled back."""
        self.observer = await self.observer.restarted()

    async def finish_part(self, restored: Sequence[RowSet]) -> None:
        """Carry out the approver's choice. Raises ChoiceNeeded, or Rejected."""
        changes = [change for rows in restored for change in await self._undone(rows)]
        await settle(self.observer, replace(self.comparison, own_changes=changes), self.choice)

    async def _undone(self, rows: RowSet) -> list[RowChange]:
        """Return the undo's own changes with whole rows, whose references lead to the rows that triggers change."""
        table = rows.table
        saved = rows.changes(len(rows))
        updated = (change.before for change in saved if change.before and change.after)
        current = await self.observer.writer.by_key(table, updated)
        changes = []
        for change in saved:
            others = current.get(change.id, {})
            before = change.after and {**others, **change.after}
            after = change.before and {**others, **change.before}
            changes.append(RowChange(table, pick(change.row, table.key), before, after, change.written, change.cause))
        return changes


def _assigned(source: RowSource, table: Table, scope: TriggerScope) -> set[str]:
    """Return the columns that the code of these triggers assigns."""
    return {
        name
        for name in table.columns
        for trigger, _ in scope.fired
        if list(assigned_values(source.dialect, table, trigger, name))
    }
