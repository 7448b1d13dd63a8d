"""Tests, before a write commits, whether its undo would bring back the rows that triggers have deleted."""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from adapters.database.connection.savepoint import rolled_back
from adapters.database.markers import Marker
from adapters.database.preview.prediction import counted
from adapters.database.preview.undo_triggers import undo_triggers
from adapters.database.rows.catalog import Trigger
from adapters.database.rows.changes import RowChange
from adapters.database.rows.display import joined
from adapters.database.rows.source import RowSource
from adapters.database.side_effects.attribution import Attribution
from adapters.database.side_effects.model import Counts, TableEffect
from adapters.database.side_effects.observer import Observer
from adapters.database.undo import saved_rows
from adapters.database.undo.extent import find_extent
from adapters.database.undo.restoring import restore
from adapters.database.undo.reversal import plan_reversal
from remit import ErrorCode, Rejected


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
    named: Collection[Trigger],
) -> None:
    """If triggers have deleted rows or added some that block the undo, run the undo and roll it back.

    Raises NotUndoable if it fails, if deleted rows are still missing after it, or if it would fire a trigger that is
    not among those `named` on the page or that a rollback may not take back. A timeout proves nothing, and is raised.
    """
    if not (_losses(effects) or document.get("blocked_by")):
        return
    session = observer.writer.session
    catalog = observer.writer.catalog
    finding = _losses(effects) or "triggers added rows that would block the undo"
    try:
        async with rolled_back(session):
            source = RowSource(session, catalog, sees_hidden=True)
            extent = await find_extent(source, await saved_rows.load(source, document))
            reversal = await plan_reversal(source, extent, Attribution(marker))
            if reason := await _reason_not_to_try(source, reversal.changes, named):
                raise NotUndoable(_untested(effects, reason))
            await restore(RowSource(session, catalog, sees_hidden=True), reversal.steps)
            remaining = await observer.side_effects([*listed, *reversal.own_changes], unlisted)
    except Rejected as error:
        if error.code == ErrorCode.TIMEOUT:
            raise Rejected(
                ErrorCode.TIMEOUT, "Testing the undo ran out of time, so the change was rolled back."
            ) from None
        raise NotUndoable(finding) from None
    if finding := _losses(remaining):
        raise NotUndoable(finding)


async def _reason_not_to_try(source: RowSource, changes: Sequence[RowChange], named: Collection[Trigger]) -> str:
    fired = await undo_triggers(source, changes)
    for trigger, table in fired.triggers.items():
        if trigger not in named:
            return f"it would fire the {trigger.kind} {trigger.name} on {table.label}, which the page did not name"
    return fired.hazard


def _untested(effects: Sequence[TableEffect], reason: str) -> str:
    measured = _deletions(effects) or "triggers added rows that may block the undo"
    return f"{measured}, and Remit could not test the undo, because {reason}"


def _losses(effects: Sequence[TableEffect]) -> str:
    deletions = _deletions(effects)
    return f"{deletions}, which an undo would not bring back" if deletions else ""


def _deletions(effects: Sequence[TableEffect]) -> str:
    parts = [
        f"{'all rows' if each.is_truncated else counted(each.lost_rows)} from {each.table.label}"
        for each in effects
        if each.lost_rows
    ]
    return f"triggers deleted {joined(parts)}" if parts else ""
