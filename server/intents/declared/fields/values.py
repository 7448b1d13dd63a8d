"""Compares one value that a write sends with the one that a read shows."""

import json
import re
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final

from adapters.upstream.responses import parse_json
from server.intents.declared.fields.references import (
    HANDLE_KEYS,
    ID_KEYS,
    TYPE_KEYS,
    as_list,
    handle_like,
    identity_of,
    is_empty,
    plain_name,
    snake_case,
    title_of,
    value_shaped_like,
    values_at,
)
from server.intents.declared.fields.steady import embeds_others, identities, is_content, is_unordered, steady
from server.intents.declared.fields.times import is_same_time
from server.intents.declared.schemas.fields import FieldPath

NOT_SENT: Final = "(not sent: the server keeps or resets it)"
_KEYWORDS: Final = re.compile(r"(.*_)?(state|status|priority|visibility|type|colou?r)")
_SHORT_VALUE: Final = re.compile(r"[^\n<>&]{1,40}")


@dataclass(frozen=True, kw_only=True)
class WrittenField:
    """An argument with the value that it replaces.

    label: its name on the page. sources: the members of the object that hold it, or none if it needs them all.
    is_omitted: the call does not send it, but may reset it. takes_numbers: its schema allows numeric IDs.
    is_from_report: `stored` was found in a text for people, which may or may not show it as it is.
    has_former_rules: its page is from a release up to 0.12.0, which recognized fewer forms of a reference.
    """

    path: FieldPath
    label: str
    sources: tuple[str, ...]
    given: Any
    stored: Any
    is_omitted: bool = False
    takes_numbers: bool = False
    is_declared_converted: bool = False
    is_from_report: bool = False
    has_former_rules: bool = False

    @cached_property
    def sent(self) -> Any:
        """The argument, decoded if it is a list or an object inside a string."""
        if not (isinstance(self.given, str) and isinstance(self.stored, dict | list)):
            return self.given
        if isinstance(parsed := parse_json(self.given), dict | list):
            return parsed
        if isinstance(self.stored, list):
            return [part.strip() for part in self.given.split(",") if part.strip()]
        return self.given

    @cached_property
    def is_reference(self) -> bool:
        """Whether the read embeds objects that the write only names."""
        members = as_list(self.stored)
        if not members or (is_content(self.label) and self.sources):
            return False
        if any(identity_of(each) is None for each in members):
            return False
        if is_empty(self.sent):
            return self.sent != {} and (isinstance(self.stored, dict) or is_unordered(self.label)) and self._has_ids
        if any(isinstance(each, dict) for each in as_list(self.sent)):
            return self._has_ids and all(map(self._only_names_object, as_list(self.sent)))
        return True

    def _only_names_object(self, sent: Any) -> bool:
        """That is an ID or a name alone, an ID with its type, or the slug and the name of an independent object."""
        if _is_handle_object(sent):
            return True
        if self.has_former_rules or not isinstance(sent, dict):
            return False
        naming = _without_type(sent)
        if len(naming) == 1:
            return bool(values_at(naming, ID_KEYS))
        return naming.keys() == {"name", "slug"} and embeds_others(self.label, self.stored)

    @property
    def _has_ids(self) -> bool:
        return all(values_at(each, ID_KEYS) or len(each) == 1 for each in as_list(self.stored))

    @property
    def is_converted(self) -> bool:
        """Whether the two sides may have different forms, so that comparing them proves nothing."""
        if self.is_declared_converted or self.is_from_report:
            return True
        if self.is_reference or is_empty(self.sent) or is_empty(self.stored):
            return False
        sent = as_list(self.sent)[0]
        stored = as_list(self.stored)[0]
        if isinstance(sent, dict) or isinstance(stored, dict):
            return type(sent) is not type(stored)
        is_id_for_name = plain_name(self.path[-1]).removesuffix("s") == f"{plain_name(self.label).removesuffix('s')}id"
        is_numeric = type(sent) is int and bool(self.sources)
        return (is_id_for_name or is_numeric) and _looks_like_id(sent) and not _looks_like_id(stored)

    @cached_property
    def shows_sent(self) -> bool:
        if self.is_reference:
            named = {id(self._member_for(each)) for each in as_list(self.sent)}
            return named == set(map(id, as_list(self.stored)))
        if self.stored is None and self.sent == 0:  # the usual way to remove a reference
            return True
        if isinstance(self.sent, str) and isinstance(self.stored, str) and self.is_keyword:
            return self.sent.lstrip("#").casefold() == self.stored.lstrip("#").casefold()
        return includes(self._ordered(self.stored), self._ordered(self.sent))

    @property
    def is_round_trip(self) -> bool:
        """Whether `as_argument` gives what was sent, which shows that it chose the right ID or name."""
        if not self.is_reference:
            return self.shows_sent
        handles = map(self._handle, as_list(self.stored))
        return set(map(_handle_key, handles)) == set(map(_handle_key, as_list(self.sent)))

    @property
    def is_keyword(self) -> bool:
        return _KEYWORDS.fullmatch(snake_case(self.label)) is not None

    @property
    def may_be_respelled(self) -> bool:
        """Whether another value in the read may mean the same. A text that differs shows a read that alters texts."""
        if self.is_reference:
            return False
        sent = as_list(self.sent)
        is_short = all(type(each) in (str, int, float, bool) and _SHORT_VALUE.fullmatch(str(each)) for each in sent)
        is_cut = isinstance(self.stored, str) and str(self.sent).startswith(self.stored.rstrip(".…"))
        return is_short and not is_cut and len(sent) == len(as_list(self.stored))

    @property
    def contents(self) -> Any:
        """The stored value as a pair compares it with a later reading."""
        if self.is_reference:
            return sorted(json.dumps(self._referenced(each), sort_keys=True) for each in as_list(self.stored))
        is_records = self.sources and all(values_at(each, ["id"]) for each in as_list(self.stored))
        if not is_records or not isinstance(self.stored, list):
            return self._ordered(self.stored)
        written = {name for each in as_list(self.sent) if isinstance(each, dict) for name in each}
        return [
            steady(each, by_id=False) | {name: each[name] for name in written & each.keys()} for each in self.stored
        ]

    def _referenced(self, member: Any) -> Any:
        """An object stands for itself by its ID only if the write sends nothing but that ID or its name."""
        if not title_of(member):
            return steady(member, by_id=False)
        handle = self._handle(member)
        if isinstance(handle, dict):
            return [identity_of(member), handle]
        return identity_of(member)

    @property
    def guarded(self) -> Any:
        """The stored value as release 0.8.0 compared it. Waiting commands and `current` reads depend on its digest."""
        if self.is_reference:
            return identities(self.stored)
        is_records = self.sources and all(values_at(each, ["id"]) for each in as_list(self.stored))
        if not is_records or not isinstance(self.stored, list):
            return self._ordered(self.stored)
        written = {name for each in as_list(self.sent) if isinstance(each, dict) for name in each}
        return [steady(each) | {name: each[name] for name in written & each.keys()} for each in self.stored]

    @property
    def before(self) -> Any:
        if not self.is_reference:
            return self._ordered(without_descriptors(self.stored, self.sent))
        names = list(map(self._describe, as_list(self.stored)))
        return sorted(names, key=str) if isinstance(self.stored, list) else names[0]

    @property
    def after(self) -> Any:
        if self.is_omitted:
            return NOT_SENT
        if not self.is_reference or is_empty(self.sent):
            return self._ordered(self.sent)
        names = [self._describe(kept) if (kept := self._member_for(each)) else each for each in as_list(self.sent)]
        return sorted(names, key=str) if isinstance(self.sent, list) else names[0]

    def as_argument(self) -> Any:
        """Return the stored value in the form of the argument. Raises ValueError if it has none."""
        value = self.stored
        if self.is_reference:
            handles = list(map(self._handle, as_list(value)))
            if None in handles:
                raise ValueError("the read lacks the ID or name that the write takes")
            value = handles if isinstance(value, list) or isinstance(self.sent, list) else handles[0]
        if self.sent is self.given:
            return value
        if isinstance(parse_json(self.given), dict | list):
            return json.dumps(value, ensure_ascii=False)
        if any(not isinstance(each, str | int) or "," in str(each) for each in value):
            raise ValueError("a member cannot be written in a list with commas")
        return ",".join(map(str, value))

    def _ordered(self, value: Any) -> Any:
        if isinstance(value, list) and is_unordered(self.label):
            return sorted(value, key=lambda each: json.dumps(each, sort_keys=True))
        return value

    def _member_for(self, sent: Any) -> Any:
        return self._members.get(_handle_key(sent))

    @cached_property
    def _members(self) -> dict[str, Any]:
        """A text may be any of an object's names. A number must be the expected one, because small numbers coincide."""
        members = as_list(self.stored)
        names = ((name, each) for each in members for name in values_at(each, (*ID_KEYS, *HANDLE_KEYS)))
        found = {name.casefold(): each for name, each in names if isinstance(name, str)}
        return found | {_handle_key(self._handle(each)): each for each in members}

    def _handle(self, member: Any) -> Any:
        sample = next(iter(as_list(self.sent)), 0 if self.takes_numbers else "")
        shaped = None if self.has_former_rules else value_shaped_like(member, sample)
        return shaped or handle_like(member, sample, self.path[-1])

    def _describe(self, member: Any) -> Any:
        """The ID is shown too if the call uses IDs, so that the approver can compare them."""
        title = title_of(member)
        handle = self._handle(member)
        if isinstance(handle, dict) and len(handle) > 1 and title and title not in handle.values():
            return f"{title} ({identity_of(handle)})"
        if isinstance(handle, dict):
            return handle
        if handle is None or str(handle) == title:
            return title or identity_of(member)
        return f"{title} ({handle})" if title else handle


