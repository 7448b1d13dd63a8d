"""Every change of a signed request, for searching and for a spreadsheet."""

import json
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from execution.core.calls.all_changes import count_cut_values
from execution.core.calls.changes import Change, field_json
from execution.core.calls.page_names import page_name
from execution.plans.preview import Preview
from execution.store.commands.groups import load_document
from execution.store.connection import Connection
from server.operations.approvals.plan_screen import PlanApprovalScreen
from server.operations.approvals.request import RequestScreen
from server.operations.history.csv_cells import as_fields, as_spreadsheet, csv_fields, text_cell


def signed_results(shown: RequestScreen) -> list[Mapping[str, Any]]:
    """Return the data of a single call's checks."""
    return [result["data"] for result in shown.subject.get("facts", {}).values()]


def load_signed_results(conn: Connection, shown: RequestScreen, position: int) -> list[Mapping[str, Any]]:
    """Return the data of a call's checks, or of those of a plan's call at `position`."""
    if not isinstance(shown, PlanApprovalScreen):
        return signed_results(shown)
    steps = json.loads(shown.approval.subject)["steps"]
    document = load_document(conn, steps[position - 1]["preview"]) if 1 <= position <= len(steps) else None
    return [each.data for each in Preview.of(document).receipts.values()] if document else []


def fields_of(change: Change) -> Iterator[tuple[str, str, str]]:
    """Yield each field's name and its values as JSON. An empty value means that the field is not on that side."""
    before, after = (as_fields(each) for each in (change.before, change.after))
    for name in {**before, **after}:
        old, new = (field_json(side[name]) if name in side else "" for side in (before, after))
        yield name, old, new


def cut_values_note(changes: Iterable[Change]) -> str:
    """Return a sentence that says how many values are not stored in full. Empty if all are."""
    count, kept = count_cut_values(changes)
    values = "1 value is" if count == 1 else f"{count:,} values are"
    return f"{values} cut after {kept:,} characters." if count else ""


def matching(changes: Iterable[Change], text: str) -> list[Change]:
    """Return the changes whose name, context, fields or values contain the text, in any case."""
    wanted = text.casefold()
    return [change for change in changes if any(wanted in each.casefold() for each in _texts(change))]


def _texts(change: Change) -> Iterator[str]:
    yield change.name
    yield from change.context.values()
    yield from change.identifiers.values()
    for side in (change.before, change.after):
        for name, value in as_fields(side).items():
            yield from (name, _plain(value))


def _plain(value: object) -> str:
    return value if isinstance(value, str) else json.dumps(value)


def as_csv(changes: Iterable[Change]) -> bytes:
    """Return one line for each field of each object, as UTF-8 with the byte order mark that Excel needs."""
    rows = [["action", "object", "field", "before", "after"]]
    for change in changes:
        shown_name = page_name(change)
        for name, before, after in list(csv_fields(change)) or [("", "", "")]:
            rows.append([*map(text_cell, [change.action.value, shown_name, name]), before, after])
    return as_spreadsheet(rows)
