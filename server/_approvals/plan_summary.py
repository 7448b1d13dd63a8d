"""The top of a plan's screen: its sum, the calls that must not be overlooked, and one line for each kind of change.

It is derived from what is signed, and repeats it. The calls themselves follow in full.
"""

from __future__ import annotations

import posixpath
import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from capabilities.details import GrantAction
from execution.core._calls.changes import Change, ChangeAction
from execution.core._plans.groups import Reversibility
from execution.proposal import CallView
from execution.text._plurals import plural
from execution.text.invisible_chars import escape_invisible
from execution.views._results.change_lists import PAST, changes_of, count_changes, describe_reversibility, is_undo
from execution.views.titles import shorten_title
from server._approvals.html_text import readable_lines
from server._approvals.lookalikes import lookalike_warnings
from server._approvals.request import _exact_rows
from server._approvals.stored_wording import is_exception
from server._approvals.unusual_calls import changed_lines, is_path, unusual_calls

NAMED_MAX: Final = 3
"""How many calls or objects one line names."""
_EXCERPT_CHARS_MAX: Final = 70
_QUOTED_EDITS_MAX: Final = 4
_FINAL: Final = "Cannot be undone."
_LOSS, _IRREVERSIBLE, _DESTRUCTIVE, _UNUSUAL, _UNKNOWN, _REMARK = range(6)


@dataclass(frozen=True, slots=True, kw_only=True)
class Highlight:
    """Calls that need a look for the same reasons. `reasons` are those of the first call."""

    calls: Sequence[CallView]
    reasons: str
    is_grave: bool
    is_risk: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class SummaryLine:
    """Similar changes. `position` is that of the first call, and `detail` names objects or quotes an edit."""

    action: ChangeAction
    text: str
    detail: str
    position: int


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

    @property
    def sum(self) -> str:
        return f"{self.counts} {self.reversibility}".rstrip()


def summarize_plan(calls: Sequence[CallView]) -> PlanSummary:
    """Sum up a plan's calls."""
    folder = _common_folder([change for call in calls for change in changes_of(call).changes])
    return PlanSummary(
        counts=count_changes(list(map(changes_of, calls))),
        reversibility=describe_reversibility(calls),
        is_undo=is_undo(calls),
        highlights=_highlights(calls, folder),
        lines=_summary_lines(calls, folder),
        folder=folder,
        targets=list(dict.fromkeys(filter(None, (changes_of(call).target for call in calls)))),
    )


def _highlights(calls: Sequence[CallView], folder: str) -> list[Highlight]:
    """Calls with the same reasons share an entry, so that many of them cannot push a single one out of view."""
    undoing = is_undo(calls)
    unusual = {} if undoing else unusual_calls(calls, folder)
    grouped: dict[tuple[int, str, str], list[tuple[CallView, str]]] = defaultdict(list)
    for call in calls:
        found = [*_warnings(call), *_losses(call), *(() if undoing else _risks(call))]
        found += [(_UNUSUAL, text) for text in unusual.get(call.position, ())]
        if found:
            reasons = " ".join(dict.fromkeys(text for _, text in sorted(found, key=lambda each: each[0])))
            rank = min(rank for rank, _ in found)
            grouped[rank, call.tool, re.sub(r"[\d,]+", "", reasons)].append((call, reasons))
    ordered = sorted(grouped.items(), key=lambda item: (item[0][0], len(item[1])))
    return [
        Highlight(
            calls=[call for call, _ in members],
            reasons=members[0][1],
            is_grave=key[0] <= _DESTRUCTIVE,
            is_risk=key[0] != _REMARK,
        )
        for key, members in ordered
    ]


def _warnings(call: CallView) -> Iterator[tuple[int, str]]:
    yield from ((_LOSS if text in call.losses else _UNUSUAL, text) for text in call.warnings)
    for text in (*changes_of(call).summary, *changes_of(call).notes):
        yield _UNUSUAL if is_exception(text) else _REMARK, text
    if call.repeat_of and not call.undoes:
        yield _UNUSUAL, "Repeats an earlier call."
    if call.references:
        yield _UNKNOWN, "Uses a result that you cannot see in advance."
    if lookalike_warnings(call.arguments):
        yield _UNUSUAL, "Has letters that only look Latin."
    if any(escape_invisible(text) != text for _, text in _exact_rows(call.arguments)):
        yield _UNUSUAL, "Has invisible characters."


