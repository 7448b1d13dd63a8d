"""The order in which a plan's calls are undone: last call first, but what a call restarts comes after what it reads."""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from execution.core.calls.changes import ChangeAction, ChangeList
from execution.core.calls.check_fields import PreviewData
from execution.core.plans.readiness import startup_in

UNDO_FIRST: Final = "undo_first"
"""In a signed step, the positions of the earlier calls that are undone before it."""
_Object = tuple[str, str, str]


def undo_order(steps: Sequence[Mapping[str, Any]]) -> tuple[int, ...]:
    """Return the positions of a plan's signed steps in the order of their undos."""
    order: list[int] = []
    for position in range(len(steps), 0, -1):
        order += sorted(steps[position - 1].get(UNDO_FIRST, ()), reverse=True)
        order.append(position)
    return tuple(dict.fromkeys(order))


def undos_needed_first(calls: Sequence[Sequence[Mapping[str, Any]]]) -> list[list[int]]:
    """Return `UNDO_FIRST` for each call, given the data of each call's checks.

    An object that the plan created has no earlier value to restore. The calls on one object keep their order.
    """
    lists = [_change_list(results) for results in calls]
    first_actions: dict[_Object, ChangeAction] = {}
    needed = []
    for index, (results, own) in enumerate(zip(calls, lists, strict=True)):
        startup = startup_in(results)
        read = {(own.target, kind, name) for kind, name in startup.reads} if startup else set()
        restored = {each for each in read if first_actions.get(each) is not ChangeAction.CREATE}
        needed.append(_calls_on(restored, lists[:index]) if restored else [])
        for change in own.changes:
            first_actions.setdefault((own.target, change.kind, change.name), change.action)
    return needed


def _calls_on(objects: set[_Object], earlier: Sequence[ChangeList]) -> list[int]:
    positions = []
    for position, listed in enumerate(earlier, start=1):
        changed = {(listed.target, change.kind, change.name) for change in listed.changes}
        if changed & objects:
            positions.append(position)
            objects = objects | changed
    return positions


def _change_list(results: Iterable[Mapping[str, Any]]) -> ChangeList:
    for data in results:
        with suppress(KeyError, ValueError):  # a mask may have cut through the JSON
            return ChangeList.from_json(PreviewData.of(data).changes_json or "")
    return ChangeList()
