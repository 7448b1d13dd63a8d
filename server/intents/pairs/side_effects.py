"""Compares the whole object before and after an update, to find what changed beyond its page."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from server.intents.declared.fields.numeric_ids import with_ids_as
from server.intents.declared.fields.references import identity_of, is_empty, plain_name, snake_case
from server.intents.declared.fields.steady import steady
from server.intents.declared.fields.times import parse_time
from server.intents.declared.fields.values import WrittenField
from server.intents.declared.schemas.fields import FieldPath
from server.intents.pairs.guard import WHOLE, in_compared_order
from server.intents.pairs.state import ObjectState

_KEYWORD: Final = re.compile(r"\S{1,40}( [A-Z]\S{0,20})?")
"""One word, or two in capitals such as "Won't Do"."""


@dataclass
class SideEffects:
    """`changed` names all other fields that differ. `lost` has the earlier values of those that lost data.

    cleared: the fields that have no value any more, which may follow from the write.
    unsent: the fields that have changed among those that the page said the call may reset.
    """

    changed: list[str] = field(default_factory=list)
    lost: dict[str, Any] = field(default_factory=dict)
    cleared: list[str] = field(default_factory=list)
    unsent: list[str] = field(default_factory=list)


def side_effects(earlier: ObjectState, now: ObjectState) -> SideEffects:
    """Both states must have the whole object."""
    if earlier.call.pair.raw:  # the labels of its guard reach into envelopes, and leave out request IDs
        return _changes_in_response(earlier.guarded, now.guarded)
    found = SideEffects()
    written = [*earlier.match.fields, *now.match.fields]
    if not all(each.sources for each in written):  # the write replaces all that the read shows
        return found
    found.unsent = _changed_without_being_sent(earlier, now)
    before = other_fields(earlier, written)
    after = other_fields(now, written)
    judge = _LossJudge(earlier, now)
    for label in sorted(before.keys() | after.keys()):
        old = with_ids_as(str, before.get(label), label)
        new = with_ids_as(str, after.get(label), label)
        if old == new or label in earlier.call.terms.unguarded:
            continue
        found.changed.append(label)
        is_own_field = isinstance(earlier.item, dict) and label in earlier.item
        path = (label,) if is_own_field else tuple(label.split(".", 1))
        if judge.is_loss(path, old, new, is_input=judge.is_free_input(label)):
            found.lost[label] = before[label]
        elif is_empty(new):
            found.cleared.append(label)
    return found


def _changes_in_response(before: dict[str, Any], after: dict[str, Any]) -> SideEffects:
    """A status names only the first few fields, so the emptied ones come first, and of those the outer ones."""
    changes = list(_changed_fields(before, after))
    changes.sort(key=lambda change: (not is_empty(change[1]), change[0].count(".")))
    labels = [label for label, _ in changes]
    return SideEffects(changed=list(dict.fromkeys(labels)))


def _changed_fields(before: dict[str, Any], after: dict[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the label and the new value of each field that differs, also in the records of a list."""
    for name in sorted(before.keys() | after.keys()):
        old: Any = before.get(name)
        new: Any = after.get(name)
        if old == new:
            continue
        if _are_same_records(old, new):
            for old_record, new_record in zip(old, new, strict=True):
                yield from _changed_fields(old_record, new_record, f"{prefix}{name}[].")
        else:
            yield f"{prefix}{name}", new


def _are_same_records(before: Any, after: Any) -> bool:
    if not (isinstance(before, list) and isinstance(after, list)):
        return False
    identities = list(map(identity_of, before))
    return None not in identities and identities == list(map(identity_of, after))


def _changed_without_being_sent(earlier: ObjectState, now: ObjectState) -> list[str]:
    before = _omitted_values(earlier)
    after = _omitted_values(now)
    return [label for label in sorted(before.keys() | after.keys()) if before.get(label) != after.get(label)]


def _omitted_values(state: ObjectState) -> dict[str, Any]:
    """What looks like a reference may be a value with an ID of its own, so the name that the page showed counts too."""
    values = {}
    for each in state.match.fields:
        if each.is_omitted and not is_empty(each.stored):
            contents = with_ids_as(str, steady(each.contents, by_id=False), each.label)
            values[each.label] = (contents, str(each.before) if each.is_reference else None)
    return values


def other_fields(state: ObjectState, written: list[WrittenField]) -> dict[str, Any]:
    """Return the fields that the call does not set. Those of a group such as `fields` count one by one."""
    item = in_compared_order(state.item, state.call.terms)
    ignored = state.call.pair.ignore
    if not isinstance(item, dict):
        return {WHOLE: steady(item, ignored, by_id=False)}
    others: dict[str, Any] = steady(item, ignored, by_id=False)
    own_labels = {each.label for each in written}
    for source in {name for each in written for name in each.sources}:
        group = others.pop(source, None)
        if not isinstance(group, dict):
            continue
        own_members = _members_written_in(source, written, state.call.pair.fields)
        if not own_members and source not in own_labels and not own_labels.isdisjoint(item[source]):
            own_members = own_labels
        if own_members:
            others |= {f"{source}.{name}": value for name, value in group.items() if name not in own_members}
    return others


