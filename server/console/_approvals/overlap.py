"""Finds an earlier waiting call that touches the same objects as the one on the page."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from execution.core._calls.all_changes import unpack
from execution.views._change_lists import signed_changes
from server._approvals import approvals
from server._approvals.all_changes import signed_results
from server.exits import CommandFailed
from server.installation import Installation


async def overtaken(at: Installation, shown: approvals.RequestScreen, earlier: Sequence[str]) -> list[str]:
    """Return the first of the earlier commands that may conflict. Calls that list all their objects must share one."""
    own = _objects(shown)
    if own is None:
        return list(earlier[:1])
    for command_id in earlier:
        with suppress(CommandFailed):  # someone has just decided it
            other = _objects(await approvals.load_pending_approval(at, command_id))
            if other is None or not own.isdisjoint(other):
                return [command_id]
    return []


def earlier_conflicts(listed: Sequence[approvals.RequestScreen]) -> dict[str, str]:
    """Return, by command ID, the title of an earlier call in the list that is known to change one of its objects."""
    titles: dict[tuple[str, str, str], str] = {}
    conflicts = {}
    for shown in listed:
        root = shown.saga.root
        objects = [(root.object_kind, root.site, key) for key in sorted(_objects(shown) or ())]
        if shared := [each for each in objects if each in titles]:
            conflicts[root.command_id] = titles[shared[0]]
        titles |= dict.fromkeys(objects, shown.title)
    return conflicts


def _objects(shown: approvals.RequestScreen) -> set[str] | None:
    """Return the keys of all the objects that a call changes, or None if it does not give them."""
    results = signed_results(shown)
    changes = unpack(results) or signed_changes(results).changes
    return {change.key for change in changes} if all(change.key for change in changes) else None
