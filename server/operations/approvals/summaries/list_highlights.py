"""The duplicates, outliers and totals of the lists among a call's arguments, and of a plan's calls."""

import json
import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, Final

from execution.core.calls.changes import Change, ChangeAction, DecimalText
from execution.core.calls.list_summary import Item, is_irregularity, odd_choices, recognizable, summarize_items
from execution.proposal import CallView
from execution.text.titles import shorten_title
from execution.views.results.change_lists import changes_of
from server.operations.approvals.summaries.unusual_calls import changed_lines

_SENTENCES_MAX: Final = 6
_NAME_CHARS_MAX: Final = 70
_ASSIGNMENT: Final = re.compile(r'\s*"?([^\s":=][^":=]*?)"?\s*[:=]\s*(.*?),?\s*')
"""A line of a row's diff, or of JSON, YAML or TOML."""
_NUMBER: Final = re.compile(r"-?\d+(\.\d+)?")


def argument_highlights(arguments: Mapping[str, Any]) -> list[str]:
    """Sum up each list among the arguments, such as the items of a loop."""
    sentences = []
    for name, members in flattened(arguments).items():
        if not isinstance(members, list):
            continue
        records = [flattened(each) if isinstance(each, Mapping) else {name: each} for each in members]
        if any("sql" in record for record in records):  # the rows say more than the statements
            continue
        items = [Item(f"item {number}", record) for number, record in enumerate(records, start=1)]
        sentences += _compare(items, f"items of {name}")
    return _most_telling(sentences)


def compare_calls(calls: Sequence[CallView]) -> list[str]:
    """Compare a plan's similar edits with each other, and likewise the arguments of calls that have no diff."""
    groups: defaultdict[tuple[object, ...], list[Item]] = defaultdict(list)
    skipped: defaultdict[tuple[object, ...], set[str]] = defaultdict(set)
    sentences = []
    for call in calls:
        listed = changes_of(call)
        own = [*listed.highlights, *(() if call.diff else argument_highlights(call.arguments))]
        sentences += [f"{text} (Call {call.position})" for text in own if is_irregularity(text)]
        if call.undoes or listed.wording:
            continue
        if not call.diff or (not listed.target and listed.changes[:1] and _is_new(listed.changes[0])):
            groups["calls", call.tool].append(Item(f"call {call.position}", flattened(call.arguments)))
        elif len(listed.changes) == 1 and listed.changes[0].count == 1:
            item = _edit(call, listed.changes[0])
            shape = ("new objects" if item.earlier is None else "edits", call.tool, frozenset(item.values))
            if listed.changes[0].action is not ChangeAction.DELETE:
                groups[shape].append(item)
                skipped[shape].update(listed.changes[0].opaque_fields)
    for key, items in groups.items():
        sentences += _compare(items, str(key[0]), skipped[key])
    return _most_telling(sentences)


def _compare(items: Sequence[Item], noun: str, skipped: Collection[str] = ()) -> list[str]:
    items = recognizable(items, skipped)
    return [*summarize_items(items, noun, skipped), *odd_choices(items, skipped)]


def _is_new(change: Change) -> bool:
    return change.action is ChangeAction.CREATE


def _edit(call: CallView, change: Change) -> Item:
    before, after = map(assigned_values, changed_lines(call.diff))
    if _is_new(change):
        return Item(f"call {call.position}", after)
    name = shorten_title(change.full_name or change.name, _NAME_CHARS_MAX) or f"call {call.position}"
    values = {field: value for field, value in after.items() if field not in change.minor_fields}
    return Item(name, values, before, key=change.key or change.name, context=change.context)


def assigned_values(lines: Sequence[str]) -> dict[str, Any]:
    """Return the values of those lines that have a name and a value. Numbers keep their digits."""
    matches = filter(None, map(_ASSIGNMENT.fullmatch, lines))
    return {found[1]: _parse(found[2]) for found in matches}


def _parse(text: str) -> object:
    if _NUMBER.fullmatch(text):
        return DecimalText(text)
    try:
        return json.loads(text)
    except ValueError, RecursionError:
        return text


def flattened(values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the members of nested objects by their paths. Lists stay whole."""
    return dict(_leaves("", values))


def _leaves(prefix: str, values: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
    for name, value in values.items():
        if isinstance(value, Mapping):
            yield from _leaves(f"{prefix}{name}.", value)
        else:
            yield prefix + name, value


def _most_telling(sentences: Sequence[str]) -> list[str]:
    return sorted(sentences, key=lambda text: not is_irregularity(text))[:_SENTENCES_MAX]