def _members_written_in(source: str, written: list[WrittenField], mapped: Mapping[str, str]) -> set[str]:
    """Return `url` for the source `page`, if the pair maps an argument to `page.url`."""
    members = set()
    for each in written:
        if source in each.sources:
            inner = re.match(r"\w+\.(\w+)", mapped.get(".".join(each.path), ""))
            if inner is None and each.label == source:  # the call sets all of it
                return set()
            members.add(inner[1] if inner else each.label)
    is_mapped = any(expression.startswith(f"{source}.") for expression in mapped.values())
    return members if is_mapped else set()


class _LossJudge:
    """Tells lost data from what follows from the write itself."""

    def __init__(self, earlier: ObjectState, now: ObjectState) -> None:
        changed = [each for each in earlier.match.fields if not each.shows_sent]
        self._call = earlier.call
        self._changes_state = any(map(_is_change_of_state, changed))
        self._now = now.item
        self._state_words = {word for each in filter(_is_change_of_state, changed) for word in _words_for_state(each)}
        self._changes_time = any(parse_time(each.sent) is not None for each in changed)
        self._replaced = {str(leaf) for each in changed for leaf in leaves(each.stored) if isinstance(leaf, str)}
        self._has_cleared_text = any(isinstance(each.stored, str) and is_empty(each.sent) for each in changed)

    def is_free_input(self, label: str) -> bool:
        """Whether the tool takes any value for this field. People chose it, so it is no keyword of the server."""
        name = plain_name(label.rpartition(".")[2])
        inputs = (path for path, each in self._call.schema.items() if path and not each.choices)
        return any(plain_name(path[-1]) == name for path in inputs)

    def is_loss(self, path: FieldPath, before: Any, after: Any, *, is_input: bool) -> bool:
        if is_empty(before) or isinstance(before, bool):
            return False
        if isinstance(before, list):
            return any(not self._mirrors_write(each) for each in _dropped_members(before, after))
        if isinstance(before, dict) and (isinstance(after, dict) or identity_of(before) is None):
            if isinstance(after, dict) and identity_of(before) != identity_of(after):
                return False  # it refers to another object now
            members = after if isinstance(after, dict) else {}
            return any(
                self.is_loss((*path, name), value, members.get(name), is_input=is_input)
                for name, value in before.items()
            )
        if not is_empty(after) or self._mirrors_write(before):
            return False
        return is_input or not self._follows_from_transition(path, before)

    def _follows_from_transition(self, path: FieldPath, cleared: Any) -> bool:
        """Reopening a ticket clears its resolution, and who closed it when. A new due date clears a reminder's."""
        if parse_time(cleared) is not None:
            return self._changes_state or self._changes_time
        is_keyword = not isinstance(cleared, str) or _KEYWORD.fullmatch(cleared) is not None
        return self._changes_state and is_keyword and self._is_field_of_server(path)

    def _is_field_of_server(self, path: FieldPath) -> bool:
        """Such a field stays as an empty one, or is named after the state. Any other may be one that a person added."""
        if not self._state_words.isdisjoint(snake_case(path[-1]).split("_")):
            return True
        value = self._now
        for name in path:
            if not isinstance(value, dict) or name not in value:
                return False
            value = value[name]
        return True

    def _mirrors_write(self, value: Any) -> bool:
        """Whether it only repeated a value that the call replaces, as `assignee` repeats the first of `assignees`."""
        texts = [leaf for leaf in leaves(value) if isinstance(leaf, str)]
        if any(text in self._replaced for text in texts):
            return True
        return self._has_cleared_text and any(old in text for text in texts for old in self._replaced if old)


def _is_change_of_state(written: WrittenField) -> bool:
    """Whether the call moves the object to another state, as opposed to editing a text."""
    sent = written.sent
    if isinstance(sent, bool) or written.is_keyword:
        return True
    values = (sent, written.stored)
    return all(isinstance(each, str) and re.fullmatch(r"[a-z_-]{2,30}|[A-Z_]{2,30}", each) for each in values)


def _words_for_state(written: WrittenField) -> tuple[str, str]:
    """For `state = "closed"`, return the words of `state_reason` and `closed_by`."""
    return snake_case(written.label), snake_case(str(written.stored))


def _dropped_members(before: list[Any], after: Any) -> list[Any]:
    remaining = after if isinstance(after, list) else []
    identities = [identity_of(each) for each in remaining]
    dropped = []
    for member in before:
        if member in remaining:
            continue
        identity = identity_of(member)
        if identity is not None and identity in identities:
            continue
        may_be_edited = identity is None and isinstance(member, dict | list) and len(remaining) >= len(before)
        if not may_be_edited:
            dropped.append(member)
    return dropped


def leaves(value: Any) -> Iterator[Any]:
    """Yield the texts, numbers and booleans in a JSON value."""
    if isinstance(value, dict):
        value = list(value.values())
    if isinstance(value, list):
        for member in value:
            yield from leaves(member)
    elif value is not None:
        yield value
