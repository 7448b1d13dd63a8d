"""Stores what helps an approver to recognize the objects of a call, and adds it to the signed list again.

It has its own field of the check's result, so it is signed and erased with the rest. Nothing compares that field,
because a value that a call does not change must not stop its write.
"""

import json
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, replace
from itertools import permutations
from typing import Any, Final

from execution.core.calls.changes import (
    CONTEXT_ATTRIBUTES,
    Change,
    ChangeAction,
    ChangeList,
    DecimalText,
    Headline,
    field_json,
)
from execution.core.calls.list_summary import Item, is_irregularity, is_total, recognizable, summarize_items
from execution.core.calls.wording import WordedChange, parse_wording
from execution.text.diffs.line_diff import collapse_whitespace

_HIGHLIGHTS_MAX: Final = 10
_TOTALS_MAX: Final = 6
_COMPARED_GROUPS_MAX: Final = 50
_VALUES_MAX: Final = 20
_STORED_CHARS_MAX: Final = 40_000
_WORDING_CHARS_MAX: Final = 200_000


def context_json(
    changes: ChangeList, listed_max: int, mask: Callable[[str], str], wording: Sequence[Mapping[str, Any]] = ()
) -> str | None:
    """Return the text to store for the first `listed_max` changes. None if there is nothing to store.

    `wording` is the result of `stored_wording`.
    """
    found = [] if wording else list(_summaries(changes))
    sentences = list(dict.fromkeys([*filter(is_irregularity, found), *changes.highlights, *found]))
    totals = list(filter(is_total, sentences))[:_TOTALS_MAX]
    others = [text for text in sentences if not is_total(text)][: _HIGHLIGHTS_MAX - min(len(totals), 1)]
    highlights = [mask(text) for text in sentences if text in others or text in totals]
    entries = []
    room = _STORED_CHARS_MAX
    for change in changes.changes[:listed_max]:
        entry = _entry(change, mask)
        room -= len(json.dumps(entry))
        if room < 0:
            entry = {}
        if change.headline:
            entry["headline"] = {
                name: _all_masked(value, mask) for name, value in asdict(change.headline).items() if value
            }
        if plain_values := _plain_values(change, mask):
            entry["plain_values"] = plain_values
        if change.identifiers:
            entry["identifiers"] = _masked(change.identifiers, mask)
        entries.append(entry)
    if not (highlights or any(entries) or wording):
        return None
    document: dict[str, Any] = {"highlights": highlights, "changes": entries}
    if wording:
        document["wording"] = wording
    return json.dumps(document, separators=(",", ":"))


def stored_wording(wording: Sequence[WordedChange], mask: Callable[[str], str]) -> list[dict[str, Any]]:
    """Mask a wording. One that is too long is left out whole, so that the page shows fields instead of a cut text."""
    stored = [_all_masked(asdict(each), lambda text: collapse_whitespace(mask(text))) for each in wording]
    return stored if len(json.dumps(stored, ensure_ascii=False)) <= _WORDING_CHARS_MAX else []


def _entry(change: Change, mask: Callable[[str], str]) -> dict[str, Any]:
    entry = {
        "full_name": mask(change.full_name),
        "context": _masked(change.context, mask),
        "value_notes": _masked(change.value_notes, mask),
        "minor_fields": list(map(mask, change.minor_fields)),
        "opaque_fields": list(map(mask, change.opaque_fields)),
    }
    return {name: value for name, value in entry.items() if value}


def _plain_values(change: Change, mask: Callable[[str], str]) -> dict[str, list[str]]:
    """Each value is stored as JSON, in which a number keeps its digits. A field with a secret is left out."""
    found = {}
    for name, values in change.plain_values.items():
        stored = list(map(field_json, values))
        if all(mask(text) == text for text in (name, *stored, *map(str, values))):
            found[name] = stored
    return found


def _masked(texts: Mapping[str, str], mask: Callable[[str], str]) -> dict[str, str]:
    return {mask(name): mask(str(text)) for name, text in list(texts.items())[:_VALUES_MAX]}


def _all_masked(value: Any, mask: Callable[[str], str]) -> Any:
    if isinstance(value, list | tuple):
        return [_all_masked(each, mask) for each in value]
    if isinstance(value, dict):
        return {name: _all_masked(each, mask) for name, each in value.items()}
    return mask(value) if isinstance(value, str) else value


