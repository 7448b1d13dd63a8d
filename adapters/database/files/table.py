"""Finds the table in a file: its sheet or delimiter, its header, and its rows. It guesses no value."""

import re
import unicodedata
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain, islice
from typing import Final

from adapters.database.file_tables import ColumnType, FileTable
from adapters.database.files.cells import FileColumn, Value
from adapters.database.files.csv_lines import DELIMITERS, csv_lines, decoded
from adapters.database.files.lines import Line, option, quoted_cell, text_of, too_large, unreadable
from adapters.database.files.workbook_lines import Workbook, is_workbook
from adapters.database.tools import LISTED_ROWS_MAX
from remit import Rejected

CELLS_MAX: Final = 120_000
_HEADER_LINES_MAX: Final = 50
_TOTAL: Final = re.compile(r"(grand |sub-?)?totals?:?", re.I)


@dataclass(frozen=True)
class FileRows:
    """The named columns in the file's order, and their values. `sheet` is empty for a CSV file."""

    types: Mapping[str, ColumnType]
    rows: Sequence[Sequence[Value]]
    sheet: str


@dataclass(frozen=True)
class _Start:
    """A header, the position of each named column in it, and the lines after it."""

    header: Line
    positions: Mapping[str, int]
    lines: Iterator[Line]


def plain_name(name: str) -> str:
    """Return a heading as a name that needs no quotes: `Unit price (€)` becomes `unit_price`."""
    return "_".join(re.findall(r"[^\W_]+", unicodedata.normalize("NFKC", name).lower())) or name


