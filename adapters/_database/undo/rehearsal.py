"""Tests, before a write commits, whether its undo would bring back the rows that triggers have deleted."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from adapters._database.markers import Marker
from adapters._database.preview.prediction import counted
from adapters._database.rows.changes import RowChange
from adapters._database.rows.display import joined
from adapters._database.rows.source import RowSource
from adapters._database.side_effects.attribution import Attribution
from adapters._database.side_effects.model import Counts, TableEffect
from adapters._database.side_effects.observer import Observer
from adapters._database.side_effects.savepoint import rolled_back
from adapters._database.undo import saved_rows
from adapters._database.undo.restoring import restore
from adapters._database.undo.reversal import plan_reversal
from remit import Rejected


class NotUndoable(Exception):
    """The write must be rolled back. `finding` is a clause such as `triggers deleted 3 rows from tag for good`."""

    def __init__(self, finding: str) -> None:
        super().__init__(finding)
        self.finding = finding


async def require_undoable(
    observer: Observer,
    marker: Marker,
    document: Mapping[str, Any],
    listed: Sequence[RowChange],
    unlisted: Counts,
    effects: Sequence[TableEffect],
) -> None:
    """If triggers have deleted rows or added some that block the undo, run the undo and roll it back.

    Raises NotUndoable if it fails, or if deleted rows are still missing after it.
    """
    if not (_losses(effects) or document.get("blocked_by")):
        return
    session = observer.writer.session
    catalog = observer.writer.catalog
    try:
        async with rolled_back(session):
            source = RowSource(session, catalog, sees_hidden=True)
            reversal = await plan_reversal(source, await saved_rows.load(source, document), Attribution(marker))
            await restore(RowSource(session, catalog, sees_hidden=True), reversal.steps)
            remaining = await observer.side_effects([*listed, *reversal.own_changes], unlisted)
    except Rejected:
        raise NotUndoable(_losses(effects) or "triggers added rows that would block the undo") from None
    if finding := _losses(remaining):
        raise NotUndoable(finding)


def _losses(effects: Sequence[TableEffect]) -> str:
    parts = [
        f"{'all rows' if each.is_truncated else counted(each.lost_rows)} from {each.table.label}"
        for each in effects
        if each.lost_rows
    ]
    return f"triggers deleted {joined(parts)}, which an undo would not bring back" if parts else ""
