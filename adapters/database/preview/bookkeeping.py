"""Finds the timestamps in which a newer value stops neither an update nor its undo.

They never apply to a row that is being deleted, because new activity may be a reason to keep it.

Nor do they include deadlines and events such as `expires_at`, or a time that went back or was cleared.
"""

import re
from typing import Final

from adapters.database.preview.clock import reads_clock
from adapters.database.rows.catalog import Table
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.timestamps import carries_meaning, holds_times
from adapters.database.statement.clauses import OnConflict, Statement
from adapters.database.statement.text import Fragment

_SHIFTING: Final = re.compile(r"[+-].*|interval|select|case|(add|sub)(date|time)|timestampadd|start of .*|weekday .*")


def bookkeeping_columns(dialect: Dialect, statement: Statement, table: Table) -> tuple[str, ...]:
    """Return a table's timestamps that the statement does not read, and sets to nothing but the current time.

    The table is the statement's own, or one that its cascades reach. Compare values with `timestamps.is_newer`.
    """
    if not table.visible_key:
        return ()
    conflict = statement.conflict or OnConflict()
    assignments = (*statement.assignments, *conflict.assignments)
    clauses = [statement.ctes, statement.joined, statement.where, statement.order, statement.source, conflict.where]
    clauses += [each.value for each in assignments]
    used = {name for clause in clauses for name in clause.names}
    used |= {each.column for each in assignments if not _is_current_time(dialect, table, each.value)}
    stamped = {each.column for each in assignments} - used
    keys = (table.key, *table.uniques.values(), *(key.columns for key in table.references))
    used |= {dialect.name(name) for key in keys for name in key}
    columns = (table.columns[name] for name in table.visible if dialect.name(name) not in used)
    times = (column for column in columns if holds_times(column) or dialect.name(column.name) in stamped)
    return tuple(column.name for column in times if not (carries_meaning(column) or column.is_unreviewed))


def _is_current_time(dialect: Dialect, table: Table, value: Fragment) -> bool:
    """Whether a value is the current time in some format, unit or zone."""
    if any(_SHIFTING.fullmatch(token.text) for token in value.tokens):
        return False
    return reads_clock(value) and not any(dialect.column(table, name) for name in value.names - value.calls)
