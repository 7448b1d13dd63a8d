"""SQLite's ways to read the time."""

from collections.abc import Collection
from datetime import datetime
from typing import Final

from adapters.database.preview.clock import Clock, ClockRead, call_at
from adapters.database.rows.catalog import Table
from adapters.database.statement.text import Fragment

_FORMATS: Final = {"current_timestamp": "%Y-%m-%d %H:%M:%S", "current_date": "%Y-%m-%d", "current_time": "%H:%M:%S"}
_FUNCTIONS: Final = ("date", "time", "datetime", "julianday", "unixepoch", "strftime", "timediff")
_PASSING_ON: Final = ("coalesce", "ifnull", "iif", "(", ",")


class SqliteClock(Clock):
    """A date function reads the clock if its time is `'now'` or is omitted. That time is in UTC."""

    now_query = "SELECT strftime('%Y-%m-%d %H:%M:%f+00:00', 'now')"

    def read_at(self, text: Fragment, index: int, moment: datetime, tables: Collection[Table]) -> ClockRead | None:
        word = text.at(index)
        if word in _FORMATS and text.at(index - 1) != ".":
            return ClockRead(text[index : index + 1], f"'{moment.strftime(_FORMATS[word])}'")
        if word in _FUNCTIONS and text.at(index + 1) == "(":
            return _omitted_time(call_at(text, index), _literal(moment))
        if _is_now(text, index, tables) and _receiving_function(text, index) in _FUNCTIONS:
            return ClockRead(text[index : index + 1], _literal(moment))
        return None


def _literal(moment: datetime) -> str:
    return f"'{moment.replace(tzinfo=None).isoformat(' ', 'milliseconds')}'"


def _omitted_time(call: Fragment, time: str) -> ClockRead | None:
    has_format = call.at(0) == "strftime"
    arguments = call[2:-1].split()[has_format:]
    if not arguments:
        return ClockRead(call[-1:], f", {time})" if has_format else f"{time})", call)
    if str(arguments[0]).lower() in ("'subsec'", "'subsecond'"):
        return ClockRead(arguments[0], f"{time}, {arguments[0]}", call)
    return None


def _is_now(text: Fragment, index: int, tables: Collection[Table]) -> bool:
    """SQLite takes a name in double quotes for a string if no column has it."""
    token = text.tokens[index]
    if token.text.lower() != "now" or text.at(index - 1) not in ("(", ",", "then", "else"):
        return False
    is_column = "now" in text.words or any(name.lower() == "now" for table in tables for name in table.columns)
    return token.kind == "string" or (token.kind == "name" and not is_column)


def _receiving_function(text: Fragment, index: int) -> str:
    """Return the name of the function that gets a value as its argument, also through `coalesce`."""
    depth = text.tokens[index].depth
    for position in reversed(range(index)):
        if text.tokens[position].depth < depth:
            if text.at(position - 1) not in _PASSING_ON:
                return text.at(position - 1)
            depth -= 1
    return ""