def with_context(listed: ChangeList, text: str | None) -> ChangeList:
    """Return a stored list with the result of `context_json`."""
    if text is None:
        return listed
    try:
        document = json.loads(text)
    except ValueError:  # a mask that was applied to the whole result has cut through the JSON
        return listed
    changes = list(listed.changes)
    for index, entry in enumerate(document["changes"][: len(changes)]):
        known = {name: entry[name] for name in CONTEXT_ATTRIBUTES if name in entry}
        values: dict[str, Any] = {
            name: tuple(value) if isinstance(value, list) else value for name, value in known.items()
        }
        if "headline" in values:
            values["headline"] = Headline(**values["headline"])
        if "plain_values" in values:
            values["plain_values"] = _parsed_values(values["plain_values"])
        if values:
            changes[index] = replace(changes[index], **values)
    wording = parse_wording(document.get("wording", ()))
    return replace(listed, changes=tuple(changes), highlights=tuple(document["highlights"]), wording=wording)


def _parsed_values(stored: Mapping[str, Sequence[str]]) -> dict[str, list[Any]]:
    try:
        return {name: [json.loads(each, parse_float=DecimalText) for each in pair] for name, pair in stored.items()}
    except ValueError:  # a mask that was applied to the whole result has replaced a number
        return {}


def _summaries(changes: ChangeList) -> Iterator[str]:
    """Sum up each set of changes that have the same fields. A sample would give wrong totals."""
    if not changes.all_changes and any(change.count > 1 for change in changes.changes):
        return
    skipped: dict[tuple[object, ...], set[str]] = defaultdict(set)
    for change in changes.changes:
        skipped[_shape(change)].update(change.opaque_fields)
    full_names = {change.key: change.full_name for change in changes.changes if change.key}
    groups = defaultdict(list)
    for change in changes.all_changes or changes.changes:
        groups[_shape(change)].append(change)
    for shape, names in _fields_in_several_groups(groups):
        if shape in skipped:
            skipped[shape] |= names
    has_several_tables = len({_table(group[0]) for group in groups.values()}) > 1
    for shape, group in groups.items():
        # Only the changes that are shown say which fields may be quoted.
        if shape in skipped and not skipped[shape].issuperset(_fields(group[0])):
            items = recognizable([_item(change, _name(change, full_names)) for change in group], skipped[shape])
            is_deletion = group[0].action is ChangeAction.DELETE
            place = _table(group[0]) if has_several_tables else ""
            yield from summarize_items(
                items, f"{group[0].kind}s", skipped[shape], finds_duplicates=not is_deletion, place=place
            )


def _fields_in_several_groups(
    groups: Mapping[tuple[object, ...], Sequence[Change]],
) -> Iterator[tuple[tuple[object, ...], set[str]]]:
    """If two groups change the same field of an object, one has a value that the system neither had nor keeps."""
    keys = {shape: {change.key for change in group if change.key} for shape, group in groups.items()}
    for shape, other in permutations(list(groups)[:_COMPARED_GROUPS_MAX], 2):
        if not keys[shape].isdisjoint(keys[other]):
            own = set(_fields(groups[shape][0]))
            shared = own.intersection(_fields(groups[other][0]))
            # An edit between two of this group hides that those have the same object.
            has_repeats = len(keys[shape]) < len(groups[shape])
            yield shape, own if shared and has_repeats else shared


def _table(change: Change) -> str:
    """A row's key starts with the name of its table."""
    return change.key.partition(" ")[0] if change.kind == "row" else ""


def _fields(change: Change) -> Mapping[str, Any]:
    values = change.before if change.action is ChangeAction.DELETE else change.after
    return values if isinstance(values, Mapping) else {}


def _shape(change: Change) -> tuple[object, ...]:
    return change.kind, _table(change), change.action, frozenset(_fields(change))


def _item(change: Change, name: str) -> Item:
    if change.action is ChangeAction.CREATE and len(_fields(change)) > 2:  # copies differ in their new IDs
        return Item(name, {field: value for field, value in _fields(change).items() if field != "id"})
    earlier = change.before if change.action is ChangeAction.CHANGE and isinstance(change.before, Mapping) else None
    return Item(name, _fields(change), earlier, key=change.key or change.name)


def _name(change: Change, full_names: Mapping[str, str]) -> str:
    """`Change.name` may quote an opaque field, so it is used only without a key. A new object may have none yet."""
    if change.action is ChangeAction.CREATE:
        return f"one {change.kind}"
    return full_names.get(change.key) or change.key or change.name
