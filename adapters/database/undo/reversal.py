"""Works out the changes that reverse a write, and refuses them if someone has changed its rows since."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from adapters.database.connection.rounds import together
from adapters.database.preview.constraints import require_valid_rows
from adapters.database.preview.deferred_keys import judge_deferred_keys
from adapters.database.rows import display
from adapters.database.rows.cascades import Cascade, Link, follow
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import (
    CHANGED_SINCE,
    SCHEMA_CHANGED,
    Budget,
    Row,
    RowChange,
    RowId,
    Unknown,
    by_table,
    pick,
)
from adapters.database.rows.hidden_errors import without_hidden_values
from adapters.database.rows.source import RowSource, StoredRows, TooManyRows
from adapters.database.side_effects.attribution import Attribution
from adapters.database.undo.edited_values import ROWS_MAX, EditedRow, edited_row
from adapters.database.undo.extent import Extent
from adapters.database.undo.newer_times import NewerTimes
from adapters.database.undo.restorer import Restorer
from adapters.database.undo.saved_rows import Saved, automatic_stamps, dependent_digest
from remit import ErrorCode, Rejected, report_reference


@dataclass
class Reversal:
    """The changes that reverse each statement, last statement first, and all that they set off."""

    newer: NewerTimes
    steps: list[list[RowChange]] = field(default_factory=list)
    cascades: list[Cascade] = field(default_factory=list)
    is_provisional: bool = False

    @property
    def own_changes(self) -> list[RowChange]:
        """The changes that reverse the saved ones."""
        return [change for step in self.steps for change in step]

    @property
    def changes(self) -> list[RowChange]:
        """Those changes with their cascades."""
        return [change for cascade in self.cascades for change in cascade.changes.values()]


async def plan_reversal(
    source: RowSource, extent: Extent, attribution: Attribution, edits: list[EditedRow] | None = None
) -> Reversal:
    """Check the whole undo before any of it runs, and add it to the source's overlay.

    If edited rows stop it, the first of them are added to `edits`.
    """
    saved = extent.saved
    stored = extent.stored
    reversal = Reversal(NewerTimes(source.dialect, saved.bookkeeping))
    with without_hidden_values({change.table for change in saved.left}, source.session.settings.kind):
        for table, left in by_table(saved.left).items():
            is_as_left = await _is_as_left(source, saved, left, stored[table], attribution, reversal.newer, edits)
            reversal.is_provisional |= not is_as_left
        validations = []
        for step in reversed(saved.steps):
            changes = reversal.newer.keeping(await reversed_changes(source, step, stored))
            cascade = await _follow(source, saved, changes)
            source.overlay.apply(list(cascade.changes.values()), sees_hidden=True)
            _forget(stored, cascade.changes.values())
            validations.append((replace(source, overlay=source.overlay.copy()), changes))
            reversal.steps.append(changes)
            reversal.cascades.append(cascade)
        with _as_unrestorable(extent):
            await together(source.session, [require_valid_rows(*each) for each in validations])
        if not saved.blocked_by:  # those rows were written by triggers, so the overlay does not have their reversal
            with _as_unrestorable(extent):
                await judge_deferred_keys(source, reversal.changes, advice="")
    return reversal


def _forget(stored: StoredRows, changes: Iterable[RowChange]) -> None:
    """Drop the rows that a step has changed. A row can be there under its partition and under its table."""
    for table, group in by_table(changes).items():
        keys = {tuple(map(row.get, table.key)) for each in group for row in (each.before, each.after) if row}
        for rows in (rows for other, rows in stored.items() if other.root == table.root):
            for key in keys:
                rows.pop(key, None)


@contextmanager
def _as_unrestorable(extent: Extent) -> Iterator[None]:
    try:
        yield
    except Rejected as error:
        if error.code != ErrorCode.CONSTRAINT_VIOLATED:
            raise
        message = f"The rows cannot be restored any more. {error.message}"
        if extent.rest:
            advice = "If the command changed that other row too, add it to the rows."
            message = f"These rows cannot be restored by themselves. {error.message} {advice}"
        raise Rejected(CHANGED_SINCE, message) from None


def _changed(source: RowSource, table: Table, row: Row, what: str) -> Rejected:
    return Rejected(CHANGED_SINCE, f"{display.row_name(source.dialect, table, row)} {what} after this command.")


async def _is_as_left(
    source: RowSource,
    saved: Saved,
    left: Sequence[RowChange],
    current: Mapping[RowId, Row],
    attribution: Attribution,
    newer: NewerTimes,
    edits: list[EditedRow] | None,
) -> bool:
    """Raises Rejected after someone's change. Returns False if an earlier undo's trigger may yet put a row right."""
    table = left[0].table
    own_keys = {change.id for change in left if change.after}
    is_as_left = True
    refusal = None
    for change in left:
        row = current.get(pick(change.row, table.key))
        if row is None and change.after is not None:
            raise _changed(source, table, change.row, "was deleted")
        # Under a collation such as NOCASE, the old key of a renamed row still finds that row.
        if row is not None and change.after is None and pick(row, table.key) not in own_keys:
            raise _changed(source, table, change.row, "was created again")
        if row is None or change.after is None:
            continue
        names = [name for name in change.after if not table.columns[name].is_generated]
        edited = newer.other_edits(change, row, await attribution.edited(change, row, names))
        if change.before is None:
            filled, computed = await _filled_columns(source, change, row)
            if computed and not (edited or filled or any(isinstance(row[name], Unknown) for name in computed)):
                refusal = refusal or _has_new_columns(source, change, computed)
                continue
            edited += filled + computed
        certain = [name for name in edited if not isinstance(row[name], Unknown)]
        if certain and source.overlay.is_disturbed(table):
            certain = [name for name in certain if not attribution.may_put_back(table, name)]
            edited = certain or edited
        if not certain:
            is_as_left &= not edited
        else:
            shown = ", ".join(name for name in edited if name in table.visible) or "a left-out column"
            refusal = refusal or _changed(source, table, change.row, f"was changed ({shown})")
            if edits is None or len(edits) >= ROWS_MAX:
                break
            edits.append(edited_row(saved, change, row, edited))
    if refusal is not None:
        raise refusal
    return is_as_left


async def _filled_columns(source: RowSource, inserted: RowChange, row: Row) -> tuple[list[str], list[str]]:
    """Return the columns that were added after a row was inserted, and hold something other than a constant default.

    Those of the second list have a computed default, such as the time, so their values may be nobody's edit.
    """
    columns = inserted.table.columns
    added = [each for name, each in columns.items() if name not in inserted.row and not each.is_generated]
    defaults = await source.defaults([column for column in added if row[column.name] is not None])
    computed = [name for name, default in defaults.items() if isinstance(default, Unknown)]
    names = (column.name for column in added if column.name in defaults)
    return [name for name in names if name not in computed and row[name] != defaults[name]], computed


def _has_new_columns(source: RowSource, inserted: RowChange, names: Sequence[str]) -> Rejected:
    table = inserted.table
    shown = ", ".join(name for name in names if name in table.visible) or "a left-out column"
    row_name = display.row_name(source.dialect, table, inserted.row)
    return Rejected(
        SCHEMA_CHANGED,
        f"{table.label} has gained {shown} after this command. Remit cannot tell whether {row_name} has the default "
        "there or someone's value, so it does not delete the row.",
    )


async def reversed_changes(
    source: RowSource, step: Sequence[RowChange], known: StoredRows | None = None
) -> list[RowChange]:
    """Return the changes that take the current rows back to their saved values. `known` has some of those rows."""
    changes = []
    known = known or defaultdict(dict)
    stored = await source.current(
        each for each in step if each.after and pick(each.after, each.table.key) not in known[each.table]
    )
    for table, saved in by_table(step).items():
        current = known[table] | stored[table]
        for change in reversed(saved):
            if change.after is None:
                row = change.row
                added = await source.defaults([each for name, each in table.columns.items() if name not in row])
                require_values(table, added)
                written = tuple(name for name in row if not table.columns[name].is_generated)
                changes.append(RowChange(table, (object(),), None, {**row, **added}, written, rowid=change.rowid))
                continue
            row_id = pick(change.after, table.key)
            if row_id not in current:
                raise _changed(source, table, change.after, "was deleted")
            if change.before is None:
                changes.append(RowChange(table, row_id, current[row_id], None, cause=change.cause))
            else:
                changes.append(_reversed_update(change, change.before, current[row_id]))
    return changes


def require_values(table: Table, added: Row) -> None:
    """Refuse to restore rows without a value for a newer column that needs one. A trigger may provide it."""
    for name, default in added.items():
        is_filled = any(trigger.may_set(name) for trigger in table.fired_by("insert"))
        if default is None and table.columns[name].is_required and not is_filled:
            raise Rejected(
                SCHEMA_CHANGED,
                f"The column {table.label}.{name} was added after this command, and the deleted rows have no value "
                "for it. Give it a default or let it be null, and ask for the undo again.",
            )


def _reversed_update(saved: RowChange, before: Row, current: Row) -> RowChange:
    """An automatic stamp goes back too, unless someone's edit of another column has moved it since."""
    stamps = [name for name in automatic_stamps(saved) if current[name] == saved.row[name]]
    written = tuple(dict.fromkeys((*saved.written, *stamps)))
    after = {**current, **{name: before[name] for name in (*saved.table.key, *written)}}
    return RowChange(saved.table, pick(saved.row, saved.table.key), current, after, written, saved.cause)


