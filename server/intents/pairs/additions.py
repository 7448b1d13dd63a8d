"""Lets a call that only adds to a list, such as a comment, run after others have added to that list.

The readings stay exact. The new members are taken out only to compare a reading with the page, so any other change,
also of an earlier member, still stops the call.
"""

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final

from execution.core.calls.readings import CURRENT
from server.intents.declared.fields.references import is_empty, plain_name, snake_case
from server.intents.declared.fields.steady import is_unordered
from server.intents.declared.schemas.fields import FieldPath
from server.intents.pairs.call import BODY, PairedCall, with_value
from server.intents.pairs.side_effects import leaves
from server.intents.pairs.state import ObjectState
from server.intents.pairs.verbs import ADDING_VERBS, UPDATING_VERBS, USING_VERBS

_DEPTH_MAX: Final = 3
_PREPOSITION_CHARS_MAX: Final = 2
_KEY_CHARS_MIN: Final = 3


def sizes_before_addition(state: ObjectState) -> dict[str, int]:
    """Return the sizes of the lists and counters that the call only adds to, by their labels. Most calls have none."""
    call = state.call
    values = _sent_values(call)
    may_do_more = call.deletes_something or call.method not in ("", "POST") or bool(call.pair.undo)
    # A number may be a position, and a list may replace the stored one.
    sends_only_texts = bool(values) and all(isinstance(each, str) and not each.isdecimal() for each in values)
    if not state.is_part or may_do_more or not sends_only_texts:
        return {}
    found = dict(_sized_fields(state.item, _added_nouns(call)))
    has_list = any(isinstance(each, list) for each in found.values())
    if not has_list and len(values) > 1:  # one may be a key, and a counter does not show whether someone has taken it
        return {}
    return {".".join(path): len(each) if isinstance(each, list) else each for path, each in found.items()}


def as_on_page(state: ObjectState, signed_digest: str | None) -> ObjectState:
    """Return the reading without others' additions if those are its only change, and otherwise the reading itself."""
    if state.call.terms.added_to:
        for is_newest_first in (False, True):
            earlier = replace(state, item=_without_additions(state, is_newest_first=is_newest_first))
            if earlier.readings()[CURRENT].digest == signed_digest:
                return earlier
    return state


def _without_additions(state: ObjectState, *, is_newest_first: bool) -> Any:
    item = state.item
    for path, value in _sized_fields(item, _added_nouns(state.call)):
        size = state.call.terms.added_to.get(".".join(path))
        if size is None:
            continue
        if not isinstance(value, list):
            item = with_value(item, path, min(value, size))
            continue
        count = max(len(value) - size, 0)
        added = value[:count] if is_newest_first else value[size:]
        kept = value[count:] if is_newest_first else value[:size]
        if not _may_be_overwritten(state.call, added):
            item = with_value(item, path, kept)
    return item


def _may_be_overwritten(call: PairedCall, members: list[Any]) -> bool:
    """An addition can replace the member that has the same key, such as a file's name."""
    stored = {plain_name(str(each)) for each in leaves(members)}
    for value in _sent_values(call):
        sent = plain_name(str(value))
        is_key = len(str(value).split()) == 1 and len(sent) >= _KEY_CHARS_MIN
        if sent in stored or (is_key and any(len(each) >= _KEY_CHARS_MIN and sent.endswith(each) for each in stored)):
            return True
    return False


def _sent_values(call: PairedCall) -> list[Any]:
    """Return the call's content, without its flags and the IDs of other objects."""
    arguments: dict[FieldPath, Any] = {(name,): value for name, value in call.given.items()}
    if call.method and isinstance(call.given.get(BODY), dict):
        arguments |= {(BODY, name): value for name, value in arguments.pop((BODY,)).items()}
    stored = {path: value for path, value in arguments.items() if call.is_stored(path)}
    values = [value for path, value in stored.items() if _words(path[-1])[-1:] != ["id"]]
    return [value for value in values if not (isinstance(value, bool) or is_empty(value))]


def _added_nouns(call: PairedCall) -> set[str]:
    """Return `comment` for `add_comment` and `comment_on_story`. Any further word may say that the tool does more."""
    about_object = {*_words(call.pair.read), *_words(call.pair.noun)}
    words = {word for word in _words(call.tool.name) if len(word) > _PREPOSITION_CHARS_MAX}
    nouns = words - about_object - ADDING_VERBS - USING_VERBS
    is_update = nouns <= UPDATING_VERBS and ADDING_VERBS.isdisjoint(words)  # `update_item` does not add to `updates`
    return nouns if len(nouns) == 1 and not is_update else set()


def _sized_fields(item: Any, nouns: set[str], parent: FieldPath = ()) -> Iterator[tuple[FieldPath, Any]]:
    """Yield the lists that are named after the plural of a noun, and the counters that are named after it."""
    if not isinstance(item, dict) or len(parent) >= _DEPTH_MAX:
        return
    plurals = {plural for noun in nouns for plural in (f"{noun}s", f"{noun}es", f"{noun[:-1]}ies")}
    for name, value in item.items():
        path = (*parent, name)
        words = {word for each in path for word in _words(each)}
        is_list = isinstance(value, list) and not plurals.isdisjoint(words) and not is_unordered(name)
        is_counter = type(value) is int and bool(plurals & words or (nouns & words and "count" in words))
        if is_list or is_counter:
            yield path, value
        else:
            yield from _sized_fields(value, nouns, path)


def _words(name: str) -> list[str]:
    return re.findall("[a-z]+", snake_case(name))
