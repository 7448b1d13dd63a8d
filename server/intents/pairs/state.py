"""What one reading says about a call: the two sides of its diff, and what is guarded and saved."""

import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, Final

from execution.core.calls.readings import CURRENT, Reading, Readings
from execution.text.titles import shorten_title
from server.intents.declared.expressions import BadValue, evaluate
from server.intents.declared.fields.numeric_ids import spellings
from server.intents.declared.fields.references import (
    ID_KEYS,
    as_list,
    is_empty,
    is_opaque_id,
    snake_case,
    title_of,
    values_at,
)
from server.intents.declared.fields.steady import embeds_others, steady, without_relative_times
from server.intents.declared.fields.values import WrittenField
from server.intents.declared.schemas.fields import FieldPath
from server.intents.pairs.call import PairedCall, is_version
from server.intents.pairs.created import created_content
from server.intents.pairs.former import formerly_guarded
from server.intents.pairs.guard import WHOLE, counted_content, value_digest, whole_values
from server.intents.pairs.matching import Match, match_fields
from server.intents.pairs.naming import child_number, name_of, text_used_as_name
from server.intents.pairs.omitted_references import reference_readings
from server.intents.pairs.terms import Terms

ROUND_TRIP: Final = "round_trip"
"""A reading that is true if the object shows what was sent. After a write, only digests are kept."""
NAME: Final = "name"
"""A reading of the name on the page. It is separate, so that a call can follow its agent's earlier renaming."""
OBJECT: Final = "object"
"""A reading that saves the whole object before an update. Its digest is constant, so it guards nothing."""
CREATED: Final = "created"
"""A reading of the whole object for a call that creates it, because its undo may delete all of it."""
IDS_LABEL: Final = "(ID)"
NAME_LABEL: Final = "(name)"
LOCATION_LABEL: Final = "(location)"
NAME_CHARS_MAX: Final = 72
_POSITION: Final = re.compile(r"#?-?\d{1,6}([./:#]\d{1,6})*")
_HANDLE: Final = re.compile(r"[A-Za-z][A-Za-z_]*[-_:# ]?\d{1,4}")
_ID_WORD: Final = re.compile(r"(\w?u)?id")
_OWN_LINK: Final = re.compile(r"(html|avatar|api|web)_url|_links|self")


