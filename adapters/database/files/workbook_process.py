"""The program that reads a workbook from standard input, and prints the lines of its sheets as JSON.

A few bytes can make the library allocate gigabytes, as one cell far from the others does, and it aborts if that
fails. So it runs in a process of its own with limited memory. This file must import nothing of Remit.
"""

import io
import json
import posixpath
import re
import resource
import sys
import zipfile
import zlib
from collections.abc import Iterator
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from typing import Any, Final
from xml.etree import ElementTree

from python_calamine import CalamineError, CalamineSheet, CalamineWorkbook, CellError, SheetTypeEnum, SheetVisibleEnum

_MEMORY_BYTES_MAX: Final = 512 * 2**20
_OUTPUT_CHARS_MAX: Final = 32 * 2**20
_EXIT_TOO_LARGE: Final = 3
_EXIT_DAMAGED: Final = 4
_DAMAGE: Final = (CalamineError, zipfile.BadZipFile, zlib.error, EOFError, ElementTree.ParseError, KeyError, ValueError)
_FORMULA_WITHOUT_RESULT: Final = re.compile(
    rb'<c r="([A-Z]+)(\d+)"(?![^>]*t="str")[^>]*><f\b[^>]*(?:/>|>[^<]*</f>)(?:<v ?/>|<v></v>)?</c>'
)


def main() -> None:
    """The argument names a sheet. Without it, all visible sheets are read."""
    with suppress(ValueError):  # macOS has no such limit
        resource.setrlimit(resource.RLIMIT_AS, (_MEMORY_BYTES_MAX, _MEMORY_BYTES_MAX))
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    room = _OUTPUT_CHARS_MAX
    try:
        for record in _records(sys.stdin.buffer.read(), json.loads(sys.argv[1])):
            room -= sys.stdout.write(json.dumps(record) + "\n")
            if room < 0:
                sys.exit(_EXIT_TOO_LARGE)
    except MemoryError:
        sys.exit(_EXIT_TOO_LARGE)
    except _DAMAGE as error:
        sys.exit(_EXIT_TOO_LARGE if "limit exceeded" in str(error) else _EXIT_DAMAGED)


def _records(content: bytes, wanted: str | None) -> Iterator[Any]:
    """Yield each sheet's name, and then its lines that have a value."""
    book = CalamineWorkbook.from_filelike(io.BytesIO(content))
    archive = zipfile.ZipFile(io.BytesIO(content))
    parts = _sheet_parts(archive)
    for each in book.sheets_metadata:
        is_wanted = each.name.casefold() == wanted.casefold() if wanted else each.visible == SheetVisibleEnum.Visible
        if each.typ != SheetTypeEnum.WorkSheet or not is_wanted:
            continue
        yield each.name
        sheet = book.get_sheet_by_name(each.name)
        rows: list[list[Any]] = sheet.to_python(skip_empty_area=False, preserve_errors=True)
        _mark_formulas_without_result(rows, archive.read(parts[each.name]))
        _fill_merged_cells(rows, sheet)
        for number, row in enumerate(rows, 1):
            cells = list(map(_cell, row))
            if any(not isinstance(cell, str) or cell.strip() for cell in cells):
                yield [number, cells]


def _sheet_parts(archive: zipfile.ZipFile) -> dict[str, str]:
    """Return the archive's member for each sheet."""
    relations = ElementTree.fromstring(archive.read("xl/_rels/workbook.xml.rels"))  # noqa: S314 (memory is limited)
    targets = {each.attrib["Id"]: posixpath.join("/xl", each.attrib["Target"]) for each in relations}
    parts = {}
    workbook = ElementTree.fromstring(archive.read("xl/workbook.xml"))  # noqa: S314 (memory is limited)
    for sheet in workbook.iterfind("{*}sheets/*"):
        relation = next(value for key, value in sheet.items() if key.endswith("}id"))
        parts[sheet.attrib["name"]] = posixpath.normpath(targets[relation]).lstrip("/")
    return parts


def _mark_formulas_without_result(rows: list[list[Any]], xml: bytes) -> None:
    """Programs write formulas without computing them, and the library takes those for empty cells."""
    for found in _FORMULA_WITHOUT_RESULT.finditer(xml):
        column = 0
        for letter in found[1]:
            column = column * 26 + letter - ord("A") + 1
        rows.extend([] for _ in range(int(found[2]) - len(rows)))
        row = rows[int(found[2]) - 1]
        row.extend([""] * (column - len(row)))
        row[column - 1] = ("formula", "=…")


def _fill_merged_cells(rows: list[list[Any]], sheet: CalamineSheet) -> None:
    """A value that spans several rows belongs to each of them."""
    for (top, left), (bottom, _) in sheet.merged_cell_ranges:
        for row in rows[top + 1 : bottom + 1]:
            if left < min(len(row), len(rows[top])) and any(cell != "" for cell in row):
                row[left] = rows[top][left]


def _cell(value: Any) -> Any:
    match value:
        case bool():
            return ("boolean", str(value).lower())
        case int() | float():
            return ("number", f"{value:.15g}")  # the digits that a spreadsheet keeps
        case datetime():
            return ("time", value.isoformat(" "))
        case date() | time() | timedelta():
            return ("time", str(value))
        case CellError():
            return ("error", value.value)
        case _:
            return value


if __name__ == "__main__":
    main()
