"""Finds an earlier waiting call that touches the same objects as the one on the page."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, Final

from execution.core.calls.all_changes import unpack_keys
from execution.core.calls.signed_changes import signed_changes
from execution.store.approvals.signed_results import results_of_pending
from execution.store.connection import Connection
from server.operations.approvals import approvals
from server.operations.approvals.all_changes import signed_results
from server.runtime.installation import Installation

READ_TOGETHER: Final = 50
"""How many earlier requests are in memory at once. Each may list a megabyte of changes."""


async def overtaken(at: Installation, shown: approvals.RequestScreen, earlier: Sequence[str]) -> list[str]:
    """Return the first of the earlier commands that may conflict. Calls that list all their objects must share one."""
    own = _objects(signed_results(shown))
    if own is None:
        return list(earlier[:1])
    for start in range(0, len(earlier), READ_TOGETHER):
        command_ids = earlier[start : start + READ_TOGETHER]
        if conflicting := await at.store.read(partial(_first_conflict, own, command_ids)):
            return [conflicting]
    return []


def _first_conflict(own: set[str], command_ids: Sequence[str], conn: Connection) -> str | None:
    for command_id, results in results_of_pending(conn, command_ids):
        other = _objects(results)
        if other is None or not own.isdisjoint(other):
            return command_id
    return None


def earlier_conflicts(listed: Sequence[approvals.RequestScreen]) -> dict[str, str]:
    """Return, by command ID, the title of an earlier call in the list that is known to change one of its objects."""
    titles: dict[tuple[str, str, str], str] = {}
    conflicts = {}
    for shown in listed:
        root = shown.saga.root
        keys = _objects(signed_results(shown)) or ()
        objects = [(root.object_kind, root.site, key) for key in sorted(keys)]
        if shared := [each for each in objects if each in titles]:
            conflicts[root.command_id] = titles[shared[0]]
        titles |= dict.fromkeys(objects, shown.title)
    return conflicts


def _objects(results: Sequence[Mapping[str, Any]]) -> set[str] | None:
    """Return the keys of all the objects that a call changes, or None if it does not give them."""
    keys = unpack_keys(results) or {change.key for change in signed_changes(results).changes}
    return keys if all(keys) else None
