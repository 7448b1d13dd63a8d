"""Finds the columns of a deleted row that triggers overwrite when an undo inserts it again.

The undo follows the INSERT with an UPDATE of whatever a trigger has altered. A value is therefore lost only if an
update trigger sets its column too.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import NamedTuple

from adapters.database.preview.trigger_adjustments import certain_assignment, settable_columns
from adapters.database.rows.catalog import Table, Trigger
from adapters.database.rows.changes import RowChange, Unknown, by_table
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.display import joined


class Overwrite(NamedTuple):
    """The trigger that sets a column of a restored row, and whether it always discards the restored value."""

    trigger: Trigger
    is_certain: bool


def overwritten_columns(dialect: Dialect, table: Table) -> dict[str, Overwrite]:
    """Return the columns whose values an undo of a deletion may not bring back."""
    on_insert = {
        name: trigger
        for trigger in table.fired_by("insert")
        for name in settable_columns(dialect, table, trigger, "insert")
    }
    found = {}
    for trigger in table.fired_by("update", on_insert) if on_insert else ():
        for name in settable_columns(dialect, table, trigger, "update"):
            is_certain = name in on_insert and _discards(dialect, on_insert[name], trigger, name)
            found[name] = Overwrite(trigger, is_certain)
    return {name: found[name] for name in table.columns if name in found and not table.columns[name].is_generated}


def _discards(dialect: Dialect, on_insert: Trigger, on_update: Trigger, name: str) -> bool:
    """A value that is computed from the row, such as a search vector, usually comes out as it was."""
    values = (
        certain_assignment(dialect, on_insert, "insert", name),
        certain_assignment(dialect, on_update, "update", name),
    )
    return all(value and "new" not in value.words for value in values)


def overwrite_notes(dialect: Dialect, tables: Iterable[Table]) -> Iterator[str]:
    """Tell the approver which values of these tables' deleted rows will or may not come back."""
    for table in dict.fromkeys(tables):
        found = overwritten_columns(dialect, table)
        for overwrite in dict.fromkeys(found.values()):
            names = [f"{table.label}.{name}" for name, each in found.items() if each == overwrite]
            yield (
                f"An undo {'will' if overwrite.is_certain else 'may'} not bring back {joined(names)}, which the "
                f"trigger {overwrite.trigger.name} sets when a deleted row is restored."
            )


def as_stored(dialect: Dialect, changes: Iterable[RowChange]) -> list[RowChange]:
    """Return an undo's changes for its page, without the values that are certain to be overwritten."""
    listed = list(changes)
    unknown = {
        table: {
            name: Unknown(f"set by trigger {each.trigger.name}")
            for name, each in overwritten_columns(dialect, table).items()
            if each.is_certain and name not in table.key
        }
        for table in by_table(change for change in listed if change.before is None)
    }
    return [
        replace(each, after={**each.row, **unknown[each.table]}) if each.before is None else each for each in listed
    ]
