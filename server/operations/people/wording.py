"""Describes a person's access in a phrase."""

from collections.abc import Mapping
from typing import Any, Final

from execution.text.phrases import phrase
from server.operations.access.limit_options import describe_limits

_ABILITIES: Final = {"use": "use agents", "approve": "approve"}


def describe_access(section: Mapping[str, Any]) -> str:
    """Return, for example, `use agents and approve on shop (read-only)`."""
    from server.configuration.limit_keys import limits_in

    limits = describe_limits(limits_in(section))
    roles = _describe_roles(section)
    return phrase("{roles} ({limits})", roles=roles, limits=limits) if limits else roles


def _describe_roles(section: Mapping[str, Any]) -> str:
    use_systems = section.get("use_systems")
    if use_systems and "use" in section["roles"]:
        using = _describe_roles({"roles": ["use"], "intents": None if "*" in use_systems else use_systems})
        if "approve" not in section["roles"]:
            return using
        return f"{using}, and {_describe_roles({**section, 'roles': ['approve']})}"
    abilities = [text for role, text in _ABILITIES.items() if role in section["roles"]]
    if not abilities:
        return "neither use agents nor approve"
    intents, sites = section.get("intents"), section.get("sites")
    if section.get("systems") and (intents is None or not section.get("sso")):  # groups may narrow `intents`
        intents, sites = section["systems"], None
    systems = "all systems" if intents is None else ", ".join(intents)
    places = "" if sites is None else f" (only {', '.join(sites)})"
    return f"{' and '.join(abilities)} on {systems}{places}"
