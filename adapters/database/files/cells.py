"""Converts cells to their column's type. MySQL and SQLite would read `1,50` as 1, so none of this is left to SQL."""

import re
import unicodedata
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import partial
from typing import Final

from adapters.database.file_tables import ColumnType, FileTable
from adapters.database.files.lines import Cell, StoredValue, option, quoted_cell, text_of, unreadable

Value = str | Decimal | date | bool | None
_NO_BREAK_SPACE: Final = re.compile("[\u00a0\u202f]")
_SURROGATE: Final = re.compile("[\0\ud800-\udfff]")
_NUMBER_CHARS_MAX: Final = 60
_NUMBERS: Final[dict[str | None, re.Pattern[str]]] = {
    None: re.compile(r"(?P<whole>\d*)(?:\.(?P<fraction>\d+))?(?P<exponent>[eE][-+]?\d\d?)?", re.A),
    **{
        mark: re.compile(
            rf"(?P<whole>\d*|[1-9]\d{{0,2}}(?P<group>[{other} '’])(?:\d{{2,3}}(?P=group))*\d{{3}})"
            rf"(?:[{mark}](?P<fraction>\d+))?(?P<exponent>[eE][-+]?\d\d?)?",
            re.A,
        )
        for mark, other in (".,", ",.")
    },
}
_NEGATIVE: Final = re.compile(r"-\s*(.+)|(.+)-|\((.+)\)")
_MAY_BE_THOUSANDS: Final = re.compile(r"\D*[1-9]\d{0,2}\.\d{3}\D*")
_AROUND_NUMBER: Final = re.compile(r"^[^\d(+.,-]+|[^\d).,-]+$")
_ISO_DATE: Final = re.compile(r"\d{4}-\d\d-\d\d\b|\d{4}-\d\d-\d\dT", re.A)
_SERIAL: Final = re.compile(r"\d{3,6}(\.\d+)?", re.A)
_EPOCHS: Final = {"serial": datetime(1899, 12, 30), "serial1904": datetime(1904, 1, 1)}  # noqa: DTZ001 (a cell has no zone)
_DAY_FORMATS: Final = (
    *("%d/%m/%Y", "%m/%d/%Y", "%d.%m.%Y", "%d-%m-%Y", "%m-%d-%Y", "%Y/%m/%d", "%Y%m%d"),
    *("%d/%m/%y", "%m/%d/%y", "%d.%m.%y", "%d %b %Y", "%d-%b-%Y", "%d %B %Y", "%b %d, %Y", "%B %d, %Y"),
)
_SUGGESTED_FORMATS: Final = (*(day + clock for clock in ("", " %H:%M", " %H:%M:%S") for day in _DAY_FORMATS), "serial")
_BOOLEANS: Final = {"true": True, "yes": True, "1": True, "false": False, "no": False, "0": False}


class _Misfit(Exception):
    """The argument completes a sentence that starts with the cell."""


