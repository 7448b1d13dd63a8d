"""Looks in all rows for what would stop a change halfway. In one transaction the database would just roll it back."""

# ruff: noqa: S608 (the agent's own SQL is put into queries that the database keeps from writing)

import re
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Final

from adapters.database.batches.choice.trees import HEIGHT_MAX, heights, too_deep, tree_keys
from adapters.database.batches.survey import Survey
from adapters.database.batches.target import Target
from adapters.database.preview.derivation import Cell
from adapters.database.preview.prediction import reached_condition
from adapters.database.preview.row_tests import attempt, columns_in
from adapters.database.review.summary import rows
from adapters.database.rows.cascades import BLOCKING, Link
from adapters.database.rows.catalog import ForeignKey, Table
from adapters.database.rows.changes import Unknown
from adapters.database.rows.dialect import Misfit, column_list
from adapters.database.settings import quoted
from remit import ErrorCode, Rejected

_LENGTH: Final = re.compile(r"(?:var)?char(?:acter)?(?: varying)?\((\d+)\)")
_MAY_STOP: Final = "The change may stop halfway."


async def find_violations(target: Target, cells: Sequence[Cell], found: Survey) -> list[str]:
    """Raises Rejected for a certain violation, and returns a warning for each possible one."""
    if target.action == "delete":
        await _require_shallow_tree(target)
        return [each async for each in _blocking_rows(target)]
    warnings = []
    may_be_corrected = any(trigger.may_set(name) for trigger in target.triggers for name in target.written)
    async for problem, count in _invalid_rows(target, cells, found):
        if count is None:
            warnings.append(f"Remit could not test whether {problem}. {_MAY_STOP}")
        elif count and may_be_corrected:
            warnings.append(f"Unless a trigger corrects it, {problem} in {rows(count)}. {_MAY_STOP}")
        elif count:
            raise Rejected(ErrorCode.CONSTRAINT_VIOLATED, f"In {rows(count)} of {target.table.label}, {problem}.")
    return warnings


async def _invalid_rows(target: Target, cells: Sequence[Cell], found: Survey) -> AsyncIterator[tuple[str, int | None]]:
    """Yield each possible problem with the number of rows that have it, or with None if that is not known."""
    table = target.table
    values = await _unassigned_values(target)
    for cell in (each for each in cells if each.column.name in found.figures):
        column = cell.column
        values[column.name] = target.source.dialect.assigned(cell.sql, column)
        _require_in_range(target, cell, found)
        if column.is_required and not (column.is_serial and target.action == "insert"):
            yield f"{column.name} would be NULL", found.rows - int(found.figures[column.name]["values"])
        if limit := _LENGTH.fullmatch(column.type):
            length = {"n": f"char_length(rtrim(concat({cell.sql})))"}
            yield f"{column.name} would be too long", await _count(target, length, ["n"], f"n > {limit[1]}")
    for check in table.checks:
        names = columns_in(target.source, table, check.condition)
        if not set(names).isdisjoint(target.written):
            count = await _count(target, values, names, f"NOT ({check.condition})") if check.is_testable else None
            yield f"the constraint CHECK ({check.condition}) would fail", count
    for key in (each for each in table.references if not set(each.columns).isdisjoint(target.written)):
        parent = await target.source.table(key.parent)
        already = " that exists before the change" if parent is table and target.action == "insert" else ""
        is_orphan = orphan_condition(table, key, parent)
        count = None if parent.is_filtered else await _count(target, values, key.columns, is_orphan)
        yield f"{', '.join(key.columns)} would refer to no row of {parent.label}{already}", count
    for columns in table.uniques.values() if target.action == "insert" else ():
        if set(columns) <= values.keys():
            yield f"{', '.join(columns)} would not be unique", await _count_duplicates(target, values, columns)


async def _unassigned_values(target: Target) -> dict[str, str]:
    """Return an expression for each known value of a new row that the statement does not give."""
    columns = {name: target.table.columns[name] for name in target.table.visible if name not in target.written}
    if target.action != "insert":
        return {name: target.column(name) for name in columns}
    defaults = await target.source.defaults(list(columns.values()))
    literal = target.source.dialect.literal
    return {name: literal(value, columns[name]) for name, value in defaults.items() if not isinstance(value, Unknown)}


def orphan_condition(table: Table, key: ForeignKey, parent: Table) -> str:
    """Return the condition for a row that refers to no parent. The query must call the table by its name."""
    own = [quoted(table.name, name) for name in key.columns]
    join = " AND ".join(f"remit_parent.{quoted(a)} = {b}" for a, b in zip(key.parent_columns, own, strict=True))
    given = " AND ".join(f"{each} IS NOT NULL" for each in own)
    return f"{given} AND NOT EXISTS (SELECT 1 FROM {parent.sql} AS remit_parent WHERE {join})"


