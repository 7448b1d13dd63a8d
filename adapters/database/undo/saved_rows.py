"""What a write saves for its undo: each statement's changes, and the rows as the whole write left them."""

import hashlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import count
from typing import Any

from adapters.database.connection.rounds import both
from adapters.database.rows.cascades import follow
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import SCHEMA_CHANGED, Budget, Row, RowChange, RowId, by_table, pick, triggers_of
from adapters.database.rows.source import RowSource, TooManyRows
from adapters.database.side_effects.model import TableEffect, decode
from adapters.database.undo.migrations import Migration, migrate, record_layouts
from remit import ErrorCode, Rejected


@dataclass(frozen=True)
class Saved:
    """A write's rows.

    Attributes:
        steps: The changes of each statement. An update has only the key, the changed columns and automatic stamps.
        numbers: A number for each of those changes, which no migration alters.
        left: The values that an undo requires, as changes to them. A deletion stands for a key that must be free.
        dependents: Digests of the rows that triggers attached to the inserted rows.
        blocked_by: The tables in which such rows keep an inserted row from being deleted.
        side_effects: What triggers did. None if release 0.4.0 made the write, which did not measure that.
        migration: What has happened to the columns since. The rows have today's names.
        bookkeeping: By table, the columns in which a newer time is no edit. Releases up to 0.5.0 recorded none.
        has_checked_new_rows: The write made sure that it created each row that it recorded as new.
        has_first_values: The write made sure that no trigger changed a value before a statement did.
    """

    steps: Sequence[Sequence[RowChange]]
    numbers: Sequence[Sequence[int]]
    left: Sequence[RowChange]
    dependents: frozenset[str]
    blocked_by: frozenset[str]
    side_effects: Sequence[TableEffect] | None
    migration: Migration
    bookkeeping: Mapping[str, Sequence[str]]
    has_checked_new_rows: bool
    has_first_values: bool

    def with_changes(self, is_kept: Callable[[RowChange, int], bool]) -> Saved:
        """Return a copy with some of the changes in `steps`. The function gets each with its number."""
        kept = [
            [pair for pair in zip(step, numbers, strict=True) if is_kept(*pair)]
            for step, numbers in zip(self.steps, self.numbers, strict=True)
        ]
        steps = [[change for change, _ in step] for step in kept]
        return replace(self, steps=steps, numbers=[[number for _, number in step] for step in kept])


def dependent_digest(change: RowChange, former_names: Mapping[str, str]) -> str:
    """Identify a row by its values, apart from those that triggers keep up to date."""
    table = change.table
    stamped = table.stamped(table.triggers)
    values = [
        (former_names.get(name, name), value) for name, value in (change.before or {}).items() if name not in stamped
    ]
    return hashlib.sha256(ascii((table.root, values)).encode()).hexdigest()


async def save(source: RowSource, steps: Sequence[Sequence[RowChange]]) -> dict[str, Any]:
    """Return the document for the marker. Call it after the last statement, in the write's transaction."""
    trimmed = [[_trimmed(change) for change in step if change.alters(change.written)] for step in steps]
    tables = dict.fromkeys(change.table for step in trimmed for change in step)
    left, layouts = await both(source.session, _left(source, trimmed), record_layouts(source, tables))
    document: dict[str, Any] = {"steps": list(map(_encode, trimmed)), "left": _encode(left)}
    if any(change.rowid is not None for step in trimmed for change in step):
        document["rowids"] = [[each.rowid for group in by_table(step).values() for each in group] for step in trimmed]
    if any(triggers_of(step) for step in steps):
        inserted = [replace(change, before=change.after, after=None) for change in left if change.before is None]
        try:
            cascade = await follow(replace(source, budget=Budget()), inserted, follows_hidden=True)
        except TooManyRows:
            raise Rejected(
                ErrorCode.OUTCOME_DIFFERS, "Triggers added too many rows for an undo, so nothing was written."
            ) from None
        document["dependents"] = [dependent_digest(change, {}) for change in cascade.changes.values() if change.cause]
        layouts += await record_layouts(
            source, (each for each in by_table(cascade.changes.values()) if each not in tables)
        )
        document["blocked_by"] = [link.child.root for link, _ in cascade.blockers]
    return document | {"layouts": layouts, "has_checked_new_rows": True}


