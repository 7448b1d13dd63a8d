"""Freeze windows in local time: the instants they cover and their effect on timers."""

from datetime import UTC, datetime, time
from typing import Final
from zoneinfo import ZoneInfo

import pytest

from execution.core.states import EffectClass
from execution.core.windows import ActiveFreeze, FreezeWindow, FreezeWindows, OneOffPeriod, RecurringPeriod

BERLIN: Final = ZoneInfo("Europe/Berlin")
WEEKEND: Final = RecurringPeriod(begins=time(16), ends=time(8), first_day=4, last_day=0)
NIGHT: Final = RecurringPeriod(begins=time(22), ends=time(6))


def ms(text: str) -> int:
    return int(datetime.fromisoformat(text).timestamp() * 1000)


def until(when: OneOffPeriod | RecurringPeriod, now: str, zone: ZoneInfo = BERLIN) -> str | None:
    """The end of the window that holds that instant, as its own clock shows it."""
    closed = FreezeWindows((FreezeWindow(when=when, zone=zone),)).active_freeze(ms(now))
    assert closed is None or ms(closed.until_local.partition("[")[0]) == closed.until_ms
    return None if closed is None else closed.until_local.partition("[")[0]


@pytest.mark.parametrize(
    ("when", "now", "ends"),
    [
        (WEEKEND, "2026-12-18T15:59:57+01:00", None),
        (WEEKEND, "2026-12-18T15:59:58+01:00", "2026-12-21T08:00:00+01:00"),  # it would leave in the window
        (WEEKEND, "2026-12-21T07:59:59.999+01:00", "2026-12-21T08:00:00+01:00"),
        (WEEKEND, "2026-12-21T08:00:00+01:00", None),
        (NIGHT, "2026-12-17T23:00:00+01:00", "2026-12-18T06:00:00+01:00"),
        (NIGHT, "2026-12-18T05:00:00+01:00", "2026-12-18T06:00:00+01:00"),
        (NIGHT, "2026-12-18T12:00:00+01:00", None),
        (RecurringPeriod(begins=time(9), ends=time(17)), "2026-12-17T10:00:00+01:00", "2026-12-17T17:00:00+01:00"),
        (RecurringPeriod(begins=time(9), ends=time(8), first_day=1, last_day=1), "2026-12-21T23:00:00+01:00",
         "2026-12-22T08:00:00+01:00"),
        (OneOffPeriod(begins=datetime(2026, 12, 24, tzinfo=UTC), ends=datetime(2027, 1, 2, tzinfo=UTC)),
         "2026-12-31T00:00:00+00:00", "2027-01-02T01:00:00+01:00"),
        (OneOffPeriod(begins=datetime(2026, 12, 24, tzinfo=UTC), ends=datetime(2027, 1, 2, tzinfo=UTC)),
         "2027-01-02T00:00:00+00:00", None),
    ],
)  # fmt: skip
def test_window_is_evaluated_in_local_time(when: OneOffPeriod | RecurringPeriod, now: str, ends: str | None) -> None:
    assert until(when, now) == ends


@pytest.mark.parametrize(
    ("now", "ends"),
    [
        ("2027-03-28T01:30:00+01:00", "2027-03-28T06:00:00+02:00"),  # an hour less
        ("2027-10-31T02:30:00+02:00", "2027-10-31T06:00:00+01:00"),  # an hour more
    ],
)
def test_nightly_window_ends_at_the_same_local_time_across_dst_changes(now: str, ends: str) -> None:
    assert until(NIGHT, now) == ends


def test_boundary_in_a_dst_gap_moves_to_the_transition() -> None:
    into, out = RecurringPeriod(begins=time(2, 30), ends=time(5)), RecurringPeriod(begins=time(0), ends=time(2, 30))
    assert until(into, "2027-03-28T01:59:00+01:00") is None
    assert until(into, "2027-03-28T03:00:00+02:00") == "2027-03-28T05:00:00+02:00"
    assert until(out, "2027-03-28T01:59:00+01:00") == "2027-03-28T03:00:00+02:00"


def test_ambiguous_dst_time_starts_at_first_and_ends_at_second_occurrence() -> None:
    into, out = RecurringPeriod(begins=time(2, 30), ends=time(5)), RecurringPeriod(begins=time(0), ends=time(2, 30))
    assert until(into, "2027-10-31T02:29:00+02:00") is None
    assert until(into, "2027-10-31T02:00:00+01:00") == "2027-10-31T05:00:00+01:00"
    assert until(out, "2027-10-31T02:45:00+02:00") == "2027-10-31T02:30:00+01:00"


def test_adjacent_windows_are_merged() -> None:
    every = FreezeWindows((FreezeWindow(when=WEEKEND, zone=BERLIN), FreezeWindow(when=NIGHT, zone=BERLIN)))
    monday_noon = RecurringPeriod(begins=time(8), ends=time(12), first_day=0, last_day=0)
    closed = FreezeWindows((*every.every, FreezeWindow(when=monday_noon, zone=BERLIN))).active_freeze(
        ms("2026-12-18T23:00:00+01:00")
    )
    assert closed == ActiveFreeze(
        until_ms=ms("2026-12-21T12:00:00+01:00"), until_local="2026-12-21T12:00:00+01:00[Europe/Berlin]"
    )


def test_deadline_excludes_time_inside_a_window() -> None:
    weekend = FreezeWindows((FreezeWindow(when=WEEKEND, zone=BERLIN),))
    friday = ms("2026-12-18T15:00:00+01:00")
    assert weekend.add_unfrozen_time(friday, 1800) == ms("2026-12-18T15:30:00+01:00")
    assert abs(weekend.add_unfrozen_time(friday, 7200) - ms("2026-12-21T09:00:00+01:00")) <= 2_000
    assert weekend.add_unfrozen_time(ms("2026-12-19T00:00:00+01:00"), 60) == ms("2026-12-21T08:01:00+01:00")
    assert FreezeWindows().add_unfrozen_time(friday, 60) == friday + 60_000


@pytest.mark.parametrize(
    ("effect", "system", "site", "of", "held"),
    [
        (EffectClass.PIVOT, "wordpress", "blog", {}, True),
        (EffectClass.PIVOT, "wordpress", "blog", {"site": "blog"}, True),
        (EffectClass.PIVOT, "wordpress", "blog", {"site": "shop"}, False),
        (EffectClass.PIVOT, "wordpress", "blog", {"system": "mail"}, False),
        (EffectClass.IRREVERSIBLE, "mail", "blog", {"system": "mail"}, True),
        (EffectClass.IRREVERSIBLE, "mail", "blog", {}, False),  # it tells of what is live already
        (EffectClass.COMPENSABLE, "wordpress", "blog", {"system": "wordpress"}, False),
        (EffectClass.RETRYABLE, "cloudflare", "blog", {}, False),
    ],
)
def test_window_blocks_pivots_or_messages_of_the_configured_system(
    effect: EffectClass, system: str, site: str, of: dict[str, str], held: bool
) -> None:
    assert FreezeWindow(when=NIGHT, zone=BERLIN, **of).blocks_step(site, system, effect) is held
