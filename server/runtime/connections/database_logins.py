"""Lets the store reread a configured PostgreSQL URL when its password is rotated."""

from collections.abc import Callable

from execution.store.drivers import logins
from execution.store.drivers.engine import database_url
from server.configuration.loader import ConfigError, ConfigSecret


def follow_rotations(url: str, read: Callable[[], ConfigSecret | None]) -> None:
    """Make connections to `url` take a new login from `read` after a failure. Raises StoreUnusable for a bad URL."""

    def read_database_url() -> str | None:
        from server.configuration.secret_scripts import renewing  # only a failed connection gets here

        try:
            with renewing():
                found = read()
        except ConfigError:
            return None
        return None if found is None else found.value

    logins.register_url_source(url, read_database_url, database_url)
