"""Describes how a write finds its row through other tables, as in `person_id = (SELECT id FROM person WHERE ...)`.

If only one row meets these conditions, then a row of an earlier result that meets them all is that row.
"""

from __future__ import annotations

from collections.abc import Callable

from adapters.database.settings import quoted
from adapters.database.stale_reads.selects import Select
from adapters.database.statement.clauses import Statement


def selection_of(statement: Statement, trace: Callable[[str], Select | None]) -> Select | None:
    """Return the query for the statement's rows, if it uses other tables and has no conditions but equalities."""
    if not statement.where or statement.limit is not None:
        return None
    name = quoted(statement.schema, statement.table) if statement.schema else quoted(statement.table)
    tables = str(statement.tables) or f"{name} AS {quoted(statement.alias or statement.table)}"
    if statement.joined and not statement.tables:
        tables += f", {statement.joined}"
    if not (
        statement.joined
        or statement.tables.find(",", "join") < len(statement.tables)
        or "select" in statement.where.words
    ):
        return None
    select = trace(f"{statement.ctes} SELECT 1 FROM {tables} WHERE {statement.where}")  # noqa: S608 (it is only parsed)
    if select is None or not select.has_only_equalities or sum(each.is_target for each in select.scans) != 1:
        return None
    return select if len({each.table for each in select.scans}) == len(select.scans) else None
