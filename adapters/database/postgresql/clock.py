"""PostgreSQL's ways to read the time."""

import re
from collections.abc import Collection
from datetime import datetime, timedelta
from typing import Final

from adapters.database.preview.clock import Clock, ClockRead, call_at
from adapters.database.rows.catalog import Table
from adapters.database.statement.text import Fragment

_FUNCTIONS: Final = ("now", "transaction_timestamp", "statement_timestamp", "clock_timestamp")
_KEYWORD_TYPES: Final = {
    "current_timestamp": "timestamptz",
    "localtimestamp": "timestamp",
    "current_date": "date",
    "current_time": "timetz",
    "localtime": "time",
}
_TYPES: Final = frozenset(_KEYWORD_TYPES.values())
_DAYS: Final = {"yesterday": -1, "today": 0, "tomorrow": 1}
SPECIAL_INPUT: Final = re.compile(r"\s*(now|today|tomorrow|yesterday)\b([\s\d:]*)", re.I)
_COMPARISONS: Final = ("<", "<=", "=", ">=", ">", "<>", "!=")
_BEFORE_OPERAND: Final = (*_COMPARISONS, "between", "not", "in", "(", ",")


class PostgresqlClock(Clock):
    """Besides functions, a string such as `'today'` reads the clock where it is converted to a time."""

    now_query = "SELECT CAST(now() AS text)"

    def read_at(self, text: Fragment, index: int, moment: datetime, tables: Collection[Table]) -> ClockRead | None:
        token = text.tokens[index]
        if token.kind == "string":
            return _special_input(text, index, moment, tables)
        if text.at(index) in _KEYWORD_TYPES and text.at(index - 1) not in (".", "as"):
            call = call_at(text, index)
            return ClockRead(call, f"CAST('{moment}' AS {_KEYWORD_TYPES[token.text]}{call[1:]})")
        if token.text in (*_FUNCTIONS, "age", "timeofday") and text.at(index + 1) == "(":
            return _function(text, index, moment)
        return None


def _function(text: Fragment, index: int, moment: datetime) -> ClockRead | None:
    start = index - 2 if text.at(index - 1) == "." else index
    if start != index and text.tokens[start].text != "pg_catalog":
        return None
    name = text.tokens[index].text
    call = call_at(text, index)
    arguments = call[2:-1]
    if name == "age":
        if len(arguments.split()) != 1 or arguments.names & {"xmin", "xmax", "xid"}:
            return None
        return ClockRead(call[1:2], f"(DATE '{moment.date()}', ", call)
    if arguments:
        return None
    return ClockRead(text[start : index + len(call)], f"CAST('{moment}' AS timestamptz)" if name in _FUNCTIONS else "")


def _special_input(text: Fragment, index: int, moment: datetime, tables: Collection[Table]) -> ClockRead | None:
    found = SPECIAL_INPUT.fullmatch(text.tokens[index].text)
    if found is None or not _is_time(text, index, tables):
        return None
    word = found[1].lower()
    value = moment if word == "now" else f"{moment.date() + timedelta(days=_DAYS[word])}{found[2]}"
    return ClockRead(text[index : index + 1], f"'{value}'")


def _is_time(text: Fragment, index: int, tables: Collection[Table]) -> bool:
    """Whether a string has a cast to a time, or is compared with one. In `status = 'today'` it is only text."""
    if text.at(index + 1) in ("::", "as"):
        return text.at(index + 2) in _TYPES
    if text.at(index - 1) in (*_TYPES, "zone") or (text.at(index - 1) == "(" and text.at(index - 2) in _TYPES):
        return True
    other = _compared_position(text, index)
    if text.at(other - 1) in ("::", "as"):
        return text.at(other) in _TYPES
    name = text.tokens[other].text
    types = [table.columns[name].base for table in tables if name in table.columns]
    return bool(types) and all(each.split()[0] in _TYPES for each in types)


def _compared_position(text: Fragment, index: int) -> int:
    """Return the position of the last name in the other side of a comparison."""
    if text.at(index + 1) in (*_COMPARISONS, "between"):
        return min(index + (4 if text.at(index + 3) == "." else 2), len(text) - 1)
    while index and (text.tokens[index].kind == "string" or text.at(index) in _BEFORE_OPERAND):
        index -= 1
        if text.at(index) == "and" and text.at(index - 2) == "between":
            index -= 2
    return index - 1 if text.at(index) == ")" else index  # as in `date(created_at)`
