"""Describes side effects for the agent and the approver. Only columns that are not left out are shown."""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from adapters.database.preview.prediction import counted
from adapters.database.rows.changes import RowChange, pick
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.display import PARTS_MAX, joined, row_name, shown
from adapters.database.rows.masking import without_secrets
from adapters.database.side_effects.model import TableEffect

_ROWS_MAX: Final = 5
_VALUE_CHARS_MAX: Final = 60
_PAST: Final = {"insert": "inserted {} into {}", "update": "changed {} of {}", "delete": "deleted {} from {}"}


def columns_of(changes: Iterable[RowChange]) -> str:
    """Return ` (score, updated_at)`, or an empty string if no column is known."""
    names = dict.fromkeys(name for change in changes for name in change.written)
    return f" ({', '.join(list(names)[:PARTS_MAX])})" if names else ""


def summary(effects: Iterable[TableEffect]) -> str:
    """Return text such as `inserted 1 row into audit and changed 1 row of author (score)`. It has no values."""
    parts = []
    for effect in effects:
        label = effect.table.label
        if effect.is_truncated:
            parts.append(f"truncated {label}")
        for action, count in sorted(effect.counts.items()):
            parts.append(_PAST[action].format(counted(count), label) + columns_of(effect.changes(action)))
        if effect.may_have_more:
            parts.append(f"may have changed rows of {label} that Remit could not count")
    return joined(parts)


def in_other_rows(effects: Iterable[TableEffect], own: Iterable[RowChange]) -> list[TableEffect]:
    """Leave out the effects that only set columns of the rows that the command has changed itself."""
    own_rows = {
        (each.table.root, pick(each.row, each.table.key)) for each in own if each.row.keys() >= set(each.table.key)
    }
    others = []
    for effect in effects:
        same_rows = sum((effect.table.root, change.id) in own_rows for change in effect.changes("update"))
        if same_rows < effect.counts.total() or effect.is_truncated or effect.may_have_more:
            others.append(effect)
    return others


def notice(effects: Sequence[TableEffect], others: Sequence[TableEffect]) -> str:
    """Say what triggers did in a write. `others` are those of the effects that are not limited to its own rows."""
    own = (change for effect in effects if effect not in others for change in effect.rows)
    columns = sorted({f"{change.table.label}.{name}" for change in own for name in change.written})
    sentences = [f"Triggers also {summary(others)}."] if others else []
    if columns:
        sentences.append(f"In the command's own rows, triggers set {joined(columns)}.")
    return " ".join(sentences)


def row_details(dialect: Dialect, change: RowChange) -> dict[str, Any]:
    """Return a row's name and action, with the old and new values of an update."""
    change = without_secrets(dialect, change)
    table = change.table
    details: dict[str, Any] = {"row": row_name(dialect, table, change.row), "action": change.action}
    if change.before and change.after:
        names = [name for name in change.written if name in table.visible]
        for side, row in (("before", change.before), ("after", change.after)):
            details[side] = {name: shown(dialect, table, name, row[name], _VALUE_CHARS_MAX) for name in names}
    return details


def first_rows(dialect: Dialect, changes: Sequence[RowChange]) -> list[dict[str, Any]]:
    """Return the details of the first rows."""
    return [row_details(dialect, each) for each in changes[:_ROWS_MAX] if each.table.visible_key]


def output(dialect: Dialect, effects: Iterable[TableEffect]) -> list[dict[str, Any]]:
    """Return each table's counts and first rows, for the agent."""
    return [_table_output(dialect, effect) for effect in effects]


def _table_output(dialect: Dialect, effect: TableEffect) -> dict[str, Any]:
    found = {
        "table": effect.table.label,
        "inserted": effect.counts["insert"],
        "updated": effect.counts["update"],
        "deleted": effect.counts["delete"],
        "first_rows": first_rows(dialect, effect.rows),
    }
    if effect.may_have_more:
        found["may_have_more"] = True
    return found


def undo_notes(dialect: Dialect, effects: Sequence[TableEffect]) -> list[str]:
    """Tell the approver of an undo what triggers did when the command ran."""
    if not effects:
        return []
    notes = [
        f"When the command ran, triggers {summary(effects)}.",
        "The undo reverses that only as far as the triggers do. Its result says what is still different.",
    ]
    updates = [change for each in effects if each.table.visible_key for change in each.changes("update")]
    for change in updates[:_ROWS_MAX]:
        details = row_details(dialect, change)
        values = [f"{name} from {old} to {details['after'][name]}" for name, old in details["before"].items()]
        if values:
            notes.append(f"In {details['row']}, triggers changed {joined(values)}.")
    return notes
