"""Makes the changes of one batch to its chosen rows."""

# ruff: noqa: S608 (names are quoted, and the agent's statement was screened)

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from adapters.database.batches.changing import change_rows, insert_rows, with_copies
from adapters.database.batches.choice.inputs import sum_of_deleted_rows
from adapters.database.batches.choice.narrowing import Narrowing
from adapters.database.batches.choice.retest import Retest
from adapters.database.batches.choice.storage import PORTION_CHARS, Portion
from adapters.database.batches.choice.syntax import placeholder
from adapters.database.batches.chunks import Group
from adapters.database.batches.target import Target
from adapters.database.rows.changes import Row, RowId
from adapters.database.rows.source import TooManyRows
from adapters.database.sets.storage import column_types, storage_of
from remit import ErrorCode, Rejected

_Values = Sequence[Sequence[str | None]]


async def change_chosen(target: Target, retest: Retest, chosen: Portion) -> list[Group]:
    """Return the rows that have changed, and keep `inputs_sum` up to date. Raises Rejected or TooManyRows."""
    if target.action == "insert":
        return [await _insert(target, chosen.values)]
    screened = await Narrowing(target, retest).statement_for(chosen)
    if screened and retest.inputs_sum is not None:
        retest.inputs_sum -= await sum_of_deleted_rows(
            await target.in_transaction(target.source, screened), retest.inputs
        )
    groups = await change_rows(target, screened, _stored_rows(retest, chosen)) if screened else []
    if target.copy is None or not groups:
        return groups
    return with_copies(groups, await _insert(target.copy, await _copies(target, groups)))


def _stored_rows(retest: Retest, chosen: Portion) -> dict[RowId, Row]:
    pairs = zip(chosen.keys, chosen.values, strict=True) if retest.stored else ()
    return {tuple(key): dict(zip(retest.stored, values, strict=True)) for key, values in pairs}


async def _insert(target: Target, rows: _Values) -> Group:
    columns = dict(zip(target.written, map(list, zip(*rows, strict=True)), strict=True))
    return await insert_rows(target.source, target.table, columns)


async def _copies(target: Target, groups: Sequence[Group]) -> _Values:
    """Return the archive's row for each deleted one. They come from what was really deleted, so no edit is lost."""
    source = target.source
    types = column_types(target.table, target.table.visible)
    deleted = [[value for group in groups if not group.cause for value in group.before[each.name]] for each in types]
    count = len(deleted[0])
    relation = await storage_of(source).relation(types, deleted)
    if len(relation) > 2 * PORTION_CHARS and count > 1:
        raise TooManyRows
    fields = ", ".join(
        f"{source.dialect.comparable(f'column{number}', column, values)} AS {source.dialect.quoted(column.name)}"
        for number, (column, values) in enumerate(zip(types, deleted, strict=True), start=1)
    )
    name = placeholder(target.writes[-1].screened.statement, "rows")
    copy = await _copying(target, f"(SELECT {fields} FROM {name} AS remit_deleted)")
    cells = await copy.derived.cells()
    query = copy.derived.select_items([item for cell in cells for item in copy.derived.items(cell.column, cell.sql)])
    query = f"SELECT * FROM ({query.replace(name, f'({relation})')}) AS remit_copies"
    query = await source.dialect.exact(source.session, query, types, zip(*deleted, strict=True))
    results: list[Sequence[Any]] = []
    await copy.derived.read(query, results.append)
    if len(results) != count:
        raise Rejected(
            ErrorCode.UNSUPPORTED_STATEMENT, f"The deleted rows do not each give one row of {copy.table.label}."
        )
    written = [cell.column for cell in cells]
    return [copy.stored_values(written, iter(result)) for result in results]


async def _copying(target: Target, rows: str) -> Target:
    """Return the INSERT of a move, with a query in the place of the table."""
    assert target.move is not None and target.copy is not None
    dialect = target.source.dialect
    statement = dialect.parse(target.move.copying(dialect, target.table, f"{rows} AS {target.derivation.alias}"))
    statement = replace(statement, columns=tuple(map(dialect.name, target.copy.written)))
    screened = replace(target.copy.screened, statement=statement)
    return await target.copy.in_transaction(replace(target.source, evaluates=True), screened)
