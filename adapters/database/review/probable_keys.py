"""Guesses which columns refer to another table without a foreign key. A guess only ever names a row on a page."""

import re
from collections import defaultdict
from contextlib import suppress
from typing import Final

from adapters.database.connection.rounds import together
from adapters.database.rows.catalog import Column, ForeignKey, Name, Table
from adapters.database.rows.source import RowSource
from remit import Rejected

_ID_NAME: Final = re.compile(r"(\w+?)(?:_id|_ID|Id|ID)")
_INTEGER: Final = re.compile(r"(tiny|small|medium|big)?int(eger)?", re.I)


async def probable_keys(source: RowSource, table: Table) -> list[ForeignKey]:
    """Return a key for each such column of a table.

    A column is a reference if all foreign keys on columns of its name lead to one table. If there are none,
    `project_id` refers to a table named `project` or `projects`. The types must agree in both cases.
    """
    declared = {name for key in table.references for name in key.columns}
    free = [name for name in table.visible if name not in declared and _may_refer(table, name)]
    if not free:
        return []
    with suppress(Rejected):
        targets: defaultdict[str, set[tuple[Name, str] | None]] = defaultdict(set)
        for key in await source.catalog.single_column_keys(source.session, table.schema):
            # A key such as `parent_id` leads to its own table, whichever that is.
            targets[key.column].add(None if key.child == key.parent else (key.parent, key.parent_column))
        guesses = [_guess(source, table, name, targets.get(name, set())) for name in free]
        return [key for key in await together(source.session, guesses) if key]
    return []


def _may_refer(table: Table, name: str) -> bool:
    """An ID beside a column for its type, such as `owner_id` and `owner_type`, can refer to any table."""
    if table.key == (name,) or table.columns[name].is_unreviewed:
        return False
    found = _ID_NAME.fullmatch(name)
    return found is None or table.columns.keys().isdisjoint((f"{found[1]}_type", f"{found[1]}Type"))


async def _guess(
    source: RowSource, table: Table, name: str, targets: set[tuple[Name, str] | None]
) -> ForeignKey | None:
    if len(targets) > 1 or None in targets:
        return None
    with suppress(Rejected):
        target = next(iter(targets), None)
        parent_name = target[0] if target else await _table_named_after(source, table, name)
        if parent_name is None:
            return None
        parent = await source.table(parent_name)
        parent_columns = (target[1],) if target else parent.visible_key
        if len(parent_columns) != 1 or (parent is table and parent_columns == (name,)):
            return None
        if _family(table.columns[name]) != _family(parent.columns[parent_columns[0]]):
            return None
        return ForeignKey(
            child=(table.schema, table.name),
            columns=(name,),
            parent=parent_name,
            parent_columns=parent_columns,
            cleared=(),
            on_delete="no action",
            on_update="no action",
            is_deferred=False,
        )
    return None


async def _table_named_after(source: RowSource, table: Table, column: str) -> Name | None:
    found = _ID_NAME.fullmatch(column)
    if found is None:
        return None
    noun = found[1]
    spellings = {noun, f"{noun}s", f"{noun}es", re.sub("y$", "ies", noun)}
    names = {(source.dialect.name(table.schema), source.dialect.name(each)) for each in spellings}
    tables = set((await source.catalog.resolve(source.session, names)).values()) - {(table.schema, table.name)}
    return tables.pop() if len(tables) == 1 else None


def _family(column: Column) -> str:
    if _INTEGER.fullmatch(column.base):
        return "integer"
    return "text" if column.is_text else column.base
