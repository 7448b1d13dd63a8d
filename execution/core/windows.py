"""Freeze windows: one-off or recurring periods in which nothing goes live.

A window holds only the pivot, or the notifications of a system that it names. Reconciliation, compensation and
withdrawals continue. Time inside a window does not count towards approval expiry or a missed schedule.
"""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from typing import Any, Final
from zoneinfo import ZoneInfo

from execution.core.command import Command
from execution.core.definition import SagaDefinition
from execution.core.quiescence import SEND_BUDGET_S
from execution.core.states import EffectClass
from execution.text.timestamps import format_in_zone, instants_at_local_time

HELD: Final = frozenset({EffectClass.PIVOT, EffectClass.IRREVERSIBLE})
"""The effect classes that a window can hold."""
HOPS_MAX: Final = 1_000
"""The maximum number of consecutive windows to follow."""
_LEAD: Final = timedelta(seconds=SEND_BUDGET_S)
"""Fences are refused this long before a window, because the request could be sent inside it."""
_WEEK: Final = 7
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND: Final = timedelta(milliseconds=1)

Span = tuple[datetime, datetime]


@dataclass(frozen=True, slots=True, kw_only=True)
class OneOffPeriod:
    """A one-off window between two instants."""

    begins: datetime
    ends: datetime

    def after(self, moment: datetime, zone: ZoneInfo) -> Span | None:
        """Return the period, or None if it ends before `moment`."""
        return (self.begins, self.ends) if self.ends > moment else None


@dataclass(frozen=True, slots=True, kw_only=True)
class RecurringPeriod:
    """A weekly window, or a daily one if no days are given.

    It runs from the start time to the next occurrence of the end time. Monday is day 0. When a clock change repeats
    a time, the window starts at the first occurrence and ends at the second.
    """

    begins: time
    ends: time
    first_day: int | None = None
    last_day: int | None = None

    def after(self, moment: datetime, zone: ZoneInfo) -> Span | None:
        """Return the first period that ends after `moment`, or None at the end of the calendar."""
        try:
            today = moment.astimezone(zone).date()
            days = (today + timedelta(days=offset) for offset in range(-_WEEK, _WEEK + 1))
            spans = (self._start_and_end_on_day(day, zone) for day in days if self.first_day in (None, day.weekday()))
            return next((span for span in spans if span[1] > moment), None)
        except OverflowError:
            return None

    def _start_and_end_on_day(self, day: date, zone: ZoneInfo) -> Span:
        over_night = 0 if self.ends > self.begins else 1
        if self.first_day is None or self.last_day is None:
            days = over_night
        else:
            days = (self.last_day - self.first_day) % _WEEK or over_night * _WEEK
        last = day + timedelta(days=days)
        first_instant, _ = instants_at_local_time(datetime.combine(day, self.begins), zone)
        _, last_instant = instants_at_local_time(datetime.combine(last, self.ends), zone)
        return first_instant, last_instant


@dataclass(frozen=True, slots=True, kw_only=True)
class FreezeWindow:
    """One freeze window. An empty `site` means all sites, and an empty `system` means the pivot.

    `grants` are the intents whose steps count as those of `system`.
    """

    when: OneOffPeriod | RecurringPeriod
    zone: ZoneInfo
    site: str = ""
    system: str = ""
    grants: frozenset[str] = frozenset()

    def blocks_step(self, site: str, system: str, effect: EffectClass, grant: str = "") -> bool:
        """Whether this window blocks the step."""
        concerned = effect in HELD if self.system else effect is EffectClass.PIVOT
        return concerned and self.site in ("", site) and (self.system in ("", system) or grant in self.grants)

    def after(self, moment: datetime) -> Span | None:
        """Return the first period that ends after `moment`, extended by the lead time."""
        span = self.when.after(moment, self.zone)
        return None if span is None else (span[0] - _LEAD, span[1])


@dataclass(frozen=True, slots=True, kw_only=True)
class ActiveFreeze:
    """A freeze that lasts until `until_ms`. `until_local` is that time in the window's time zone."""

    until_ms: int
    until_local: str


@dataclass(frozen=True, slots=True)
class FreezeWindows:
    """A set of freeze windows."""

    every: tuple[FreezeWindow, ...] = ()

    def for_saga(self, definition: SagaDefinition[Any]) -> FreezeWindows:
        """Return the windows that apply to the saga. None apply to withdrawals."""
        return NONE if definition.takes_down else self

    def for_step(self, row: Command) -> FreezeWindows:
        """Return the windows that apply to the step."""
        return self._windows_matching(
            lambda one: one.blocks_step(row.site, row.target_system, row.effect_class, row.object_kind)
        )

    def before_pivot(self, definition: SagaDefinition[Any], site: str) -> FreezeWindows:
        """Return the windows that apply to the saga's pivot."""
        pivot = definition.pivot
        if pivot is None:
            return NONE
        grant = definition.name.lower().partition(".")[0]
        return self.for_saga(definition)._windows_matching(
            lambda one: one.blocks_step(site, pivot.action.system, pivot.effect, grant)
        )

    def active_freeze(self, at_ms: int) -> ActiveFreeze | None:
        """Return the current freeze and its end, or None if no window is active."""
        if not self.every:
            return None
        until, zone = _to_datetime(at_ms), None
        for _ in range(HOPS_MAX):
            spans = [(one.after(until), one.zone) for one in self.every]
            ends = [(span[1], its) for span, its in spans if span is not None and span[0] <= until]
            if not ends:
                break
            until, zone = max(ends, key=lambda end: end[0])
        return (
            None if zone is None else ActiveFreeze(until_ms=_to_unix_ms(until), until_local=format_in_zone(until, zone))
        )

    def in_force(self, at_ms: int) -> tuple[tuple[FreezeWindow, ActiveFreeze], ...]:
        """Return each active window with its end."""
        each = ((one, FreezeWindows((one,)).active_freeze(at_ms)) for one in self.every)
        return tuple((one, closed) for one, closed in each if closed is not None)

    def add_unfrozen_time(self, from_ms: int, seconds: float) -> int:
        """Add `seconds` to a time, skipping time inside windows."""
        at_ms, left_ms = from_ms, int(seconds * 1000)
        for _ in range(HOPS_MAX if self.every else 0):
            closed = self.active_freeze(at_ms)
            at_ms = at_ms if closed is None else closed.until_ms
            spans = [one.after(_to_datetime(at_ms)) for one in self.every]
            until_next_ms = min((_to_unix_ms(span[0]) - at_ms for span in spans if span is not None), default=left_ms)
            if until_next_ms >= left_ms:
                break
            at_ms, left_ms = at_ms + until_next_ms, left_ms - until_next_ms
        return at_ms + left_ms

    def _windows_matching(self, wanted: Callable[[FreezeWindow], bool]) -> FreezeWindows:
        return FreezeWindows(tuple(one for one in self.every if wanted(one))) if self.every else self


NONE: Final = FreezeWindows()


def _to_datetime(at_ms: int) -> datetime:
    return _EPOCH + at_ms * _MILLISECOND


def _to_unix_ms(moment: datetime) -> int:
    return (moment - _EPOCH) // _MILLISECOND
