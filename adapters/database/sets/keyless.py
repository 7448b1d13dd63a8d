"""Finds inserted rows again in a table without a key, by all their values."""

# ruff: noqa: S608 (names are quoted)

from dataclasses import replace
from typing import Any, Final

from adapters.database.rows.catalog import Table
from adapters.database.sets.columns import Columns, only, take
from adapters.database.sets.row_set import RowSet
from adapters.database.sets.storage import SetStorage, own_rows, skipped_rows
from adapters.database.settings import quoted

_COMPARABLE_TYPES: Final = frozenset(
    {"tinyint", "smallint", "mediumint", "int", "integer", "bigint", "numeric", "decimal", "uuid", "date", "datetime"}
    | {"timestamp with time zone", "timestamp without time zone", "text", "varchar", "character varying", "char"}
)


async def missing_copies(storage: SetStorage, rows: RowSet) -> list[int]:
    """Return the positions of the rows that the table no longer has. Identical rows need one stored row each."""
    _, missing = await _locate(storage, rows)
    return missing


async def delete_copies(storage: SetStorage, rows: RowSet) -> None:
    """Delete one stored row for each of these, so that an identical row from another source stays."""
    stored, missing = await _locate(storage, rows)
    if missing:
        raise skipped_rows(rows.table, "delete")
    table = _with_address(storage, rows.table)
    await storage.delete(table, stored)
    if table.key and (await storage.find(table, only(stored, table.key))).positions:
        raise skipped_rows(table, "delete")


def _with_address(storage: SetStorage, table: Table) -> Table:
    """Return the table with the database's address of a row as its key, if there is one."""
    model = next(iter(table.columns.values()))
    address = {name: replace(model, name=name, type=kind, base=kind) for name, kind in storage.row_address.items()}
    return replace(table, columns={**table.columns, **address}, key=tuple(address))


async def _locate(storage: SetStorage, rows: RowSet) -> tuple[Columns, list[int]]:
    source = storage.source
    table = _with_address(storage, rows.table)
    names = [*rows.after, *table.key]
    query = (
        f"SELECT {', '.join(source.select_list(table, names, 't'))} FROM {own_rows(table)} AS t "
        f"WHERE {_narrowing(storage, rows)}{source.lock(table, 't')}"
    )
    stored = dict(zip(names, await storage.fetch(query, len(names)), strict=True))
    unused: dict[tuple[Any, ...], list[int]] = {}
    for position, values in enumerate(zip(*only(stored, rows.after).values(), strict=True)):
        unused.setdefault(values, []).append(position)
    paired = []
    missing = []
    for position, values in enumerate(zip(*rows.after.values(), strict=True)):
        if unused.get(values):
            paired.append(unused[values].pop())
        else:
            missing.append(position)
    return take(stored, paired), missing


def _narrowing(storage: SetStorage, rows: RowSet) -> str:
    """Return a condition on the most selective column, which the database can test in one scan."""
    columns = rows.table.columns
    distinct = {name: set(rows.after[name]) for name in rows.after if columns[name].base.lower() in _COMPARABLE_TYPES}
    if not distinct:
        return "1 = 1"
    name = max(distinct, key=lambda each: (len(distinct[each]), not columns[each].is_text))
    literals = ", ".join(storage.source.dialect.literal(value, columns[name]) for value in distinct[name])
    condition = f"{quoted(name)} IN ({literals})"
    return f"{condition} OR {quoted(name)} IS NULL" if None in distinct[name] else condition