@dataclass(frozen=True)
class FileColumn:
    """One column's cells, and the number of each one's line."""

    name: str
    type: ColumnType
    cells: Sequence[Cell]
    line_numbers: Sequence[int]
    options: FileTable

    def values(self) -> list[Value]:
        """Return a value for each cell. Raises Rejected with the first that does not fit, and an option that would."""
        found = []
        for number, cell in zip(self.line_numbers, self.cells, strict=True):
            try:
                found.append(self.value(cell))
            except _Misfit as misfit:
                advice = self._advice(cell, number) if len(misfit.args) == 1 else misfit.args[1]
                raise self._refusal(number, cell, f"{misfit.args[0]}. {advice}") from None
        if self.type in ("integer", "number") and self.options.decimal is None:
            self._require_plain_point()
        return found

    def number_or_none(self, cell: Cell) -> Decimal | None:
        """Return a cell's value if it is a number."""
        with suppress(_Misfit):
            value = self.value(cell)
            return value if isinstance(value, Decimal) else None
        return None

    def value(self, cell: Cell) -> Value:
        """Convert one cell."""
        text = text_of(cell)
        if not text or text in self.options.nulls:
            return None
        if isinstance(cell, StoredValue) and cell.kind == "formula":
            raise _Misfit("is a formula without a result", "Ask the user to open the workbook and save it again.")
        if isinstance(cell, StoredValue) and cell.kind == "error":
            raise _Misfit("is an error", f"Have it corrected, or read it as NULL with {option('nulls', [text])}.")
        match self.type:
            case "text":
                return self._text(cell)
            case "integer":
                return self._integer(cell)
            case "number":
                return _number(cell, self.options.decimal, self.options.units)
            case "boolean":
                if text.lower() not in _BOOLEANS:
                    raise _Misfit("is not true, false, yes, no, 1 or 0")
                return _BOOLEANS[text.lower()]
            case _:
                return self._time(cell, self.options.date_format)

    def _refusal(self, number: int, cell: Cell, problem: str) -> Exception:
        return unreadable(f"In line {number}, column {self.name}, {quoted_cell(cell)} {problem}")

    def _text(self, cell: Cell) -> str:
        text = text_of(cell)
        if isinstance(cell, StoredValue):
            return f"{_exact_digits(text):f}" if cell.kind == "number" else text
        if _SURROGATE.search(text):
            raise _Misfit("has a NUL or a broken character", "Name the file's `encoding`, or have the cell corrected.")
        if self.options.no_break_spaces is None and _NO_BREAK_SPACE.search(text):
            replace, keep = option("no_break_spaces", "replace"), option("no_break_spaces", "keep")
            raise _Misfit("has a no-break space, which matches no plain one", f"Set {replace} or {keep}.")
        if self.options.no_break_spaces == "replace":
            text = _NO_BREAK_SPACE.sub(" ", text)
        text = text.replace("\r\n", "\n").replace("\r", "\n")
        # Join the accents that macOS stores apart. Normalizing any other text would replace letters of Japanese names.
        return min(text, unicodedata.normalize("NFC", text), key=len)

    def _integer(self, cell: Cell) -> Decimal:
        number = _number(cell, self.options.decimal, self.options.units)
        _exact_digits(str(number))
        if number != number.to_integral_value():
            advice = f"Give the column the type number. If the mark groups thousands, set {self._other_mark()}."
            raise _Misfit("is not a whole number", advice)
        return number.to_integral_value()

    def _other_mark(self) -> str:
        return option("decimal", "." if self.options.decimal == "," else ",")

    def _time(self, cell: Cell, date_format: str | None) -> date:
        moment = _moment(text_of(cell), date_format, is_stored=isinstance(cell, StoredValue) and cell.kind == "time")
        if moment.tzinfo is not None:
            raise _Misfit("has a time zone", "Give the column the type text, and convert it in SQL.")
        if self.type == "timestamp":
            return moment
        if moment.time() != time():
            raise _Misfit("has a time of day", "Give the column the type timestamp.")
        return moment.date()

    def _require_plain_point(self) -> None:
        """One value such as 1.5 shows what the point means in 1.234."""
        pairs = zip(self.line_numbers, self.cells, strict=True)
        texts = [(number, cell) for number, cell in pairs if isinstance(cell, str) and re.search(r"\d\.\d", cell)]
        if texts and all(_MAY_BE_THOUSANDS.fullmatch(cell) for _, cell in texts):
            advice = f"Set {option('decimal', '.')} for a fraction, or {option('decimal', ',')} for thousands."
            raise self._refusal(*texts[0], f"has a point that may mark decimals or thousands. {advice}")

    def _advice(self, cell: Cell, number: int) -> str:
        text = text_of(cell)
        if fitting := self._fitting_options(cell):
            return f"It can be read with {' or '.join(fitting)}. Ask the user if you cannot tell what is meant."
        skipped = option("skip_lines", [*self.options.skip_lines, number])
        as_null = f" read the cell as NULL with {option('nulls', [text])}," if len(text) <= _NUMBER_CHARS_MAX else ""
        own = " set `date_format` as for strptime," if self.type in ("date", "timestamp") else ""
        return f"Have it corrected,{own}{as_null} leave out the line with {skipped}, or give the column the type text."

    def _fitting_options(self, cell: Cell) -> list[str]:
        """Return the options under which the cell can be read. Prefer those that fit the whole column."""
        readers: dict[str, Callable[[Cell], object]] = {}
        if self.type in ("date", "timestamp"):
            for each in _SUGGESTED_FORMATS:
                readers[option("date_format", each)] = partial(_moment_of_cell, date_format=each)
        elif self.type != "boolean":
            around = _AROUND_NUMBER.findall(text_of(cell))
            units = [*self.options.units, around[0].strip()] if len(around) == 1 else self.options.units
            for mark in dict.fromkeys((self.options.decimal, ".", ",")):
                changed = [option("decimal", mark)] if mark != self.options.decimal else []
                changed += [option("units", units)] if units != self.options.units else []
                readers[" and ".join(changed)] = partial(_number, mark=mark, units=units)
        filled = [each for each in self.cells if text_of(each) not in ("", *self.options.nulls)]
        fitting = [name for name, read in readers.items() if name and _reads_all(read, [cell])]
        fitting = [name for name in fitting if _reads_all(readers[name], filled)] or fitting
        return [name for name in fitting if not any(name.endswith(f" and {other}") for other in fitting)]


