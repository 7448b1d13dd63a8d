"""Turns the objects of a write into lines with their old and new values."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any, Final

from execution.core.calls.changes import Change, DecimalText
from execution.views.history.changed_objects import ChangedObject, is_counted
from execution.views.results.change_lists import PAST
from server.operations.history.audit.entry import Entry
from server.operations.history.csv_cells import csv_fields

_CUT: Final = "Its page did not show every value, so some are missing."


def value_entries(written: Entry, objects: Sequence[ChangedObject]) -> Iterator[Entry]:
    """Yield a line for each field of each object. An object without fields has its diff in `details`."""
    for each in objects:
        change = _with_values(each)
        name = f"{change.name} to {change.destination}" if change.destination else change.name
        entry = replace(written, subject=f"{PAST[change.action]} {change.kind} {name}".strip())
        if "\n… " in each.diff:
            entry = replace(entry, remark=f"{_CUT} {entry.remark}".strip())
        if is_counted(change):
            yield replace(entry, remark=f"{change.count:,} were counted but not listed. {entry.remark}".strip())
        elif fields := list(csv_fields(change)):
            yield from (replace(entry, field=field, before=old, after=new) for field, old, new in fields)
        else:
            yield replace(entry, details="\n".join([entry.details, *each.lines()]))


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
