"""Turns the objects of a write into lines with their old and new values."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from execution.core.calls.page_names import page_name
from execution.views.history.changed_objects import ChangedObject, is_counted
from execution.views.history.stored_values import WrittenRows, with_stored_values
from execution.views.results.change_lists import past_of
from server.operations.history.audit.entry import Entry
from server.operations.history.csv_cells import csv_fields

_CUT: Final = "Its page did not show every value, so some are missing."


def value_entries(written: Entry, objects: Sequence[ChangedObject], rows: WrittenRows) -> Iterator[Entry]:
    """Yield a line for each field of each object. An object without fields has its diff in `details`."""
    for each in objects:
        change = with_stored_values(each, rows)
        name = f"{change.name} to {change.destination}" if change.destination else page_name(change)
        entry = replace(written, subject=f"{past_of(change)} {change.kind} {name}".strip())
        if "\n… " in each.diff:
            entry = replace(entry, remark=f"{_CUT} {entry.remark}".strip())
        if is_counted(change):
            yield replace(entry, remark=f"{change.count:,} were counted but not listed. {entry.remark}".strip())
        elif fields := list(csv_fields(change)):
            yield from (replace(entry, field=field, before=old, after=new) for field, old, new in fields)
        else:
            yield replace(entry, details="\n".join([entry.details, *each.lines()]))
