"""Recognizes a time in the spellings of ISO 8601, such as `2027-02-01` and `20270201T000000Z`."""

import re
from datetime import UTC, datetime
from typing import Any, Final

DATE: Final = re.compile(r"\d{4}-\d\d-\d\d([T ][\d:.]+(Z|[+-][\d:]+)?)?")
_COMPACT: Final = re.compile(r"\d{8}T\d{6}(Z|[+-]\d{4})?")
_DAY_CHARS: Final = len("2027-02-01")


def parse_time(value: Any) -> datetime | None:
    """Return None for any other value."""
    if not isinstance(value, str) or not (DATE.fullmatch(value) or _COMPACT.fullmatch(value)):
        return None
    try:
        return datetime.fromisoformat(value)
    except ValueError:
        return None


def is_same_time(stored: str, sent: str) -> bool:
    """A server may add the time of day to a date, and a zone to a time that has none."""
    stored_time = parse_time(stored)
    sent_time = parse_time(sent)
    if stored_time is None or sent_time is None:
        return False
    if len(sent) == _DAY_CHARS:
        return stored_time.date() == sent_time.date()
    if sent_time.tzinfo is None:
        return stored_time.replace(tzinfo=None) == sent_time
    return stored_time.replace(tzinfo=stored_time.tzinfo or UTC) == sent_time
