"""SQLite's values and expressions."""

import math
import re
from collections.abc import Sequence
from typing import Any, Final

from adapters.database.rows.catalog import Column
from adapters.database.rows.dialect import CLOCK_WORDS, Dialect, Stored, shown_integer
from adapters.database.settings import literal
from adapters.database.sqlite.session import InvalidText
from adapters.database.statement.text import Fragment

_EXPONENT_STEP: Final = 62


class SqliteDialect(Dialect):
    """A value is a letter for its storage class, followed by its text."""

    kind = "sqlite"
    row_numbers = frozenset({"rowid", "oid", "_rowid_"})
    _FUNCTIONS: Final = frozenset({"random", "randomblob", "last_insert_rowid", "changes", "total_changes"})
    _TIME_FUNCTIONS: Final = frozenset({"date", "time", "datetime", "julianday", "unixepoch", "strftime", "timediff"})
    _IMPLIED_NOW: Final = re.compile(r"'(now|subsec\w*)'|\(\s*\)|strftime\s*\(\s*'[^']*'\s*\)", re.I)

    def read(self, sql: str, column: Column) -> str:
        return sql

    def decode(self, value: Any) -> Stored:
        if value is None:
            return None
        if isinstance(value, bytes):
            return ("x" if isinstance(value, InvalidText) else "b") + value.hex()
        return f"t{value}" if isinstance(value, str) else f"{'i' if isinstance(value, int) else 'r'}{value!r}"

    def literal(self, value: Stored, column: Column) -> str:
        if value is None:
            return "NULL"
        text = value[1:]
        match value[0]:
            case "t":
                return f"({' || char(0) || '.join(map(literal, text.split(chr(0))))})"
            case "x":
                return f"CAST(X'{text}' AS TEXT)"
            case "b":
                return f"X'{text}'"
            case "r":
                return _exact_real(float(text))
            case _:
                return text

    def assigned(self, sql: str, column: Column) -> str:
        value = f"(+({sql}))"
        if column.type == "BLOB":
            return value
        if column.type == "TEXT":
            return f"CASE WHEN typeof({value}) = 'blob' THEN {value} ELSE CAST({value} AS TEXT) END"
        # The comparison applies numeric affinity, so it holds only for text that is a well-formed number.
        number = f"CAST({value} AS NUMERIC)"
        whole = f"CAST({number} AS INTEGER)"
        stored = f"CASE WHEN {number} = {whole} THEN {whole} ELSE {number} END"
        if column.type == "REAL":
            stored = f"CAST({value} AS REAL)"
        return f"CASE WHEN {number} = {value} THEN {stored} ELSE {value} END"

    def show(self, value: str, column: Column) -> str | int | float | bool:
        text = value[1:]
        match value[0]:
            case "i":
                return shown_integer(text)
            case "r":
                return float(text) if math.isfinite(float(text)) else text
            case "b" | "x":
                return f"x'{text}'"
            case _:
                return text

    def from_shown(self, text: str) -> str:
        return f"t{text}"  # the column's affinity converts it

    def content(self, value: str, column: Column) -> bytes | None:
        if value[0] == "t":
            return value[1:].encode()
        return bytes.fromhex(value[1:]) if value[0] in "bx" else None

    def varies(self, text: Fragment, column: Column | None = None) -> bool:
        if text.words & CLOCK_WORDS or text.calls & self._FUNCTIONS:
            return True
        return bool(text.calls & self._TIME_FUNCTIONS and self._IMPLIED_NOW.search(str(text)))

    def lock(self, alias: str) -> str:
        return ""  # the writer already holds the only lock

    def comparable(self, sql: str, column: Column, values: Sequence[Stored]) -> str:
        """SQLite compares `id = '5'` by the column's affinity, which a VALUES list has only through a cast."""
        classes = {value[0] for value in values if value}
        kept = {"INTEGER": {"i"}, "NUMERIC": {"i", "r"}, "REAL": {"r"}, "TEXT": {"t"}}.get(column.type)
        return f"CAST({sql} AS {column.type})" if kept and classes <= kept else sql

    def equates_texts(self, column: Column, collation: str) -> bool:
        return collation.upper() not in ("", '"BINARY"')

    def is_computed_default(self, text: Fragment, column: Column) -> bool:
        is_bare_name = len(text) == 1 and not text.is_constant  # a string in a default, but not in a query
        return is_bare_name or super().is_computed_default(text, column)


def _exact_real(number: float) -> str:
    """SQLite can misread the last digit of a decimal, but it scales an integer by powers of two exactly."""
    if math.isinf(number):
        return "9e999" if number > 0 else "-9e999"
    fraction, exponent = math.frexp(number)
    exponent -= 53
    whole, rest = divmod(abs(exponent), _EXPONENT_STEP)
    operator = " * " if exponent > 0 else " / "
    factors = [str(2**_EXPONENT_STEP)] * whole + [str(2**rest)]
    return f"({operator.join([f'CAST({int(math.ldexp(fraction, 53))} AS REAL)', *factors])})"
