"""Chooses the values beside an object that say where it is. Here, another `tag` would mean another task 2:

    {"data": {"id": 2, "title": "Ship it"}, "tag": "master", "took": "3 ms"}

The choice is made once, for the page, and signed with its terms.
"""

import re
from typing import Any, Final

from server.intents.declared.fields.references import ID_KEYS, NUMBER_KEYS, plain_name, snake_case
from server.intents.declared.fields.steady import steady
from server.intents.declared.fields.times import parse_time
from server.intents.pairs.call import PairedCall, is_listed, is_version
from server.intents.pairs.responses import is_about_response
from server.intents.pairs.state import ObjectState

_NAME_WORDS_MAX: Final = 5
_NAME_CHARS_MAX: Final = 200
_MEASURE: Final = re.compile(r"[-+]?\d[\d.,/]*( ?[a-zA-Zµ%]{1,2}| [a-z]+s| of \d+)?|.*\d:\d\d.*")
"""Such as `3 ms`, `41/100`, `12 tasks`, or any text with a time of day."""
_CHECKSUM: Final = re.compile(r"[0-9a-f]{32,}")
_PAGING_WORDS: Final = frozenset({"cursor", "token", "page", "next", "prev", "previous", "first", "last", "links"})


def location_labels(state: ObjectState) -> list[str]:
    """Return the labels of the values beside the object that may name a list, a branch or an account."""
    written = {name for each in state.match.fields for name in each.sources}
    if state.is_part and isinstance(state.item, dict):  # the call may change any of it, and all of it is guarded
        written.update(state.item)
    replaced = [each.stored for each in state.match.fields]

    labels = []
    for label, value in state.beside.items():
        path = tuple(label.split("."))
        changes_with_write = not written.isdisjoint(path) or (isinstance(value, str) and value in replaced)
        if not changes_with_write and _may_name_location(state.call, path, value):
            labels.append(label)
    return sorted(labels)


def varying_labels(first: ObjectState, second: ObjectState | None) -> set[str]:
    """Return the labels of the values beside the object that differ from read to read, as a request ID does."""
    if second is None:
        return set()
    return {label for label, value in first.beside.items() if second.beside.get(label) != value}


def _may_name_location(call: PairedCall, path: tuple[str, ...], value: Any) -> bool:
    name = path[-1]
    if is_listed(path, call.pair.ignore) or is_about_response(name) or any(map(_is_bookkeeping, path)):
        return False
    is_argument = plain_name(name) in map(plain_name, call.tool.declaration.arguments)
    is_id = snake_case(name).rpartition("_")[2] in set(ID_KEYS) - set(NUMBER_KEYS)  # those may be counters
    if is_argument or is_id:
        return True
    return isinstance(value, str) and bool(steady({name: value})) and _looks_like_name(value)


def _is_bookkeeping(name: str) -> bool:
    """Whether a member of this name has a version, a counter, a time or a position in a list."""
    is_paging = not _PAGING_WORDS.isdisjoint(snake_case(name).split("_"))
    return is_paging or is_version(name, 1) or not steady({name: 1})


def _looks_like_name(text: str) -> bool:
    if len(text) > _NAME_CHARS_MAX or len(text.split()) > _NAME_WORDS_MAX:
        return False
    return not (parse_time(text) or _MEASURE.fullmatch(text) or _CHECKSUM.fullmatch(text))
