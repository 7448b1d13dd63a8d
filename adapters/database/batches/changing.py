"""Makes the changes of one batch, checks their outcome, and returns the rows for the undo."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any

from adapters.database.batches.chunks import CHUNK_CHARS_MAX, CHUNK_ROWS_MAX, Group
from adapters.database.batches.target import Target
from adapters.database.connection.rounds import both, together
from adapters.database.preview.derivation import Cell, SearchDerivation
from adapters.database.preview.inserts import derive
from adapters.database.preview.screening import Screened
from adapters.database.preview.trigger_adjustments import settable_columns
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Budget, Row, RowId, Unknown
from adapters.database.rows.display import row_name
from adapters.database.rows.source import RowSource
from adapters.database.sets.cascades import CascadeReader
from adapters.database.sets.columns import Columns, differing, identities, only, row_count, take
from adapters.database.sets.row_set import RowSet
from adapters.database.sets.storage import SetStorage, skipped_rows, storage_of
from adapters.database.side_effects.counters import RowCounter
from adapters.database.write.runner import StatementRunner
from adapters.database.write.verification import other_outcome
from remit import ErrorCode, Rejected


async def change_rows(target: Target, screened: Screened, computed: Mapping[RowId, Row]) -> list[Group]:
    """Run an UPDATE or a DELETE that is limited to one batch. Raises Rejected or TooManyRows.

    `computed` has the new values that the statement lists for each key, if it does.
    """
    source = target.source
    derivation = await derive(replace(source, evaluates=SetStorage.of(source.dialect.kind).writes_values), screened)
    assert isinstance(derivation, SearchDerivation)
    if screened.statement.action == "delete":
        changed = await _delete(target, derivation)
    else:
        changed = [await _update(target, derivation, computed)]
    await _check_constraints(source)
    return [Group.of(rows) for rows in changed if rows]


async def insert_rows(source: RowSource, table: Table, values: Columns) -> Group:
    """Insert rows, whose other columns take their defaults. Raises Rejected or TooManyRows."""
    count = row_count(values)
    key = source.key(table)
    names = source.columns(table)
    stored = await _limited(source).insert_new(table, values, key or names) if count else values
    if row_count(stored) != count:
        raise skipped_rows(table, "insert")
    await _check_constraints(source)
    if key and count:
        stored, missing = await _limited(replace(source, locks=False)).by_key(table, stored, names)
        if missing:
            raise skipped_rows(table, "insert")
    return Group.of(RowSet(table, {}, stored, range(count), tuple(values)))


def with_copies(groups: Sequence[Group], copies: Group) -> list[Group]:
    """Add one inserted row for each of a DELETE's own rows. An undo removes a copy only if its original returns."""
    families = [family for group in groups if not group.cause for family in group.family_numbers]
    assert len(families) == copies.rows
    return [*groups, replace(copies, families=families)] if families else list(groups)


def _limited(source: RowSource) -> SetStorage:
    return storage_of(source, Budget(CHUNK_ROWS_MAX, CHUNK_CHARS_MAX))


async def _check_constraints(source: RowSource) -> None:
    await StatementRunner.of(source.dialect.kind)(source).check_constraints()


async def _delete(target: Target, derivation: SearchDerivation) -> list[RowSet]:
    source = target.source
    table = target.table
    storage = _limited(source)
    if not (target.links or target.triggers) and (deleted := await storage.delete_returning(derivation)):
        return await CascadeReader(storage, table, deleted).read()
    names = source.columns(table)
    locked = await storage.lock_rows(derivation, source.select_list(table, names, derivation.alias))
    rows, _ = _once_each(derivation, dict(zip(names, locked, strict=True)), {})
    if not row_count(rows):
        return []
    cascades = CascadeReader(storage, table, rows)
    changed = [await _with_rowids(source, each) for each in await cascades.read()]
    counter = await RowCounter.start(source) if cascades.guarded else None
    # By key, because the statement could now match a row whose cascades were not read.
    await storage.delete(table, rows)
    if counter:
        counts = await counter.changed()
        if tables := [
            root for root in sorted(cascades.guarded) if sum(counts.get(root, ())[1:]) > cascades.visits[root]
        ]:
            raise other_outcome(target.triggers, f"changed rows in {', '.join(tables)} that Remit cannot see")
    return await together(source.session, [_after_deletion(target, rows) for rows in changed])


async def _with_rowids(source: RowSource, rows: RowSet) -> RowSet:
    return rows if rows.after else replace(rows, rowids=await storage_of(source).rowids(rows.table, rows.before))


async def _after_deletion(target: Target, rows: RowSet) -> RowSet:
    """Return the rows with their stored values. A trigger can skip or alter a cascade too."""
    if not target.source.key(rows.table):
        return replace(rows, after={name: [None] * len(rows) for name in rows.after})  # they are only counted
    if rows.after:
        return await _read_back(target, rows)
    if target.triggers or target.table.has_row_security:
        remaining = await storage_of(replace(target.source, locks=False)).find(rows.table, rows.keys)
        _require_none(target, rows, remaining.positions)
    return rows


