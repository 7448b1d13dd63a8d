"""`SHOW FILES`: tells an agent which files it has been given, how they begin and end, and how to use them."""

import asyncio
import re
from collections import deque
from collections.abc import Iterable
from itertools import islice
from typing import Any, Final

from adapters.database.files.csv_lines import decoded
from adapters.database.files.lines import text_of
from adapters.database.files.workbook_lines import Workbook, is_workbook
from adapters.database.rows.display import shortened
from remit import GivenFiles, Rejected

SHOW_FILES: Final = re.compile(r"\s*show\s+files\b(?:\s+like\b)?(.*)", re.I | re.S)
_LISTED_MAX: Final = 20
_OPENED_MAX: Final = 3
_SHEETS_MAX: Final = 5
_FIRST_LINES: Final = 5
_MORE_FIRST_LINES: Final = 20
_LINE_CHARS_MAX: Final = 1_000
_NONE: Final = (
    "You have no such file. Ask the user to drop a CSV or XLSX file on the console's Files page, or to run "
    "`remit give FILE`. Remit takes no path. A bot can post the file to /uploads as text/csv."
)
_USAGE: Final = (
    'To use a file as the table f in a query or a proposal, add `"files": [{"name": "f", "ref": REF, "columns": '
    '{"Unit Price": "number"}}]` and write f.unit_price. Types: text, integer, number, date, timestamp, boolean. '
    "Empty cells are NULL. If a file needs an option, such as `decimal` or `sheet`, the refusal names it. "
    "SHOW FILES 'name' shows more lines."
)


async def show_files(given: GivenFiles | None, pattern: str) -> dict[str, Any]:
    """List the files whose name or reference has this text, newest first."""
    assert given is not None
    wanted = pattern.strip("; \t\r\n'\"%").casefold()
    found = [each for each in await given.list() if wanted in each.name.casefold() or wanted == each.ref]
    listed = []
    for index, each in enumerate(found[:_LISTED_MAX]):
        entry = {"file": each.name, "ref": each.ref, "from": each.given_by, "at": each.given_at}
        try:
            if index < _OPENED_MAX:
                content = await given.read(each.ref)
                entry |= await asyncio.to_thread(_outline, content, _MORE_FIRST_LINES if wanted else _FIRST_LINES)
        except Rejected as error:
            entry["problem"] = error.message
        listed.append(entry)
    older = f" {len(found) - _LISTED_MAX} older files are not listed." if len(found) > _LISTED_MAX else ""
    return {"files": listed, "note": _USAGE + older if listed else _NONE}


def _outline(content: bytes, count: int) -> dict[str, Any]:
    if is_workbook(content):
        book = Workbook(content, None)
        sheets: dict[str, Any] = dict.fromkeys(book.sheets)
        for sheet in book.sheets[:_SHEETS_MAX]:
            rows = ((line.number, " | ".join(map(text_of, line.cells))) for line in book.lines(sheet))
            sheets[sheet] = _ends(rows, count)
        return {"sheets": sheets}
    outline: dict[str, Any] = {}
    try:
        text = decoded(content, None)
    except Rejected as error:
        if b"\0" in content:
            raise
        outline["problem"] = error.message
        text = content.decode(errors="replace")
    lines = enumerate((found[1] for found in re.finditer(r"([^\r\n]*)(?:\r\n?|\n|$)", text)), 1)
    return outline | {"lines": _ends((line for line in lines if line[1].strip()), count)}


def _ends(lines: Iterable[tuple[int, str]], count: int) -> list[str]:
    """Return the first lines and the last one, which may have totals, each after its number."""
    remaining = iter(lines)
    shown = [*islice(remaining, count), *deque(remaining, maxlen=1)]
    return [f"{number}: {shortened(text, _LINE_CHARS_MAX)}" for number, text in shown]
