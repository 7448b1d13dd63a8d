"""A compact form of resources, for tokens that cover many places, such as an agency's sites.

A site's name is otherwise repeated for its writes and for each kind of read. One more detail lists the names once, and
a resource refers to a list by its position:

    {"type": "urn:remit:places:1", "lists": ["bakery florist"]}      "resources": ["site/#0/*"]

The expanded resources are validated like any others, so a list can grant nothing that they could not.
"""

from collections import defaultdict
from collections.abc import Iterator
from itertools import islice
from typing import Any, Final

from capabilities.errors import CredentialCode, CredentialError
from capabilities.identifiers import is_segment
from capabilities.strict_json import JsonValue

LISTS_TYPE: Final = "urn:remit:places:1"
PLACES_MAX: Final = 250
SITE_NAMES_CHARS_MAX: Final = 3_600
"""A cautious estimate of the room that a token has for the names of sites."""
_EXPANDED_MAX: Final = 8 * PLACES_MAX


def with_place_lists(details: list[Any]) -> list[JsonValue]:
    """Put the places that have the same resources into one list."""
    uses: dict[str, set[tuple[int, str, str]]] = defaultdict(set)
    for position, detail in enumerate(details):
        for kind, place, rest in map(_split, detail.get("resources", ())):
            if rest:
                uses[place].add((position, kind, rest))
    alike = defaultdict(list)
    for place, used in uses.items():
        alike[frozenset(used)].append(place)
    lists = [places for places in alike.values() if len(places) > 1]
    if not lists:
        return details
    references = {place: f"#{position}" for position, places in enumerate(lists) for place in places}

    def shortened(resource: str) -> str:
        kind, place, rest = _split(resource)
        return f"{kind}/{references.get(place, place)}/{rest}" if rest else resource

    compact = [dict(each) for each in details]
    for detail in compact:
        if "resources" in detail:
            detail["resources"] = list(dict.fromkeys(map(shortened, detail["resources"])))
    return [*compact, {"type": LISTS_TYPE, "lists": [" ".join(places) for places in lists]}]


def expand_place_lists(details: JsonValue) -> JsonValue:
    """Return `authorization_details` with each place written out. Raises CredentialError."""
    if not isinstance(details, list) or not details:
        return details
    *others, last = details
    if not isinstance(last, dict) or last.get("type") != LISTS_TYPE:
        return details
    lists = _parse_lists(last)
    return [_expanded_detail(each, lists) for each in others]


def _parse_lists(detail: dict[str, JsonValue]) -> dict[str, list[str]]:
    if not detail.keys() <= {"type", "lists"}:
        raise CredentialError(CredentialCode.UNKNOWN_DETAIL_MEMBER, field="authorization_details")
    texts = detail.get("lists")
    if not isinstance(texts, list):
        raise CredentialError(CredentialCode.INVALID_DETAILS, field="resources")
    lists = {}
    for position, text in enumerate(texts):
        if not isinstance(text, str) or not all(map(is_segment, text.split(" "))):
            raise CredentialError(CredentialCode.INVALID_DETAILS, field="resources")
        lists[f"#{position}"] = text.split(" ")
    return lists


def _expanded_detail(detail: JsonValue, lists: dict[str, list[str]]) -> JsonValue:
    if not isinstance(detail, dict) or not isinstance(resources := detail.get("resources"), list):
        return detail
    expanded = list(islice(_expanded_resources(resources, lists), _EXPANDED_MAX + 1))
    if len(expanded) > _EXPANDED_MAX:
        raise CredentialError(CredentialCode.INVALID_DETAILS, field="resources")
    return {**detail, "resources": expanded}


def _expanded_resources(resources: list[JsonValue], lists: dict[str, list[str]]) -> Iterator[JsonValue]:
    for resource in resources:
        kind, reference, rest = _split(resource if isinstance(resource, str) else "")
        if reference in lists:
            yield from (f"{kind}/{place}/{rest}" for place in lists[reference])
        else:
            yield resource


def _split(resource: str) -> tuple[str, str, str]:
    kind, _, below = resource.partition("/")
    place, _, rest = below.partition("/")
    return kind, place, rest
