"""Tests new rows against CHECK constraints, and against unique indexes that are partial or on expressions."""

# ruff: noqa: S608 (names are quoted, and the expressions come from the catalog)

from collections.abc import Collection, Sequence
from contextlib import suppress

from adapters.database.connection.rounds import both, together
from adapters.database.preview.row_tests import UntestableRows, as_table, attempt, columns_in, failing_row, with_values
from adapters.database.rows.catalog import Check, ExpressionIndex, Table
from adapters.database.rows.changes import Row, RowChange, RowId, pick
from adapters.database.rows.display import row_name
from adapters.database.rows.source import RowSource
from adapters.database.settings import quoted
from remit import ErrorCode, Rejected


async def failed_check(source: RowSource, table: Table, changes: Sequence[RowChange], certain: Collection[str]) -> str:
    """Return a clause that names a row and a CHECK constraint on `certain` columns that it fails, if there is one."""
    tests = []
    for check in table.checks:
        columns = set(columns_in(source, table, check.condition))
        if check.is_testable and columns <= set(certain):
            tested = (each for each in changes if check.is_for_whole_row or _assigns_any(each, columns))
            tests.append(_check_failure(source, table, [change.row for change in tested], check))
    return next(filter(None, await together(source.session, tests)), "")


def _assigns_any(change: RowChange, columns: set[str]) -> bool:
    return change.before is None or not columns.isdisjoint(change.written)


async def _check_failure(source: RowSource, table: Table, rows: Sequence[Row], check: Check) -> str:
    with suppress(UntestableRows):
        if (row := await failing_row(source, table, rows, f"NOT ({check.condition})")) is not None:
            constraint = " ".join(filter(None, ["the constraint", check.name, f"CHECK ({check.condition})"]))
            return f"{row_name(source.dialect, table, row)} would violate {constraint}"
    return ""


async def require_unique_expression(
    source: RowSource, table: Table, index: ExpressionIndex, changes: Sequence[RowChange], certain: Collection[str]
) -> None:
    """Raises Rejected if two rows would have the same entry in the index. The overlay must have the changes."""
    columns = _used_columns(source, table, index)
    if not set(columns) <= set(certain):
        return
    rows = with_values([change.row for change in changes if change.alters(columns)], columns)
    if not rows:
        return
    planned = _repeats_planned_row(source, table, index, columns)
    stored = _repeats_stored_row(source, table, index, rows)
    if any(await both(source.session, planned, stored)):
        where = "" if index.condition == "true" else f" where {index.condition}"
        raise Rejected(
            ErrorCode.CONSTRAINT_VIOLATED,
            f"Two rows of {table.label} would have the same {', '.join(index.keys)}{where}, "
            f"which the unique index {index.name} forbids.",
        )


def _entries(index: ExpressionIndex, relation: str, others: Sequence[str] = ()) -> str:
    items = [f"{key} AS remit_key{position}" for position, key in enumerate(index.keys)]
    items += [f"{item} AS remit_{position}" for position, item in enumerate(others)]
    return f"(SELECT {', '.join(items)} FROM {relation} WHERE {index.condition})"


def _key_names(index: ExpressionIndex) -> list[str]:
    return [f"remit_key{position}" for position in range(len(index.keys))]


async def _repeats_planned_row(source: RowSource, table: Table, index: ExpressionIndex, columns: Sequence[str]) -> bool:
    rows = with_values(source.overlay.rows[table.root].values(), columns)
    if len(rows) < 2:
        return False
    keys = [index.comparison.collated(name, position) for position, name in enumerate(_key_names(index))]
    has_entry = "true" if index.nulls_are_equal else " AND ".join(f"{key} IS NOT NULL" for key in keys)
    result = await attempt(
        source,
        f"SELECT 1 FROM {_entries(index, as_table(source, table, rows, columns))} AS planned "
        f"WHERE {has_entry} GROUP BY {', '.join(keys)} HAVING count(*) > 1 LIMIT 1",
    )
    return not isinstance(result, Rejected) and bool(result)


async def _repeats_stored_row(source: RowSource, table: Table, index: ExpressionIndex, rows: Sequence[Row]) -> bool:
    removed = source.overlay.removed[table.root]
    relation = f"{'ONLY ' if table.is_inherited else ''}{table.sql}"
    holders = await _holders(source, table, index, rows, relation, limit=len(removed) + 1)
    return any(holder not in removed for _, holder in holders or ())


async def may_meet_other_rows(
    source: RowSource, table: Table, index: ExpressionIndex, rows: Sequence[Row], expected: Sequence[Collection[RowId]]
) -> bool:
    """Whether a row's entry in the index may belong to an existing row besides those that are expected for it."""
    if len(with_values(rows, _used_columns(source, table, index))) < len(rows):
        return True
    relation = f"({source.overlaid(table)}) AS {quoted(table.name)}" if source.overlay.covers(table) else table.sql
    holders = await _holders(source, table, index, rows, relation, limit=len(rows))
    return holders is None or any(holder not in expected[position] for position, holder in holders)


def _used_columns(source: RowSource, table: Table, index: ExpressionIndex) -> list[str]:
    return columns_in(source, table, " ".join((*index.keys, index.condition)))


async def _holders(
    source: RowSource, table: Table, index: ExpressionIndex, rows: Sequence[Row], relation: str, *, limit: int
) -> list[tuple[int, RowId]] | None:
    """Pair positions in `rows` with the rows of `relation` that have the same entry. None if the query fails."""
    key = source.key(table)
    planned = _entries(index, as_table(source, table, rows, _used_columns(source, table, index)), ["remit_row"])
    stored = _entries(index, relation, source.select_list(table, key))
    selected = ", ".join([*(f"existing.remit_{position}" for position in range(len(key))), "planned.remit_0"])
    is_same = " AND ".join(
        index.comparison.condition(f"existing.{name}", f"planned.{name}", position, may_be_null=True)
        for position, name in enumerate(_key_names(index))
    )
    result = await attempt(
        source, f"SELECT {selected} FROM {planned} AS planned JOIN {stored} AS existing ON {is_same} LIMIT {limit}"
    )
    if isinstance(result, Rejected):
        return None
    return [(int(found[-1]), pick(source.decode(key, found), key)) for found in result]
