"""The ways to read the time in MySQL and MariaDB."""

from collections.abc import Collection
from datetime import UTC, datetime
from typing import Final

from adapters.database.preview.clock import Clock, ClockRead, call_at
from adapters.database.rows.catalog import Table
from adapters.database.statement.text import Fragment

_TYPES: Final = {
    **dict.fromkeys(("now", "sysdate", "current_timestamp", "localtime", "localtimestamp"), "DATETIME"),
    **dict.fromkeys(("curdate", "current_date", "utc_date"), "DATE"),
    **dict.fromkeys(("curtime", "current_time", "utc_time"), "TIME"),
    "utc_timestamp": "DATETIME",
}
_NEED_PARENTHESES: Final = ("now", "sysdate", "curdate", "curtime")
_FORMATS: Final = {"DATETIME": "%Y-%m-%d %H:%M:%S", "DATE": "%Y-%m-%d", "TIME": "%H:%M:%S"}
_PRECISIONS: Final = {str(digits): digits for digits in range(7)} | {"": 0}


class MysqlClock(Clock):
    """The functions cut the fraction of a second to their precision, and do not round it."""

    now_query = (
        "SELECT CONCAT(NOW(6), IF(NOW() < UTC_TIMESTAMP(), '', '+'), "
        "TIME_FORMAT(TIMEDIFF(NOW(), UTC_TIMESTAMP()), '%H:%i'))"
    )

    def read_at(self, text: Fragment, index: int, moment: datetime, tables: Collection[Table]) -> ClockRead | None:
        name = "" if text.at(index - 1) == "." else text.at(index)
        if (name, text.at(index + 1), text.at(index + 2)) == ("unix_timestamp", "(", ")"):
            return ClockRead(call_at(text, index), str(int(moment.timestamp())))
        if name not in _TYPES or (name in _NEED_PARENTHESES and text.at(index + 1) != "("):
            return None
        call = call_at(text, index)
        digits = _PRECISIONS.get(str(call[2:-1]))
        if digits is None:
            return ClockRead(call, "")
        kind = _TYPES[name]
        value = (moment.astimezone(UTC) if name.startswith("utc_") else moment).strftime(_FORMATS[kind])
        if digits:
            value += "." + moment.strftime("%f")[:digits]
            kind += f"({digits})"
        return ClockRead(call, f"CAST('{value}' AS {kind})")
