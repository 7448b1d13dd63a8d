"""The top of a plan's screen: its sum, the calls that must not be overlooked, and one line for each kind of change.

It is derived from what is signed, and repeats it. The calls themselves follow in full.
"""

import posixpath
import re
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import groupby
from typing import Final

from capabilities.details import GrantAction
from execution.articles.text.reading.html_text import readable_lines
from execution.core.calls.call_risks import counted, unit_of
from execution.core.calls.changes import Change, ChangeAction
from execution.core.calls.list_summary import is_irregularity
from execution.core.calls.wording import worded_sum
from execution.proposal import CallView
from execution.text.plurals import count_of, list_first
from execution.text.titles import shorten_title
from execution.views.results.change_lists import (
    PAST,
    changes_of,
    count_plan_changes,
    describe_reversibility,
    is_undo,
    past_of,
    repeated_edits,
)
from server.operations.approvals.summaries.list_highlights import compare_calls
from server.operations.approvals.summaries.plan_highlights import Highlight, plan_highlights
from server.operations.approvals.summaries.row_details import argument_detail, row_detail
from server.operations.approvals.summaries.unusual_calls import changed_lines, is_path

NAMED_MAX: Final = 3
"""How many calls or objects one line names."""
_EXCERPT_CHARS_MAX: Final = 70
_MESSAGE_CHARS_MAX: Final = 200
_QUOTED_EDITS_MAX: Final = 8


@dataclass(frozen=True, slots=True, kw_only=True)
class SummaryLine:
    """Similar changes. `position` is that of the first call, and `detail` names objects or quotes an edit."""

    action: ChangeAction
    text: str
    detail: str
    position: int
    is_named: bool = False
    """Its intent says what it does, although it lists no changes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PlanSummary:
    """`folder` is where all the paths are, which `lines` leave out."""

    counts: str
    reversibility: str
    is_undo: bool
    highlights: Sequence[Highlight]
    lines: Sequence[SummaryLine]
    folder: str
    targets: Sequence[str]
    comparisons: Sequence[str] = ()
    """The duplicates, outliers and totals of its calls."""

    @property
    def sum(self) -> str:
        return f"{self.counts} {self.reversibility}".rstrip()


def summarize_plan(calls: Sequence[CallView]) -> PlanSummary:
    """Sum up a plan's calls."""
    folder = _common_folder([change for call in calls for change in changes_of(call).changes])
    worded = [call for call in calls if changes_of(call).wording]
    others = [call for call in calls if not changes_of(call).wording]
    return PlanSummary(
        counts=_sum_of_plan(worded, others),
        reversibility=describe_reversibility(calls),
        is_undo=is_undo(calls),
        highlights=plan_highlights(calls, folder),
        lines=[*_summary_lines(others, folder), *(line for call in worded for line in _worded_lines(call))],
        folder=folder if others else "",
        targets=list(dict.fromkeys(filter(None, (changes_of(call).target for call in calls)))),
        comparisons=compare_calls(calls),
    )


def _sum_of_plan(worded: Sequence[CallView], others: Sequence[CallView]) -> str:
    own_words = worded_sum(each for call in worded for each in changes_of(call).wording)
    if own_words and not any(changes_of(call).changes for call in others):
        return own_words
    return f"{count_plan_changes(others)} {own_words}".rstrip()


def _worded_lines(call: CallView) -> list[SummaryLine]:
    lines = []
    for each in changes_of(call).wording:
        if not each.is_consequence:
            action = ChangeAction.DELETE if each.is_removal else ChangeAction.CHANGE
            names = [shorten_title(item.name, _EXCERPT_CHARS_MAX) for item in each.items]
            detail = list_first(names, NAMED_MAX)
            lines.append(SummaryLine(action=action, text=each.heading, detail=detail, position=call.position))
    return lines


