"""Finds a call's object in a list, for a pair that has `find`.

With `find = { uid = "${args.event_uid}" }`, the object in this response is the second member:

    {"events": [{"uid": "a1", "summary": "Lunch"}, {"uid": "b2", "summary": "Review"}], "has_more": false}
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from adapters.upstream.responses import CallResponse
from server.intents.declared.fields.references import HANDLE_KEYS, ID_KEYS, plain_name, values_at
from server.intents.declared.objects.partial_lists import announces_more
from server.intents.declared.responses.envelopes import PagingEnvelope

_DEPTH_MAX: Final = 4


def members_of(document: Any, depth: int = 0) -> Iterator[Any]:
    """Yield the members of a response's lists. A list inside a member belongs to that member."""
    if isinstance(document, list):
        yield from document
    elif isinstance(document, dict) and depth < _DEPTH_MAX:
        for value in document.values():
            yield from members_of(value, depth + 1)


def matching_members(members: list[Any], wanted: Mapping[str, Any]) -> list[Any]:
    """Return the members that have all the wanted values."""
    found = members
    for name, value in wanted.items():
        keys = _keys_for(members, name)
        found = [each for each in found if str(value) in _texts_at(each, keys)]
    return found


def _keys_for(members: list[Any], name: str) -> tuple[str, ...]:
    """A list may call `event_uid` just `uid`, or have another name for its IDs."""
    named = plain_name(name)
    if any(values_at(each, [named]) for each in members):
        return (named,)
    endings = [key for key in (*ID_KEYS, *HANDLE_KEYS) if named.endswith(key)]
    for key in sorted(endings, key=len, reverse=True):
        if any(values_at(each, [key]) for each in members):
            return (key,)
    return (*ID_KEYS, *HANDLE_KEYS)


def _texts_at(member: Any, keys: tuple[str, ...]) -> list[str]:
    if type(member) in (str, int):
        return [str(member)]
    return [str(each) for each in values_at(member, keys)]


def is_complete(document: Any, response: CallResponse, earlier_length: int) -> bool:
    """Whether an object that is missing from this list does not exist.

    A server can cut a list off without saying so. A list that has become shorter has not reached such a limit.
    """
    members = list(members_of(document))
    path = " ".join(f'"{name}"' for name in _names_above_lists(document))
    envelope = PagingEnvelope(document, path, members)
    total = envelope.total(response.headers)
    if total > len(members) or announces_more(envelope, response):
        return False
    return bool(total) or envelope.is_last_page() or len(members) < earlier_length


def _names_above_lists(document: Any, depth: int = 0) -> Iterator[str]:
    if not isinstance(document, dict) or depth >= _DEPTH_MAX:
        return
    for name, value in document.items():
        if isinstance(value, dict | list):
            yield name
            yield from _names_above_lists(value, depth + 1)
