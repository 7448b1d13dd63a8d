"""Sums up lists of changes without naming any object."""

from collections import Counter
from collections.abc import Sequence
from itertools import chain
from typing import Final, NamedTuple

from execution.core.calls.changes import Change, ChangeAction, ChangeList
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
_UNPACKED_MAX: Final = 20_000
"""Each status of a waiting plan has its sum, so this bounds the changes that are unpacked for it."""


class Repeats(NamedTuple):
    """The kind and the key of an object for each call that edits it again. With `may_be_more`, a sum is a maximum."""

    objects: Sequence[tuple[str, str]] = ()
    may_be_more: bool = False


_NO_REPEATS: Final = Repeats()


def changes_of(call: CallView) -> ChangeList:
    """Return a call's list. Without one, it is one change of unknown effect."""
    return call.changes or UNKNOWN


def past_of(change: Change) -> str:
    """Return what a sum or a history says has happened to the object, such as `deleted`."""
    return f"{change.verb.removesuffix('e')}ed" if change.verb else PAST[change.action]


def count_changes(lists: Sequence[ChangeList], repeats: Repeats = _NO_REPEATS) -> str:
    """Return, for example, `8 moved, 1 edited, 2 created.` The kind is named if there is only one."""
    changes = [change for each in lists for change in each.changes]
    counts: Counter[ChangeAction] = Counter()
    for change in changes:
        counts[change.action] += change.count
    counts[ChangeAction.CHANGE] -= sum(each.repeats for each in lists) + len(repeats.objects)
    kinds = {change.kind for change in changes if change.action in PAST}
    kind = kinds.pop() if len(kinds) == 1 and PLAIN_KIND not in kinds else ""
    parts: list[str] = []
    for action in (action for action in PAST if counts[action]):
        noun = f" {plural(kind, counts[action])}" if kind and not parts else ""
        verbs = dict.fromkeys(past_of(change) for change in changes if change.action is action)
        part = f"{counts[action]:,}{noun} {' or '.join(verbs)}"
        if action is ChangeAction.CHANGE and repeats.may_be_more:
            part = f"up to {part}" if parts else f"Up to {part}"
        parts.append(part)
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
    counted = [call for call in calls if not call.action]
    lists = list(map(changes_of, counted))
    if named and all(each.is_complete and not each.changes for each in lists):
        return " ".join(named)
    return " ".join([count_changes(lists, repeated_edits(counted)), *named])


def repeated_edits(calls: Sequence[CallView]) -> Repeats:
    """Find the objects that several of the calls edit. A call's own repeats are in its list."""
    groups = _edited_groups(calls)
    shared = {group for group, count in Counter(chain.from_iterable(groups)).items() if count > 1}
    room = _UNPACKED_MAX
    edited: set[tuple[str, ...]] = set()
    again: list[tuple[str, str]] = []
    may_be_more = False
    for call, own_groups in zip(calls, groups, strict=True):
        listed = changes_of(call)
        named = [each for each in listed.changes if each.name and each.count == 1]
        names: Sequence[tuple[str, str, str]] = [(each.action, each.kind, each.key or each.name) for each in named]
        if shared & own_groups and _has_unlisted_edits(listed):
            unpacked = _all_names(call) if listed.all_count <= room else []
            room -= listed.all_count
            may_be_more = may_be_more or not unpacked
            names = unpacked or names
        edits: set[tuple[str, ...]] = set()
        others: set[tuple[str, ...]] = set()
        for action, kind, name in names:
            found = edits if action == ChangeAction.CHANGE else others
            found.add((*_system_of(call), kind, name))
        again += [(each[-2], each[-1]) for each in edits & edited]
        edited |= edits
        edited -= others  # after a move or a deletion, the name can be another object's
    return Repeats(again, may_be_more)


def _system_of(call: CallView) -> tuple[str, str]:
    return call.intent.partition(".")[0], call.site


def _edits(listed: ChangeList) -> list[Change]:
    return [change for change in listed.changes if change.action is ChangeAction.CHANGE]


def _edited_groups(calls: Sequence[CallView]) -> list[set[tuple[str, ...]]]:
    """Return the tables, or the kinds of other objects, that each call edits. A row's name starts with its table's."""
    edits = [_edits(changes_of(call)) for call in calls]
    knows_tables = all(change.name for change in chain.from_iterable(edits) if change.kind == "row")

    def group(call: CallView, change: Change) -> tuple[str, ...]:
        table = change.name.partition(" ")[0].removesuffix(":") if change.kind == "row" and knows_tables else ""
        return *_system_of(call), change.kind, table

    return [{group(call, change) for change in own} for call, own in zip(calls, edits, strict=True)]


def _has_unlisted_edits(listed: ChangeList) -> bool:
    """An entry such as `1 more row` counts one object, and has no key."""
    return any(change.count > 1 or (listed.all_count and not change.key) for change in _edits(listed))


def _all_names(call: CallView) -> list[tuple[str, str, str]]:
    """Return nothing if the call has no list of all its changes, or if that may give two rows the same name."""
    from execution.core.calls.all_changes import unpack_names  # most plans have no such list

    names = [each for packed in call.packed_changes for each in unpack_names(packed)]
    # A row without a key is named by a few of its columns, in parentheses like a key of several columns.
    is_ambiguous = any(action == ChangeAction.CHANGE and name.endswith(")") for action, _, name in names)
    return [] if is_ambiguous else names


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
