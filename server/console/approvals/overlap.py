"""Finds an earlier waiting call that touches the same objects as the one on the page."""

import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, Final, NamedTuple

from execution.core.calls.all_changes import unpack_keys
from execution.core.calls.changes import ChangeAction
from execution.core.calls.footprint import Footprint, previewed_write
from execution.core.calls.signed_changes import signed_changes
from execution.store.approvals.signed_results import results_of_pending
from execution.store.connection import Connection
from execution.store.objects.prerequisites import unmet_prerequisites
from server.operations.approvals import approvals
from server.operations.approvals.all_changes import signed_results
from server.runtime.installation import Installation

READ_TOGETHER: Final = 50
"""How many earlier requests are in memory at once. Each may list a megabyte of changes."""
_NEW_ROW: Final = " (new)"
"""The end of the key of a row that gets its ID from the database."""


class _Reach(NamedTuple):
    """What a call changes: objects by their keys, or files and folders by the segments of their paths."""

    keys: set[str]
    paths: list[list[str]]

    def overlaps(self, other: _Reach) -> bool:
        """A path can be relative, or be a folder around the other, so one name in common with its end is enough."""
        pairs = ((own, theirs) for own in self.paths for theirs in other.paths)
        if any(own[-1] in theirs or theirs[-1] in own for own, theirs in pairs):
            return True
        return bool(self.keys & other.keys or (self.keys and other.paths) or (self.paths and other.keys))


async def overtaken(at: Installation, shown: approvals.RequestScreen, earlier: Sequence[str]) -> list[str]:
    """Return the first of the earlier commands that may conflict. Calls that list all their objects must share one."""
    if await at.store.read(partial(unmet_prerequisites, root=shown.saga.root)):
        return []  # it cannot overtake those, and its notes name them
    own = _reach(signed_results(shown))
    if own is None:
        return list(earlier[:1])
    for start in range(0, len(earlier), READ_TOGETHER):
        command_ids = earlier[start : start + READ_TOGETHER]
        if conflicting := await at.store.read(partial(_first_conflict, own, command_ids)):
            return [conflicting]
    return []


def _first_conflict(own: _Reach, command_ids: Sequence[str], conn: Connection) -> str | None:
    for command_id, results in results_of_pending(conn, command_ids):
        other = _reach(results)
        if other is None or own.overlaps(other):
            return command_id
    return None


def earlier_conflicts(listed: Sequence[approvals.RequestScreen]) -> dict[str, str]:
    """Return, by command ID, the title of an earlier call in the list that changes what this one reads or sets."""
    writers: dict[tuple[str, str, str], list[approvals.RequestScreen]] = defaultdict(list)
    footprints = {shown.saga.root.command_id: _footprint_of_edit(shown) for shown in listed}
    conflicts = {}
    for shown in listed:
        root = shown.saga.root
        own = footprints[root.command_id]
        keys = _objects(signed_results(shown)) or ()
        objects = [(root.object_kind, root.site, key) for key in sorted(keys)]
        earlier = {other.saga.root.command_id: other for each in objects for other in reversed(writers[each])}
        for command_id, other in earlier.items():
            if _may_outdate(footprints[command_id], own):
                conflicts[root.command_id] = other.title
                break
        for each in objects:
            writers[each].append(shown)
    return conflicts


def _footprint_of_edit(shown: approvals.RequestScreen) -> Footprint | None:
    """Return None unless the call only edits, and it is known which fields it reads and sets."""
    listed = signed_changes(signed_results(shown))
    if not listed.is_complete or any(each.action is not ChangeAction.CHANGE for each in listed.changes):
        return None
    write = previewed_write(shown.saga)
    return write.footprint if write else None


def _may_outdate(earlier: Footprint | None, later: Footprint | None) -> bool:
    if earlier is None or later is None:
        return True
    for name, uses in earlier.objects.items():
        written = {field for field, use in uses.items() if use.source != "unchanged"}
        if not written.isdisjoint(later.objects.get(name, ())):
            return True
    return False


def _objects(results: Sequence[Mapping[str, Any]]) -> set[str] | None:
    """Return the keys of all the objects that a call changes, or None if it does not give them."""
    keys = unpack_keys(results) or {change.key for change in signed_changes(results).changes}
    return {key for key in keys if not key.endswith(_NEW_ROW)} if all(keys) else None


def _reach(results: Sequence[Mapping[str, Any]]) -> _Reach | None:
    """Return None if a call may change objects that it does not name."""
    if (keys := _objects(results)) is not None:
        return _Reach(keys, [])
    listed = signed_changes(results)
    if not listed.is_complete or any(each.kind not in ("file", "folder") or each.count > 1 for each in listed.changes):
        return None
    names = [name for each in listed.changes for name in (each.name, each.destination or each.name)]
    paths = [re.split(r"[/\\]", name.casefold().rstrip("/\\")) for name in names]
    return _Reach(set(), paths) if all(path[-1] not in ("", ".", "..", "~") for path in paths) else None
