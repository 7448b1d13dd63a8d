"""Compares the rows of a finished change in batches with the copies that its undo uses, for an audit."""

from typing import Any, Final

from adapters.database.batches.ledger import Position, read_position
from adapters.database.batches.pending import PendingRows, pending_chunks
from adapters.database.connection.client import Database
from adapters.database.review.summary import rows
from adapters.database.rows.changes import RowChange, RowId, pick
from adapters.database.rows.source import RowSource, open_catalog
from adapters.database.undo.transaction import original_marker, require_record
from adapters.database.undo.written_values import compare_rows
from remit import Call, Rejected, WrittenValue, report_progress

COMPARED_ROWS_MAX: Final = 50_000
_NOT_KEPT: Final = "rows_not_kept"


async def written_values(call: Call[Any, Database]) -> list[WrittenValue]:
    """Return what has become of the rows, from the last batch backwards. Raises Rejected if that cannot be told."""
    catalog = await open_catalog(call.client)
    position = await _position_of_write(call)
    total = sum(position.saved.values())
    seen: set[tuple[str, RowId]] = set()
    values: list[WrittenValue] = []
    for number in pending_chunks(position):
        if len(seen) >= COMPARED_ROWS_MAX:
            if any(each.state not in ("same", "ignored") for each in values):
                break
            message = f"Only the last {len(seen):,} of its {rows(total)} were compared, and those are still there."
            raise Rejected(_NOT_KEPT, message)
        # Each batch has its own short transaction.
        async with call.client.reading_hidden() as session:
            source = RowSource(session, catalog, sees_hidden=True)
            marker = original_marker(session, call)
            pending = await PendingRows.load(source, marker, position, number)
            changes = _unseen_changes(pending, seen)
            bookkeeping = {change.table.root: position.bookkeeping for change in changes if not change.cause}
            values += await compare_rows(source, marker, [changes], changes, bookkeeping)
        report_progress(f"Compared {len(seen):,} of {rows(total)}")
    return values


async def _position_of_write(call: Call[Any, Database]) -> Position:
    async with call.client.reading_hidden() as session:
        marker = original_marker(session, call)
        if (await require_record(marker)).is_undone:
            raise Rejected(_NOT_KEPT, "Its rows are not compared once an undo in batches has run.")
        position = await read_position(marker)
    if not position.saved:
        raise Rejected(_NOT_KEPT, "The database has no copy of the rows that it wrote.")
    return position


def _unseen_changes(pending: PendingRows, seen: set[tuple[str, RowId]]) -> list[RowChange]:
    """Leave out the rows that a later batch has changed again, as a cascade can, and add the others to `seen`."""
    changes: list[RowChange] = []
    for row_set in pending.rows(pending.families):
        for change in row_set.changes(len(row_set)):
            identity = (change.table.root, pick(change.row, change.table.key))
            if identity not in seen:
                seen.add(identity)
                changes.append(change)
    return changes
