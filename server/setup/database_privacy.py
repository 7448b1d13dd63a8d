"""Finds the databases that an earlier release set up, and whose reads are therefore less limited."""

from collections.abc import Iterator
from contextlib import suppress

from server.configuration.loader import Config, ConfigError
from server.intents.loading import connector_name
from server.intents.places import validated_places
from server.runtime.conditions.pending_default import PendingDefault


def find_open_databases(config: Config) -> Iterator[PendingDefault]:
    """Yield one step for each database whose settings lack a choice."""
    for name in config.settings.intent:
        if connector_name(config, name) == "database":
            with suppress(ConfigError):
                yield from _of_system(config, name)


def _of_system(config: Config, name: str) -> Iterator[PendingDefault]:
    from adapters.database.settings import Settings

    for place in validated_places(config, name, Settings).values():
        settings = place.settings
        gaps = {}
        if settings.mask_identifiers is None:
            gaps["mask_identifiers"] = "read any card numbers, IBANs, and passport, tax and social security numbers"
        if settings.limit_functions is None and settings.kind == "postgresql":
            gaps["limit_functions"] = "call any SECURITY DEFINER functions, which use their owner's rights"
        if gaps:
            keys = " and ".join(f"`{key} = true`" for key in gaps)
            command = settings.setup_command.replace("NAME", name, 1)
            yield PendingDefault(
                headline=f"In {name}, agents can {', and can '.join(gaps.values())}.",
                step=f"Add {keys} to `[intent.{name}]` in remit.toml, and run `{command}`. Its rules and approved "
                "commands then end. To keep things as they are, add `false` instead.",
            )
