"""Finds the changes of an open transaction that its page did not list."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import cast

from adapters.database.connection.client import Database
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Row, RowChange, RowId, Unknown, Value, by_table, known, pick
from adapters.database.rows.source import RowSource, StoredRows
from adapters.database.side_effects.model import Counts, TableEffect
from adapters.database.side_effects.monitor import Monitor


@dataclass(frozen=True)
class Observer:
    """Observes one transaction of the writer. Without a monitor, no table has a trigger.

    A row whose key changes is reported under the key that it had before the write, which an undo gives back to it.
    """

    writer: RowSource
    monitor: Monitor | None
    is_undo: bool = False

    @classmethod
    async def start(
        cls,
        writer: RowSource,
        database: Database,
        tables: Collection[Table],
        *,
        keeps_rows: bool = True,
        is_undo: bool = False,
    ) -> Observer:
        """Start before the first statement. `tables` are those that the statements and their cascades change."""
        writer = replace(writer, locks=False)
        if not any(table.triggers for table in tables):
            return cls(writer, None)
        monitor = Monitor.of(database.settings.kind)
        return cls(writer, await monitor.start(writer, database, tables, keeps_rows=keeps_rows), is_undo)

    async def restarted(self) -> Observer:
        """Return an observer that no longer counts the transaction's changes so far."""
        return replace(self, monitor=await self.monitor.restarted()) if self.monitor else self

    async def stored_rows(self, listed: Sequence[RowChange]) -> StoredRows:
        """Read the `stored` rows of `side_effects` beforehand, in a round trip that is made anyway."""
        compared = (each for each in listed if self.monitor and each.after and "select" in each.table.rights)
        return await self.writer.current(compared)

    async def side_effects(
        self, listed: Sequence[RowChange], unlisted: Counts, stored: StoredRows | None = None
    ) -> list[TableEffect]:
        """Return what has changed so far besides the `listed` changes, which are in order, and `unlisted` rows."""
        if self.monitor is None:
            return []
        expected = unlisted + Counter((change.table.root, change.action) for change in listed)
        effects = {each.table.root: each for each in await self.monitor.read(listed, expected)}
        own = {table.root: changes for table, changes in by_table(listed).items()}
        for root, changes in own.items():
            effects.setdefault(root, TableEffect(changes[0].table, Counter(), is_complete=True))
        if stored is None:
            stored = await self.stored_rows(listed)
        found = [self._without_listed(effects[root], own.get(root, ()), stored) for root in sorted(effects)]
        return [each for each in found if each.counts or each.is_truncated or each.may_have_more]

    def _without_listed(self, effect: TableEffect, listed: Sequence[RowChange], current: StoredRows) -> TableEffect:
        table = effect.table
        if not table.key or "select" not in table.rights:
            return effect
        own_keys = {pick(row, table.key) for each in listed for row in (each.before, each.after) if row}
        others = [change for change in effect.rows if change.id not in own_keys]
        first_versions = {change.id: change.before for change in effect.rows if change.before}
        stored = current[listed[0].table] if listed else {}
        if moves := _followed_keys(table, listed):
            names = moves if self.is_undo else {new: old for old, new in moves.items()}
            listed = [_under_key(names, change) for change in listed]
            first_versions = _under_keys(table, names, first_versions, hidden=moves.values())
            stored = _under_keys(table, names, stored, hidden=moves)
        changes = [*others, *_compared_with_listed(table, listed, first_versions, stored)]
        rows = [each for each in map(_with_differing_columns, changes) if each.written or each.action != "update"]
        counts = Counter(change.action for change in rows)
        return replace(effect, rows=rows, counts=counts if effect.is_complete else counts | effect.counts)


def _followed_keys(table: Table, listed: Sequence[RowChange]) -> dict[RowId, RowId]:
    """Map old keys to new ones, for the rows that change their key once and share neither with another row."""
    moves: dict[RowId, RowId] = {}
    used: set[RowId] = set()
    new_keys: set[RowId] = set()
    shared: set[RowId] = set()
    for change in listed:
        keys = [pick(row, table.key) for row in (change.before, change.after) if row]
        shared.update(key for key in keys if key in moves)
        if keys[0] != keys[-1]:
            old, new = keys
            if new in used or old in new_keys or not (known(old) and known(new)):
                shared.update(keys)
            moves[old] = new
            new_keys.add(new)
        used.update(keys)
    return {old: new for old, new in moves.items() if old not in shared and new not in shared}


def _renamed(table: Table, names: Mapping[RowId, RowId], row: Row) -> Row:
    key = names.get(pick(row, table.key))
    return {**row, **dict(zip(table.key, cast("Sequence[Value]", key), strict=True))} if key else row


def _under_key(names: Mapping[RowId, RowId], change: RowChange) -> RowChange:
    before, after = (row and _renamed(change.table, names, row) for row in (change.before, change.after))
    return replace(change, before=before, after=after)


def _under_keys(
    table: Table, names: Mapping[RowId, RowId], rows: Mapping[RowId, Row], hidden: Collection[RowId]
) -> dict[RowId, Row]:
    left_out = set(hidden)
    return {names.get(key, key): _renamed(table, names, row) for key, row in rows.items() if key not in left_out}


def _compared_with_listed(
    table: Table, listed: Sequence[RowChange], first_versions: Mapping[RowId, Row], stored: Mapping[RowId, Row]
) -> Iterator[RowChange]:
    """Pair what each listed row would be without triggers with what it is, or was when it was deleted."""
    expected: dict[RowId, Row] = {}
    last: dict[RowId, Row | None] = {}
    renumbered: set[RowId] = set()
    stamps = {name: Unknown("the time") for name, column in table.columns.items() if column.on_update}
    for change in listed:
        keys: set[RowId] = {pick(row, table.key) for row in (change.before, change.after) if row}
        if len(keys) > 1 or not all(map(known, keys)):
            renumbered |= keys
            continue
        key = keys.pop()
        if change.before is None:
            if key in first_versions and key not in expected and key not in renumbered:
                yield RowChange(table, key, first_versions[key], None)  # a trigger has made room for the new row
            expected[key] = change.row
        else:
            start = expected.get(key) or {**change.before, **first_versions.get(key, {})}
            expected[key] = {**start, **stamps, **{name: change.row[name] for name in change.written}}
        last[key] = stored.get(key) if change.after else change.before
    for key, row in expected.items():
        if key not in renumbered:
            values = {name: value for name, value in row.items() if not isinstance(value, Unknown)}
            yield RowChange(table, key, values, last[key])


def _with_differing_columns(change: RowChange) -> RowChange:
    """Reduce an update to its key and the columns that differ."""
    before, after, table = change.before, change.after, change.table
    if before is None or after is None:
        return change
    compared = [name for name in before if name in after and not table.columns[name].is_generated]
    written = tuple(name for name in compared if before[name] != after[name])
    names = (*table.key, *written)
    return RowChange(table, change.id, {n: before[n] for n in names}, {n: after[n] for n in names}, written)
