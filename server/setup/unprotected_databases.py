"""Finds the remote databases whose URL names no TLS mode, and for which Remit has not found one by itself."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from execution.store.errors import StoreError
from server.configuration.loader import Config, ConfigError
from server.intents.loading import connector_name
from server.intents.places import validated_places
from server.runtime.conditions.pending_default import PendingDefault

_RISK: Final = "names no TLS mode, so another server could pose as it."
_ENDS_RULES: Final = "Its rules and approved commands then end."


def find_unprotected_databases(config: Config) -> Iterator[PendingDefault]:
    """Yield a step for the journal, and for each connected database and replica."""
    for name in config.settings.intent:
        if connector_name(config, name) == "database":
            with suppress(ConfigError):
                yield from _of_system(config, name)
    if config.uses_postgresql:
        with suppress(ConfigError, StoreError):
            yield from _of_journal(config)


def _of_system(config: Config, name: str) -> Iterator[PendingDefault]:
    from adapters.database.settings import Settings

    for place in validated_places(config, name, Settings).values():
        settings = place.settings
        if settings.location.is_unprotected():
            command = settings.setup_command.replace("NAME", name, 1)
            step = f"Run `{command}`, which saves the strongest mode that works. {_ENDS_RULES}"
            yield PendingDefault(headline=f"The URL of the {settings.describe()} {_RISK}", step=step)
        if settings.read_url and (replica := settings.for_replica()).location.is_unprotected():
            step = f"Run `remit wrap {name} --read-url URL` again, which saves a mode. {_ENDS_RULES}"
            yield PendingDefault(headline=f"The URL of the replica, the {replica.describe()}, {_RISK}", step=step)


def _of_journal(config: Config) -> Iterator[PendingDefault]:
    # These load the driver, which a SQLite home does not need.
    from adapters.database.postgresql.tls import is_remote_without_mode
    from execution.store.drivers.postgresql import connection_parameters, parse_url

    if is_remote_without_mode(connection_parameters(parse_url(str(config.journal)))):
        step = (
            "Add sslmode=verify-full to it on every host, or sslmode=require&channel_binding=require if the "
            "certificate is not from a public authority."
        )
        yield PendingDefault(headline=f"The URL of the journal {_RISK}", step=step)
