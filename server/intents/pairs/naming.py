"""Tells whether a response has the object that a call asked for, and gives that object its name on the page."""

import re
from contextlib import suppress
from itertools import chain
from typing import Any, Final, NamedTuple

from server.intents.declared.expressions import BadValue, evaluate
from server.intents.declared.fields.references import (
    ID_KEYS,
    NUMBER_KEYS,
    is_empty,
    is_opaque_id,
    plain_name,
    snake_case,
    title_of,
    values_at,
)
from server.intents.pairs.call import PairedCall
from server.intents.pairs.matching import FIELD_GROUPS
from server.intents.pairs.reports import read_report

_ADDRESS_CHARS_MAX: Final = 20
"""A longer address, such as a UUID, tells the approver nothing beside a title."""
_TITLE_LINE: Final = re.compile(r"(?im)^(?:#+ +|[-* ]{0,4}(?:title|name|summary|subject)\**:\** +)(.+)")
_TEXT_KEYS: Final = ("body", "text", "content", "description", "message", "path", "filename")
_CHILD_ADDRESS: Final = re.compile(r"(?:\d+[./:#])+(\d+)")


class _Address(NamedTuple):
    """The argument that identifies the object itself, such as `issue_number`, as opposed to its project or owner.

    is_guess: its name does not say so, but the call has no other candidate.
    """

    name: str
    value: str | int
    is_guess: bool = False

    @property
    def suffix(self) -> str:
        return self.name.rpartition("_")[2]


def _own_address(call: PairedCall) -> _Address | None:
    candidates = [
        _Address(snake_case(name), value) for name, value in call.identity.items() if type(value) in (str, int)
    ]
    candidates.sort()
    noun_words = set(call.pair.noun.lower().split())
    for suffixes in (ID_KEYS, ("name", "slug", "title", *noun_words), ("path",)):
        for candidate in candidates:
            prefix = candidate.name.split("_")[:-1]
            concerns_noun = not prefix or not noun_words.isdisjoint(prefix)
            if candidate.suffix in suffixes and concerns_noun:
                return candidate
    remaining = [each for each in candidates if each.suffix in ID_KEYS] or candidates
    if len(remaining) == 1:
        return remaining[0]._replace(is_guess=True)
    return None


def is_own(call: PairedCall, item: Any, *, is_member: bool = False) -> bool | None:
    """Whether the object has the ID that was asked for. None if it shows no comparable one."""
    address = _own_address(call)
    if address is None or not isinstance(item, dict):
        return None
    if address.is_guess and is_member:
        return None
    wanted = plain_name(str(address.value))
    texts = [plain_name(each) for each in item.values() if isinstance(each, str)]
    if not wanted.isdecimal() and wanted in texts:
        return True
    shown = [plain_name(str(each)) for each in _shown_ids(item, address, is_member=is_member)]
    comparable = [each for each in shown if each.isdecimal() == wanted.isdecimal()]
    if wanted in comparable:
        return True
    if call.pair.part and not set(comparable).isdisjoint(map(plain_name, re.split(r"[./:#,]", str(address.value)))):
        return None  # for the part `2.1`, a server may show the object 2, or the part under its own number
    number = child_number(call)
    if number and number in comparable and not is_member and not _may_be_parent(item, address, number):
        return True
    # The only ID in a URL may be that of the object's owner, such as its zone.
    may_be_owner = address.is_guess and bool(call.method)
    if not comparable or may_be_owner:
        return None
    return False


def child_number(call: PairedCall) -> str | None:
    """Return `1` for an address such as `7.1`, whose object may show only its number within its parent."""
    address = _own_address(call)
    found = _CHILD_ADDRESS.fullmatch(str(address.value)) if address else None
    return found[1] if found else None


def _may_be_parent(item: dict[str, Any], address: _Address, number: str) -> bool:
    """In `1.1`, both have the same number. The parent is the one that lists such a child."""
    if number not in re.findall(r"\d+", str(address.value))[:-1]:
        return False
    lists = [value for value in item.values() if isinstance(value, list)]
    return any(number in map(str, values_at(member, ID_KEYS)) for member in chain.from_iterable(lists))


