"""What a call's own page has no room for: every change of a large call, and the copy of what it deletes."""

import asyncio
import json
import math
from collections.abc import Mapping
from itertools import groupby
from typing import Any, Final

from starlette.responses import Response

from execution.core.calls.all_changes import unpack
from execution.core.calls.changes import Change
from execution.core.calls.deleted_copies import unpack_copy
from execution.store.commands import registry
from execution.views.results.read_back import step_fields
from server.console.approvals.export import _download_response
from server.console.layout.field_tables import GRID_COLUMNS_MAX, Cell, FieldTable, ObjectDiff
from server.console.rendering import OperatorRequest, render_page
from server.exits import CommandFailed
from server.operations.approvals import approvals
from server.operations.approvals.all_changes import as_csv, cut_values_note, fields_of, load_signed_results, matching
from server.operations.history.lookup import find_status

PAGE_CHANGES: Final = 100
_NOT_STORED: Final = (
    "Remit has no separate list for this call. Its own page shows its changes, unless they were erased."
)


async def all_changes_page(visit: OperatorRequest) -> Response:
    """Show one page of the changes that match the search."""
    command_id, changes = await _load(visit)
    search = visit.request.query_params.get("q", "").strip()
    found = await asyncio.to_thread(matching, changes, search) if search else changes
    pages = max(math.ceil(len(found) / PAGE_CHANGES), 1)
    page = min(max(_number(visit, "page"), 1), pages)
    return render_page(
        "all_changes.html",
        visit,
        view=await find_status(visit.at, command_id),
        call=_number(visit, "call"),
        search=search,
        total=len(changes),
        matches=len(found),
        cut_note=await asyncio.to_thread(cut_values_note, changes),
        page=page,
        pages=pages,
        tables=_tables(found[(page - 1) * PAGE_CHANGES : page * PAGE_CHANGES]),
    )


async def all_changes_csv(visit: OperatorRequest) -> Response:
    """Serve all changes for a spreadsheet."""
    command_id, changes = await _load(visit)
    return _download_response(f"{command_id}.csv", "text/csv", await asyncio.to_thread(as_csv, changes))


async def deleted_download(visit: OperatorRequest) -> Response:
    """Serve the masked copy of the object that a call deletes, or that lost values through it."""
    command_id, results = await _load_results(visit)
    saga = await visit.at.store.read(lambda conn: registry.load_saga(conn, command_id))
    value = await asyncio.to_thread(unpack_copy, [*results, *step_fields(saga)])
    if value is None:
        raise CommandFailed("not_found", "Remit has no copy of anything that this call deletes, or it was erased.")
    if isinstance(value, str):
        return _download_response(f"{command_id}-deleted.txt", "text/plain", value.encode(errors="backslashreplace"))
    document = json.dumps(value, indent=2, ensure_ascii=False).encode(errors="backslashreplace")
    return _download_response(f"{command_id}-deleted.json", "application/json", document)


async def _load(visit: OperatorRequest) -> tuple[str, list[Change]]:
    command_id, results = await _load_results(visit)
    changes = await asyncio.to_thread(unpack, results)
    if not changes:
        raise CommandFailed("not_found", _NOT_STORED)
    return command_id, changes


async def _load_results(visit: OperatorRequest) -> tuple[str, list[Mapping[str, Any]]]:
    at = visit.at
    command_id = (await find_status(at, visit.request.path_params["command_id"])).command_id
    shown = await approvals.load_last_request(
        at, await at.store.read(lambda conn: registry.load_saga(conn, command_id))
    )
    if shown is None:
        return command_id, []
    return command_id, await at.store.read(lambda conn: load_signed_results(conn, shown, _number(visit, "call")))


def _number(visit: OperatorRequest, name: str) -> int:
    text = visit.request.query_params.get(name, "")
    return int(text) if text.isascii() and text.isdecimal() and len(text) < 9 else 0


def _tables(changes: list[Change]) -> list[FieldTable]:
    objects = [
        ObjectDiff(
            each.action.value,
            each.name,
            (),
            {name: Cell(old, new) for name, old, new in fields_of(each)},
            Change(kind="", name="", action=each.action, context=each.context),
        )
        for each in changes
    ]
    tables = []
    for (_, *columns), group in groupby(objects, key=lambda each: (each.action, *(each.fields or ()))):
        if len(columns) <= GRID_COLUMNS_MAX:
            tables.append(FieldTable(list(group)))
        else:
            tables += [FieldTable([each]) for each in group]
    return tables
