"""Says how far a date or a timestamp moves."""

import calendar
import re
from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Final

_DATE: Final = re.compile(r"\d{4}-\d\d-\d\d($|[ T])")
_UNITS: Final = {
    "day": timedelta(days=1),
    "hour": timedelta(hours=1),
    "minute": timedelta(minutes=1),
    "second": timedelta(seconds=1),
}


def time_shifts(old: str, new: str) -> Iterator[str]:
    """Yield each true description, such as `moves 1 month later` and `moves 31 days later`."""
    first, second = _parse(old), _parse(new)
    if first is None or second is None or first == second or (first.tzinfo is None) != (second.tzinfo is None):
        return
    months = (second.year - first.year) * 12 + second.month - first.month
    last_day = calendar.monthrange(second.year, second.month)[1]
    if months and second.day == min(first.day, last_day) and second.time() == first.time():
        yield _moves(months, "month")
    for unit, length in _UNITS.items():
        count, rest = divmod(second - first, length)
        if not rest:
            yield _moves(count, unit)
            return


def _parse(text: str) -> datetime | None:
    try:
        return datetime.fromisoformat(text) if _DATE.match(text) else None
    except ValueError:
        return None


def _moves(count: int, unit: str) -> str:
    units = unit if abs(count) == 1 else f"{unit}s"
    return f"moves {abs(count):,} {units} {'later' if count > 0 else 'earlier'}"
