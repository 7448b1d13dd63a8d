"""Finds the writes that had been reverted when a later command wrote the same field, which hides that from a read."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace

from execution.audit.later_writes import WriteTime
from execution.core.calls.footprint import previewed_write
from execution.core.calls.readings import from_document
from execution.core.calls.written_values import WrittenValue
from execution.core.command import SagaState
from execution.core.plans.undo_projection import is_absent
from execution.store.commands.saved_values import load_saved_values
from execution.store.connection import Connection

_Field = tuple[str, str]
Transitions = dict[_Field, tuple[str, str | None]]
"""The digests of each field before and after a write, by object and field. A whole object has no field name."""


def transitions_of(conn: Connection, saga: SagaState) -> Transitions:
    """Read them from a connector's footprint, or from the readings around a wrapped call."""
    found: Transitions = {}
    if previewed := previewed_write(saga):
        for name, uses in previewed.footprint.objects.items():
            found |= {(name, each): (use.before, use.after) for each, use in uses.items() if use.source != "unchanged"}
    saved = load_saved_values(conn, saga.root.command_id)
    after = from_document(saved.after) or {}
    for key, before in (from_document(saved.before) or {}).items():
        # A file is also absent again after a move of its folder.
        if before.object and before.digest and key in after:
            found[before.object, ""] = (before.digest, None if is_absent(before) else after[key].digest)
    return found


class Reverts:
    """The writes to each field of one system."""

    def __init__(self) -> None:
        self._found_before: defaultdict[_Field, list[tuple[WriteTime, str]]] = defaultdict(list)

    def add(self, transitions: Transitions, at: WriteTime) -> None:
        """Record one command's writes."""
        for name, (before, _) in transitions.items():
            self._found_before[name].append((at, before))

    def among(self, differences: Sequence[WrittenValue], own: Transitions, at: WriteTime) -> list[WrittenValue]:
        """Return those of a command's differences in which the next write found the earlier value again."""
        reverted = set()
        for name, (before, after) in own.items():
            following = min((each for each in self._found_before[name] if each[0] > at), default=None)
            if following is not None and following[1] == before and after not in (None, before):
                reverted.add(name)
        if not reverted:
            return []
        columns = {column for _, column in reverted if column}
        matches = [
            replace(each, state="earlier")
            for each in differences
            if (each.object, "") in reverted or (columns and (not each.fields or columns.intersection(each.fields)))
        ]
        count = len({name for name, _ in reverted})
        if len({each.object for each in matches}) <= count:
            return matches
        # A footprint has only digests of its objects' names.
        return [
            WrittenValue(object="", state="earlier", label=f"{count:,} of its objects ({', '.join(sorted(columns))})")
        ]
