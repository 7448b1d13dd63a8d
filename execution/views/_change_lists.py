"""Finds the list of changes in a call's signed results, and sums lists up without naming any object."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from execution.core._calls.changes import Change, ChangeAction, ChangeList
from execution.core._calls.check_fields import CHANGES_FIELD, DIFF_FIELD
from execution.core._plans.groups import Reversibility
from execution.proposal import CallView
from execution.text._lost_text import describe_loss
from execution.text._plurals import plural

UNKNOWN: Final = ChangeList((Change(kind="call", name="", action=ChangeAction.UNKNOWN),), is_complete=False)
PAST: Final = {
    ChangeAction.DELETE: "deleted",
    ChangeAction.MOVE: "moved",
    ChangeAction.CHANGE: "edited",
    ChangeAction.CREATE: "created",
}
"""In the order of a sum."""
PLAIN_KIND: Final = "object"
"""The kind of an object about which nothing more is known."""


def signed_changes(results: Iterable[Mapping[str, Any]], diff: str = "") -> ChangeList:
    """Join the lists in the data of a call's checks. A diff without a list is a list of one.

    diff: of an intent that describes its calls itself.
    """
    lists = [_list_of_diff(diff)] if diff else []
    for data in results:
        if CHANGES_FIELD in data:
            lists.append(_parse_list(str(data[CHANGES_FIELD])))
        elif DIFF_FIELD in data:
            lists.append(_list_of_diff(str(data[DIFF_FIELD])))
    if not lists:
        return UNKNOWN
    return ChangeList(
        tuple(change for each in lists for change in each.changes),
        all(each.is_complete for each in lists),
        tuple(note for each in lists for note in each.notes),
        next((each.target for each in lists if each.target), ""),
        summary=tuple(sentence for each in lists for sentence in each.summary),
        all_count=sum(each.all_count for each in lists),
        unlisted=" ".join(each.unlisted for each in lists if each.unlisted),
    )


def _parse_list(text: str) -> ChangeList:
    try:
        return ChangeList.from_json(text)
    except ValueError:  # a mask that was applied to the whole result has cut through the JSON
        return UNKNOWN


def _list_of_diff(diff: str) -> ChangeList:
    """A diff shows only passages of a value, so the share that is lost refers to those."""
    if diff == "(no difference)":
        return ChangeList()
    lines = diff.split("\n")
    action = ChangeAction.CHANGE
    if lines[0].startswith("--- current ("):
        action = ChangeAction.CREATE
    elif re.match(r"@@ \S+ \+0,0 @@", "".join(lines[2:3])):
        action = ChangeAction.DELETE
    before, after = ("\n".join(line[1:] for line in lines[2:] if line[:1] in (sign, " ")) for sign in "-+")
    is_lossy = action is ChangeAction.CHANGE and describe_loss(before, after)
    caution = "removes or replaces much of the text shown" if is_lossy else ""
    return ChangeList((Change(kind=PLAIN_KIND, name="", action=action, caution=caution),))


def changes_of(call: CallView) -> ChangeList:
    """Return a call's list. Without one, it is one change of unknown effect."""
    return call.changes or UNKNOWN


def count_changes(lists: Sequence[ChangeList]) -> str:
    """Return, for example, `8 moved, 1 edited, 2 created.` The kind is named if there is only one."""
    changes = [change for each in lists for change in each.changes]
    counts: Counter[ChangeAction] = Counter()
    for change in changes:
        counts[change.action] += change.count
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


def is_undo(calls: Sequence[CallView]) -> bool:
    """Whether a plan only reverses earlier commands."""
    return all(call.undoes for call in calls)


def describe_reversibility(calls: Sequence[CallView]) -> str:
    """Say how much of a plan could be undone. An undo is never undone, so there is nothing to say about it."""
    if is_undo(calls):
        return ""
    if final := sum(call.undo == Reversibility.FINAL for call in calls):
        if final == len(calls):
            return "It cannot be undone." if final == 1 else "None can be undone."
        return f"{final:,} {plural('call', final)} cannot be undone."
    staying = [change for call in calls if call.undo == Reversibility.STAYS for change in changes_of(call).changes]
    if not staying:
        return "All can be undone."
    kinds = {change.kind for change in staying}
    count = sum(change.count for change in staying)
    what = f"{count:,} {plural(kinds.pop() if len(kinds) == 1 else 'change', count)}"
    if all(call.undo == Reversibility.STAYS for call in calls):
        return f"{what} would stay after an undo."
    return f"All but {what} can be undone."


def plan_sum(calls: Sequence[CallView]) -> str:
    """Return the sum that the approver, alerts and the agent all get. It has counts, and no names or contents."""
    return f"{count_changes(list(map(changes_of, calls)))} {describe_reversibility(calls)}".rstrip()
