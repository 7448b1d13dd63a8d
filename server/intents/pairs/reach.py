"""Tells whether a write may reach other objects than its read has shown.

A search for `keywords` finds nothing, while the deletion with `keywords` and `deep` finds two records. Remit cannot
know what an argument means, so it names each one that may choose objects, and that the two calls do not have in common.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from server.intents.declared.expressions import template_references
from server.intents.declared.fields.labels import listed
from server.intents.declared.fields.references import ID_KEYS, ids_of, is_empty, plain_name, snake_case
from server.intents.declared.schemas.fields import FieldPath
from server.intents.deletions import DELETING_VERBS
from server.intents.pairs.call import BODY, PairedCall, is_listed
from server.intents.pairs.lists import matching_members, members_of
from server.intents.pairs.nouns import SELECTIONS, names_several, singular
from server.intents.pairs.state import ObjectState
from server.intents.pairs.table import Tool


def doubt_about_reach(state: ObjectState, read: Tool) -> str:
    """Return a caution for the page, or nothing. A diff of fields and a plain deletion have their own."""
    call = state.call
    if not call.pair.part or call.pair.find:
        return ""
    reach = _Reach(call, state.item, read)
    reasons = []
    if lacked := reach.lacked():
        reasons.append(f"was not given the call's {listed(lacked)}")
    if filters := reach.filters_by_new_value():
        reasons.append(f"was filtered by {listed(filters)}, which the call may set")
    if not reasons:
        return ""
    return f"this page may not show what the write reaches, because `{read.name}` {' and '.join(reasons)}"


@dataclass(frozen=True)
class _Reach:
    call: PairedCall
    item: Any
    read: Tool

    def lacked(self) -> list[str]:
        """Return the arguments that may choose objects, and whose values the read did not get."""
        names = [path[-1] for path, value in self._unpassed() if self._may_choose(path, value)]
        # The page has room for only a few.
        return sorted(names, key=lambda name: self._name_in_read((name,)) is None)

    def filters_by_new_value(self) -> list[str]:
        """`update_tasks(owner)` may give the tasks that owner, and `list_tasks(owner)` then shows none of them."""
        if self.call.deletes_something or self._shows_named_objects or not self._is_list:
            return []
        required = self.read.input_schema.document.get("required", ())
        optional = [name for name in self.call.identity if name in self._read_schemas and name not in required]
        return [name for name in optional if SELECTIONS.isdisjoint(_words(name))]

    def _unpassed(self) -> Iterator[tuple[FieldPath, Any]]:
        """Yield the call's arguments and defaults, unless the read has the same value or they have no effect."""
        call = self.call
        passed = {path[1:] for path in template_references(call.pair.arguments)}
        for path, value in _members(call.defaults | call.given, call):
            is_explained = is_listed(path, call.pair.ignore) or call.is_condition(path, value)
            is_passed = path in passed or path[:1] in passed
            if is_explained or is_empty(value) or (is_passed and call.value_at(".".join(path)) is not None):
                continue
            name = self._name_in_read(path)
            if name is None:
                usual = call.defaults.get(path[0], False) if len(path) == 1 else False
            else:
                usual = call.read_arguments.get(name, self._read_schemas[name].get("default") or False)
            if value != usual or isinstance(value, bool) != isinstance(usual, bool):
                yield path, value

    def _may_choose(self, path: FieldPath, value: Any) -> bool:
        call = self.call
        words = _words(path[-1])
        is_shared = self._name_in_read(path) is not None
        is_given = call.value_at(".".join(path)) is not None
        if call.deletes_something:  # it stores nothing
            is_action = isinstance(value, str) and not DELETING_VERBS.isdisjoint(_words(value))
            if is_shared or (call.pair.raw and call.is_option(path, value) and not is_action):
                return True
        elif self._is_field(path) and (self._shows_named_objects or not self._is_list):
            return False
        elif is_shared and (isinstance(value, bool) or self._is_list):
            return is_given or isinstance(value, bool)
        if words[0] in SELECTIONS or self._lists_own_ids(words, value):
            return True
        return not self._shows_named_objects and call.pair.raw

    def _lists_own_ids(self, words: list[str], value: Any) -> bool:
        """Whether it is like the `card_ids` of `archive_cards`."""
        is_ids = isinstance(value, list) and singular(words[-1]) in ID_KEYS
        return is_ids and _is_about(words[:-1], self.call.tool.name)

    @cached_property
    def _shows_named_objects(self) -> bool:
        """Whether the response is that of one object which the call names, or has those whose IDs it gives."""
        if ids_of(self.item) and not self._is_list:
            return True
        for name, value in self.call.identity.items():
            words = _words(name)
            if isinstance(value, list) and singular(words[-1]) in ID_KEYS and _is_about(words[:-1], self._subject):
                return True
            is_key = words[-1] in ID_KEYS or words[-1].endswith(("name", "path")) or _is_about(words, self._subject)
            if is_key and type(value) in (str, int) and not self._is_list:
                return True
        return self._is_one_resource or any(map(self._names_member, _members(self.call.given, self.call)))

    def _names_member(self, argument: tuple[FieldPath, Any]) -> bool:
        path, value = argument
        words = _words(path[-1])
        members = list(members_of(self.item))
        if type(value) not in (str, int):
            return False
        if words[-1] in ID_KEYS and _is_about(words[:-1], self._subject):
            return bool(matching_members(members, {path[-1]: value}))
        # The `epic` of `update_epic` can be any kind of key.
        is_key = _is_about(words, self._subject) and isinstance(value, str)
        return is_key and any(value in each.values() for each in members if isinstance(each, dict))

    @cached_property
    def _subject(self) -> str:
        """The read's name, or the last segment of its path."""
        request = self.read.declaration.checks[0].request
        return request.rstrip("/").rpartition("/")[2] if request else self.read.name

    @property
    def _is_one_resource(self) -> bool:
        return self._subject.endswith("}")

    @cached_property
    def _is_list(self) -> bool:
        """A read such as `get_settings` is named like a list, and returns one record."""
        is_flat = isinstance(self.item, dict) and not any(isinstance(each, list | dict) for each in self.item.values())
        has_written_field = is_flat and any(self._is_field(path) for path, _ in _members(self.call.given, self.call))
        if self._is_one_resource or has_written_field:
            return False
        has_only_objects = isinstance(self.item, list) and all(map(ids_of, self.item))
        return names_several(_words(self._subject)[-1]) or has_only_objects

    def _is_field(self, path: FieldPath) -> bool:
        records = [each for each in (self.item, *members_of(self.item)) if isinstance(each, dict)]
        return any(plain_name(path[-1]) in map(plain_name, each) for each in records)

    @cached_property
    def _read_schemas(self) -> dict[str, Mapping[str, Any]]:
        properties = self.read.input_schema.document.get("properties", {})
        return {name: each if isinstance(each, dict) else {} for name, each in properties.items()}

    def _name_in_read(self, path: FieldPath) -> str | None:
        return next((name for name in self._read_schemas if plain_name(name) == plain_name(path[-1])), None)


def _members(arguments: Mapping[str, Any], call: PairedCall) -> Iterator[tuple[FieldPath, Any]]:
    """Yield the arguments. A request's body, or an object that holds the address, stands for its members."""
    holders = {path[1] for path in template_references(call.pair.arguments) if len(path) > 2}
    for name, value in arguments.items():
        if isinstance(value, dict) and (name == BODY or name in holders):
            yield from (((name, member), each) for member, each in value.items())
        else:
            yield (name,), value


def _words(name: str) -> list[str]:
    return re.findall(r"[^\W_]+", snake_case(name)) or [""]


def _is_about(words: list[str], name: str) -> bool:
    return {*map(singular, words)} <= {*map(singular, _words(name))}
