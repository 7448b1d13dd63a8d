"""Tells what a list, a search or a read with other options has shown of a paired write's object.

Such a read may shorten or rename a field, or show another kind of object with the same ID. So a difference from the
present object proves nothing. The read is repeated instead, and its entry is compared with itself.
"""

import re
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from typing import Any, Final

from execution.core.events import canonical
from execution.core.stale_reads.replacements import AgentRead, ReplacedValue
from execution.intents.redaction import masks_in
from server.intents.declared.fields.references import ID_KEYS, ids_of, is_empty, plain_name, snake_case
from server.intents.declared.fields.steady import steady
from server.intents.declared.fields.values import WrittenField
from server.intents.declared.previews.earlier_reads import objects_in
from server.intents.pairs.matching import match_fields
from server.intents.pairs.naming import is_own
from server.intents.pairs.side_effects import leaves
from server.intents.pairs.state import ObjectState

REPEATS_MAX: Final = 4
"""For one write. Further lists are compared with the object itself, like those that it has left."""
_ANOTHER_VALUE: Final = {"field": "as listed"}
"""Stands for an earlier value of which only the change is known."""
Entry = dict[str, Any]
Repeat = Callable[[AgentRead], Awaitable[Mapping[str, Any] | None]]
"""Returns the result that a read has now, or None if it fails."""


class Listings:
    """`fields` has the values that the write sets. `whole` is the object itself, if the write deletes it."""

    def __init__(
        self,
        state: ObjectState,
        fields: Mapping[ReplacedValue, WrittenField],
        whole: ReplacedValue | None,
        repeat: Repeat,
    ) -> None:
        self._state = state
        self._fields = fields
        self._whole = whole
        self._repeat = repeat
        self._ids = _own_ids(state.item)
        self._repeated: dict[str, Mapping[str, Any] | None] = {}
        self._up_to_date: set[tuple[str, ReplacedValue]] = set()

    async def shown_by(self, read: AgentRead) -> dict[ReplacedValue, Any]:
        """Reads must come newest first. An entry that is up to date takes the place of older ones of its request."""
        if not (self._fields or self._whole) or self._is_about_other_place(read):
            return {}
        entry = self._entry_in(read.result)
        request = canonical([read.tool, read.arguments])
        if entry is None:
            return {}
        shown = {value: value.before for value in self._fields if self._shows_present(entry, value)}
        undecided = [value for value in self._fields if value not in shown]
        if self._whole and self._changed_members(entry, self._state.item, shared_only=True):
            undecided.append(self._whole)
        elif self._whole:
            self._up_to_date.add((request, self._whole))
        undecided = [value for value in undecided if (request, value) not in self._up_to_date]
        if not undecided:
            return shown

        if request not in self._repeated and len(self._repeated) < REPEATS_MAX:
            self._repeated[request] = await self._repeat(read)
        result = self._repeated.get(request)
        entry = self._entry_in(read.restored(result).result) or entry
        again = self._entry_in(result)
        for value in undecided:
            if self._has_changed(value, entry, again):
                listed = self._listed_field(entry, value)
                shown[value] = _ANOTHER_VALUE if listed is None else listed.contents
            else:
                self._up_to_date.add((request, value))
        return shown

    def _is_about_other_place(self, read: AgentRead) -> bool:
        """Whether the read names another repository or project, whose objects have the same numbers."""
        for name, value in self._state.call.identity.items():
            is_place = str(value) not in self._ids.values()
            if is_place and str(read.arguments.get(name, value)).casefold() != str(value).casefold():
                return True
        return False

    def _entry_in(self, result: Mapping[str, Any] | None) -> Entry | None:
        """Several kinds of objects may have the ID. The one that shares most fields with the object is taken."""
        present = self._state.item
        if not isinstance(present, dict):
            return None
        entries = [each for each in objects_in(result) if self._has_own_id(each)]
        return max(entries, key=lambda each: len(each.keys() & present.keys()), default=None)

    def _has_own_id(self, entry: Entry) -> bool:
        ids = _own_ids(entry)
        if common := ids.keys() & self._ids.keys():
            return all(ids[name] == self._ids[name] for name in common)
        return is_own(self._state.call, entry, is_member=True) is True

    def _listed_field(self, entry: Entry, value: ReplacedValue) -> WrittenField | None:
        if value not in self._fields:
            return None
        matched = match_fields(self._state.call, entry).fields
        return next((each for each in matched if each.path == self._fields[value].path), None)

    def _shows_present(self, entry: Entry, value: ReplacedValue) -> bool:
        listed = self._listed_field(entry, value)
        if listed is None:
            return False
        present = self._fields[value]
        if is_empty(listed.stored) or is_empty(present.stored):
            return is_empty(listed.stored) and is_empty(present.stored)
        by_names = replace(present, given=listed.stored)
        return bool(listed.contents == present.contents) or (by_names.is_reference and by_names.shows_sent)

    def _has_changed(self, value: ReplacedValue, entry: Entry, again: Entry | None) -> bool:
        """Without `again`, the object has left the list, or the list could not be read."""
        if value is self._whole:
            return bool(self._changed_members(entry, again or self._state.item, shared_only=again is None))
        present = self._fields[value]
        listed = self._listed_field(entry, value)
        if listed is not None and masks_in(listed.stored):
            return False
        if again is None:
            return listed is not None and not _is_beginning(listed.stored, present.stored)
        listed_now = self._listed_field(again, value)
        if listed is not None or listed_now is not None:
            return bool(_contents(listed) != _contents(listed_now))
        renamed = [name for name in self._changed_members(entry, again) if name not in self._state.item]
        return any(_stands_for(name, again.get(name), present) for name in renamed)

    def _changed_members(self, entry: Entry, other: Entry, *, shared_only: bool = False) -> list[str]:
        """With `shared_only`, `other` is the object itself, and a shortened text is no difference."""
        call = self._state.call
        ignored = (*call.pair.ignore, *call.terms.unguarded)
        old = steady(entry, ignored)
        new = steady(other, ignored)
        changed = []
        for name in entry.keys() & other.keys() if shared_only else old.keys() | new.keys():
            if old.get(name) == new.get(name) or masks_in(entry.get(name)) or plain_name(name) in ID_KEYS:
                continue
            if not (shared_only and _is_beginning(old.get(name), new.get(name))):
                changed.append(name)
        return changed


def _own_ids(item: Any) -> dict[str, str]:
    return {name: str(value) for name, value in ids_of(item).items() if name in ID_KEYS}


def _contents(listed: WrittenField | None) -> Any:
    return None if listed is None or is_empty(listed.stored) else listed.contents


def _is_beginning(listed: Any, present: Any) -> bool:
    """Whether a list may have shortened the text. It marks that with dots, or else it cannot be told from an edit."""
    if not (isinstance(listed, str) and isinstance(present, str) and listed.endswith(("...", "…"))):
        return False
    return present.startswith(listed.rstrip(".… "))


def _stands_for(name: str, listed: Any, present: WrittenField) -> bool:
    """Whether a member that only the list has is the field in another form, judging by its name or its words."""
    name_words = {word.removesuffix("s") for word in snake_case(name).split("_")}
    if snake_case(present.label).removesuffix("s") in name_words:
        return True
    words = _words(listed)
    stored = _words(present.stored)
    if not words:
        return not stored
    return set(words[:-1]) <= set(stored) and any(each.startswith(words[-1]) for each in stored)


def _words(value: Any) -> list[str]:
    return re.findall(r"\w+", " ".join(map(str, leaves(value))).casefold())
