"""A compact form of authorization details, for tokens that cover many intents.

One ordinary detail takes about a tenth of a token. A group states the shared location, limits and constraints once:

    {"type": "urn:remit:intents:1", "intents": {"live/*": ["refund", "ticket"]}, "locations": ..., "limits": ...}

It expands to ordinary details, here with the resources `refund/live/*` and `ticket/live/*`. Those are validated like
any others, so a group can grant nothing that they could not.
"""

from typing import Any, Final

from capabilities.errors import CredentialCode, CredentialError
from capabilities.strict_json import JsonValue, canonical

GROUP_TYPE: Final = "urn:remit:intents:1"
NAMES_CHARS_MAX: Final = 1_000
"""A cautious estimate of the room that a token's other claims leave for the names in a group."""
_SHARED: Final = ("locations", "limits", "constraints")


def grouped_names_length(grants: list[tuple[str, str]]) -> int:
    """Return how many characters these pairs of an intent and a place take in a group."""
    places = {place for _, place in grants}
    return len(canonical({f"{each}/*": [intent for intent, place in grants if place == each] for each in places}))


def group_details(details: list[Any]) -> list[JsonValue]:
    """Combine the details that have the same limits and constraints. Those that a group cannot express stay."""
    groups: dict[bytes, dict[str, Any]] = {}
    others = []
    for detail in details:
        name = detail["type"].split(":")[-2]
        shared = {member: detail.get(member) for member in _SHARED}
        patterns = [resource.removeprefix(f"{name}/") for resource in detail.get("resources", ())]
        if not patterns or _expanded_detail(name, patterns, shared) != detail:
            others.append(detail)
            continue
        group = groups.setdefault(canonical(shared), {"type": GROUP_TYPE, "intents": {}, **shared})
        for pattern in patterns:
            group["intents"].setdefault(pattern, []).append(name)
    return [*others, *groups.values()]


def expand_detail(value: JsonValue) -> list[JsonValue]:
    """Return the details that a group stands for, or any other value by itself. Raises CredentialError."""
    if not isinstance(value, dict) or value.get("type") != GROUP_TYPE:
        return [value]
    if not value.keys() <= {"type", "intents", *_SHARED}:
        raise CredentialError(CredentialCode.UNKNOWN_DETAIL_MEMBER, field="authorization_details")
    intents = value.get("intents")
    if not isinstance(intents, dict) or not intents:
        raise CredentialError(CredentialCode.INVALID_DETAILS, field="intents")
    patterns: dict[str, list[str]] = {}
    for pattern, names in intents.items():
        if not isinstance(names, list) or not names or not all(isinstance(name, str) for name in names):
            raise CredentialError(CredentialCode.INVALID_DETAILS, field="intents")
        for name in names:
            patterns.setdefault(str(name), []).append(pattern)
    shared: dict[str, Any] = {member: value[member] for member in _SHARED if member in value}
    return [_expanded_detail(name, own, shared) for name, own in patterns.items()]


def _expanded_detail(name: str, patterns: list[str], shared: dict[str, Any]) -> dict[str, JsonValue]:
    return {
        "type": f"urn:remit:intent:{name}:1",
        "actions": [f"propose_{name}"],
        "resources": [f"{name}/{pattern}" for pattern in patterns],
        **shared,
    }