def _shown_ids(item: dict[str, Any], address: _Address, *, is_member: bool) -> list[Any]:
    """Return the object's values that the address may stand for, from the closest kind of field that it has."""
    if same_name := values_at(item, [plain_name(address.name)]):
        return same_name
    if address.suffix in NUMBER_KEYS:
        numbers = values_at(item, NUMBER_KEYS)
        if numbers or is_member:  # a member's own ID says nothing about the number of the list's owner
            return numbers
    if address.suffix in ID_KEYS:
        return values_at(item, ID_KEYS)
    return values_at(item, [address.suffix])


def name_of(call: PairedCall, item: Any) -> str:
    """Return, for example, `2 “Login fails”`."""
    title = " ".join(_title(call, item).split())
    own = _own_address(call)
    address = _whole_address(call) if own is None else str(own.value)
    if call.pair.raw and own is not None and own.is_guess:  # a position means nothing without its document
        others = [str(value) for name, value in sorted(call.identity.items()) if snake_case(name) != own.name]
        if others:
            address = f"{address} in {'/'.join(others)}"
    if not title or title == address:
        return address
    is_telling = len(address) < _ADDRESS_CHARS_MAX and plain_name(address) != plain_name(title)
    if own is not None and is_telling:
        return f"{address} “{title}”"
    return f"“{title}”"


def readable_address(call: PairedCall, item: Any) -> str:
    """Return a long path that `name_of` has left out for an excerpt of the object's text, or else nothing."""
    own = _own_address(call)
    if own is None or own.suffix in ID_KEYS or is_opaque_id(own.value) or call.pair.title or call.pair.raw:
        return ""
    address = str(own.value)
    is_excerpt = _title(call, item) in values_at(item, _TEXT_KEYS) and not title_of(item)
    return address if is_excerpt and len(address) >= _ADDRESS_CHARS_MAX else ""


def text_used_as_name(call: PairedCall, item: Any) -> str:
    """Return the text by which `name_of` names an object that has no title, or else nothing."""
    if call.pair.title or not isinstance(item, dict):
        return ""
    title = _title(call, item)
    places = _places_of_title(item)
    is_text = not any(map(title_of, places)) and any(title in values_at(place, _TEXT_KEYS) for place in places)
    return title if is_text else ""


def _whole_address(call: PairedCall) -> str:
    return "/".join(str(call.identity[name]) for name in sorted(call.identity))


def ordered_name(call: PairedCall) -> str:
    """Return the name of an object without a title for the page, if `name_of` has its parts in a misleading order.

    `name_of` sorts them by their arguments' names, and must go on doing so because waiting commands guard its result.
    """
    if _own_address(call) is not None:
        return ""
    request = call.tool.declaration.steps[0].request or ""
    places = re.findall(r"args\.(\w+)", request) or list(call.tool.input_schema.document.get("properties", ()))
    names = sorted(call.identity, key=lambda name: (places.index(name) if name in places else len(places), name))
    if request:
        return "/".join(str(call.identity[name]) for name in names)
    if sum(type(value) is int for value in call.identity.values()) < 2:
        return ""
    return ", ".join(f"{name} {call.identity[name]}" for name in names)


def _title(call: PairedCall, item: Any) -> str:
    if call.pair.title:
        with suppress(BadValue):
            title = evaluate(call.pair.title, {"item": item, "args": call.arguments})
            return "" if is_empty(title) else str(title)
    if report := read_report(call, item):
        return report.title
    if isinstance(item, str) and not call.pair.item:
        line = _TITLE_LINE.search(item)
        return line[1] if line else ""
    if isinstance(item, dict):
        return _title_of_record(item, plain_name(call.pair.noun))
    return ""


def _title_of_record(item: dict[str, Any], noun: str) -> str:
    """An object without a title, such as a comment, is named by its text."""
    places = _places_of_title(item)
    for place in places:
        if title := title_of(place):
            return title
    for place in places:
        if texts := values_at(place, (f"{noun}name", f"{noun}title", *_TEXT_KEYS)):
            return str(texts[0])
    return ""


def _places_of_title(item: dict[str, Any]) -> list[Any]:
    return [item, *(item.get(name) for name in (*FIELD_GROUPS, "data", "metadata"))]
