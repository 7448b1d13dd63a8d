"""Finds consecutive UPDATEs that cannot see each other's changes, unless two of them change the same row."""

from collections.abc import Iterator, Sequence
from typing import Final

from adapters.database.preview.screening import Screened
from adapters.database.preview.trigger_adjustments import settable_columns, updated_elsewhere
from adapters.database.rows.catalog import Table
from adapters.database.rows.dialect import Dialect
from adapters.database.statement.clauses import ACTIONS

ROWS_MAX: Final = 200
"""For a larger statement, a round trip matters less than the risk of reading its rows twice."""


def independent_groups(dialect: Dialect, statements: Sequence[Screened | None]) -> Iterator[list[int]]:
    """Divide the statements' positions into such groups. None stands for a statement that must be alone."""
    group: list[int] = []
    tables: set[Table] = set()
    assigned: set[str] = set()
    for index, screened in enumerate(statements):
        plain = screened if screened and _reads_only_own_rows(dialect, screened) else None
        if group and not (plain and tables and _is_unaffected(dialect, plain, tables, assigned)):
            yield group
            group = []
            tables.clear()
            assigned.clear()
        group.append(index)
        if plain:
            tables.add(plain.table)
            assigned |= _assigned(plain)
    yield group


def _assigned(screened: Screened) -> set[str]:
    return {each.column for each in screened.statement.assignments}


def _read_names(screened: Screened) -> set[str]:
    statement = screened.statement
    return set(statement.where.names).union(*(each.value.names for each in statement.assignments))


def _reads_only_own_rows(dialect: Dialect, screened: Screened) -> bool:
    """Whether it is an UPDATE without cascades that reads single columns of the rows that it tests."""
    statement = screened.statement
    table = screened.table
    if statement.action != "update" or statement.ctes or statement.joined or statement.order:
        return False
    if statement.text.words & {"select", "table"} or set(screened.mentioned.values()) != {table}:
        return False
    if table.is_inherited or table.is_filtered or not table.visible_key:
        return False
    keys = {*table.key, *(name for key in table.referenced_by for name in key.parent_columns)}
    whole_rows = {statement.table, statement.alias, *dialect.row_numbers}
    return _assigned(screened).isdisjoint(map(dialect.name, keys)) and _read_names(screened).isdisjoint(whole_rows)


def _is_unaffected(dialect: Dialect, screened: Screened, tables: set[Table], assigned: set[str]) -> bool:
    """Whether earlier updates of these tables and columns leave its condition and its new values as they are."""
    table = screened.table
    maintained = {name for name, column in table.columns.items() if column.is_generated or column.on_update}
    for trigger in (trigger for each in tables for trigger in each.triggers):
        maintained |= {*table.stamped([trigger]), *updated_elsewhere(dialect, table, trigger)}
        for action in ACTIONS:
            maintained |= settable_columns(dialect, table, trigger, action)
    reads_maintained = not _read_names(screened).isdisjoint(map(dialect.name, maintained))
    return not reads_maintained and assigned.isdisjoint(screened.statement.where.names)
