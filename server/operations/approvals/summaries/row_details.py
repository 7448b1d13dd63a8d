"""Puts a row's new values and its context, or a call's arguments, on one line of a plan's summary."""

from collections.abc import Mapping
from typing import Any, Final

from execution.core.calls.changes import Change, ChangeAction, field_json
from execution.text.plurals import list_first
from execution.text.titles import shorten_title
from server.operations.approvals.summaries.list_highlights import assigned_values, flattened
from server.operations.approvals.summaries.unusual_calls import changed_lines

_VALUE_CHARS_MAX: Final = 50
_FIELDS_MAX: Final = 6
_CONTEXT_MAX: Final = 4


def row_detail(change: Change, diff: str) -> str:
    """Return text such as `state: 5 → 10 · issued_on 2027-01-22`. `diff` is that of this row alone."""
    before, after = map(assigned_values, changed_lines(diff))
    names = [name for name in {**before, **after} if name not in change.minor_fields]
    fields = [_field(change, name, before, after) for name in names[:_FIELDS_MAX]]
    if len(names) > _FIELDS_MAX:
        fields.append(f"{len(names) - _FIELDS_MAX} more")
    unnamed = [f"{name} {text}" for name, text in unnamed_context(change).items()]
    return " · ".join(filter(None, [", ".join(fields), ", ".join(unnamed[:_CONTEXT_MAX])]))


def argument_detail(arguments: Mapping[str, Any]) -> str:
    """Return text such as `charge: "ch_1", amount: 49`."""
    values = flattened(arguments)
    fields = [f"{name}: {shorten_title(field_json(value), _VALUE_CHARS_MAX)}" for name, value in values.items()]
    return list_first(fields, _FIELDS_MAX)


def unnamed_context(change: Change) -> dict[str, str]:
    """Return the unchanged values, without the parents that the object's name has already."""
    return {name: text for name, text in change.context.items() if text and not _is_named(change, text)}


def _is_named(change: Change, text: str) -> bool:
    return f"({text.partition(', ')[0]})" in change.full_name


def _field(change: Change, name: str, before: Mapping[str, Any], after: Mapping[str, Any]) -> str:
    sides = [side for side in (before, after) if name in side]
    values = " → ".join(shorten_title(field_json(side[name]), _VALUE_CHARS_MAX) for side in sides)
    if change.action is ChangeAction.CHANGE and len(sides) == 1:
        values += " added" if name in after else " removed"
    note = change.value_notes.get(name)
    return f"{name}: {values} ({note})" if note else f"{name}: {values}"