async def _update(target: Target, derivation: SearchDerivation, computed: Mapping[RowId, Row]) -> RowSet:
    source = target.source
    table = target.table
    before, expected = await _lock_for_update(target, derivation)
    if computed and storage_of(source).writes_values:  # in MySQL's SQL, a time passes through the local zone
        listed = [computed[key] for key in zip(*only(before, table.key).values(), strict=True)]
        expected = {**expected, **{name: [row[name] for row in listed] for name in next(iter(computed.values()))}}
    rows = RowSet(table, before, expected, range(row_count(before)), derivation.written)
    if not rows:
        return rows
    if after := await _limited(source).run_update(derivation, before, expected):
        return replace(rows, after=only(after, _changed_columns(source, table, rows.written) or table.key))
    triggers = table.fired_by("update", rows.written)
    adjusted = {name for each in triggers for name in settable_columns(source.dialect, table, each, "update")}
    stamped = table.stamped(triggers)
    return await _read_back(target, replace(rows, after=only(expected, expected.keys() - stamped)), adjusted)


def _changed_columns(source: RowSource, table: Table, written: Collection[str]) -> list[str]:
    return [name for name in source.columns(table) if name in written or table.columns[name].on_update]


async def _lock_for_update(target: Target, derivation: SearchDerivation) -> tuple[Columns, Columns]:
    """Return the old values, and the new ones if they must be written or checked."""
    source = target.source
    table = target.table
    storage = storage_of(source, Budget(CHUNK_ROWS_MAX, 2 * CHUNK_CHARS_MAX))
    names = list(dict.fromkeys([*table.key, *_changed_columns(source, table, derivation.written)]))
    cells = await derivation.cells() if storage.writes_values or target.triggers or derivation.joined else []
    items = source.select_list(table, names, derivation.alias)
    constant_sql = {each.sql for each in derivation.assignments if each.value.is_constant}
    computed = [cell for cell in cells if cell.sql and cell.sql not in constant_sql]
    items += [source.dialect.read_assigned(cell.sql, cell.column) for cell in computed]
    constants, locked = await both(
        source.session,
        _evaluate_once(derivation, [cell for cell in cells if cell.sql in constant_sql]),
        storage.lock_rows(derivation, items),
    )
    columns = iter(locked)
    before = {name: next(columns) for name in names}
    expected: dict[str, Sequence[Any]] = {}
    for cell in cells:
        values = (
            next(columns) if cell in computed else [constants.get(cell.column.name, cell.value)] * row_count(before)
        )
        if cell.sql and storage.writes_values:
            fitted = {value: derivation.take(cell.column, iter([value])) for value in set(values)}
            values = [fitted[value] for value in values]
        expected[cell.column.name] = values
    return _once_each(derivation, before, expected)


async def _evaluate_once(derivation: SearchDerivation, cells: Sequence[Cell]) -> Row:
    values: list[Any] = []
    if items := [derivation.dialect.read_assigned(cell.sql, cell.column) for cell in cells]:
        await derivation.read(f"SELECT {', '.join(items)}", values.extend)
    return derivation.source.decode([cell.column.name for cell in cells], values)


def _once_each(derivation: SearchDerivation, before: Columns, expected: Columns) -> tuple[Columns, Columns]:
    """Remove the rows that a join has repeated. Raises Rejected if their new values differ."""
    keys = identities(before, derivation.table.key) if derivation.joined else ()
    positions = {key: position for position, key in enumerate(keys)}
    if len(positions) == len(keys):
        return before, expected
    if len(set(zip(keys, *expected.values(), strict=True))) > len(positions):
        message = f"The join matches a row of {derivation.table.label} twice, with different new values."
        raise Rejected(ErrorCode.AMBIGUOUS_UPDATE, message)
    kept = list(positions.values())
    return take(before, kept), take(expected, kept)


async def _read_back(target: Target, rows: RowSet, adjusted: Collection[str] = ()) -> RowSet:
    """Replace the expected values by the stored ones. A trigger may adjust some columns, but not drop their change."""
    source = replace(target.source, locks=False)
    table = rows.table
    names = _changed_columns(source, table, rows.written) or table.key
    expected = {name: column for name, column in rows.after.items() if not isinstance(column[0], Unknown)}
    keys = only({**rows.before, **expected}, table.key)
    stored, missing = await _limited(source).read_back(table, keys, names, expected)
    changed = replace(rows, before=only(rows.before, [*table.key, *names]), after=stored)
    _require_none(target, changed, [row for row in missing if all(key[row] is not None for key in keys.values())])
    for name in expected.keys() & stored.keys():
        wrong = differing(stored, expected, [name])
        if name in adjusted:
            wrong = [row for row in wrong if stored[name][row] == rows.before[name][row]]
        _require_none(target, changed, wrong)
    return changed


def _require_none(target: Target, rows: RowSet, wrong: Sequence[int]) -> None:
    if wrong:
        row = {name: column[wrong[0]] for name, column in rows.before.items()}
        name = row_name(target.source.dialect, rows.table, row)
        raise other_outcome(target.triggers, f"did not {rows.action} {name} as approved")
