"""Finds the approved commands that ended without their whole effect, unless their approvers ended them.

This is derived from each command's ending and events, so no cause of an ending needs to report itself. The approval's
row cannot tell: voiding it overwrites its time, and a rejection its names.
"""

import json
from collections import defaultdict
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from sqlalchemy import Connection, desc, exists, select, text, union_all

from execution.core.calls.batches import has_skipped_some, has_stopped_early
from execution.core.calls.late_pivots import has_pivot_landed_late
from execution.core.calls.lost_values import VALUES_LOST
from execution.core.command import Command
from execution.core.events import FactType
from execution.core.principals import PERSON
from execution.core.root_kinds import Kind
from execution.store import schema
from execution.store.approvals.recent import is_recent
from execution.store.commands.registry import C
from execution.store.sql.rows import COMMAND

ENDINGS_READ_MAX: Final = 2_000
FAILED: Final = "failed"
PARTLY_DONE: Final = "completed_with_gaps"
_CALLED_OFF: Final = ("cancelled", "rejected", "revoked", "superseded", "withdrawn", "abandoned")
"""The endings of a command that someone did not want any more."""
_A: Final = schema.APPROVALS.c
_E: Final = schema.EVENTS.c
_SIGNING: Final = (FactType.APPROVAL_SIGNED, FactType.APPROVED)
_STOPPING: Final = (FactType.REJECTED, FactType.CANCEL_REQUESTED)
_WITHDRAWING: Final = (FactType.APPROVAL_WITHDRAWN, FactType.APPROVAL_VOIDED)


class DroppedWrite(NamedTuple):
    """An approved command or plan that will not run, or not to its end. A tool's error has the ending `failed`."""

    command_id: str
    ending: str
    code: str | None
    ended_at_ms: int


@dataclass(slots=True)
class _Approvers:
    """`expecting` are those who approved a command, and have not withdrawn that or stopped it themselves."""

    expecting: set[str] = field(default_factory=set)
    was_approved: bool = False
    was_stopped_by_person: bool = False

    def note(self, event_type: str, body: dict[str, Any]) -> None:
        if event_type in _SIGNING:
            self.expecting.add(body["by"])
        else:
            self.expecting.discard(body.get("by", ""))
        if event_type in _STOPPING and body.get("by", "").startswith(PERSON):
            self.was_stopped_by_person = True
        if event_type == FactType.APPROVED:
            self.was_approved = True

    def would_miss(self, write: DroppedWrite) -> bool:
        """How soon it ended proves nothing: an approver may leave at once, and nobody watches a bot."""
        if not self.was_approved or not self.expecting:
            return False
        if any(name.startswith(PERSON) for name in self.expecting):
            return True
        # Only a rule has approved it, and a rule needs no word of a cancellation.
        return not self.was_stopped_by_person and write.ending not in _CALLED_OFF


def dropped_writes(conn: Connection, tenant: str, since_ms: int) -> list[DroppedWrite]:
    """Return those that ended after that time, newest first. A plan stands for its calls."""
    was_decided = exists().where(_A.root_id == C.root_id, _A.decided_by.is_not(None))
    ended = select(C.root_id, C.completed_at_ms).where(C.tenant + "" == tenant, was_decided)
    unfulfilled = ended.where(text(schema.UNFULFILLED), C.completed_at_ms > since_ms)
    # No index has these, because they have made their change.
    lossy = ended.where(is_recent(tenant), C.error_code == VALUES_LOST, C.completed_at_ms + 0 > since_ms)
    wanted = union_all(unfulfilled, lossy).order_by(desc("completed_at_ms"))
    ended_ms = {row.root_id: row.completed_at_ms for row in conn.execute(wanted.limit(ENDINGS_READ_MAX))}
    if not ended_ms:
        return []
    roots = map(COMMAND.load, conn.execute(select(schema.COMMANDS).where(C.command_id.in_(ended_ms))))
    writes = [_as_dropped(root, ended_ms[root.command_id]) for root in roots if _lacks_its_effect(root)]
    approvers = _load_approvers(conn, [each.command_id for each in writes])
    missed = (each for each in writes if approvers[each.command_id].would_miss(each))
    return sorted(missed, key=lambda each: each.ended_at_ms, reverse=True)


def _lacks_its_effect(root: Command) -> bool:
    """Other commands with gaps have made their change, and lack only a later step such as an announcement."""
    if root.error_code == VALUES_LOST:  # its plan goes on, and so does not stand for it
        return True
    if root.role.is_in_plan:
        return False
    if root.ending != PARTLY_DONE or root.saga_kind is Kind.PLAN:
        return True
    return has_stopped_early(root) or has_skipped_some(root) or has_pivot_landed_late(root)


def _as_dropped(root: Command, ended_at_ms: int) -> DroppedWrite:
    ending = FAILED if root.ending is None or root.ending == "completed" else root.ending
    return DroppedWrite(root.command_id, ending, root.error_code, ended_at_ms)


def _load_approvers(conn: Connection, root_ids: Collection[str]) -> dict[str, _Approvers]:
    events = select(C.root_id, _E.type, _E.body).join_from(schema.COMMANDS, schema.EVENTS)
    events = events.where(C.root_id.in_(root_ids), _E.type.in_((*_SIGNING, *_STOPPING, *_WITHDRAWING)))
    approvers: dict[str, _Approvers] = defaultdict(_Approvers)
    # Adding zero keeps the planner from walking the whole journal in order.
    for root_id, event_type, body in conn.execute(events.order_by(_E.position + 0)):
        approvers[root_id].note(event_type, json.loads(body))
    return approvers