def _losses(call: CallView) -> Iterator[tuple[int, str]]:
    """Yield what a call destroys. No undo can be undone, so an undo has only the reasons of its own changes."""
    changes = changes_of(call).changes
    if call.undoes:
        yield from ((_IRREVERSIBLE, f"{_FINAL} {change.irreversible}") for change in changes if change.irreversible)
    if deleted := [change for change in changes if change.action is ChangeAction.DELETE]:
        yield _DESTRUCTIVE, f"Deletes {_counted(deleted)}."
    for caution in (change.caution for change in changes if change.caution):
        yield _DESTRUCTIVE, f"{caution[:1].upper()}{caution[1:]}."


def _risks(call: CallView) -> Iterator[tuple[int, str]]:
    if call.is_undone_on_request:
        yield _IRREVERSIBLE, call.undo_note
    elif call.undo == Reversibility.FINAL:
        yield _IRREVERSIBLE, f"{_FINAL} {call.undo_note}".rstrip()
    if any(change.action is ChangeAction.UNKNOWN for change in changes_of(call).changes):
        yield _UNKNOWN, "Remit cannot show its effect."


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
        are_few_edits = members[0][1].action is ChangeAction.CHANGE and len(members) <= _QUOTED_EDITS_MAX
        parts = [[each] for each in members] if are_few_edits else [members]
        lines += [_summary_line(part, folder) for part in parts]
    return sorted(lines, key=lambda line: order.index(line.action))


def _summary_line(members: Sequence[tuple[CallView, Change]], folder: str) -> SummaryLine:
    call, first = members[0]
    changes = [change for _, change in members]
    if len(members) == 1 and first.count == 1:
        text = _single_change(call, first, folder)
        is_own_diff = first.action is ChangeAction.CHANGE and len(changes_of(call).changes) == 1
        detail = _excerpt(call, call.diff) if is_own_diff else ""
        if first.action is ChangeAction.CREATE and first.kind == "row":
            _, values = changed_lines(_own_diff(call, first))
            detail = shorten_title(", ".join(values), 2 * _EXCERPT_CHARS_MAX)
    else:
        text = _several_changes(call, changes, folder)
        names = [_short_name(change) or each.title for each, change in members if change.count == 1]
        more = sum(change.count for change in changes) - len(names[:NAMED_MAX])
        detail = ", ".join(names[:NAMED_MAX]) + (f" and {more:,} more" if more and names else "")
        if first.action is ChangeAction.CHANGE and (excerpt := _excerpt(call, _own_diff(call, first))):
            detail = f"For example, {_short_name(first) if first.count == 1 and first.name else call.title}: {excerpt}"
    return SummaryLine(action=first.action, text=text, detail=detail, position=call.position)


def _single_change(call: CallView, change: Change, folder: str) -> str:
    if call.undoes or not change.name or change.action is ChangeAction.UNKNOWN:
        return call.title
    name = _relative(change.name, folder)
    name = name if change.kind in ("file", "object") else f"{change.kind} {name}"
    target = f" to {_relative(change.destination, folder)}" if change.destination else ""
    return f"{name} {PAST[change.action]}{target}"


def _several_changes(call: CallView, changes: Sequence[Change], folder: str) -> str:
    first = changes[0]
    if first.action is ChangeAction.UNKNOWN:
        return f"{len(changes):,} calls of {call.tool.removeprefix('propose_')}"
    source, target = (_place(name, folder) for name in (first.name, first.destination))
    if first.action is not ChangeAction.MOVE:
        verb = "reverted" if call.undoes and first.action is ChangeAction.CHANGE else PAST[first.action]
        return f"{_counted(changes)} {verb}" + (f" in {source}" if source else "")
    back = " back" if call.undoes else ""
    if source == target:
        return f"{_counted(changes)} renamed{back}" + (f" in {source}" if source else "")
    return f"{_counted(changes)} moved{back} from {source} to {target}"


def _counted(changes: Sequence[Change]) -> str:
    count = sum(change.count for change in changes)
    kinds = {change.kind for change in changes}
    return f"{count:,} {plural(kinds.pop() if len(kinds) == 1 else 'object', count)}"


def _short_name(change: Change) -> str:
    old, new = (posixpath.basename(name) if is_path(name) else name for name in (change.name, change.destination))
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