def _trimmed(change: RowChange) -> RowChange:
    key = change.table.key
    if change.after is None:
        return change
    if change.before is None:
        return replace(change, after=_part(change.after, key))
    written = tuple([name for name in change.written if change.before[name] != change.after[name]])
    names = key + written
    if change.table.automatic_stamps:
        names += tuple(automatic_stamps(change))
    return change.with_rows(_part(change.before, names), _part(change.after, names), written)


def automatic_stamps(change: RowChange) -> list[str]:
    """Return the columns of a row that the database sets to the time when an update does not assign them."""
    return [name for name in change.table.automatic_stamps if name in change.row]


def _part(row: Row, names: Iterable[str]) -> Row:
    return {name: row[name] for name in names}


async def _left(source: RowSource, steps: Sequence[Sequence[RowChange]]) -> list[RowChange]:
    net: dict[tuple[str, RowId], RowChange] = {}
    for step in steps:
        earlier = [
            net.pop((each.table.root, pick(each.before, each.table.key)), None) if each.before else None
            for each in step
        ]
        for change in step:
            if change.before is not None and change.alters(change.table.key):
                key = _part(change.before, change.table.key)
                net[change.table.root, tuple(key.values())] = RowChange(change.table, tuple(key.values()), key, None)
        for change, prior in zip(step, earlier, strict=True):
            if change.after is not None:
                row_id = pick(change.after, change.table.key)
                written = tuple(dict.fromkeys((*(prior.written if prior else ()), *change.written)))
                is_new = change.before is None or (prior is not None and prior.before is None)
                net[change.table.root, row_id] = RowChange(
                    change.table, row_id, None if is_new else {}, change.after, written
                )
    left = []
    stored = await source.current(change for change in net.values() if change.after)
    for table, changes in by_table(net.values()).items():
        for change in changes:
            row = stored[table].get(change.id, change.after) if change.after else None
            if row is not None and change.before is not None:
                row = {name: row[name] for name in table.key + change.written if name in row}
            left.append(change.with_rows(change.before, row))
    return left


def _encode(changes: Iterable[RowChange]) -> list[Any]:
    return [
        [table.schema, table.name, table.key, [[each.before, each.after, each.written, each.cause] for each in group]]
        for table, group in by_table(changes).items()
    ]


async def load(source: RowSource, document: Mapping[str, Any]) -> Saved:
    """Read the result of `save`. Raises Rejected if a table has another key, or nothing is left to restore."""
    source.catalog.nullable_keys |= {
        (schema, name): tuple(key) for step in document["steps"] for schema, name, key, _ in step
    }
    document, migration = await migrate(source, document)
    steps = [await decode_changes(source, step) for step in document["steps"]]
    for index, rowids in enumerate(document.get("rowids", ())):
        steps[index] = [replace(change, rowid=rowid) for change, rowid in zip(steps[index], rowids, strict=True)]
    numbers = count()
    left = await decode_changes(source, document["left"])
    dependents = frozenset(document.get("dependents", ()))
    effects = await decode(source, document["side_effects"]) if "side_effects" in document else None
    blocked_by = frozenset(document.get("blocked_by", ()))
    saved = Saved(
        steps,
        [[next(numbers) for _ in step] for step in steps],
        left,
        dependents,
        blocked_by,
        effects,
        migration,
        document.get("bookkeeping", {}),
        has_checked_new_rows=document.get("has_checked_new_rows", False),
        has_first_values=document.get("has_first_values", False),
    ).with_changes(lambda change, _: bool(change.written) or change.action != "update")
    if migration.lost and not any(saved.steps):
        raise Rejected(SCHEMA_CHANGED, f"{migration.loss} The command changed nothing else.")
    return saved


async def decode_changes(source: RowSource, groups: Sequence[Any]) -> list[RowChange]:
    """Read one step of a document. Raises Rejected if one of its tables cannot be restored."""
    changes = []
    for schema, name, key, rows in groups:
        table = await source.table((schema, name))
        _require_usable(table, tuple(key))
        for before, after, written, cause in rows:
            changes.append(RowChange(table, pick(before or after, key), before, after, tuple(written), cause))
    return changes


def _require_usable(table: Table, key: tuple[str, ...]) -> None:
    if table.key != key:
        raise Rejected(SCHEMA_CHANGED, f"The key of {table.label} was changed after this command.")
    if "select" not in table.rights:
        raise Rejected(ErrorCode.PERMISSION_DENIED, f"Remit's writer can no longer read {table.label}.")