def read_table(content: bytes, options: FileTable) -> FileRows:
    """Raises Rejected with the cause, and with the option that would fit."""
    if len(set(map(plain_name, options.columns))) < len(options.columns):
        raise unreadable(f"Two of `columns` would get the same name in SQL. {_RENAME}")
    is_csv = not is_workbook(content)
    sheet, start = ("", _csv_start(content, options)) if is_csv else _workbook_start(content, options)
    numbers = []
    rows = []
    rows_max = min(LISTED_ROWS_MAX, CELLS_MAX // len(start.positions))
    for line in start.lines:
        if is_csv:
            _require_width(line, start.header, options)
        row = [line.cells[index] if index < len(line.cells) else "" for index in start.positions.values()]
        if not options.header and list(map(text_of, line.cells)) == list(map(text_of, start.header.cells)):
            continue  # exports repeat the header on each page
        numbers.append(line.number)
        rows.append(row)
        last = line
        if len(rows) > rows_max + bool(options.totals_row):
            limit = f"The limit is {LISTED_ROWS_MAX:,} rows, and {CELLS_MAX:,} cells in the columns that you name."
            raise too_large(f"It has over {rows_max:,} rows. {limit} Name fewer columns, or have the file divided.")
    if options.totals_row:
        del numbers[-1:], rows[-1:]
    if not rows:
        raise unreadable("It has no rows below its header.")
    columns = [
        FileColumn(name, options.columns[name], cells, numbers, options)
        for name, cells in zip(start.positions, zip(*rows, strict=True), strict=True)
    ]
    if options.totals_row is None and _may_be_totals(last, columns):
        choice = f"Set {option('totals_row', True)} to leave it out, or {option('totals_row', False)} if it is data."
        raise unreadable(f"The last line, {last.number}, looks like totals. {choice}")
    values = list(zip(*(column.values() for column in columns), strict=True))
    return FileRows({column.name: column.type for column in columns}, values, sheet)


_RENAME: Final = "Name all the file's columns in order with `header`, and leave out its own header with `skip_lines`."


def _csv_start(content: bytes, options: FileTable) -> _Start:
    """The delimiter is the one under which a line has the named columns."""
    text = decoded(content, options.encoding)
    if not text.strip():
        raise unreadable("It is empty.")
    found = []
    errors = []
    for delimiter in options.delimiter or DELIMITERS:
        try:
            found.append(_start(csv_lines(text, delimiter), options, is_csv=True))
        except Rejected as error:
            errors.append(error)
    if starts := list(filter(None, found)):
        return min(starts, key=lambda start: (start.header.number, -len(start.header.cells)))
    if errors and (not found or _RENAME in errors[0].message):
        raise errors[0]
    raise _no_header(options, " For a delimiter other than a comma, semicolon, tab or bar, set `delimiter`.")


def _workbook_start(content: bytes, options: FileTable) -> tuple[str, _Start]:
    book = Workbook(content, options.sheet)
    if not book.sheets:
        raise unreadable("That sheet is empty or missing. SHOW FILES lists them." if options.sheet else "It is empty.")
    found = {sheet: start for sheet in book.sheets if (start := _start(book.lines(sheet), options, is_csv=False))}
    if len(found) > 1:
        choice = " or ".join(option("sheet", sheet) for sheet in islice(found, 10))
        raise unreadable(f"Several sheets have these columns. Set {choice}.")
    if not found:
        raise _no_header(options)
    return found.popitem()


def _no_header(options: FileTable, advice: str = "") -> Rejected:
    if options.header:
        problem = "`header` must have each of `columns`, and a name for each cell of the first line."
        return unreadable(f"{problem} Leave out lines above the data with `skip_lines`.{advice}")
    return unreadable(
        f"No line has all of these headings: {', '.join(options.columns)}. Compare them with SHOW FILES. "
        f"If the file has no header, name all its columns in order with `header`.{advice}"
    )


def _start(all_lines: Iterable[Line], options: FileTable, *, is_csv: bool) -> _Start | None:
    lines = (line for line in all_lines if line.number not in options.skip_lines)
    for line in islice(lines, 1 if options.header else _HEADER_LINES_MAX):
        header = line._replace(cells=options.header) if options.header else line
        positions = _positions(header, options)
        if positions and not (is_csv and len(header.cells) != len(line.cells)):
            start = _Start(header, positions, lines)
            return replace(start, lines=chain([line], lines)) if options.header else start
    return None


def _positions(line: Line, options: FileTable) -> dict[str, int] | None:
    """Return where the line has each named column, from left to right. An exact heading counts first."""
    headings = {index: text for index, cell in enumerate(line.cells) if cell and (text := text_of(cell))}
    plain = {index: plain_name(text) for index, text in headings.items()}
    found = {}
    for name in options.columns:
        wanted = plain_name(name)
        similar = [index for index, each in plain.items() if each == wanted]
        if not similar:
            return None
        found[name] = [index for index in similar if headings[index] == name] or similar
    for name, indexes in found.items():
        if len(indexes) > 1:
            raise unreadable(f"Line {line.number} has {len(indexes)} columns called {name}. {_RENAME}")
    return {name: found[name][0] for name in sorted(found, key=found.__getitem__)}


def _require_width(line: Line, header: Line, options: FileTable) -> None:
    """A line of another width may have its values in the wrong columns."""
    width = len(header.cells)
    if len(line.cells) == width:
        return
    has_more_values = any(map(text_of, line.cells[width:]))
    if options.ragged and not has_more_values:
        return
    advice = f"If it only lacks or adds empty cells at its end, set {option('ragged', True)}."
    if has_more_values:
        advice = "If the file has one column, set another `delimiter`." if width == 1 else "A value may lack quotes."
    raise unreadable(
        f"Line {line.number}, which starts with {quoted_cell(line.cells[0])}, has {len(line.cells)} cells, and the "
        f"header has {width}. {advice} If it is no data, set "
        f"{option('skip_lines', [*options.skip_lines, line.number])}."
    )


def _may_be_totals(last: Line, columns: Sequence[FileColumn]) -> bool:
    """Whether the line says so, or in any language has the sum of a column."""
    if _TOTAL.fullmatch(next(filter(None, map(text_of, last.cells)), "")):
        return True
    for column in columns:
        if column.type in ("integer", "number") and (total := column.number_or_none(column.cells[-1])):
            above = list(filter(None, map(column.number_or_none, column.cells[:-1])))
            # Two values add up to a third by chance, as 1, 2 and 3 do.
            if len(above) > 2 and abs(sum(above) - total) * 10**9 <= abs(total):
                return True
    return False
