"""A unique key that allows nulls identifies the rows of a call, and so allows an undo, if each of them has a value."""

from collections.abc import Sequence

from adapters.database.preview.prediction import Effect, Mode
from adapters.database.rows.catalog import Name
from adapters.database.rows.changes import by_table, known, pick


def nullable_keys(effects: Sequence[Effect]) -> dict[Name, tuple[str, ...]]:
    """Return, for each table with listed rows, the first unique key that has a known value in all of them."""
    keys = {}
    triggers = [trigger for effect in effects for trigger in effect.triggers]
    listed = (change for effect in effects if effect.mode is Mode.LISTED for change in effect.changes)
    for table, changes in by_table(listed).items():
        if table.root != table.sql or any(trigger.writes(table.name) for trigger in triggers):
            continue  # a partition's key covers only itself, and a trigger may reach a row without a value
        rows = [row for change in changes for row in (change.before, change.after) if row]
        for columns in table.uniques.values():
            if set(columns) <= set(table.visible) and all(known(pick(row, columns)) for row in rows):
                keys[table.schema, table.name] = columns
                break
    return keys
