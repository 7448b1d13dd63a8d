"""Lists the systems of a home, and converts their names to the `intents` and `sites` that limit an operator."""

from collections.abc import Collection

from _remit.error_codes import ErrorCode
from server.configuration.settings import OperatorSection, Settings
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


def require_unused_name(name: str, known: Collection[str], fix: str = "Choose another name.") -> None:
    """Raise CommandFailed if a new system would have a known one's name, because limits refer to systems by name."""
    if name in known:
        raise CommandFailed("name_taken", f'"{name}" is already the name of a site or system of this home.', fix)


def check_intent_name(settings: Settings, name: str) -> None:
    """Raise CommandFailed if a new `[intent.NAME]` would be named like a site or a service. An existing one may be."""
    if name not in settings.intent:
        require_unused_name(name, known_systems(settings))


def limits_for(settings: Settings, systems: Collection[str]) -> dict[str, list[str]]:
    """Return the operator's settings for those systems, or none if no system is named. Raises CommandFailed."""
    known = known_systems(settings)
    require_known_systems(systems, known)
    if not systems:
        return {}
    limits = enclosing_limits(settings, systems)
    for name, (intent, places) in known.items() if "sites" in limits else ():
        if name not in systems and intent in limits["intents"] and set(places) <= set(limits["sites"]):
            message = f'These systems would include "{name}", because one of them has a place with that name.'
            raise CommandFailed(
                ErrorCode.USAGE, message, f"Add --system {name}, or name fewer systems.", ExitCode.USAGE
            )
    return limits


def enclosing_limits(settings: Settings, systems: Collection[str]) -> dict[str, list[str]]:
    """Return the narrowest `intents` and `sites` that include those systems. Unknown ones are left out."""
    known = {name: its for name, its in known_systems(settings).items() if name in systems}
    intents = sorted({intent for intent, _ in known.values()})
    if all(name in settings.intent for name in known):
        return {"intents": intents}
    return {"intents": intents, "sites": sorted({place for _, places in known.values() for place in places})}


def systems_key(settings: Settings, systems: Collection[str]) -> dict[str, list[str]]:
    """Return the operator's `systems` key, or none if no system is named. Raises CommandFailed."""
    require_known_systems(systems, known_systems(settings))
    return {"systems": sorted(systems)} if systems else {}


def with_implied_limits(settings: Settings) -> Settings:
    """Fill in `intents` and `sites` from `systems`. They can include a further system, which `systems` excludes."""

    def completed(person: OperatorSection, systems: Collection[str]) -> OperatorSection:
        implied = enclosing_limits(settings, systems).items()
        return person.model_copy(update={key: tuple(names) for key, names in implied if getattr(person, key) is None})

    people = {name: completed(its, its.systems) for name, its in settings.operator.items() if its.systems is not None}
    return settings.model_copy(update={"operator": settings.operator | people}) if people else settings