def _require_in_range(target: Target, cell: Cell, found: Survey) -> None:
    """Not every database refuses a number that is too large when it only reads it."""
    figures = found.figures[cell.column.name]
    for value in (figures.get("new min"), figures.get("new max")):
        try:
            if isinstance(value, str):
                target.source.dialect.fitted(value, cell.column)
        except Misfit as misfit:
            name = f"{target.table.label}.{cell.column.name}"
            raise Rejected(ErrorCode.INVALID_VALUE, f"A value {misfit} for {name} ({cell.column.type}).") from None


async def _count(target: Target, values: Mapping[str, str], names: Sequence[str], condition: str) -> int | None:
    """Count the new rows that meet a condition on these columns."""
    if not values.keys() >= set(names):
        return None
    return await _try_count(target, f"SELECT count(*) FROM {_new_rows(target, values, names)} WHERE {condition}")


async def _count_duplicates(target: Target, values: Mapping[str, str], names: Sequence[str]) -> int | None:
    """Count the new rows that repeat these columns of another new row, or of an existing one."""
    columns = column_list(names)
    both = (
        f"SELECT {columns} FROM {target.table.sql} UNION ALL SELECT {columns} FROM {_new_rows(target, values, names)}"
    )
    given = " AND ".join(f"{quoted(name)} IS NOT NULL" for name in names)
    surplus = f"SELECT count(*) - 1 AS remit_surplus FROM ({both}) AS remit_both WHERE {given} GROUP BY {columns}"
    return await _try_count(target, f"SELECT coalesce(sum(remit_surplus), 0) FROM ({surplus}) AS remit_groups")


def _new_rows(target: Target, values: Mapping[str, str], names: Sequence[str]) -> str:
    named = ", ".join(f"remit_{index} AS {quoted(name)}" for index, name in enumerate(names))
    query = target.derived.select_items([values[name] for name in names])
    return f"(SELECT {named} FROM ({query}) AS remit_rows) AS {quoted(target.table.name)}"


async def _try_count(target: Target, query: str) -> int | None:
    result = await attempt(target.source, query)
    return None if isinstance(result, Rejected) else int(result[0][0])


async def _require_shallow_tree(target: Target) -> None:
    if not tree_keys(target):
        return
    deep = f"SELECT 1 AS one FROM ({heights(target)}) AS remit_heights WHERE remit_height >= {HEIGHT_MAX}"
    if await target.derivation.count_of(deep):
        raise too_deep(target)


def _remaining_children(target: Target, chain: Sequence[Link]) -> str:
    """Return a query of a row that refers to a deleted one. In a tree, the statement may delete that row too."""
    child = chain[-1].child
    clauses = f"FROM {child.sql} WHERE {reached_condition(target.derivation, chain)}"
    if chain[-1].key not in tree_keys(target):
        return f"SELECT 1 AS one {clauses} LIMIT 1"
    is_deleted = f"({column_list(child.key)}) IN ({target.derivation.select(child.key)})"
    counts = f"SELECT (SELECT count(*) {clauses}) - (SELECT count(*) {clauses} AND {is_deleted}) AS remaining"
    return f"SELECT 1 AS one FROM ({counts}) AS remit_counts WHERE remaining > 0"


async def _blocking_rows(target: Target) -> AsyncIterator[str]:
    deleting = [(), *(path for path in target.paths if path[-1].action == "delete")]
    cascaded = {link.child.root for link in target.links}
    for path in deleting:
        parent = path[-1].child if path else target.table
        for key in (each for each in parent.referenced_by if each.on_delete in BLOCKING):
            child = await target.source.table(key.child)
            chain = (*path, Link(key, parent, child, is_deletion=True))
            reference = f"refer to deleted rows of {parent.label} through ({', '.join(key.columns)})"
            if not all(link.is_visible for link in chain):
                yield f"Remit could not test whether rows of {child.label} {reference}. {_MAY_STOP}"
                continue
            if not await target.derivation.count_of(_remaining_children(target, chain)):
                continue
            if child.root not in cascaded and not any(each.may_write(child.name) for each in target.triggers):
                raise Rejected(
                    ErrorCode.CONSTRAINT_VIOLATED, f"Rows of {child.label} {reference}. Delete or change them first."
                )
            yield f"Rows of {child.label} {reference}, and may not be removed in the same batch. {_MAY_STOP}"
