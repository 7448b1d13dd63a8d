"""Chooses when approvers are reminded of a proposal. It is the first of these that lies within its time:

1. The last 09:00 or 14:00 of a working day that leaves three hours. All proposals share these two times.
2. The last full working hour that leaves an hour, or a quarter of its time if that is less.
3. The moment at which a quarter of its time is left.

Working hours are Monday to Friday from 09:00 to 17:00. A reminder never follows right after the proposal's own alert.
"""

from collections.abc import Sequence
from datetime import datetime, time, timedelta, tzinfo
from typing import TYPE_CHECKING, Final

from execution.text.timestamps import zone_named

if TYPE_CHECKING:
    from server.configuration.settings import Settings

_HOUR_MS: Final = 3_600_000
_SHARED_HOURS: Final = (9, 14)
_WORKING_HOURS: Final = range(9, 17)
_SATURDAY: Final = 5
_NOTICE_MS: Final = 3 * _HOUR_MS
_LIFETIME_MIN_MS: Final = _HOUR_MS // 2
"""The alert about a proposal can be 15 minutes late, so one with less time than this gets no second message."""
_SOON_MS: Final = 4 * _HOUR_MS


def home_zone(settings: Settings) -> tzinfo | None:
    """Return the zone of the first site or freeze window that names one. None stands for the machine's own."""
    names = [*(site.timezone for site in settings.site.values()), *(window.zone for window in settings.window)]
    name = next(filter(None, names), None)
    if name is None:
        return None
    return zone_named(name)


def reminder_ms(requested_at_ms: int, deadline_ms: int, zone: tzinfo | None) -> int | None:
    """Return when to remind of a request, or None if it expires too soon for that."""
    lifetime_ms = deadline_ms - requested_at_ms
    if lifetime_ms < _LIFETIME_MIN_MS:
        return None
    margin_ms = min(_HOUR_MS, lifetime_ms // 4)
    earliest_ms = requested_at_ms + margin_ms
    if shared_ms := _last_hour_ms(_SHARED_HOURS, earliest_ms, deadline_ms - _NOTICE_MS, zone):
        return shared_ms
    if working_ms := _last_hour_ms(_WORKING_HOURS, earliest_ms, deadline_ms - margin_ms, zone):
        return working_ms
    return deadline_ms - lifetime_ms // 4


def expires_soon(requested_at_ms: int, deadline_ms: int, now_ms: int, zone: tzinfo | None) -> bool:
    """Whether a request has only a few hours left, or its reminder is due, as on the Friday before it expires."""
    if deadline_ms - now_ms < _SOON_MS:
        return True
    due_ms = reminder_ms(requested_at_ms, deadline_ms, zone)
    return due_ms is not None and due_ms <= now_ms


def _last_hour_ms(hours: Sequence[int], earliest_ms: int, latest_ms: int, zone: tzinfo | None) -> int | None:
    """Return the last time within the limits at which a working day's clock shows one of these hours."""
    first_day = datetime.fromtimestamp(earliest_ms / 1000, zone).date()
    day = datetime.fromtimestamp(latest_ms / 1000, zone).date()
    while day >= first_day:
        if day.weekday() < _SATURDAY:
            for hour in reversed(hours):
                at_ms = int(datetime.combine(day, time(hour), zone).timestamp()) * 1000
                if earliest_ms <= at_ms <= latest_ms:
                    return at_ms
        day -= timedelta(days=1)
    return None
