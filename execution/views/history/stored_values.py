"""Gives a command's objects the values that the system stored, in place of what their page showed for them."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from execution.core.calls.changes import Change, ChangeAction, DecimalText
from execution.core.command import SagaState
from execution.store.connection import Connection
from execution.views.history.changed_objects import ChangedObject
from execution.views.results.responses import step_results

WrittenRows = Sequence[Mapping[str, Any]]
_UNKNOWN: Final = "<known only at the write"
_ACTIONS: Final = {ChangeAction.CREATE: "insert", ChangeAction.CHANGE: "update"}


def written_rows(conn: Connection, saga: SagaState) -> WrittenRows:
    """Return the first rows that a database reported after the write, each with its action, table and values."""
    outputs = (result.get("output") for result in step_results(conn, saga).values())
    listed = (output.get("first_rows") for output in outputs if isinstance(output, dict))
    return next((rows for rows in listed if isinstance(rows, list)), ())


def with_stored_values(found: ChangedObject, written: WrittenRows) -> Change:
    """Return the change with plain values, and with those that only the write could tell if they are in `written`."""
    change = _with_values(found)
    if change.kind != "row" or not isinstance(change.after, Mapping):
        return change
    known = {name: value for name, value in change.after.items() if not str(value).startswith(_UNKNOWN)}
    if len(known) == len(change.after):
        return change
    matches = [row["values"] for row in written if _is_same_row(change, known, row)]
    if len(matches) != 1:
        return change
    stored = {name: known.get(name, matches[0].get(name, value)) for name, value in change.after.items()}
    return replace(change, after=stored)


def _is_same_row(change: Change, known: Mapping[str, Any], row: Mapping[str, Any]) -> bool:
    """A new row is recognized by its known values, and an edited one by its key."""
    table = f"{row['table']} "
    if row["action"] != _ACTIONS.get(change.action) or not change.key.startswith(table):
        return False
    values = row["values"]
    if change.action is ChangeAction.CREATE:
        return all(str(values[name]) == str(value) for name, value in known.items() if name in values)
    key = change.key.removeprefix(table)
    others = {name: value for name, value in values.items() if name not in (change.after or ())}
    if len(others) == 1:
        return [key] == [str(value) for value in others.values()]
    return set(key.strip("()").split(", ")) == {f"{name} {value}" for name, value in others.items()}


def _with_values(found: ChangedObject) -> Change:
    """A small change stores a row's values in its signed diff, each as `NAME: JSON`, where some have a label."""
    if found.change.kind != "row" or not found.diff:
        return found.change
    sides: dict[str, dict[str, Any]] = {"-": {}, "+": {}}
    for line in found.lines():
        name, _, value = line[1:].partition(": ")
        try:
            sides[line[0]][name] = json.loads(value, parse_float=DecimalText)
        except ValueError:
            return found.change
    for name, values in found.change.plain_values.items():
        for side, plain in zip(sides.values(), values, strict=True):
            if name in side:
                side[name] = plain
    return replace(found.change, before=sides["-"], after=sides["+"])
