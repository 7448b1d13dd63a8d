"""Explains what a command is waiting for, who can end the wait, and when it began."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Any, Final

from execution.core.command import Command, SagaState, parse_params
from execution.core.definition import SagaDefinition
from execution.core.events import FactType
from execution.core.states import Blocker
from execution.policy.approvers import describe_awaited_approvers
from execution.ports import Ports
from execution.proposal import NOBODY, WaitingFor
from execution.store.commands import journal
from execution.store.connection import Connection
from execution.text.phrases import StepName, Timestamp, phrase, timestamp
from execution.views.outages import waiting_for_system
from execution.views.summary import SagaSummary

BLOCKER_EVENTS: Final = (FactType.BLOCKED, FactType.UNBLOCKED)
KEEP_OLDER_VERSION: Final = (
    "Add the earlier version of a Python intent to its `older=[...]`, or restore that of an intent file to "
    "`intent-versions/`, and restart Remit."
)
_ENDS: Final[Mapping[str, tuple[str, str]]] = MappingProxyType(
    {
        Blocker.HELD: ("the end of a pause or freeze", "an operator"),
        Blocker.AWAITING_AUTHORIZATION: ("reauthorization", "an operator"),
        Blocker.SCHEDULED: ("its scheduled time", NOBODY),
        Blocker.AWAITING_TURN: ("an earlier call to the same server", NOBODY),
        Blocker.LOCKED: ("another change of the same object", NOBODY),
    }
)
"""For each blocker, what ends the wait and who must act."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RaisedBlocker:
    """When a blocker was raised, and the freeze window or contested slug behind it."""

    at_ms: int
    window_ends_ms: int | None = None
    window_ends: str = ""
    address: str = ""


def read_blockers(conn: Connection, root: Command) -> Mapping[Blocker, RaisedBlocker]:
    """Read the command's current blockers from the journal."""
    if root.is_terminal or not root.blocked_by:
        return {}
    raised: dict[Blocker, RaisedBlocker] = {}
    for event in journal.events_of_types(conn, root.command_id, BLOCKER_EVENTS):
        body = json.loads(event.body)
        if event.type is FactType.BLOCKED:
            raised[Blocker(body["blocker"])] = _raised_blocker(event.at_ms, body)
        else:
            raised.pop(Blocker(body["blocker"]), None)
    return raised


def _raised_blocker(at_ms: int, body: Mapping[str, Any]) -> RaisedBlocker:
    if "window_ends" in body:
        return RaisedBlocker(at_ms=at_ms, window_ends_ms=body["until_ms"], window_ends=body["window_ends"])
    return RaisedBlocker(at_ms=at_ms, address=_contested_slug(body))


def _contested_slug(body: Mapping[str, Any]) -> str:
    kind, _, place = str(body.get("resource", "")).partition("/")
    return place.rpartition("/")[2] if kind == "slug" else ""


def _describe_blocker(plain: str, found: RaisedBlocker) -> str:
    if found.window_ends_ms is not None:
        utc = timestamp(found.window_ends_ms)
        return phrase("the end of a freeze window, {utc} ({local})", utc=utc, local=Timestamp(found.window_ends))
    if found.address:
        return f"another article with the same slug ({found.address}); use a different slug to avoid the wait"
    return plain


def waiting_for(
    saga: SagaState,
    folded: SagaSummary,
    raised: Mapping[Blocker, RaisedBlocker],
    definition: SagaDefinition[Ports] | None,
) -> WaitingFor | None:
    """Return what the command waits for, or None.

    `raised` comes from `read_blockers`. If `definition` has another version than the command, a different release must
    run it.
    """
    root = saga.root
    asked = next((review for review in saga.reviews if review.closed_at_ms is None), None)
    if asked is not None:
        return WaitingFor(what=f"review {asked.review_id} ({asked.kind})", who=asked.owner, since_ms=asked.opened_at_ms)
    if root.is_terminal:
        return _removal_wait(saga)
    if folded.word == Blocker.AWAITING_APPROVAL:
        asked_ms = saga.approvals[-1].requested_at_ms if saga.approvals else root.created_at_ms
        return WaitingFor(what=describe_awaited_approvers(saga), who="an approver", since_ms=asked_ms)
    if folded.word in _ENDS:
        (what, who), found = (
            _ENDS[folded.word],
            raised.get(Blocker(folded.word), RaisedBlocker(at_ms=root.created_at_ms)),
        )
        ends_ms = found.window_ends_ms
        return WaitingFor(what=_describe_blocker(what, found), who=who, since_ms=found.at_ms, window_ends_ms=ends_ms)
    if definition is not None and definition.version != root.definition_version:
        return _wait_for_version(saga)
    if outage := waiting_for_system(saga, definition):
        return outage
    if row := next((row for row in saga.members if row.is_pending), None):
        what = phrase("{system} to finish {step}", system=row.target_system, step=StepName(row.command_type))
        since_ms = row.last_attempt_at_ms or updated_ms(saga)
        return WaitingFor(what=what, who=NOBODY, since_ms=since_ms, next_try_ms=row.next_check_at_ms)
    return WaitingFor(what="the worker", who=NOBODY, since_ms=updated_ms(saga))


def _wait_for_version(saga: SagaState) -> WaitingFor:
    """Remit ships the earlier versions of its own sagas, but only its author can keep those of another intent."""
    root = saga.root
    what = f"a worker whose release has {root.command_type} v{root.definition_version}"
    if "definition" not in parse_params(root.params or "{}").get("plan", {}):
        return WaitingFor(what=what, who=NOBODY, since_ms=updated_ms(saga))
    advice = f"The intent has changed since this command was proposed. {KEEP_OLDER_VERSION}"
    return WaitingFor(what=what, who="an operator", since_ms=updated_ms(saga), advice=advice)


def _removal_wait(saga: SagaState) -> WaitingFor | None:
    """Return the wait of an ended saga, which can only be for the removal of a duplicate."""
    if not saga.is_removing_duplicate:
        return None
    what, who = _ENDS[Blocker.HELD] if Blocker.HELD in saga.root.blocked_by else ("the removal of a duplicate", NOBODY)
    return WaitingFor(what=what, who=who, since_ms=min(row.created_at_ms for row in saga.removals))


def updated_ms(saga: SagaState) -> int:
    """Return when the saga last changed."""
    rows = (saga.root, *saga.members)
    times = [
        time
        for row in rows
        for time in (row.created_at_ms, row.started_at_ms, row.last_attempt_at_ms, row.completed_at_ms)
        if time is not None
    ]
    return max(times)
