"""Databases whose time zone has summer time, and the instants at which that matters."""

import os
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from unittest.mock import patch
from zoneinfo import ZoneInfo

import pytest

from tests.testbeds import mysql_server

HOUR = timedelta(hours=1)


@dataclass(frozen=True)
class Zone:
    """A zone, with the instants of 2025 at which its clocks go forward and back by an hour."""

    name: str
    forward: datetime
    back: datetime

    def local(self, instant):
        return f"{instant.astimezone(ZoneInfo(self.name)):%Y-%m-%d %H:%M:%S}"

    @property
    def skipped(self):
        """A local time that does not exist."""
        return str(datetime.fromisoformat(self.local(self.forward - HOUR / 2)) + HOUR)

    @property
    def instants(self):
        """Two have the same local time in autumn, and two are on either side of a midnight in each season."""
        midnights = [datetime(2025, month, 1, tzinfo=ZoneInfo(self.name)).astimezone(UTC) for month in (1, 7)]
        return [each + shift for each in (self.back, self.forward, *midnights) for shift in (-HOUR / 2, HOUR / 2)]


SYSTEM = Zone("Europe/Berlin", datetime(2025, 3, 30, 1, tzinfo=UTC), datetime(2025, 10, 26, 1, tzinfo=UTC))
NAMED = Zone("America/New_York", datetime(2025, 3, 9, 7, tzinfo=UTC), datetime(2025, 11, 2, 6, tzinfo=UTC))
LOAD_NAMED = f"""
    INSERT INTO time_zone VALUES (1, 'N'); INSERT INTO time_zone_name VALUES ('{NAMED.name}', 1);
    INSERT INTO time_zone_transition_type VALUES (1, 0, -18000, 0, 'EST'), (1, 1, -14400, 1, 'EDT');
    INSERT INTO time_zone_transition VALUES (1, {NAMED.forward.timestamp()}, 1), (1, {NAMED.back.timestamp()}, 0)"""
MYSQL_ZONES = [(product, zone) for product in ("mysql", "mariadb") for zone in ("SYSTEM", NAMED.name)]
on_mysql_zones = pytest.mark.parametrize("zoned", MYSQL_ZONES, indirect=True, ids="-".join)
on_all_zones = pytest.mark.parametrize("zoned", [*MYSQL_ZONES, ("pg", NAMED.name)], indirect=True, ids="-".join)


@contextmanager
def mysql_server_with_zones(product):
    """Yield a server whose machine is in the zone SYSTEM, and which knows the zone NAMED."""
    with ExitStack() as cleanup:
        with patch.dict(os.environ, TZ=SYSTEM.name):
            server = cleanup.enter_context(mysql_server.private_server(product))
        server.sql(LOAD_NAMED, "mysql")
        yield server


def in_utc(db, script):
    """Return a script whose times are in UTC."""
    return f"SET {'time_zone' if db.is_mysql else 'timezone'} = '+00:00'; {script}"
