"""Previews and runs the undo of a write. Both run as the writer, which alone can read the marker."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from adapters._database import _page
from adapters._database._cascades import Cascade, follow
from adapters._database._catalog import Table
from adapters._database._constraints import require_valid_rows
from adapters._database._counters import RowCounter
from adapters._database._marker_store import Marker, Record, claimed
from adapters._database._preview import timeout_s
from adapters._database._restoring import restore
from adapters._database._row_source import RowSource, TooManyRows, open_catalog
from adapters._database._rows import Budget, Overlay, Row, RowChange, Unknown, by_table, pick, triggers_of
from adapters._database._saved_rows import CHANGED_SINCE, Saved, dependent_digest, load
from adapters._database._write_errors import without_hidden_values
from adapters._database.connection import Database
from adapters._database.connection_session import Session
from execution.api._connector import Call, Preview
from execution.api.model import Rejected, Result
from execution.core._changes import ChangeList

_ALREADY_UNDONE: Final = "The database shows that the change has already been undone, so there is nothing to write."


@dataclass
class _Reversal:
    """The changes that reverse each statement, last statement first, and all that they set off."""

    steps: list[list[RowChange]] = field(default_factory=list)
    cascades: list[Cascade] = field(default_factory=list)
    is_provisional: bool = False

    @property
    def changes(self) -> list[RowChange]:
        return [change for cascade in self.cascades for change in cascade.changes.values()]


async def preview(call: Call[Any, Database]) -> Preview:
    """Return the changes that restore the rows. Raises Rejected if someone has changed them."""
    catalog = await open_catalog(call.client)
    overlay = call.planned.get("undone", Overlay()).copy()
    async with call.client.writing(timeout_s(call.client)) as session:
        original = _original_marker(session, call)
        if (await _require_record(original)).is_undone:
            return Preview(ChangeList(notes=(_ALREADY_UNDONE,)), state=original.key, facts=_page.facts((), (), 0))
        source = RowSource(session, catalog, overlay, sees_hidden=True)
        reversal = await _reverse(source, await _load(source, original))
    call.planned["undone"] = overlay
    changes = reversal.changes
    triggers = triggers_of(changes)
    entries = _page.entries(source.dialect, changes, {}, _page.ENTRIES_MAX)
    return Preview(
        ChangeList(tuple(entries), not triggers, tuple(_page.trigger_notes(triggers, is_undo=True))),
        state=original.key,  # the marker fixes the rows and their values
        facts=_page.facts(
            {(change.table.label, change.action) for change in changes},
            {f"{each.table.label}.{name}" for each in changes for name in each.written if name in each.table.visible},
            len(changes),
        ),
        is_provisional=reversal.is_provisional,
    )


async def apply(call: Call[Any, Database]) -> Result:
    """Restore the rows in one transaction, once."""
    catalog = await open_catalog(call.client)
    async with claimed(call) as (marker, earlier):
        if result := await _earlier_result(call, marker, earlier):
            return result
        original = _original_marker(marker.session, call)
        record = await _require_record(original, locks=True)
        if record.is_undone:
            return Result(call.key, data={"rows": 0}, notice=_ALREADY_UNDONE)
        source = RowSource(marker.session, catalog, sees_hidden=True, locks=True)
        reversal = await _reverse(source, await _load(source, original))
        source = replace(source, overlay=Overlay())
        counter = await RowCounter.start(source)
        with without_hidden_values({change.table for change in reversal.changes}):
            await restore(source, reversal.steps)
        unseen = [(*each.guarded, *(link.child for link in each.blind)) for each in reversal.cascades]
        if tables := await counter.unexplained(reversal.cascades, only={each.root for some in unseen for each in some}):
            raise Rejected(CHANGED_SINCE, f"The undo would also change rows in {tables[0]} that Remit cannot see.")
        await original.mark_undone(record)
        return await marker.commit(Record({"rows": len(reversal.changes)}, call.command_id), {})


async def lookup(call: Call[Any, Database]) -> Result | None:
    """Return the result if this undo has committed. Claiming the marker waits for a commit that is under way."""
    async with claimed(call) as (marker, earlier):
        return await _earlier_result(call, marker, earlier)


async def _earlier_result(call: Call[Any, Database], marker: Marker, earlier: Record | None) -> Result | None:
    """Return the result of an earlier attempt. The marker may instead be that of a lost command's undo."""
    if earlier is None or not earlier.belongs_to(call):
        return None
    original = await _original_marker(marker.session, call).record()
    return await marker.result(earlier) if original is None or original.is_undone else None


def _original_marker(session: Session, call: Call[Any, Database]) -> Marker:
    assert call.original is not None
    return Marker(session, call.original.key, call.original.saved, call.undo_key)


async def _require_record(original: Marker, *, locks: bool = False) -> Record:
    record = await original.record(locks=locks)
    if record is None:
        raise Rejected("marker_missing", "The database has no marker of this write. It may have been restored since.")
    return record