def _summary_lines(calls: Sequence[CallView], folder: str) -> list[SummaryLine]:
    grouped: dict[tuple[str, ...], list[tuple[CallView, Change]]] = defaultdict(list)
    for call in calls:
        for change in changes_of(call).changes:
            places = (posixpath.dirname(name) if is_path(name) else "" for name in (change.name, change.destination))
            is_unnamed = not change.name and change.kind in ("object", "call")
            tool = call.tool if is_unnamed or change.action is ChangeAction.UNKNOWN else ""
            grouped[change.action, change.kind, tool, *places].append((call, change))
    order = [*PAST, ChangeAction.UNKNOWN]
    lines: list[SummaryLine] = []
    for members in grouped.values():
        lines += [_summary_line(part, folder) for part in _parts(members)]
    return sorted(lines, key=lambda line: order.index(line.action))


def _parts(members: list[tuple[CallView, Change]]) -> list[list[tuple[CallView, Change]]]:
    """A few edits or calls of unknown effect get a line each. So do a few calls on rows, whose sum says little."""
    first = members[0][1]
    if first.action in (ChangeAction.CHANGE, ChangeAction.UNKNOWN) and len(members) <= _QUOTED_EDITS_MAX:
        return [[each] for each in members]
    by_call = defaultdict(list)
    for call, change in members:
        by_call[call.position].append((call, change))
    return list(by_call.values()) if first.kind == "row" and len(by_call) <= _QUOTED_EDITS_MAX else [members]


def _summary_line(members: Sequence[tuple[CallView, Change]], folder: str) -> SummaryLine:
    call, first = members[0]
    changes = [change for _, change in members]
    if len(members) == 1 and first.count == 1:
        text = _single_change(call, first, folder)
        is_own_diff = first.action is ChangeAction.CHANGE and len(changes_of(call).changes) == 1
        detail = _excerpt(call, call.diff) if is_own_diff else ""
        if first.kind == "row":
            detail = row_detail(first, _own_diff(call, first)) or detail
        elif call.replaces_nothing and isinstance(text_sent := call.arguments.get("text"), str):
            detail = f"“{shorten_title(text_sent, _MESSAGE_CHARS_MAX)}”"
        elif not (call.diff or call.undoes or first.name):  # only its arguments say what it does
            detail = argument_detail(call.arguments)
    else:
        text = _several_changes(call, changes, folder, _count_objects(members))
        names = [_short_name(change) or each.title for each, change in members if change.count == 1]
        more = sum(change.count for change in changes) - len(names[:NAMED_MAX])
        detail = ", ".join(names[:NAMED_MAX]) + (f" and {more:,} more" if more and names else "")
        if first.action is ChangeAction.CHANGE and (excerpt := _example(call, first)):
            detail = f"For example, {_short_name(first) if first.count == 1 and first.name else call.title}: {excerpt}"
        if members[-1][0] is call and (highlights := _ordinary_highlights(call, first)):
            detail = f"{detail}. {highlights}"
    return SummaryLine(
        action=first.action, text=text, detail=detail, position=call.position, is_named=bool(call.action)
    )


def _count_objects(members: Sequence[tuple[CallView, Change]]) -> str:
    """Return e.g. `3 rows`. An object that is edited several times counts once."""
    changes = [change for _, change in members]
    if len(members) == 1 or changes[0].action is not ChangeAction.CHANGE:
        return counted(changes)
    calls = []
    for _, own in groupby(members, lambda member: member[0].position):
        (call, *_), listed = zip(*own, strict=True)
        calls.append(replace(call, changes=replace(changes_of(call), changes=listed)))
    repeats = repeated_edits(calls)
    repeat_count = len(repeats.objects) + sum(changes_of(call).repeats for call in calls)
    text = count_of(sum(change.count for change in changes) - repeat_count, unit_of(changes))
    return f"up to {text}" if repeats.may_be_more else text