def without_descriptors(stored: Any, sent: Any) -> Any:
    """Leave out what only describes a value, as `id` and `type` do in `{"id": "a", "type": "url", "url": "…"}`."""
    if not (isinstance(stored, dict) and isinstance(sent, dict) and sent):
        return stored
    kept = {}
    for name, value in stored.items():
        names_sent_member = isinstance(value, str) and value in sent
        if name in sent or not (name == "id" or names_sent_member):
            kept[name] = value
    return kept


def _is_handle_object(value: Any) -> bool:
    return isinstance(value, dict) and len(value) == 1 and bool(values_at(value, (*ID_KEYS, *HANDLE_KEYS)))


def _without_type(handle: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in handle.items() if plain_name(name) not in TYPE_KEYS}


def _handle_key(handle: Any) -> str:
    """A server may take the type `user_reference` and return `user`."""
    if isinstance(handle, dict):
        handle = sorted((name, str(value)) for name, value in _without_type(handle).items())
    return str(handle).casefold()


def _looks_like_id(value: Any) -> bool:
    return re.fullmatch(r"-?[\d.]+|(?=.*\d)[\w:-]{16,}", str(value)) is not None


def includes(stored: Any, sent: Any) -> bool:
    """A server may add members to an object, trim a text, and spell a number or a time in its own way."""
    if is_empty(stored) or is_empty(sent):
        return is_empty(stored) and is_empty(sent)
    if isinstance(stored, dict) and isinstance(sent, dict):
        return all(includes(stored.get(name), value) for name, value in sent.items())
    if type(sent) in (str, int) and str(sent) in map(str, values_at(stored, ID_KEYS)):
        return True  # the server has expanded a reference inside a record
    if isinstance(stored, list) and isinstance(sent, list):
        return len(stored) == len(sent) and all(map(includes, stored, sent))
    if isinstance(stored, str) and isinstance(sent, str):
        return stored.strip().splitlines() == sent.strip().splitlines() or is_same_time(stored, sent)
    first, second = (parse_json(each) if isinstance(each, str) else each for each in (stored, sent))
    return bool(first == second)
