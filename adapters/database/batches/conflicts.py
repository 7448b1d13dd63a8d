"""Finds, without writing, the saved rows that an edit, a policy or a key keeps from being undone."""

from collections import Counter
from collections.abc import Collection, Sequence

from adapters.database.batches.forbidden_rows import without_forbidden
from adapters.database.batches.ledger import Position
from adapters.database.connection.client import Database
from adapters.database.rows.cascades import BLOCKING
from adapters.database.rows.catalog import ForeignKey, Table
from adapters.database.rows.source import RowSource
from adapters.database.sets.columns import only, references
from adapters.database.sets.judgement import Judgement, judge
from adapters.database.sets.row_set import RowSet
from adapters.database.sets.storage import SetStorage, storage_of
from remit import ErrorCode, Rejected


async def judge_saved(database: Database, source: RowSource, saved: Sequence[RowSet], position: Position) -> Judgement:
    """Leave the rows that row security refuses, and those that someone has changed since."""
    # The policies come first, because a row that the writer may not lock would seem to be deleted.
    allowed = await without_forbidden(database, source, saved, position.deleted_tables)
    judgement = await judge(storage_of(source), allowed.sets, position.bookkeeping)
    judgement.left += allowed.left
    return judgement


async def leave_orphans(storage: SetStorage, judgement: Judgement, returning: Collection[str]) -> set[str]:
    """Leave the families that lack a parent, and return the labels of the parents' tables.

    The tables with the labels in `returning` are not searched, because the undo itself may bring those parents back.
    """
    lacking = set()
    roots = {rows.table.root for rows in judgement.sets if rows.action == "delete"}
    for rows in judgement.sets:
        for key in (each for each in rows.table.references if _restores(rows, each.columns)):
            parent = await storage.source.table(key.parent)
            may_return = parent.label in returning or parent.root in roots
            if may_return or parent.has_row_security or "select" not in parent.rights:
                continue
            if orphans := await storage.orphans(rows.table, key, rows.before):
                families = {rows.families[row] for row in orphans}
                judgement.leave_families(families, f"linked to a missing row of {parent.label}")
                lacking.add(parent.label)
    return lacking


async def leave_duplicates(storage: SetStorage, judgement: Judgement) -> None:
    """Leave the families with a deleted row whose unique value another row has taken."""
    for rows in [each for each in judgement.sets if each.action == "delete" or each.cause]:
        table = rows.table
        for columns in (each for each in table.uniques.values() if each != table.key and _restores(rows, each)):
            taken = await storage.find(table, only(rows.before, columns))
            reason = f"in conflict with the unique key ({', '.join(columns)}) of {table.label}"
            judgement.leave_families({rows.families[row] for row in taken.positions}, reason)


def _restores(rows: RowSet, columns: Sequence[str]) -> bool:
    """Whether an undo writes to these columns, and knows all their values."""
    is_written = rows.action == "delete" or not set(columns).isdisjoint(rows.written)
    return is_written and rows.before.keys() >= set(columns)


async def leave_referenced(storage: SetStorage, judgement: Judgement, *, is_forecast: bool = False) -> set[str]:
    """Leave the families whose undo would take a parent from other rows. Return the labels of those rows' tables.

    A forecast ignores a table's references to itself, which can come from rows that the undo removes earlier.
    """
    referring = set()
    is_settled = False
    while not is_settled:  # a row that stays can keep its own parent
        is_settled = True
        for rows in judgement.sets:
            for key in rows.table.referenced_by:
                if not _removes_parents(rows, key) or (is_forecast and key.child == key.parent):
                    continue
                child = await storage.source.table(key.child)
                if families := await _referenced_families(storage, rows, key, child):
                    judgement.leave_families(families, f"referred to by rows of {child.label}")
                    referring.add(child.label)
                    is_settled = False
    return referring


def _removes_parents(rows: RowSet, key: ForeignKey) -> bool:
    is_assigned = not rows.cause and not set(rows.written).isdisjoint(key.parent_columns)
    return rows.action == "insert" or is_assigned


async def _referenced_families(storage: SetStorage, rows: RowSet, key: ForeignKey, child: Table) -> set[int]:
    if "select" not in child.rights or child.policies.get("select", "true") != "true":
        if (key.on_delete if rows.action == "insert" else key.on_update) in BLOCKING:
            return set()  # the database refuses it
        message = f"The undo could change rows of {child.label}, which Remit's writer may not read."
        raise Rejected(ErrorCode.PERMISSION_DENIED, message)
    values = rows.values
    if not values.keys() >= set(key.parent_columns):
        values, _ = await storage.by_key(rows.table, rows.keys, key.parent_columns)
    children = Counter((await storage.children(rows.table, key, values)).positions)
    if rows.action == "insert" and child.root == rows.table.root:
        children -= Counter(parent for parent, _ in references(values, values, key))
    return {rows.families[row] for row in children}