def _reads_all(read: Callable[[Cell], object], cells: Sequence[Cell]) -> bool:
    try:
        for cell in cells:
            read(cell)
    except _Misfit:
        return False
    return True


def _exact_digits(text: str) -> Decimal:
    """Refuse a whole number such as the barcode 4.00638E+12, whose last digits a spreadsheet has dropped."""
    number = Decimal(text)
    if "E+" in str(number):
        advice = "If it is an amount, give the column the type number. If it is a code, have it saved as text."
        raise _Misfit("has lost its last digits", advice)
    return number


def _number(cell: Cell, mark: str | None, units: Sequence[str]) -> Decimal:
    if isinstance(cell, StoredValue):
        if cell.kind != "number":
            raise _Misfit(f"is stored as a {cell.kind}, not as a number")
        return Decimal(cell.text)
    text = cell.strip()
    for unit in sorted(units, key=len, reverse=True):
        text = re.sub(rf"^([-(]?){re.escape(unit)}|{re.escape(unit)}([-)]?)$", r"\1\2", text).strip()
    # Only the forms of other widths are replaced, because NFKC would read 10² as 102.
    text = re.sub("[\uff01-\uff5e\u00a0\u202f\u2009]", lambda found: unicodedata.normalize("NFKC", found[0]), text)
    text = text.replace("\u2212", "-")
    if len(text) > _NUMBER_CHARS_MAX:
        raise _Misfit("is too long for a number")
    negative = _NEGATIVE.fullmatch(text)
    found = _NUMBERS[mark].fullmatch(negative[negative.lastindex or 0].strip() if negative else text.removeprefix("+"))
    if found is None or not (found["whole"] or found["fraction"]):
        raise _Misfit("is not a plain number")
    whole = re.sub(r"\D", "", found["whole"])
    return Decimal(f"{'-' if negative else ''}0{whole}.{found['fraction'] or ''}{found['exponent'] or ''}")


def _moment_of_cell(cell: Cell, date_format: str) -> datetime:
    return _moment(text_of(cell), date_format)


def _moment(text: str, date_format: str | None, *, is_stored: bool = False) -> datetime:
    with suppress(ValueError, re.PatternError):
        if date_format in _EPOCHS and _SERIAL.fullmatch(text):
            return _EPOCHS[date_format] + timedelta(seconds=round(Decimal(text) * 86_400))
        if date_format and not is_stored:
            with suppress(ValueError):
                return datetime.strptime(text, date_format)  # noqa: DTZ007 (the database's zone applies)
        if _ISO_DATE.match(text):
            return datetime.fromisoformat(text)
    raise _Misfit(f"is not a date in the format {date_format or 'YYYY-MM-DD'}")
