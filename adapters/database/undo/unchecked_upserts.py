"""Finds the rows that a write of a release up to 0.13.0 recorded as new, although its upsert may have updated them.

Those releases took a key that the preview could not work out for one without a conflict, and kept no earlier values.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from adapters.database.preview.conflict_keys import adjusted_columns
from adapters.database.preview.sequence import Requested
from adapters.database.rows.catalog import Table, UniqueKey
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.display import joined
from adapters.database.statement.clauses import Statement
from adapters.database.undo.saved_rows import Saved

STATE_SUFFIX: Final = " may have existed"
"""What a preview adds to its state when it has given the warning."""


def existing_rows_warning(dialect: Dialect, statements: Sequence[Requested], saved: Saved) -> str:
    """Return the warning for the undo's page, or an empty string if the command created all that the undo deletes."""
    if saved.has_checked_new_rows or dialect.kind == "mysql":  # there, a new row has always been a plain INSERT
        return ""
    labels = set()
    parsed = [dialect.parse(each.sql) for each in statements]
    for table in {change.table for step in saved.steps for change in step if change.before is None}:
        for statement in parsed:
            is_upsert = statement.conflict is not None and bool(statement.conflict.assignments)
            if (
                is_upsert
                and statement.table == dialect.name(table.name)
                and not _had_known_keys(dialect, table, statement)
            ):
                labels.add(table.label)
    if not labels:
        return ""
    return (
        f"Remit cannot establish that the command created the rows of {joined(sorted(labels))} that this undo deletes. "
        "An earlier release ran its ON CONFLICT clause without checking, so they may have existed before with other "
        "values, which were not kept. Reject this undo unless you know that they are new."
    )


def _had_known_keys(dialect: Dialect, table: Table, statement: Statement) -> bool:
    """Whether each key that can conflict was given as a plain constant, and so was found by the preview."""
    keys = list(_named_keys(dialect, table, statement))
    rows = statement.value_rows()
    if not (keys and rows) or adjusted_columns(dialect, table, keys):
        return False
    given = statement.columns or [dialect.name(name) for name, each in table.columns.items() if not each.is_generated]
    for key in keys:
        own = tuple(table.columns[name].key_collation.lower() for name in key.columns)
        collations = tuple(each.lower() for each in key.comparison.collations)
        if key.comparison.nulls_are_equal or collations not in ((), own):
            return False
        for row in rows:
            constants = {
                name for name, text in zip(given, row, strict=False) if text.is_literal and not dialect.varies(text)
            }
            if not constants.issuperset(map(dialect.name, key.columns)):
                return False
    return True


def _named_keys(dialect: Dialect, table: Table, statement: Statement) -> Iterator[UniqueKey]:
    assert statement.conflict is not None
    target = statement.conflict.target
    for name, key in table.unique_keys.items():
        if not target or name in target.names or target.names.issuperset(map(dialect.name, key.columns)):
            yield key
