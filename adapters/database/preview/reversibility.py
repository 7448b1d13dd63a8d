"""Decides before the approval whether a statement can be undone."""

from collections.abc import Sequence
from typing import Final

from adapters.database.preview.prediction import Effect, Mode
from adapters.database.rows.cascades import BLOCKING
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import RowChange, by_table, known, pick
from adapters.database.rows.source import RowSource
from adapters.database.tools import Action

REVERSE: Final[dict[Action, Action]] = {"insert": "delete", "update": "update", "delete": "insert"}


async def obstacles(source: RowSource, effect: Effect) -> dict[Table, str]:
    """Return why the changes to each table cannot be undone. Empty if all can. Call it before `Effect.add_to`."""
    if effect.mode is Mode.UNKNOWN:
        return {effect.table: "Its rows are unknown, so Remit keeps no copy of them."}
    if effect.mode is Mode.COUNTED:
        return {effect.table: "It changes too much for Remit to keep a copy."}
    found = {}
    for link in effect.cascade.blind:
        found[link.parent] = f"Remit cannot read the rows of {link.child.label} that change with it."
    for table, changes in by_table(effect.changes).items():
        if reason := table_obstacle(table, changes) or await _inheritance_obstacle(source, table, changes):
            found[table] = reason
    return found


def suspected_deletions(effect: Effect) -> list[str]:
    """Return a note for each trigger whose code seems to delete rows for good. The write measures whether it does."""
    notes = []
    fired = effect.triggers
    if not fired:
        return []
    for table, action, written in dict.fromkeys((each.table, each.action, each.written) for each in effect.changes):
        reversing = table.fired_by(REVERSE[action], written)
        for trigger in table.fired_by(action, written):
            names = [name for name in trigger.deletes_from if not any(each.inserts_into(name) for each in reversing)]
            if trigger in fired and (names or trigger.builds_deletion):
                where = f" of {', '.join(sorted(names))}" if names else ""
                notes.append(f"The {trigger.kind} {trigger.name} may delete rows{where}.")
    return notes


def table_obstacle(table: Table, changes: Sequence[RowChange]) -> str:
    """Return why these changes to a table cannot be undone, or an empty string."""
    rows = (row for change in changes for row in (change.before, change.after) if row)
    if not table.key or any(row[name] is None for row in rows for name in table.visible_key):
        return f"Rows of {table.label} have no primary key, so an undo could not find them."
    for action, written in dict.fromkeys((change.action, change.written) for change in changes):
        reverse = REVERSE[action]
        if missing := {"select", reverse} - table.rights:
            return f"Remit's writer has no {min(missing).upper()} privilege on all of {table.label}."
        if reverse == "insert" and table.replaces_rows:
            return f"Restoring a row of {table.label} could replace another."
        if reason := _trigger_obstacle(table, action, written):
            return reason
    return ""


def _trigger_obstacle(table: Table, action: Action, written: Sequence[str]) -> str:
    reversing = table.fired_by(REVERSE[action], written)
    for trigger in reversing:
        if trigger.is_instead and not trigger.is_conditional:
            return f"The rule {trigger.name} would replace the undo's {REVERSE[action].upper()}."
    for trigger in table.fired_by(action, written):
        for key in table.referenced_by if action == "insert" else ():
            name = key.child[1]
            is_removed = key.on_delete not in BLOCKING or any(name in each.deletes_from for each in reversing)
            if trigger.inserts_into(name) and not is_removed:
                return f"The {trigger.kind} {trigger.name} adds rows to {name} that keep this row from being deleted."
    return ""


async def _inheritance_obstacle(source: RowSource, table: Table, changes: Sequence[RowChange]) -> str:
    """A row of an inheriting table can have more columns, and the same key as another."""
    if not table.is_inherited:
        return ""
    key = table.visible_key
    keys = [values for change in changes if change.before and (values := known(pick(change.before, key)))]
    is_deletion = any(change.after is None for change in changes)
    for is_only in {False, is_deletion}:
        if not key or len(await source.matching(table, key, keys, is_only=is_only)) != len(keys):
            return f"Some rows are in tables that inherit from {table.label}."
    return ""
