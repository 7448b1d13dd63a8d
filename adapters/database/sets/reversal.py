"""Writes the rows of an undo by sets, and reads them back."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from graphlib import CycleError, TopologicalSorter
from typing import Any

from adapters.database.connection.rounds import together
from adapters.database.rows.cascades import Cascade
from adapters.database.rows.catalog import ForeignKey, Table
from adapters.database.rows.display import row_name
from adapters.database.rows.source import RowSource
from adapters.database.sets.columns import Columns, differing, identities, only, take
from adapters.database.sets.judgement import event_times
from adapters.database.sets.keyless import delete_copies
from adapters.database.sets.row_set import RowSet
from adapters.database.sets.storage import as_updates, passes_on_unique_values, storage_of
from remit import ErrorCode, Rejected


class SetReversal:
    """Reverses the sets of a `Judgement`, whose rows are already locked."""

    def __init__(self, source: RowSource, sets: Sequence[RowSet]) -> None:
        self._source = source
        self._storage = storage_of(replace(source, locks=False))
        self._sets = sets
        self._deleted: dict[Table, dict[str, list[Any]]] = {}
        self._rowids: dict[Table, list[int]] = {}
        for rows in self._with_action("delete"):
            self._rowids.setdefault(rows.table, []).extend(rows.rowids)
            columns = self._deleted.setdefault(rows.table, {})
            for name, values in rows.before.items():
                columns.setdefault(name, []).extend(values)

    def _with_action(self, action: str) -> list[RowSet]:
        return [rows for rows in self._sets if rows.action == action]

    async def run(self) -> set[str]:
        """Return `TABLE.COLUMN` wherever a trigger has overwritten a restored value. Raises Rejected."""
        await self._require_safe()
        await self._storage.begin_undo()
        for rows in self._with_action("insert"):
            await self._remove(rows)
        await self._insert_all()
        for rows in self._with_action("update"):
            await self._update(rows)
        restored = [rows for rows in self._sets if rows.before]
        stored = await together(self._source.session, map(self._stored, restored))
        is_stale = False
        for rows, values in zip(restored, stored, strict=True):
            if rows.action == "delete":
                is_stale |= await self._correct(rows, await self._stored(rows) if is_stale else values)
        await self._storage.finish_undo([(rows.table, rows.before) for rows in restored])
        if is_stale or self._may_have_deferred_triggers():
            stored = await together(self._source.session, map(self._stored, restored))
        return {name for pair in zip(restored, stored, strict=True) for name in self._overwritten(*pair)}

    def _may_have_deferred_triggers(self) -> bool:
        """Whether a trigger that runs with the last checks could have written to the restored rows."""
        tables = {rows.table for rows in self._sets}
        return any(each.may_write(other.name) for table in tables for each in table.triggers for other in tables)

    async def _require_safe(self) -> None:
        examples = (change for rows in self._sets for change in rows.changes(1))
        turned = {(each.table.root, each.id): replace(each, before=each.after, after=each.before) for each in examples}
        await self._storage.restorer.require_safe(Cascade(turned))

    async def _remove(self, rows: RowSet) -> None:
        if not rows.table.key:
            await delete_copies(storage_of(self._source), rows)
            return
        await self._storage.delete(rows.table, rows.after)
        self._require_none(rows, (await self._storage.find(rows.table, rows.keys)).positions)

    async def _insert_all(self) -> None:
        """Insert the deleted rows, parents first."""
        given: dict[Table, Columns] = {
            table: only(rows, _assignable(table, rows)) for table, rows in self._deleted.items()
        }
        for table, rowids in self._rowids.items():
            given[table] = await self._storage.with_rowids(table, given[table], rowids)
        sorter = TopologicalSorter({child: [each for each in given if _keys_between(child, each)] for child in given})
        try:
            sorter.prepare()
        except CycleError:
            await self._storage.insert_cycle(given)
            return
        while level := sorter.get_ready():
            keys = [
                (table, key, child)
                for table in level
                if table.fired_by("insert")
                for child in given
                for key in _keys_between(child, table)
            ]
            earlier = await self._children(keys)
            await together(self._source.session, [self._storage.insert(table, given[table]) for table in level])
            # A trigger that gives each new row a child would duplicate the children that are about to be restored.
            for (_, _, child), old, new in zip(keys, earlier, await self._children(keys), strict=True):
                known = set(identities(old, child.key))
                if added := [row for row, key in enumerate(identities(new, child.key)) if key not in known]:
                    await self._storage.delete(child, take(new, added))
            sorter.done(*level)

    async def _children(self, keys: Sequence[tuple[Table, ForeignKey, Table]]) -> list[Columns]:
        reads = [self._storage.children(table, key, self._deleted[table], child.key) for table, key, child in keys]
        return [matches.values for matches in await together(self._source.session, reads)]

    async def _update(self, rows: RowSet) -> None:
        table = rows.table
        altered = [name for name in rows.written if rows.before[name] != rows.after[name]]
        values = only(rows.before, _assignable(table, _with_stamps(rows, altered)))
        if passes_on_unique_values(table, rows.after, values) and not table.replaces_rows:
            changes = reversed(as_updates(table, rows.keys, values))
            await self._storage.restorer.update_all(table, [[change] for change in changes])
        elif values:
            await self._storage.update(table, rows.keys, values)

    async def _stored(self, rows: RowSet) -> Columns:
        keys = only(rows.before, rows.table.key)
        names = [name for name in _assignable(rows.table, rows.before) if name not in keys]
        stored, missing = await self._storage.read_back(rows.table, keys, names, rows.before)
        self._require_none(rows, missing)
        return stored

    async def _correct(self, rows: RowSet, stored: Columns) -> bool:
        """Write again what triggers have altered in inserted rows, such as a counter. Return whether there was any."""
        altered = [name for name in stored if stored[name] != rows.before[name]]
        if altered:
            wrong = rows.at(differing(stored, rows.before, altered))
            await self._storage.update(rows.table, wrong.keys, only(wrong.before, _with_stamps(rows, altered)))
        return bool(altered)

    def _overwritten(self, rows: RowSet, stored: Columns) -> list[str]:
        """A table's trigger may adjust restored values, which the result then reports. It must not cancel a change."""
        table = rows.table
        altered = {name for name in stored if stored[name] != rows.before[name]}
        if altered and not table.triggers:
            self._require_none(rows, differing(stored, rows.before, altered))
        if altered and rows.after:
            written = stored.keys() & set(rows.written)
            moved = set(differing(stored, rows.after, written))
            self._require_none(rows, [row for row in differing(stored, rows.before, written) if row not in moved])
            # Any update moves `updated_at`, but it should not move `created_at`.
            altered -= table.stamped(table.triggers).keys() - set(event_times(table))
        return [f"{table.label}.{name}" for name in altered]

    def _require_none(self, rows: RowSet, wrong: Sequence[int]) -> None:
        if wrong:
            name = row_name(self._source.dialect, rows.table, rows.at(wrong[:1]).changes(1)[0].row)
            message = f"A trigger or rule kept {name} from being restored, so the undo was rolled back."
            raise Rejected(ErrorCode.OUTCOME_DIFFERS, message)


def _assignable(table: Table, names: Iterable[str]) -> list[str]:
    return [name for name in names if not table.columns[name].is_generated]


def _with_stamps(rows: RowSet, names: Sequence[str]) -> list[str]:
    """Add the columns that the database would set to the time unless they are assigned."""
    return [name for name in rows.before if name in names or rows.table.columns[name].on_update]


def _keys_between(child: Table, parent: Table) -> list[ForeignKey]:
    return [key for key in child.references if child is not parent and key in parent.referenced_by]
