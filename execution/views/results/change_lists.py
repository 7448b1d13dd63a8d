"""Sums up lists of changes without naming any object."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from execution.core.calls.changes import ChangeAction, ChangeList
from execution.core.calls.shown_values import is_on_request
from execution.core.calls.signed_changes import PLAIN_KIND, UNKNOWN
from execution.core.plans.groups import Reversibility
from execution.proposal import CallView
from execution.text.plurals import plural

PAST: Final = {
    ChangeAction.DELETE: "deleted",
    ChangeAction.MOVE: "moved",
    ChangeAction.CHANGE: "edited",
    ChangeAction.CREATE: "created",
}
"""In the order of a sum."""


def changes_of(call: CallView) -> ChangeList:
    """Return a call's list. Without one, it is one change of unknown effect."""
    return call.changes or UNKNOWN


def count_changes(lists: Sequence[ChangeList]) -> str:
    """Return, for example, `8 moved, 1 edited, 2 created.` The kind is named if there is only one."""
    changes = [change for each in lists for change in each.changes]
    counts: Counter[ChangeAction] = Counter()
    for change in changes:
        counts[change.action] += change.count
    counts[ChangeAction.CHANGE] -= sum(each.repeats for each in lists)
    kinds = {change.kind for change in changes if change.action in PAST}
    kind = kinds.pop() if len(kinds) == 1 and PLAIN_KIND not in kinds else ""
    parts: list[str] = []
    for action in (action for action in PAST if counts[action]):
        noun = f" {plural(kind, counts[action])}" if kind and not parts else ""
        parts.append(f"{counts[action]:,}{noun} {PAST[action]}")
    if unknown := counts[ChangeAction.UNKNOWN]:
        parts.append(f"{unknown:,} {plural('call', unknown)} of unknown effect")
    is_partial = any(not each.is_complete and each != UNKNOWN for each in lists)
    if is_partial:
        return f"{', '.join(parts)}, and possibly more." if parts else "The changes are not known."
    return f"{', '.join(parts)}." if parts else "Nothing changes."


def count_plan_changes(calls: Sequence[CallView]) -> str:
    """Count a plan's changes, and then name its other calls: `1 row edited. Refund a payment (2 times).`"""
    actions = Counter(call.action for call in calls if call.action)
    named = [f"{action} ({count:,} times)." if count > 1 else f"{action}." for action, count in actions.items()]
    lists = _without_repeated_edits([call for call in calls if not call.action])
    if named and all(each.is_complete and not each.changes for each in lists):
        return " ".join(named)
    return " ".join([count_changes(lists), *named])


def _without_repeated_edits(calls: Sequence[CallView]) -> list[ChangeList]:
    """Return the lists of the calls, in which an object that several of them edit counts once."""
    edited: set[tuple[str, ...]] = set()
    lists = []
    for call in calls:
        listed = changes_of(call)
        system = (call.intent.partition(".")[0], call.site)
        edits: set[tuple[str, ...]] = set()
        others: set[tuple[str, ...]] = set()
        for change in listed.changes:
            if change.name and change.count == 1:
                names = edits if change.action is ChangeAction.CHANGE else others
                names.add((*system, change.kind, change.key or change.name))
        lists.append(replace(listed, repeats=listed.repeats + len(edits & edited)))
        edited = (edited | edits) - others  # after a move or a deletion, the name can be another object's
    return lists


def is_undo(calls: Sequence[CallView]) -> bool:
    """Whether a plan only reverses earlier commands."""
    return all(call.undoes for call in calls)


def describe_reversibility(calls: Sequence[CallView]) -> str:
    """Say how much of a plan could be undone. An undo is never undone, so there is nothing to say about it."""
    if is_undo(calls):
        return ""
    doubts = []
    if limited := sum(call.has_limited_undo for call in calls):
        doubts.append(f"An undo may not restore everything of {limited:,} {plural('call', limited)}.")
    if any(map(_sends_for_good, calls)):
        doubts.append("An undo does not recall what the added steps send.")
    return " ".join([*doubts, _describe_missing_undos(calls, promises_rest=not doubts)]).rstrip()


def _sends_for_good(call: CallView) -> bool:
    if not call.added_steps:
        return False
    from execution.core.plans.added_steps import StepsPreview  # most sites have no added steps

    return not all(step.is_harmless for step in StepsPreview.of(call.added_steps).steps)


def _describe_missing_undos(calls: Sequence[CallView], *, promises_rest: bool) -> str:
    final = sum(call.undo == Reversibility.FINAL for call in calls)
    if on_request := sum(is_on_request(call.undo_note) for call in calls):
        final -= on_request
        others = f"{final:,} {plural('call', final)} cannot be undone. " if final else ""
        return f"{others}For {on_request:,} {plural('call', on_request)}, earlier values can be put back on request."
    if final:
        if final == len(calls):
            return "It cannot be undone." if final == 1 else "None can be undone."
        return f"{final:,} {plural('call', final)} cannot be undone."
    staying = [change for call in calls if call.undo == Reversibility.STAYS for change in changes_of(call).changes]
    if not staying:
        return "All can be undone." if promises_rest else ""
    kinds = {change.kind for change in staying}
    count = sum(change.count for change in staying)
    what = f"{count:,} {plural(kinds.pop() if len(kinds) == 1 else 'change', count)}"
    if not promises_rest or all(call.undo == Reversibility.STAYS for call in calls):
        return f"{what} would stay after an undo."
    return f"All but {what} can be undone."


def plan_sum(calls: Sequence[CallView]) -> str:
    """Return the sum that the approver, alerts and the agent all get. It has counts, and no names or contents."""
    return f"{count_plan_changes(calls)} {describe_reversibility(calls)}".rstrip()
