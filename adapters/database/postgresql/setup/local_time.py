"""Finds the time zone and the order of dates that the owner's role has, and that Remit's logins would not inherit."""

from typing import Any, Final

import psycopg

_OF_ROLE: Final = """
SELECT name, setting FROM pg_catalog.pg_settings
WHERE name IN ('TimeZone', 'DateStyle') AND source IN ('user', 'database user')
"""


def role_time_settings(owner: psycopg.Connection[Any]) -> dict[str, str]:
    """Return `time_zone` and `date_order`, each if ALTER ROLE has set it for the owner."""
    found: dict[str, str] = dict(owner.execute(_OF_ROLE).fetchall())
    return {"time_zone": found.get("TimeZone", ""), "date_order": found.get("DateStyle", "").rpartition(" ")[2]}
