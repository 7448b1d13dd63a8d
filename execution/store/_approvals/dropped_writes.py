"""Finds the approved commands that ended without their whole effect, while their approvers were not watching.

This is derived from each command's ending and events, so no cause of an ending needs to report itself. The approval's
row cannot tell: voiding it overwrites its time, and a rejection its names.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from sqlalchemy import Connection, exists, select, text

from execution.core._calls.batches import has_stopped_early
from execution.core._calls.shortfall import has_skipped_some
from execution.core._decisions.outage import is_outage
from execution.core._plans.groups import is_group, link_of
from execution.core._principals import PERSON
from execution.core._run_time import split_run_time
from execution.core.command import Command
from execution.core.events import FactType
from execution.store import schema
from execution.store._commands.registry import C
from execution.store._sql.rows import COMMAND

WATCHED_MS: Final = 300_000
"""For this long after an approval, the approver or the agent is likely to see a failure without being told."""
ENDINGS_READ_MAX: Final = 2_000
FAILED: Final = "failed"
PARTLY_DONE: Final = "completed_with_gaps"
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
    approved_at_ms: int | None = None
    is_for_later: bool = False
    is_stopped: bool = False

    def note(self, event_type: str, at_ms: int, body: dict[str, Any]) -> None:
        if event_type in _SIGNING:
            self.expecting.add(body["by"])
            run_at_ms, _ = split_run_time(body.get("signature") or "")
            self.is_for_later |= run_at_ms is not None
        else:
            self.expecting.discard(body.get("by", ""))
            self.is_stopped |= event_type in _STOPPING
        if event_type == FactType.APPROVED:
            self.approved_at_ms = at_ms

    def would_miss(self, write: DroppedWrite) -> bool:
        if self.approved_at_ms is None or not self.expecting:
            return False
        if self.is_stopped or write.ending not in (FAILED, PARTLY_DONE):
            return any(name.startswith(PERSON) for name in self.expecting)  # a rule needs no word of a cancellation
        return self.is_for_later or is_outage(write.code) or write.ended_at_ms - self.approved_at_ms > WATCHED_MS


def dropped_writes(conn: Connection, tenant: str, since_ms: int) -> list[DroppedWrite]:
    """Return those that ended after that time, newest first. A plan stands for its calls."""
    was_decided = exists().where(_A.root_id == C.root_id, _A.decided_by.is_not(None))
    wanted = select(C.root_id, C.completed_at_ms).where(text(schema.UNFULFILLED), C.completed_at_ms > since_ms)
    wanted = wanted.where(C.tenant + "" == tenant, was_decided).order_by(C.completed_at_ms.desc())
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
    if link_of(root) is not None:
        return False
    return root.ending != PARTLY_DONE or is_group(root) or has_stopped_early(root) or has_skipped_some(root)


def _as_dropped(root: Command, ended_at_ms: int) -> DroppedWrite:
    ending = FAILED if root.ending is None or root.ending == "completed" else root.ending
    return DroppedWrite(root.command_id, ending, root.error_code, ended_at_ms)


def _load_approvers(conn: Connection, root_ids: Collection[str]) -> dict[str, _Approvers]:
    events = select(C.root_id, _E.type, _E.at_ms, _E.body).join_from(schema.COMMANDS, schema.EVENTS)
    events = events.where(C.root_id.in_(root_ids), _E.type.in_((*_SIGNING, *_STOPPING, *_WITHDRAWING)))
    approvers: dict[str, _Approvers] = defaultdict(_Approvers)
    # Adding zero keeps the planner from walking the whole journal in order.
    for root_id, event_type, at_ms, body in conn.execute(events.order_by(_E.position + 0)):
        approvers[root_id].note(event_type, at_ms, json.loads(body))
    return approvers
