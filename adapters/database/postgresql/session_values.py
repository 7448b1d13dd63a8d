"""Finds required columns that a default or a trigger fills from the application's session, as with `auth.uid()`.

Remit's writer has no such session, so the column would be null.
"""

from collections.abc import Collection
from dataclasses import replace

from adapters.database.connection.client import Database
from adapters.database.postgresql.application_functions import objection
from adapters.database.preview.row_tests import attempt
from adapters.database.preview.trigger_adjustments import certain_assignment, settable_columns
from adapters.database.rows.catalog import Column, Table
from adapters.database.rows.source import RowSource
from adapters.database.statement.routine_code import tokens_of
from adapters.database.statement.text import Fragment
from adapters.database.tools import Action


async def null_from_session(
    database: Database, source: RowSource, table: Table, action: Action, written: Collection[str]
) -> str:
    """Return why a change would put such a null into a required column, or an empty string."""
    if action == "delete":
        return ""
    for column in table.columns.values():
        found = _filling(source, table, column, action, written) if column.is_required else None
        if found is None:
            continue
        expression, cause, advice = found
        if await _may_read_session(source, expression) and await _is_null(database, source, expression):
            problem = f"{table.label}.{column.name} must not be null, but {cause} sets it to {expression}"
            return f"{problem}, which is null for Remit's writer. {advice}"
    return ""


def _filling(
    source: RowSource, table: Table, column: Column, action: Action, written: Collection[str]
) -> tuple[Fragment, str, str] | None:
    """Return the expression that is certain to fill a column, where it comes from, and how to get around it."""
    triggers = [each for each in table.fired_by(action, written) if each.is_before_row]
    setting = [each for each in triggers if column.name in settable_columns(source.dialect, table, each, action)]
    if len(setting) == 1 and (expression := certain_assignment(source.dialect, setting[0], action, column.name)):
        return expression, f"the trigger {setting[0].name}", "The operator must change the trigger to allow for that."
    if action == "insert" and not setting and column.name not in written and not column.is_generated:
        return tokens_of(column.default, "postgresql"), "its default", "Give the column a value."
    return None


async def _may_read_session(source: RowSource, expression: Fragment) -> bool:
    """Whether an expression calls `current_setting` or the application's functions, and is safe to evaluate."""
    if not expression.calls:
        return False
    fields = {(schema, name) for schema, name in expression.qualified_names() if name in expression.calls}
    names = await source.catalog.unsafe_functions(source.session, expression.calls, fields, ())
    for name in names:
        if await objection(source, name, only_selects_rows=True):
            return False
    return bool(names) or "current_setting" in expression.calls


async def _is_null(database: Database, source: RowSource, expression: Fragment) -> bool:
    async with database.writing() as session:
        return await attempt(replace(source, session=session), f"SELECT ({expression}) IS NULL") == [("t",)]
