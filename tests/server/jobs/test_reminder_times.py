"""When a proposal's reminder is due, in the home's time zone. 2030-02-01 is a Friday."""

from datetime import datetime
from types import SimpleNamespace
from zoneinfo import ZoneInfo

import pytest

from server.jobs.alerts.reminder_times import expires_soon, home_zone, reminder_ms

BERLIN = ZoneInfo("Europe/Berlin")
HOUR_MS = 3_600_000


def at_ms(text, zone=BERLIN):
    return int(datetime.fromisoformat(f"2030-{text}").replace(tzinfo=zone).timestamp()) * 1000


@pytest.mark.parametrize("zone", [BERLIN, ZoneInfo("Pacific/Auckland"), ZoneInfo("Asia/Kolkata"), None], ids=str)
@pytest.mark.parametrize(
    ("requested", "deadline", "reminded"),
    [
        ("02-01 02:00", "02-04 02:00", "02-01 14:00"),
        ("02-01 11:00", "02-04 11:00", "02-01 14:00"),
        ("02-01 18:00", "02-04 18:00", "02-04 14:00"),
        ("02-01 13:00", "02-04 13:00", "02-04 09:00"),
        ("02-02 02:00", "02-05 02:00", "02-04 14:00"),
        ("01-30 22:00", "02-02 22:00", "02-01 14:00"),
        ("03-29 18:00", "04-01 13:00", "04-01 09:00"),  # Berlin's clocks change in between
        ("02-01 15:00", "02-02 15:00", "02-01 16:00"),
        ("02-01 18:00", "02-04 10:30", "02-04 09:00"),
        ("02-04 10:00", "02-04 14:00", "02-04 13:00"),
        ("02-02 10:00", "02-02 18:00", "02-02 16:00"),
        ("02-04 10:05", "02-04 10:45", "02-04 10:35"),
        ("02-04 10:00", "02-04 10:20", None),
    ],
)
def test_the_reminder_is_in_working_hours_where_there_are_any(requested, deadline, reminded, zone):
    expected = reminded and at_ms(reminded, zone)
    assert reminder_ms(at_ms(requested, zone), at_ms(deadline, zone), zone) == expected


def test_three_days_always_give_a_shared_time_on_a_working_day():
    for requested_ms in range(at_ms("03-25 00:00"), at_ms("04-01 00:00"), HOUR_MS // 4):
        deadline_ms = requested_ms + 72 * HOUR_MS
        due_ms = reminder_ms(requested_ms, deadline_ms, BERLIN)
        due = datetime.fromtimestamp(due_ms / 1000, BERLIN)
        assert requested_ms + HOUR_MS <= due_ms <= deadline_ms - 3 * HOUR_MS
        assert due.weekday() < 5
        assert f"{due:%H:%M}" in ("09:00", "14:00")


def test_a_proposal_expires_soon_in_its_last_hours_or_once_it_is_reminded_of():
    def is_soon(requested, deadline, now):
        return expires_soon(at_ms(requested), at_ms(deadline), at_ms(now), BERLIN)

    assert not is_soon("02-01 02:00", "02-04 02:00", "02-01 13:00")
    assert is_soon("02-01 02:00", "02-04 02:00", "02-01 14:00")
    assert is_soon("02-04 10:00", "02-04 10:20", "02-04 10:00")


def test_the_zone_is_a_sites_or_a_freeze_windows_or_the_machines():
    def zone_of(sites, windows):
        site = {str(number): SimpleNamespace(timezone=name) for number, name in enumerate(sites)}
        return home_zone(SimpleNamespace(site=site, window=[SimpleNamespace(zone=name) for name in windows]))

    assert zone_of(["", "Europe/Berlin"], ["Asia/Tokyo"]) == BERLIN
    assert zone_of([""], ["Europe/Berlin"]) == BERLIN
    assert zone_of([""], []) is None
