"""Lays out what an update does not send, so that its diff shows no removal that Remit only guesses."""

import json
from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final

from execution.intents.redaction import contains_secret
from server.intents.declared.fields.members import joined, omissions, split, unread_names
from server.intents.declared.fields.references import is_empty
from server.intents.declared.fields.values import NOT_SENT, WrittenField
from server.intents.pairs.state import ObjectState

_MEMBERS_SHOWN_MAX: Final = 12
_OMITTED_LINES_MAX: Final = 20


def mergeable(state: ObjectState) -> list[WrittenField]:
    """Return the fields whose values the server may merge with the stored ones."""
    return state.compared if state.call.may_merge else []


def _patches(state: ObjectState, before: Mapping[str, Any]) -> Iterator[tuple[WrittenField, Any, Any]]:
    """Yield each field that looks like a patch, the stored members that it sends, and the others."""
    for each in mergeable(state):
        stored = before.get(each.label)
        paths = [omitted.path for omitted in omissions(stored, each.after) if omitted.looks_like_patch]
        if paths and not each.is_reference:
            yield each, *split(stored, paths)


def _without_unsent(state: ObjectState, before: Mapping[str, Any], secrets: Collection[str]) -> dict[str, Any]:
    """Return the stored values of the patched fields, without the members that may stay."""
    values = {}
    for written, addressed, _ in _patches(state, before):
        label = written.label
        only_removes = addressed == written.after
        # A member's neighbours may be what marks it as a secret.
        if not (only_removes or contains_secret({label: before[label]}, secrets)):
            values[label] = addressed
    return values


def unsent_notes(state: ObjectState, before: Mapping[str, Any], secrets: Collection[str]) -> list[str]:
    """Return a line for each member that the diff leaves out."""
    lines = []
    for label in _without_unsent(state, before, secrets):
        for each in omissions(before[label], state.after[label]):
            if each.looks_like_patch:
                place = ".".join(name for name in (label, *each.path) if isinstance(name, str))
                lines.append(f"May be kept or removed, in `{place}`: {json.dumps(each.value, ensure_ascii=False)}")
    if len(lines) > _MEMBERS_SHOWN_MAX:
        lines[_MEMBERS_SHOWN_MAX:] = [f"{len(lines) - _MEMBERS_SHOWN_MAX:,} more may be kept or removed."]
    return lines


def diff_sides(
    state: ObjectState, before: Mapping[str, Any], secrets: Collection[str]
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the two sides of the diff."""
    old = {**before, **_without_unsent(state, before, secrets)}
    new = state.after
    if named := only_named(state):
        omitted = {each.label for each in state.match.fields if each.is_omitted}
        old = {label: value for label, value in old.items() if label not in omitted}
        new = {label: value for label, value in new.items() if label not in omitted}
        new[", ".join(named)] = NOT_SENT
    return old, new


def only_named(state: ObjectState) -> list[str]:
    """Return the fields that the call may reset, if their values would bury the rest of the diff."""
    omitted = {each.label: each.before for each in state.match.fields if each.is_omitted}
    if json.dumps(omitted, indent=0).count("\n") <= _OMITTED_LINES_MAX:
        return []
    return [label for label, value in omitted.items() if not is_empty(value)]


def values_left(state: ObjectState, before: Mapping[str, Any]) -> dict[str, Any]:
    """Return the written fields as a later call of the plan may find them."""
    left = state.after
    for written, _, others in _patches(state, before):
        left[written.label] = joined(written.after, others)
    return left


def instructions(state: ObjectState) -> list[str]:
    """Return the fields that a patch's records have and the stored ones lack, so that an undo cannot send them."""
    patches = _patches(state, state.before)
    return [name for written, _, _ in patches for name in unread_names(written.stored, written.sent)]


def needing_replacement(state: ObjectState) -> list[str]:
    """Return the fields that sending their earlier value does not restore on a server that merges."""
    labels = []
    for each in mergeable(state):
        adds_members = any(omissions(each.after, each.before))
        omits_from_list = any(omitted.is_in_list for omitted in omissions(each.before, each.after))
        if adds_members or omits_from_list or _empties_map(each.before, each.after):
            labels.append(each.label)
    return labels


def failing_if_merged(state: ObjectState) -> list[str]:
    """Return the records of a PUT whose read-back would refuse the undo, if the server takes them for patches.

    A PUT is expected to replace. That is in doubt if it sends a part of a record, or several records by their keys.
    """
    call = state.call
    if call.may_merge or call.pair.confirmed:
        return []
    records = [each for each in state.compared if isinstance(each.before, dict) and isinstance(each.after, dict)]
    are_by_key = len(records) > 1 and all(call.is_map_key(each.path) for each in records)
    labels = []
    for each in records:
        omitted = list(omissions(each.before, each.after))
        is_partial = any(not one.is_in_list for one in omitted)
        new_values = [value for name, value in each.after.items() if name not in each.before]
        has_instruction = any(are_by_key or isinstance(value, bool) for value in new_values)
        removes = any(one.is_in_list for one in omitted) or _empties_map(each.before, each.after)
        if (is_partial or are_by_key) and (removes or has_instruction):
            labels.append(each.label)
    return labels


def _empties_map(stored: Any, sent: Any) -> bool:
    if not (isinstance(stored, dict) and isinstance(sent, dict) and stored):
        return False
    return not sent or any(_empties_map(stored.get(name), value) for name, value in sent.items())