async def _follow(source: RowSource, saved: Saved, changes: Sequence[RowChange]) -> Cascade:
    """Refuse an undo that would reach rows that came after the command."""
    own = {(change.table.root, change.id): change for change in changes}
    try:
        cascade = await follow(replace(source, budget=Budget(rows=2 * Budget().rows)), changes, follows_hidden=True)
    except TooManyRows:
        raise _referenced("Many rows have come to refer to the rows of this command.") from None
    await Restorer.of(source.session.settings.kind)(source).require_safe(cascade)
    for link, parent in cascade.blockers:
        if link.child.root not in saved.blocked_by and not _may_be_repaired(saved, link, parent):
            name = display.row_name(source.dialect, parent.table, parent.before or {})
            raise _referenced(f"{name} gained rows in {link.child.label} after this command.")
    for place, change in cascade.changes.items():
        if place in own:
            continue
        if dependent_digest(change, saved.migration.former_names(change.table)) not in saved.dependents:
            name = display.row_name(source.dialect, change.table, change.before or {})
            raise _referenced(f"{name} now refers to a row of {change.cause} that this command wrote.")
    return cascade


def _referenced(message: str) -> Rejected:
    report_reference()
    return Rejected(CHANGED_SINCE, message)


def _may_be_repaired(saved: Saved, link: Link, parent: RowChange) -> bool:
    """With a deferred key, a write can insert a child before its parent, or replace a parent by one with its key."""
    if not link.key.is_deferred:
        return False
    columns = link.key.parent_columns
    old_rows = (change.before for step in saved.steps for change in step if change.table.root == link.parent.root)
    is_replaced = any(row and all(row.get(name) == (parent.before or {})[name] for name in columns) for row in old_rows)
    return is_replaced or any(change.table.root == link.child.root for change in saved.left)
