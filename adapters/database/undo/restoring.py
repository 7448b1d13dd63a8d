"""Writes the rows of an undo, and checks the result."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from graphlib import CycleError, TopologicalSorter

from adapters.database.connection.rounds import together, together_by_key
from adapters.database.rows.catalog import ForeignKey, Table
from adapters.database.rows.changes import Row, RowChange, RowId, by_table, known, pick
from adapters.database.rows.display import row_name
from adapters.database.rows.source import RowSource
from adapters.database.undo.restorer import Restorer
from adapters.database.undo.saved_rows import automatic_stamps
from remit import ErrorCode, Rejected


async def restore(source: RowSource, steps: Sequence[Sequence[RowChange]]) -> None:
    """Make these changes, step by step. Raises Rejected unless the rows then have their values."""
    restorer = Restorer.of(source.session.settings.kind)(source)
    refilled = {change.table for step in steps for change in step if change.before is None}
    await restorer.begin()
    for step in steps:
        for table, changes in by_table(each for each in step if each.after is None).items():
            await restorer.delete(table, [change.row for change in changes])
        for table, changes in by_table(each for each in step if each.action == "update" and not each.cause).items():
            await _update(restorer, table, changes)
        await _insert(restorer, by_table(each for each in step if each.before is None), refilled)
        groups = by_table(step)
        await _complete(restorer, groups)
        await together(source.session, [_require_restored(source, *group) for group in groups.items()])
    await restorer.finish()


async def _complete(restorer: Restorer, groups: Mapping[Table, Sequence[RowChange]]) -> None:
    """Make the updates that are still needed, table by table."""
    source = restorer.source
    pending = dict(groups)
    while pending:
        reads = {table: _remaining(source, table, changes) for table, changes in pending.items()}
        for table, updates in (await together_by_key(source.session, reads)).items():
            del pending[table]
            await _update(restorer, table, updates)
            if _may_change_other_rows(table, updates):  # what was read of the later tables may be out of date
                break


def _may_change_other_rows(table: Table, updates: Sequence[RowChange]) -> bool:
    referenced = {name for key in table.referenced_by for name in key.parent_columns}
    return bool(updates) and (bool(table.triggers) or any(referenced.intersection(each.written) for each in updates))


async def _update(restorer: Restorer, table: Table, changes: Sequence[RowChange]) -> None:
    batches: defaultdict[tuple[object, tuple[str, ...]], list[RowChange]] = defaultdict(list)
    is_ordered = _passes_on_unique_values(table, changes)
    for index, change in enumerate(changes):
        batches[index if is_ordered else None, change.written].append(change)
    await restorer.update_all(table, list(batches.values()))


def _passes_on_unique_values(table: Table, changes: Sequence[RowChange]) -> bool:
    """If one row takes another's unique value, as after `position = position + 1`, the order of the rows matters."""
    for columns in table.uniques.values():
        altered = [change for change in changes if change.alters(columns)]
        held = {known(pick(change.before or {}, columns)) for change in altered} - {None}
        if any(known(pick(change.row, columns)) in held for change in altered):
            return True
    return False


async def _insert(restorer: Restorer, groups: Mapping[Table, Sequence[RowChange]], refilled: Collection[Table]) -> None:
    """Insert rows, parents first."""
    source = restorer.source
    parents = {child: [each for each in groups if each is not child and _refers(child, each)] for child in groups}
    try:
        levels = list(_levels(parents))
    except CycleError:
        levels = [(table,) for table in groups]
        if await restorer.insert_cycle(groups):
            return
    for level in levels:
        inserted = {table: groups[table] for table in level}
        earlier = await _children(source, inserted, refilled)
        for table, changes in inserted.items():
            await restorer.insert(table, changes)
        # A trigger that gives each new row a child would duplicate the children that the undo is about to restore.
        for child, rows in (await _children(source, inserted, refilled)).items():
            if added := [row for row_id, row in rows.items() if row_id not in earlier[child]]:
                await restorer.delete(child, added)


def _levels(parents: Mapping[Table, Sequence[Table]]) -> Iterator[tuple[Table, ...]]:
    """Yield groups of tables that refer only to earlier groups. Raises CycleError."""
    sorter = TopologicalSorter(parents)
    sorter.prepare()
    while level := sorter.get_ready():
        yield level
        sorter.done(*level)


def _refers(child: Table, parent: Table) -> bool:
    return any(key.child == (child.schema, child.name) for key in parent.referenced_by)


async def _children(
    source: RowSource, groups: Mapping[Table, Sequence[RowChange]], refilled: Collection[Table]
) -> dict[Table, dict[RowId, Row]]:
    """Return the rows of other refilled tables that refer to these rows, if inserting those fires a trigger."""
    children: defaultdict[Table, dict[RowId, Row]] = defaultdict(dict)

    async def read(table: Table, key: ForeignKey) -> None:
        child = await source.table(key.child)
        if child in refilled and child is not table:
            searched = (values for change in groups[table] if (values := known(pick(change.row, key.parent_columns))))
            matches = await source.children(table, key, searched)
            children[child] |= {match.id: match.row for match in matches}

    reads = [read(table, key) for table in groups if table.fired_by("insert") for key in table.referenced_by]
    await together(source.session, reads)
    return children


async def _remaining(source: RowSource, table: Table, changes: Sequence[RowChange]) -> list[RowChange]:
    """Return the updates that are still needed: of cascaded rows, and of restored rows that a trigger has altered."""
    wanted = [change for change in changes if change.after and (change.cause or change.before is None)]
    current = await source.by_key(table, (row for change in wanted for row in (change.row, change.before) if row))
    remaining = []
    for change in wanted:
        row = current.get(pick(change.row, table.key)) or current.get(change.id)
        if row and (written := tuple(name for name in change.written if row[name] != change.row[name])):
            written += tuple(name for name in automatic_stamps(change) if name in set(change.written) - set(written))
            remaining.append(replace(change, id=pick(row, table.key), before=row, written=written))
    return remaining


async def _require_restored(source: RowSource, table: Table, changes: Sequence[RowChange]) -> None:
    current = await source.by_key(table, (change.row for change in changes))
    refilled = {pick(change.row, table.key) for change in changes if change.after}
    for change in changes:
        row_id = pick(change.row, table.key)
        row = current.get(row_id)
        if change.after is None:
            is_restored = row is None or row_id in refilled or pick(row, table.key) in refilled
        else:
            is_restored = row is not None and _took_effect(change, row)
        if not is_restored:
            name = row_name(source.dialect, table, change.row)
            message = f"A trigger or rule kept {name} from being restored, so the undo was rolled back."
            if row is not None and change.after is not None and not table.triggers:
                message = (
                    f"The database stored other values in {name} than the saved ones, so the undo was rolled back."
                )
            raise Rejected(ErrorCode.OUTCOME_DIFFERS, message)


def _took_effect(change: RowChange, row: Row) -> bool:
    """A table's trigger may adjust restored values, which the result then reports. It must not cancel the change."""
    if pick(row, change.written) == pick(change.row, change.written):
        return True
    is_cancelled = change.before is not None and pick(row, change.written) == pick(change.before, change.written)
    return bool(change.table.triggers) and not is_cancelled
