"""Tells a timestamp that an application moves as it works from one that carries a decision, such as `expires_at`.

No catalog records that difference, so it goes by a column's name, type and values. Pages name the columns concerned.
"""

import re
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from typing import Final

from adapters.database.rows.catalog import Column
from adapters.database.rows.changes import Value
from adapters.database.rows.dialect import Dialect

_MODIFIED: Final = r"updated?|modified|modify|modification|changed|touched|mtime|write"
_ACTIVE: Final = (
    rf"{_MODIFIED}|seen|active|activity|access(ed)?|log(ged)? ?in|sign(ed)? ?in|visit(ed)?|viewed|heartbeat"
    r"|ping(ed)?|poll(ed)?|sync(ed)?|refreshed|fetched|indexed|edited|last ?(used|checked|read)"
)
_TIME: Final = r"at|on|time|date|datetime|timestamp|stamp|ts|gmt|utc|ms"
_MODIFICATION: Final = re.compile(rf"((last|date|time|gmt) ?)?({_MODIFIED})( ?({_TIME}))*")
_ACTIVITY: Final = re.compile(rf"\b(last|date|time)?({_ACTIVE})({_TIME})?\b")
_DEADLINE: Final = re.compile(
    r"expir|deadline|schedul|\b(due|until|till|from|to|since|before|after|next|valid|effective|(start|begin|end)s?)\b"
)
_EVENT: Final = re.compile(r"ed(at|on)?\b|creat|delet|cancel|publish|renew|birth|\b(paid|payment|sent|sold|done)\b")
_TIME_NAME: Final = re.compile(rf"\b({_TIME}|updated|modified|touched|seen|heartbeat|mtime|(last|time) ?({_ACTIVE}))$")
_ISO: Final = re.compile(r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d")
_UNIX: Final = re.compile(r"([1-4]\d{9})(?:\.(\d+)|(\d{3}|\d{6}|\d{9}))?")
_CLOCK_SKEW_MAX: Final = timedelta(minutes=5)
_UTC_OFFSET_MAX: Final = timedelta(hours=14)


@lru_cache(maxsize=1024)
def words(name: str) -> str:
    """Return `last seen at` for `last_seen_at` and `lastSeenAt`."""
    return re.sub(r"(?<=[a-z])(?=[A-Z])|[\W_]+", " ", name).strip().lower()


def holds_times(column: Column) -> bool:
    """Whether a column has a timestamp's type or name. SQLite has no such type, and many schemas use Unix times."""
    return column.base.startswith(("timestamp", "datetime")) or bool(_TIME_NAME.search(words(column.name)))


def records_modification(column: Column) -> bool:
    """Whether a column says only when its row was last written. Even its first value then means nothing more."""
    return bool(column.on_update or _MODIFICATION.fullmatch(words(column.name)))


def records_activity(column: Column) -> bool:
    """Whether a column says when its row was last written or used."""
    return bool(column.on_update or _ACTIVITY.search(words(column.name)))


def carries_meaning(column: Column) -> bool:
    """Whether a column is named for a deadline, or for an event such as a deletion or a payment."""
    name = words(column.name)
    return bool(_DEADLINE.search(name) or (_EVENT.search(name) and not records_activity(column)))


def unix_time(dialect: Dialect, column: Column, value: Value) -> datetime | None:
    """Return the time for which a number stands, in a column that is named for one."""
    if not (isinstance(value, str) and _UNIX.fullmatch(str(dialect.show(value, column)))):
        return None
    is_named = holds_times(column) or carries_meaning(column) or records_activity(column)
    return _instant(dialect, column, value) if is_named else None


def can_advance(dialect: Dialect, column: Column, value: Value) -> bool:
    """Whether any value would count as newer than this one."""
    return records_modification(column) if value is None else _instant(dialect, column, value) is not None


def is_newer(dialect: Dialect, column: Column, old: Value, new: Value) -> bool:
    """Whether a bookkeeping timestamp has only moved on. If its name tells nothing, a future time is a deadline.

    A first value counts as an edit, except in a column like `updated_at`.
    """
    after = _instant(dialect, column, new)
    if after is None:
        return False
    if old is None:
        return records_modification(column)
    before = _instant(dialect, column, old)
    if before is None or _with_zone(after) <= _with_zone(before):
        return False
    latest = datetime.now(UTC) + (_CLOCK_SKEW_MAX if after.tzinfo else _UTC_OFFSET_MAX)
    return records_activity(column) or _with_zone(after) <= latest


def _with_zone(time: datetime) -> datetime:
    return time if time.tzinfo else time.replace(tzinfo=UTC)


def _instant(dialect: Dialect, column: Column, value: Value) -> datetime | None:
    """Return None for anything but a time. `infinity`, 0 and a zero date stand for "never"."""
    if not isinstance(value, str):
        return None
    text = str(dialect.show(value, column))
    if unix := _UNIX.fullmatch(text):
        return datetime.fromtimestamp(float(f"{unix[1]}.{unix[2] or unix[3] or 0}"), UTC)
    try:
        return datetime.fromisoformat(text) if _ISO.match(text) else None
    except ValueError:
        return None