@dataclass(frozen=True)
class ObjectState:
    """`item` is None if the object does not exist. `is_partial` marks one page of a longer list.

    ids: the object's own IDs, by their plain names. list_length: that of the list in which it was found.
    beside: the single values that the response has outside the object, by their labels.
    digits: the note of its numbers that have lost digits as floats.
    """

    call: PairedCall
    item: Any
    name: str = ""
    is_partial: bool = False
    ids: Mapping[str, Any] = field(default_factory=dict)
    list_length: int = 0
    beside: Mapping[str, Any] = field(default_factory=dict)
    digits: str = ""

    @staticmethod
    def of(call: PairedCall, reading: Reading) -> ObjectState | None:
        """Return None if the value was not read or not saved."""
        if reading.is_absent:
            return ObjectState(call, None)
        if not reading.value:
            return None
        saved = dict(reading.value)
        terms = Terms.from_document(saved.pop("terms", None))
        return ObjectState(replace(call, terms=terms), **saved, digits=reading.digits)

    def under(self, terms: Terms) -> ObjectState:
        """Return the same reading for a call with other terms."""
        return replace(self, call=replace(self.call, terms=terms))

    @property
    def is_deletion(self) -> bool:
        return self.call.pair.action == "delete"

    @cached_property
    def match(self) -> Match:
        if self.call.pair.action != "update":
            return Match()
        return match_fields(self.call, self.item)

    @property
    def is_part(self) -> bool:
        """Whether the call changes an existing object in a way that Remit cannot predict, such as in one section."""
        return self.call.pair.action == "update" and self.item is not None and not self.match.fields

    @property
    def is_unpredicted(self) -> bool:
        """Like `is_part`, and also true if a raw pair's read finds nothing."""
        return self.is_part or (self.call.pair.raw and self.call.pair.action == "update")

    @property
    def may_select_part(self) -> bool:
        """Whether the arguments may say which part of the object is meant, as a position does."""
        if self.item is None:
            return False
        if self.is_deletion:
            return bool(self.call.unexplained_options(self.item))
        values = {path: value for path, value in self.unread.items() if not self.call.is_option(path, value)}
        return self.is_part or any(type(value) is int or self.call.is_required(path) for path, value in values.items())

    @property
    def may_give_position(self) -> bool:
        """Whether the call sends a whole number that is no field of the object."""
        return any(type(value) is int and not self.call.is_option(path, value) for path, value in self.unread.items())

    @property
    def needs_whole_guard(self) -> bool:
        """A flag such as `notify` is no content. Any other value without a field may be stored anywhere."""
        if self.item is None:
            return self.is_unpredicted
        has_content = any(not isinstance(each, bool) and not is_empty(each) for each in self.unread.values())
        return self.is_deletion or self.is_part or has_content

    @property
    def compared(self) -> list[WrittenField]:
        return [each for each in self.match.fields if not (each.is_omitted or each.is_converted)]

    @property
    def unread(self) -> dict[FieldPath, Any]:
        """The values for which the object has no field, except the write's conditions and flags at their defaults."""
        call = self.call
        unread = {}
        for path, value in self.match.unread.items():
            is_default_flag = isinstance(value, bool) and len(path) == 1 and call.defaults.get(path[0]) is value
            if not (is_default_flag or call.is_condition(path, value)):
                unread[path] = value
        return unread

    @property
    def unchecked(self) -> list[str]:
        """The arguments of which a reading cannot tell whether they were stored."""
        converted = [each.path for each in self.match.fields if each.is_converted]
        return [path[-1] for path in (*self.unread, *converted)]

    @property
    def shows_write(self) -> bool:
        if self.is_deletion:
            return self.item in (None, [])
        if self.call.pair.raw:
            return self.item is None and self.call.deletes_something
        if self.item is None or self.is_other_object:
            return False
        if self.match.fields:
            return bool(self.compared) and all(each.shows_sent for each in self.compared)
        # Many servers leave out a field that is empty.
        return bool(self.unread) and all(map(is_empty, self.unread.values()))

    @cached_property
    def lasting_ids(self) -> dict[str, Any]:
        """The IDs that no other object can get. A small number in the call's address may be a position in a list."""
        # A UUID under another name may be that of the object's project, so it is guarded but proves nothing.
        own_ids = {name: value for name, value in self.ids.items() if name in ID_KEYS}
        if opaque := {name: value for name, value in own_ids.items() if is_opaque_id(value)}:
            return opaque
        address = {*map(str, self.call.identity.values()), child_number(self.call)}
        is_global = "id" in self.ids and str(self.ids["id"]) not in address
        return {"id": self.ids["id"]} if is_global else {}

    @property
    def location(self) -> dict[str, Any]:
        """The values beside the object that are guarded with its identity."""
        return {label: self.beside.get(label) for label in self.call.terms.location}

    @property
    def identity(self) -> str:
        values = self.lasting_ids | self._guarded_location
        if not values:
            return ""
        return value_digest(IDS_LABEL, _as_signed(IDS_LABEL, values, {self.call.terms.identity}))

    @property
    def _guarded_location(self) -> dict[str, Any]:
        return {LOCATION_LABEL: self.location} if self.location else {}

    @property
    def is_other_object(self) -> bool:
        """Whether the address now leads to another object than the page showed."""
        signed = self.call.terms.identity
        return bool(signed) and self.item is not None and signed != self.identity

    @property
    def guarded_name(self) -> str:
        """A lasting ID tells a renamed object from another one. Without it, only the name can."""
        has_lasting_address = any(map(is_opaque_id, self.call.identity.values())) and self.ids.keys().isdisjoint(
            ID_KEYS
        )
        if self.lasting_ids or has_lasting_address:
            return ""
        return without_relative_times(self.name)

    @property
    def may_be_renumbered(self) -> bool:
        """Whether its address may be a position, and it has neither a lasting ID nor a name."""
        if self.item is None or not self.guarded_name or any(map(self._names_own_uuid, self._steady_ids)):
            return False
        # A text that the call replaces tells two objects apart no better than the other written fields do.
        text = text_used_as_name(self.call, self.item)
        is_named_by_written_text = bool(text) and any(each.stored == text for each in self.match.fields)
        if self.name != shorten_title(name_of(self.call, None), NAME_CHARS_MAX) and not is_named_by_written_text:
            return False
        addresses = (str(each) for each in self.call.identity.values())
        return any(_POSITION.fullmatch(each) and each in self.name for each in addresses)

    @property
    def may_be_handle(self) -> bool:
        """Whether an MCP server may have numbered the object, or the file that holds it, only when it opened that."""
        if self.call.method or any(map(is_opaque_id, self.lasting_ids.values())):
            return False
        addresses = [str(each) for each in self.call.identity.values()]
        if any(map(_HANDLE.fullmatch, addresses)):
            return True
        return not self.lasting_ids and any(map(_POSITION.fullmatch, addresses))

    def _names_own_uuid(self, name: str) -> bool:
        """`guid` and `article_uuid` say that a guarded UUID is the article's own, unlike `project_uuid`."""
        *owner, kind = snake_case(name).split("_")
        is_own = not owner or owner == self.call.pair.noun.lower().split()
        return is_own and bool(_ID_WORD.fullmatch(kind)) and is_opaque_id(self.ids[name])

    @cached_property
    def declared_values(self) -> dict[str, Any]:
        """The values of the pair's `guard` and `condition`."""
        values = {}
        for label, source in (self.call.pair.guard | self.call.pair.condition).items():
            with suppress(BadValue):
                values[label] = evaluate(source, self.item)
        return {label: value for label, value in values.items() if value is not None}

    @cached_property
    def written_values(self) -> dict[str, Any]:
        """The fields that the call sets, as they are compared with another reading."""
        if self.call.terms.is_former:
            return self.guarded
        return {each.label: each.contents for each in self.match.fields if not is_empty(each.stored)}

    @cached_property
    def guarded(self) -> dict[str, Any]:
        """The values whose change stops the write, by their labels. The name is guarded apart from them."""
        call = self.call
        if call.terms.is_former:
            return formerly_guarded(call.pair, self.item, self.match)
        values = whole_values(call.pair, self.item, call.terms) if call.terms.is_whole else {}
        if call.pair.raw and call.terms.is_whole:
            values |= counted_content(call, self.item)
        # These come last, because they stay guarded whatever the terms leave out.
        for label, value in (*self.declared_values.items(), *self.written_values.items()):
            values[label if values.get(label, value) == value else f"{label} "] = value
        if ids := self.lasting_ids or self._steady_ids:
            values[IDS_LABEL] = ids
        values |= self._guarded_location
        return {label: _as_signed(label, value, call.terms.digests) for label, value in values.items()}

    @property
    def _steady_ids(self) -> dict[str, Any]:
        """A version or the ID of a request can be a UUID too."""
        return {name: value for name, value in steady(dict(self.ids)).items() if not is_version(name, value)}

    @property
    def guarded_with_name(self) -> dict[str, Any]:
        if self.call.terms.is_former or not self.guarded_name:
            return self.guarded
        return {**self.guarded, NAME_LABEL: self.guarded_name}

    @property
    def before(self) -> dict[str, Any]:
        if self.item is None:
            return {}
        if self.call.pair.raw:
            return dict(self.item) if isinstance(self.item, dict) else {WHOLE: self.item}
        if self.is_deletion or self.is_part:
            shown = _readable(self.item, [snake_case(path[-1]) for path in self.match.unread])
            return shown if isinstance(shown, dict) else {WHOLE: shown}
        return {each.label: each.before for each in self.match.fields}

    @property
    def after(self) -> dict[str, Any]:
        if self.item is None and not self.is_unpredicted:
            return {path[-1]: value for path, value in self.match.unread.items()} | self._written
        return self._written

    @property
    def _written(self) -> dict[str, Any]:
        return {each.label: each.after for each in self.match.fields}

    def for_diff(self, side: dict[str, Any]) -> Any:
        """A bare text is compared without a label."""
        values = list(side.values())
        is_bare = len(values) == 1 and isinstance(values[0], str) and not isinstance(self.item, dict)
        return values[0] if is_bare else side or None

    def readings(self) -> Readings:
        readings = {CURRENT: self._current_reading(), ROUND_TRIP: Reading.of(self._holds_write())}
        if self.call.terms.is_former:
            return readings
        readings[NAME] = Reading.of(self.guarded_name, f"pair:{self.call.object_key}:name")
        readings[OBJECT] = replace(Reading.of(OBJECT), value=None if self.is_deletion else self.item)
        if self.call.terms.is_creation:
            readings[CREATED] = Reading.of(Reading.of(created_content(self.call, self.item)).digest)
        return readings | dict(reference_readings(self.call, self.match.fields))

    def _current_reading(self) -> Reading:
        terms = self.call.terms
        labels = [WHOLE] if terms.is_whole else [each.label for each in self.match.fields]
        name = f"pair:{Reading.of([self.call.object_key, labels]).digest}"
        if self.item is None:
            return Reading.of(None, name)
        value = {"item": self._saved_item(), "name": self.name, "is_partial": self.is_partial}
        if not terms.is_former:
            value |= {"ids": dict(self.ids), "terms": terms.to_document()}
        if terms.location:
            value["beside"] = self.location
        return Reading(value=value, digest=Reading.of(self.guarded).digest, object=name, digits=self.digits)

    def _holds_write(self) -> bool:
        """Whether the read holds the written fields, so that their earlier values can be put back."""
        if self.shows_write and all(each.is_round_trip for each in self.compared):
            return True
        if self.call.terms.has_declared_undo and (self.is_deletion or not self._may_be_other_object()):
            return True  # the author of the undo has said how to put them back
        if self.is_other_object or not self.compared:
            return False
        return all(each.is_round_trip or self._was_respelled(each) for each in self.compared)

    def _may_be_other_object(self) -> bool:
        return self.is_other_object or self.has_other_name

    @property
    def has_other_name(self) -> bool:
        """Whether the page had another name. An object that did not exist had its address as its name there."""
        if self.item is None or not self.guarded_name:
            return False
        names = (self.guarded_name, name_of(self.call, None))
        return self.call.terms.digests.isdisjoint(value_digest(NAME_LABEL, name) for name in names)

    def _was_respelled(self, written: WrittenField) -> bool:
        """Whether the field has moved since the page, as when `tomorrow` is stored as a date."""
        signed = self.call.terms.digests
        value = self.written_values.get(written.label)
        has_moved = bool(signed) and value is not None and value_digest(written.label, value) not in signed
        return has_moved and written.may_be_respelled

    def _saved_item(self) -> Any:
        """The undo of an update needs only the fields that it replaces."""
        fields = self.match.fields
        needs_all = self.is_deletion or self.is_part or self.call.pair.undo or not all(each.sources for each in fields)
        if needs_all or not isinstance(self.item, dict):
            return self.item
        return {name: self.item[name] for each in fields for name in each.sources}


def _as_signed(label: str, value: Any, digests: Collection[str]) -> Any:
    """Return the value as its page had it, if only the spelling of its IDs differs."""
    if not digests or value_digest(label, value) in digests:
        return value
    return next((each for each in spellings(value, label) if value_digest(label, each) in digests), value)


def _readable(value: Any, arguments: Sequence[str] = ()) -> Any:
    """Show other objects by their names, and leave out empty fields and links to the object itself.

    A field that is named after one of the arguments is shown in full, because the call may change it.
    """
    if isinstance(value, list):
        return list(map(_readable, value))
    if not values_at(value, ID_KEYS):
        return value
    shown = {}
    for name, member in value.items():
        may_change = any(snake_case(name).endswith(f"_{each}") for each in arguments)
        if embeds_others(name, member) and not may_change:
            titles = list(map(title_of, as_list(member)))
            shown[name] = titles if isinstance(member, list) else titles[0]
        elif not is_empty(member) and not _OWN_LINK.fullmatch(snake_case(name)):
            shown[name] = _readable(member)
    return shown
