"""Lists the systems of a home, and converts their names to the `intents` and `sites` that limit an operator."""

from __future__ import annotations

from collections.abc import Collection

from server.configuration.settings import Settings
from server.exits import CommandFailed, ExitCode


def known_systems(settings: Settings) -> dict[str, tuple[str, list[str]]]:
    """Return the intent and the places of each system, by its name.

    A system is a wrapped server, database, cluster or custom intent, or one WordPress site or service.
    """
    known = {name: ("publish", [name]) for name in settings.site}
    known |= {name: ("provision", [name]) for name in settings.service}
    known |= {name: (name, settings.places(name)) for name in settings.intent}
    return known


def require_known_systems(systems: Collection[str], known: Collection[str]) -> None:
    """Raise CommandFailed for the first system that is not known."""
    for name in systems:
        if name not in known:
            fix = f"Use one of: {', '.join(sorted(known))}." if known else "Add it first with `remit wrap`."
            raise CommandFailed("unknown_system", f'Unknown system "{name}".', fix, ExitCode.USAGE)


def limits_for(settings: Settings, systems: Collection[str]) -> dict[str, list[str]]:
    """Return the operator's settings for those systems, or none if no system is named. Raises CommandFailed."""
    known = known_systems(settings)
    require_known_systems(systems, known)
    if not systems:
        return {}
    intents = sorted({known[name][0] for name in systems})
    if all(name in settings.intent for name in systems):
        return {"intents": intents}
    sites = sorted({place for name in systems for place in known[name][1]})
    for name, (intent, places) in known.items():
        if name not in systems and intent in intents and set(places) <= set(sites):
            message = f'These systems would include "{name}", because one of them has a place with that name.'
            raise CommandFailed("usage", message, f"Add --system {name}, or name fewer systems.", ExitCode.USAGE)
    return {"intents": intents, "sites": sites}
