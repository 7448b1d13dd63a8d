"""Cancels what the triggers of an undo in batches do to tables that the write's triggers could not change.

The write did not measure its side effects, so nothing can be compared in the other tables.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.preview.reversibility import REVERSE
from adapters.database.preview.trigger_guard import undo_scope
from adapters.database.preview.trigger_scope import TriggerScope
from adapters.database.rows.changes import RowChange, pick
from adapters.database.rows.display import joined
from adapters.database.rows.source import RowSource
from adapters.database.sets.row_set import RowSet
from adapters.database.side_effects.model import ROWS_MAX, TableEffect
from adapters.database.side_effects.observer import Observer
from adapters.database.side_effects.unreversed import TriggerComparison
from adapters.database.undo.cancelling import cancel_unreversed

FAMILIES_MAX: Final = ROWS_MAX // 2
"""In a larger batch, the triggers are likely to change more rows than an observer keeps."""


def cancellation_notes(scope: TriggerScope) -> list[str]:
    """Return the sentence for the page of an undo with this scope, if it needs one."""
    if not scope.updated:
        return []
    return [
        f"If triggers change a value in {joined(sorted(scope.updated))}, and the command fired none that could write "
        "there, Remit stops the undo. Timestamps, version counters and added rows stay."
    ]


@dataclass(frozen=True)
class TriggerCheck:
    """The check of one batch."""

    observer: Observer
    comparison: TriggerComparison

    @classmethod
    async def start(cls, database: Database, source: RowSource, saved: Sequence[RowSet]) -> TriggerCheck | None:
        """Start before these rows are restored. Return None if there is nothing to check."""
        tables = {rows.table for rows in saved}
        if not (any(table.triggers for table in tables) and all(table.key for table in tables)):
            return None
        of_undo = await undo_scope(source, [(rows.table, REVERSE[rows.action], rows.written) for rows in saved])
        firing = (rows for rows in saved if not (rows.cause and rows.table.has_silent_cascades))
        of_write = await undo_scope(source, [(rows.table, rows.action, rows.written) for rows in firing])
        if of_write.unknown or of_undo.updated <= of_write.tables:
            return None
        unmeasured = [
            TableEffect(table, Counter(), may_have_more=True)
            for table in source.catalog.loaded()
            if table.label in of_write.tables
        ]
        fired = [trigger for trigger, _ in of_undo.fired]
        comparison = TriggerComparison(source.dialect, unmeasured, fired, (), has_first_values=False)
        return cls(await Observer.start(source, database, tables, is_undo=True), comparison)

    async def finish(self, restored: Sequence[RowSet]) -> None:
        """Cancel the changes. Raises Rejected if that is impossible."""
        changes = [change for rows in restored for change in await self._undone(rows)]
        await cancel_unreversed(self.observer, replace(self.comparison, own_changes=changes))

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