def _example(call: CallView, change: Change) -> str:
    diff = _own_diff(call, change)
    return row_detail(replace(change, context={}), diff) if change.kind == "row" else _excerpt(call, diff)


def _ordinary_highlights(call: CallView, first: Change) -> str:
    """Return how a call's objects differ, for the first of its lines. Its outliers stand above all lines."""
    listed = changes_of(call)
    if first is not listed.changes[0]:
        return ""
    return " ".join([text for text in listed.highlights if not is_irregularity(text)][:NAMED_MAX])


def _single_change(call: CallView, change: Change, folder: str) -> str:
    if (call.undoes and not change.full_name) or not change.name or change.action is ChangeAction.UNKNOWN:
        return call.title
    name = change.full_name or _relative(change.name, folder)
    name = name if change.kind in ("file", "object") else f"{change.kind} {name}"
    target = f" to {_relative(change.destination, folder)}" if change.destination else ""
    return f"{name} {past_of(change)}{target}"


def _several_changes(call: CallView, changes: Sequence[Change], folder: str, objects: str) -> str:
    first = changes[0]
    if first.action is ChangeAction.UNKNOWN:
        return f"{len(changes):,} calls of {call.tool.removeprefix('propose_')}"
    source, target = (_place(name, folder) for name in (first.name, first.destination))
    if first.action is not ChangeAction.MOVE:
        verb = "reverted" if call.undoes and first.action is ChangeAction.CHANGE else past_of(first)
        return f"{objects} {verb}" + (f" in {source}" if source else "")
    back = " back" if call.undoes else ""
    if source == target:
        return f"{objects} renamed{back}" + (f" in {source}" if source else "")
    return f"{objects} moved{back} from {source} to {target}"


def _short_name(change: Change) -> str:
    names = (change.full_name or change.name, change.destination)
    old, new = (posixpath.basename(name) if is_path(name) else name for name in names)
    return shorten_title(f"{old} → {new}" if new and new != old else old, _EXCERPT_CHARS_MAX)


def _own_diff(call: CallView, change: Change) -> str:
    """Return the part of a call's diff that shows one of its changes."""
    if len(changes_of(call).changes) == 1:
        return call.diff
    heading = f" {change.kind} {change.name} @@"
    file_names, *parts = re.split(r"^(?=@@ )", call.diff, flags=re.MULTILINE)
    return next((file_names + part for part in parts if part.partition("\n")[0].endswith(heading)), "")


def _excerpt(call: CallView, diff: str) -> str:
    """Quote the first changed line of a diff, and count the others."""
    removed, added = changed_lines(diff)
    if call.intent == GrantAction.PUBLISH.action:
        removed, added = (_as_text(lines) for lines in (removed, added))
    old, new = (f"“{shorten_title(lines[0], _EXCERPT_CHARS_MAX)}”" if lines else "" for lines in (removed, added))
    text = f"{old} → {new}" if old and new else f"adds {new}" if new else f"removes {old}" if old else ""
    return f"{text} (+{len(added):,} −{len(removed):,} lines)" if max(len(removed), len(added)) > 1 else text


def _as_text(html_lines: Sequence[str]) -> list[str]:
    """A line that has only markup for layout is left out, unless all lines do."""
    texts = (" ".join(readable_lines(line)).strip() for line in html_lines)
    return list(filter(None, texts)) or list(html_lines)


def _common_folder(changes: Sequence[Change]) -> str:
    paths = [name for change in changes for name in (change.name, change.destination) if is_path(name)]
    return posixpath.commonpath([posixpath.dirname(posixpath.normpath(path)) for path in paths]) if paths else ""


def _relative(name: str, folder: str) -> str:
    return posixpath.relpath(name, folder) if is_path(name) else name


def _place(name: str, folder: str) -> str:
    if not is_path(name):
        return ""
    place = posixpath.dirname(_relative(name, folder))
    return f"{place or posixpath.basename(folder)}/"
