"""Finds the later commands that wrote the same fields as the changes that are being undone."""

import json
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final

from execution.core.calls.all_changes import unpack
from execution.core.calls.attachments import full_receipt
from execution.core.calls.changes import ChangeAction
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.footprint import OBJECTS_MAX, stored_footprint
from execution.core.calls.losses import is_lost
from execution.core.calls.read_back import NEW_KEYS, expand_keys
from execution.core.calls.readings import from_document
from execution.core.calls.signed_changes import signed_changes
from execution.core.command import SagaState, parse_receipt
from execution.core.kinds import STAMPS
from execution.core.outcomes import Receipt
from execution.core.plans.groups import Outcome, outcome_of
from execution.core.plans.selection import AgentWrite, Selected, StayReason
from execution.store.commands import registry
from execution.store.commands.saved_values import load_saved_values
from execution.store.connection import Connection
from execution.store.objects.agent_writes import writes_on_systems
from execution.store.objects.undone import standing_parts, undone_by, undos_of

OTHERS_MAX: Final = 2_000
"""How many commands outside the selection are read. The check of each undo still finds the values of the rest."""
_UNNAMED: Final = " (new)"
"""Ends the name of a row whose key only the write will tell."""
_Field = tuple[str, ...]


@dataclass
class _Written:
    """`facts` are those of a connector's preview. With `keys`, they describe a change too large for a footprint.

    keys: of all the objects that it has changed, or None if its page only counted some.
    new_count: how many objects it has created, if it has done nothing else.
    """

    system: tuple[str, str]
    fields: set[_Field]
    facts: Mapping[str, Any]
    keys: Set[str] | None
    new_count: int

    def is_listed_with(self, other: _Written) -> bool:
        """Whether the objects of both are known."""
        return self.keys is not None and other.keys is not None

    def may_overlap(self, earlier: _Written) -> bool:
        """Whether it may have written the same fields as an earlier change, if one of them does not list its own."""

        def share(name: str) -> bool:
            return not _names(self.facts, name).isdisjoint(_names(earlier.facts, name))

        # A new row meets an earlier change only by taking a deleted row's key. A few rows that are not listed have
        # generated keys, and those that are listed stop the undo of the deletion by themselves.
        may_take_keys = self.new_count > OBJECTS_MAX and "delete" in _names(earlier.facts, "statements")
        if self.new_count and not may_take_keys:
            return False
        if self.keys is not None and earlier.keys is not None and self.keys.isdisjoint(earlier.keys):
            return False
        are_updates = _names(self.facts, "statements") | _names(earlier.facts, "statements") == {"update"}
        return self.system == earlier.system and share("columns" if are_updates else "tables")


def _names(facts: Mapping[str, Any], name: str) -> set[str]:
    value = facts.get(name)
    return set(map(str, value)) if isinstance(value, list) else set()


@dataclass
class WrittenFields:
    """What the candidates wrote, and the commands that stay in any case. `others` are those that no report lists."""

    candidates: Sequence[AgentWrite]
    others: set[str] = field(default_factory=set)
    _written: dict[AgentWrite, _Written] = field(default_factory=dict)

    @staticmethod
    def load(conn: Connection, tenant: str, selected: Selected) -> WrittenFields:
        """Read the fields from the journal."""
        found = WrittenFields(selected.candidates)
        for write in selected.candidates:
            found._written[write] = _written_by(conn, registry.load_saga(conn, write.command_id))
        systems = {each.system for each in found._written.values()}
        listed = (*selected.stays, *selected.earlier_stays)
        for stay in listed:
            saga = registry.load_saga(conn, stay.write.command_id)
            if stay.reason is not StayReason.HARMLESS and undone_by(conn, saga.root) is None:
                found._written[stay.write] = _written_by(conn, saga)

        known = {write.command_id for write in (*selected.candidates, *(stay.write for stay in listed))}
        since_ms = min(write.written_at_ms for write in selected.candidates)
        times = writes_on_systems(conn, tenant, systems, since_ms, limit=OTHERS_MAX + len(known))
        for command_id in (each for each in times if each not in known):
            saga = registry.load_saga(conn, command_id)
            if _stands(conn, saga):
                write = AgentWrite(command_id=command_id, job_id=command_id, written_at_ms=times[command_id])
                found._written[write] = _written_by(conn, saga, only_changed=True)
                found.others.add(command_id)
        return found

    def add_new_objects(self, write: AgentWrite, of_undo: Iterable[Receipt]) -> None:
        """Learn the key of an inserted row from its undo. On other rows, an undo also sets bookkeeping times."""
        fields = self._written[write].fields
        named = {each[0] for each in fields}
        fields.update(each for each in _footprint_fields(of_undo) if each[0] not in named)

    def is_known(self, write: AgentWrite) -> bool:
        return bool(self._written[write].fields)

    def overlap(self, first: AgentWrite, second: AgentWrite) -> bool:
        return not self._written[first].fields.isdisjoint(self._written[second].fields)

    def later_writes(self, refused: Collection[AgentWrite]) -> dict[str, list[str]]:
        """Return the next write to each of a candidate's fields, newest first.

        A write whose objects are not known counts if it may have written one. Its undo would otherwise take a person's
        later value for its own. That adds nothing for a candidate that its own check has `refused`.
        """
        turns = {write: index for index, write in enumerate(self.candidates)}
        ordered = sorted(self._written, key=lambda each: (-each.written_at_ms, turns.get(each, -1)))
        last: dict[_Field, int] = {}
        later: dict[str, list[str]] = defaultdict(list)
        for rank, write in enumerate(ordered):
            fields = self._written[write].fields
            if write in turns:
                ranks = {last[each] for each in fields if each in last}
                ranks.update(self._overlaps_without_footprint(write, ordered[:rank], is_refused=write in refused))
                for other in sorted(ranks):
                    later[write.command_id].append(ordered[other].command_id)
            last |= dict.fromkeys(fields, rank)
        return dict(later)

    def suspect(self, write: AgentWrite, undone: Collection[AgentWrite]) -> str:
        """Return the next command that stays, has too many objects to list, and wrote to the same columns."""
        own = self._written[write]
        suspects = (
            other
            for other, written in self._written.items()
            if other.written_at_ms > write.written_at_ms and not written.fields and written.may_overlap(own)
        )
        staying = sorted((each for each in suspects if each not in undone), key=lambda each: each.written_at_ms)
        return staying[0].command_id if staying else ""

    def _overlaps_without_footprint(
        self, write: AgentWrite, later: Sequence[AgentWrite], *, is_refused: bool
    ) -> Iterator[int]:
        """Yield the indexes of the later writes that may overlap it, where one of the two has no footprint."""
        own = self._written[write]
        for index, other in enumerate(later):
            written = self._written[other]
            if (own.fields and written.fields) or (is_refused and not written.is_listed_with(own)):
                continue
            if written.may_overlap(own):
                yield index


