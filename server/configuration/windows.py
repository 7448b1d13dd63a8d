"""Parses the freeze windows in `remit.toml`: one-off, weekly or daily, in a named time zone."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime, time
from typing import Final

from execution.core.windows import FreezeWindow, FreezeWindows, OneOffPeriod, RecurringPeriod
from execution.text.timestamps import InvalidTimestamp, parse_instant, zone_named
from server.configuration.settings import Settings, WindowSection

_DAYS: Final = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")
_RECURRING: Final = re.compile(r"(?:(?P<day>[A-Za-z]{3}) )?(?P<time>(?:[01]\d|2[0-3]):[0-5]\d)(?::00)?")
_FORMS: Final = 'Write "Fri 16:00" for every week, "22:00" for every day, or "2026-12-24T18:00" for once.'
_SOME_MONDAY: Final = int(datetime(2027, 1, 4, tzinfo=UTC).timestamp() * 1000)
_WEEK_MS: Final = 8 * 86_400_000
"""Longer than any recurring freeze that leaves a gap each week."""


class UnusableWindow(ValueError):
    """A freeze window is invalid. `key` is the key in its section, and `fix` the remedy."""

    def __init__(self, key: str, problem: str, fix: str) -> None:
        super().__init__(problem)
        self.key = key
        self.fix = fix


@dataclass(frozen=True, slots=True)
class _WeekTime:
    day: int | None
    at: time


def parse_windows(settings: Settings) -> FreezeWindows:
    """Parse all configured windows. Raises UnusableWindow."""
    windows = map(parse_window, settings.window)
    on_sites = settings.site_intents()
    return FreezeWindows(tuple(replace(one, grants=on_sites) if one.system == "wordpress" else one for one in windows))


def parse_window(section: WindowSection) -> FreezeWindow:
    """Parse one window. Raises UnusableWindow."""
    try:
        zone = zone_named(section.zone)
    except InvalidTimestamp as error:
        raise UnusableWindow("zone", str(error), "Use an IANA time zone name, such as Europe/Berlin.") from None
    first, last = _parse_recurring(section.begins, "from"), _parse_recurring(section.until, "until")
    if first is None or last is None:
        when: OneOffPeriod | RecurringPeriod = _parse_one_off(section, first or last)
    elif (first.day is None) != (last.day is None):
        raise UnusableWindow(
            "until", "only one of `from` and `until` has a weekday", "Give a weekday in both or in neither."
        )
    elif first == last:
        raise UnusableWindow("until", "the window would never end", "Use different times for `from` and `until`.")
    else:
        when = RecurringPeriod(begins=first.at, ends=last.at, first_day=first.day, last_day=last.day)
    return FreezeWindow(when=when, zone=zone, site=section.site or "", system=section.system or "")


def permanently_frozen_sites(settings: Settings) -> Iterator[str]:
    """Yield the sites that recurring windows alone freeze permanently. All windows must be valid."""
    every = [window for window in parse_windows(settings).every if isinstance(window.when, RecurringPeriod)]
    for name in (name for name in settings.places() if name not in settings.service):
        systems = ("", "wordpress") if name in settings.site else ("",)
        there = FreezeWindows(tuple(one for one in every if one.site in ("", name) and one.system in systems))
        closed = there.active_freeze(_SOME_MONDAY)
        if closed is not None and closed.until_ms > _SOME_MONDAY + _WEEK_MS:
            yield name


def _parse_recurring(text: str, key: str) -> _WeekTime | None:
    """None when it looks like a date."""
    found = _RECURRING.fullmatch(text)
    if found is None:
        if not text[:4].isdigit() or ":" not in text:
            raise UnusableWindow(key, f'"{text}" is not a valid time', _FORMS)
        return None
    day = found["day"]
    if day is not None and day.lower() not in _DAYS:
        raise UnusableWindow(key, f'"{day}" is not a weekday', f"Use one of: {', '.join(map(str.title, _DAYS))}.")
    return _WeekTime(None if day is None else _DAYS.index(day.lower()), time.fromisoformat(found["time"]))


def _parse_one_off(section: WindowSection, recurring: _WeekTime | None) -> OneOffPeriod:
    if recurring is not None:
        raise UnusableWindow("until", "only one of `from` and `until` is a date", "Use the same format for both.")
    begins, ends = (
        _parse_window_instant(section, section.begins, "from"),
        _parse_window_instant(section, section.until, "until"),
    )
    if ends <= begins:
        raise UnusableWindow("until", "the window ends before it begins", "Set `until` later than `from`.")
    return OneOffPeriod(begins=begins, ends=ends)


def _parse_window_instant(section: WindowSection, text: str, key: str) -> datetime:
    try:
        return parse_instant(f"{text}[{section.zone}]")
    except InvalidTimestamp as error:
        raise UnusableWindow(key, f'"{text}": {error}', _FORMS) from None
