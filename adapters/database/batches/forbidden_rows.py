"""Finds the rows whose undo row security would refuse: all of them before a change, and the saved ones in its undo."""

# ruff: noqa: S608 (names are quoted, the conditions come from the catalog, and the agent's statement was screened)

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Final

from adapters.database.batches.target import Target
from adapters.database.connection.client import Database
from adapters.database.preview.prediction import reached_condition
from adapters.database.preview.row_tests import as_table, attempt, columns_in
from adapters.database.preview.undo_policies import dependency, still_in_effect, undo_conditions
from adapters.database.preview.undo_triggers import Event
from adapters.database.preview.write_checks import WriteChecks
from adapters.database.review.summary import rows
from adapters.database.rows.cascades import Link
from adapters.database.rows.source import RowSource
from adapters.database.sets.columns import as_rows
from adapters.database.sets.judgement import Judgement
from adapters.database.sets.row_set import RowSet
from adapters.database.sets.storage import storage_of
from adapters.database.settings import quoted
from remit import Rejected

FORBIDDEN: Final = "refused by row security"
_ROLE_NAMES: Final = frozenset({"current_user", "current_role", "session_user", "user", "pg_has_role"})


async def policy_warnings(database: Database, target: Target) -> list[str]:
    """Test every row as the reader. As the writer, the agent's conditions could probe rows that it may not see."""
    paths = [(), *(path for path in target.paths if all(link.is_visible for link in path))]
    events = {path: _event(target, path) for path in paths}
    checks = WriteChecks.of(database.settings.kind)(database, target.source)
    linked = " Neither can it restore the rows that cascades link to those." if target.links else ""
    warnings = []
    for path, (table, action, _) in events.items():
        for condition, is_for_old_rows in undo_conditions(table, action):
            reads = await checks.policy_reads(condition)
            in_effect = still_in_effect(table, action, events.values(), is_for_old_rows=is_for_old_rows)
            if needed := reads.taken_away(in_effect):
                warnings.append(f"An undo might fail. {dependency(table, (each for each, _, _ in needed))}")
            count = None
            if reads.names.isdisjoint(_ROLE_NAMES):
                count = await _count_refused(target, path, condition, is_for_old_rows=is_for_old_rows)
            if count is None:
                warnings.append(f"An undo might fail. Remit could not test the policies of {table.label} on every row.")
            elif count:
                refused = f"{rows(count)} of {table.label}"
                warnings.append(f"Because of row security, an undo cannot restore {refused}.{linked}")
    return warnings


def _event(target: Target, path: Sequence[Link]) -> Event:
    if path:
        return path[-1].child, path[-1].action, path[-1].written
    return target.table, target.action, target.written


async def _count_refused(target: Target, path: Sequence[Link], condition: str, *, is_for_old_rows: bool) -> int | None:
    table, _, _ = _event(target, path)
    names = columns_in(target.source, table, condition)
    values = await _values(target, path, is_for_old_rows=is_for_old_rows)
    if not all(values.get(name) for name in names):
        return None
    items = [*(values[name] for name in names), "1"]
    if path:
        query = f"SELECT {', '.join(items)} FROM {table.sql} WHERE {reached_condition(target.derivation, path)}"
    else:
        query = target.derived.select_items(items)
    relation = f"({query}) AS {quoted(table.name)} ({', '.join(map(quoted, [*names, 'remit_row']))})"
    result = await attempt(target.source, f"SELECT count(*) FROM {relation} WHERE ({condition}) IS NOT TRUE")
    if isinstance(result, Rejected):
        return None
    return int(result[0][0])


async def _values(target: Target, path: Sequence[Link], *, is_for_old_rows: bool) -> Mapping[str, str]:
    """Return an expression for each column. It is empty or missing if only the write will tell."""
    table, action, written = _event(target, path)
    dialect = target.source.dialect
    stored = () if action == "insert" else table.visible
    values = {name: quoted(name) if path else target.column(name) for name in stored}
    if is_for_old_rows:
        return values
    if path:
        is_null = path[-1].rule == "set null"
        return values | {name: dialect.literal(None, table.columns[name]) if is_null else "" for name in written}
    cells = await target.derived.cells()
    return values | {cell.column.name: cell.sql and dialect.assigned(cell.sql, cell.column) for cell in cells}


async def without_forbidden(
    database: Database, source: RowSource, saved: Sequence[RowSet], returning: Collection[str]
) -> Judgement:
    """Leave the families that a policy refuses, unless it reads a table in `returning`, which the undo refills."""
    judgement = Judgement(list(saved))
    for each in saved:
        for condition, is_for_old_rows in undo_conditions(each.table, each.action):
            reads = await WriteChecks.of(database.settings.kind)(database, source).policy_reads(condition)
            if all(table.label not in returning for table in reads.tables):
                refused = await _refused_rows(source, each, condition, is_for_old_rows=is_for_old_rows)
                judgement.leave_families({each.families[row] for row in refused}, FORBIDDEN)
    return judgement


async def _refused_rows(source: RowSource, saved: RowSet, condition: str, *, is_for_old_rows: bool) -> set[int]:
    """Return their positions. What cannot be tested is left to the write."""
    table = saved.table
    names = columns_in(source, table, condition) or list(saved.values)[:1]
    values = dict(saved.before if is_for_old_rows else saved.values)
    missing: Sequence[int] = ()
    if unsaved := [name for name in names if name not in values]:
        if saved.action != "update":
            return set()
        current, missing = await storage_of(replace(source, locks=False)).by_key(table, saved.keys, unsaved)
        values |= current
    relation = as_table(source, table, as_rows(values), names)
    result = await attempt(source, f"SELECT remit_row FROM {relation} WHERE ({condition}) IS NOT TRUE")
    return set() if isinstance(result, Rejected) else {int(row) for (row,) in result}.difference(missing)
