"""Brings a stored value and the text of a query's result into one form. A second run settles what that misses."""

import re
from decimal import Decimal, InvalidOperation
from typing import Any, Final

from adapters.database.rows.catalog import Column
from adapters.database.rows.changes import Value
from adapters.database.rows.dialect import Dialect
from remit import ReplacedValue

_BYTES: Final = re.compile(r"[xX]'([0-9a-fA-F]*)'")
_INTEGER: Final = re.compile(r"(tiny|small|medium|big)?int(eger)?", re.I)
_NUMBER: Final = re.compile(rf"{_INTEGER.pattern}|numeric|decimal|real|float|double( precision)?", re.I)
_PLAIN_TEXT: Final = re.compile(r"(tiny|medium|long)?text|varchar|character varying|uuid", re.I)
_NUMERAL: Final = re.compile(r"-?[0-9]+(\.[0-9]+)?")
_BOOLEANS: Final = {"t": "true", "f": "false"}
_EXPONENT_MAX: Final = 100


def is_plain(column: Column) -> bool:
    """Whether every read spells the column's values as they are stored."""
    return bool(_INTEGER.fullmatch(column.base) or _PLAIN_TEXT.fullmatch(column.base))


def is_integer(column: Column) -> bool:
    """Whether the column's values are whole numbers."""
    return _INTEGER.fullmatch(column.base) is not None


def is_number(column: Column) -> bool:
    """Whether the column's values are numbers."""
    return _NUMBER.fullmatch(column.base) is not None


def is_numeral(text: str) -> bool:
    """Whether a text is a number in decimal digits."""
    return _NUMERAL.fullmatch(text) is not None


def of_stored(dialect: Dialect, column: Column, value: Value) -> Any:
    """Return the form of a value that a preview has found or predicted."""
    if value is None:
        return None
    if not isinstance(value, str):
        return ReplacedValue.UNKNOWN
    shown = dialect.show(value, column)
    if isinstance(shown, float) and column.base == "float":
        return of_read(column, f"{shown:.6g}")
    return of_read(column, str(shown).lower() if isinstance(shown, bool) else str(shown))


def of_read(column: Column, text: str | None) -> str | None:
    """Return the form of a value in a query's result."""
    if text is None:
        return None
    if binary := _BYTES.fullmatch(text):
        return str(int(binary[1] or "0", 16)) if column.base == "bit" else text.lower()
    if _NUMBER.fullmatch(column.base):
        return of_number(text)
    if column.base == "boolean":
        return _BOOLEANS.get(text, text)
    if column.base in ("character", "bpchar", "char"):
        return text.rstrip(" ")
    if column.base == "inet":
        return text.removesuffix("/128" if ":" in text else "/32")
    return text


def as_key(column: Column, text: str | None) -> str | None:
    """Return the form in which a key is compared. A condition may spell it in another case."""
    ignores_case = column.base in ("uuid", "citext") or column.collation.lower().endswith(("_ci", "nocase"))
    return text.lower() if text and ignores_case else text


def of_number(text: str) -> str:
    """Return the form of a number. Any other text stays as it is."""
    if text.isascii() and text.isdigit():
        return text.lstrip("0") or "0"
    try:
        number = Decimal(text)
    except InvalidOperation:  # SQLite stores any text in any column
        return text
    if not number.is_finite() or abs(number.adjusted()) > _EXPONENT_MAX:
        return str(number)
    plain = f"{number:f}"
    return plain.rstrip("0").removesuffix(".") if "." in plain else plain