async def _load(source: RowSource, original: Marker) -> Saved:
    document = await original.document()
    if document is None or "steps" not in document:
        raise Rejected("rows_not_kept", "The database no longer has a readable copy of the earlier rows.")
    return await load(source, document)


async def _reverse(source: RowSource, saved: Saved) -> _Reversal:
    """Check the whole undo before any of it runs, and add it to the source's overlay."""
    reversal = _Reversal()
    with without_hidden_values({change.table for change in saved.left}):
        for table, left in by_table(saved.left).items():
            reversal.is_provisional |= not await _is_as_left(source, table, left)
        for step in reversed(saved.steps):
            changes = await _reversed(source, step)
            cascade = await _follow(source, saved, changes)
            source.overlay.apply(list(cascade.changes.values()), sees_hidden=True)
            try:
                await require_valid_rows(source, changes)
            except Rejected as error:
                if error.code != "constraint_violated":
                    raise
                raise Rejected(CHANGED_SINCE, f"The rows cannot be restored any more. {error.message}") from None
            reversal.steps.append(changes)
            reversal.cascades.append(cascade)
    return reversal


def _changed(source: RowSource, table: Table, row: Row, what: str) -> Rejected:
    return Rejected(CHANGED_SINCE, f"{_page.row_name(source.dialect, table, row)} {what} after this command.")


async def _is_as_left(source: RowSource, table: Table, left: Sequence[RowChange]) -> bool:
    """Raises Rejected after someone's change. Returns False if an earlier undo's trigger may yet put a row right."""
    current = await source.by_key(table, (change.row for change in left))
    maintained = await _maintained_columns(source, table)
    is_as_left = True
    for change in left:
        row = current.get(pick(change.row, table.key))
        if row is None and change.after is not None:
            raise _changed(source, table, change.row, "was deleted")
        if row is not None and change.after is None:
            raise _changed(source, table, change.row, "was created again")
        if row is None or change.after is None:
            continue
        names = [name for name in change.after if name not in maintained]
        if change.before is not None and set(change.written) <= maintained:
            names = list(change.after)
        differing = [name for name in names if row[name] != change.after[name]]
        if source.overlay.is_disturbed(table) or all(isinstance(row[name], Unknown) for name in differing):
            is_as_left &= not differing
        else:
            shown = ", ".join(name for name in differing if name in table.visible) or "a left-out column"
            raise _changed(source, table, change.row, f"was changed ({shown})")
    return is_as_left


async def _maintained_columns(source: RowSource, table: Table) -> set[str]:
    """Return the columns that change with every edit, so that an earlier undo would look like someone's edit."""
    triggers = [trigger for trigger in table.triggers if "update" in trigger.actions]
    for key in table.referenced_by:
        triggers += [each for each in (await source.table(key.child)).triggers if each.writes(table.name)]
    return {*table.stamped(triggers), *(name for name, column in table.columns.items() if column.is_generated)}


async def _reversed(source: RowSource, step: Sequence[RowChange]) -> list[RowChange]:
    changes = []
    for table, saved in by_table(step).items():
        current = await source.by_key(table, (change.after for change in saved if change.after))
        for change in reversed(saved):
            if change.after is None:
                row = change.row
                added = await source.defaults([each for name, each in table.columns.items() if name not in row])
                written = tuple(name for name in row if not table.columns[name].is_generated)
                changes.append(RowChange(table, (object(),), None, {**row, **added}, written))
                continue
            row_id = pick(change.after, table.key)
            if row_id not in current:
                raise _changed(source, table, change.after, "was deleted")
            after = None if change.before is None else {**current[row_id], **change.before}
            changes.append(
                RowChange(table, row_id, current[row_id], after, change.written if after else (), change.cause)
            )
    return changes


async def _follow(source: RowSource, saved: Saved, changes: Sequence[RowChange]) -> Cascade:
    """Refuse an undo that would reach rows that came after the command."""
    own = {(change.table.root, change.id): change for change in changes}
    try:
        cascade = await follow(replace(source, budget=Budget(rows=2 * Budget().rows)), changes, follows_hidden=True)
    except TooManyRows:
        raise Rejected(CHANGED_SINCE, "Many rows have come to refer to the rows of this command.") from None
    for link, parent in cascade.blockers:
        if link.child.root not in saved.blocked_by and not (link.key.is_deferred and _is_own_table(saved, link.child)):
            raise _changed(source, parent.table, parent.before or {}, f"gained rows in {link.child.label}")
    for place, change in cascade.changes.items():
        if place not in own and dependent_digest(change) not in saved.dependents:
            name = _page.row_name(source.dialect, change.table, change.before or {})
            raise Rejected(CHANGED_SINCE, f"{name} now refers to a row of {change.cause} that this command wrote.")
    return cascade


def _is_own_table(saved: Saved, table: Table) -> bool:
    """With a deferred key, a write can insert a child before its parent. The commit then decides."""
    return any(change.table.root == table.root for change in saved.left)