def _stands(conn: Connection, saga: SagaState) -> bool:
    if saga.root.is_undo or is_lost(saga) or outcome_of(saga) is Outcome.FAILED:
        return False
    return undone_by(conn, saga.root) is None


def _written_by(conn: Connection, saga: SagaState, *, only_changed: bool = False) -> _Written:
    """A connector names its fields in a footprint, an article in its stamps, and a wrapped call in its readings."""
    root = saga.root
    receipts = _receipts(saga)
    fields = _footprint_fields(receipts, only_changed=only_changed)
    for part in standing_parts(conn, undos_of(conn, root)) if fields else ():
        fields -= _footprint_fields(_receipts(registry.load_saga(conn, part.command_id)))
    if root.saga_kind.writes_article and root.is_terminal:
        for receipt in receipts:
            fields.update((root.workflow_id, name) for name in json.loads(str(receipt.data.get(STAMPS) or "{}")))
    saved = load_saved_values(conn, root.command_id)
    after = from_document(saved.after) or {}
    for key, before in (from_document(saved.before) or {}).items():
        if before.object and (key not in after or after[key].digest != before.digest):
            fields.add((root.object_kind, root.site, before.object))
    facts: dict[str, Any] = {}
    for receipt in receipts:
        with suppress(ValueError):  # a mask may have cut through the JSON
            facts |= json.loads(PreviewData.of(receipt.data).facts_json or "{}")
    return _Written((root.object_kind, root.site), fields, facts, _keys(receipts), _new_count(receipts))


def _receipts(saga: SagaState) -> list[Receipt]:
    return [full_receipt(saga, parse_receipt(row.receipt)) for row in saga.members if row.receipt]


def _keys(receipts: Iterable[Receipt]) -> set[str] | None:
    results: list[Mapping[str, Any]] = [receipt.data for receipt in receipts]
    if any(PreviewData.of(data).is_in_batches for data in results):  # its rows are chosen after the approval
        return None
    shown = signed_changes(results).changes
    listed = unpack(results) or shown
    is_counted = any(change.count > 1 or change.action is ChangeAction.UNKNOWN for change in listed)
    if is_counted or len(listed) < sum(change.count for change in shown):
        return None
    keys = [change.key for change in listed if change.key and not change.key.endswith(_UNNAMED)]
    assigned = [(table, each) for data in results for table, each in data.get(NEW_KEYS, {}).items()]
    new_keys = {f"{table} {key}" for table, each in assigned for key in expand_keys(each["keys"])}
    if len(keys) + len(new_keys) < len(listed):
        return None
    return new_keys.union(keys)


def _new_count(receipts: Iterable[Receipt]) -> int:
    changes = signed_changes([receipt.data for receipt in receipts]).changes
    if any(change.action is not ChangeAction.CREATE for change in changes):
        return 0
    return sum(change.count for change in changes)


def _footprint_fields(receipts: Iterable[Receipt], *, only_changed: bool = False) -> set[_Field]:
    fields: set[_Field] = set()
    for footprint in filter(None, map(stored_footprint, receipts)):
        for name, uses in footprint.objects.items():
            for each, use in uses.items():
                if use.source != "unchanged" and not (only_changed and use.before == use.after):
                    fields.add((name, each))
    return fields
