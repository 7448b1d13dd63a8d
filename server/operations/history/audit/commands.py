"""The proposals, approvals and writes of an export."""

import asyncio
import json
from collections.abc import AsyncIterator, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final, NamedTuple

from execution.core.calls.attachments import AGENT_REASON, full_params
from execution.core.calls.batches import runs_in_batches
from execution.core.calls.requests import request_id_of
from execution.core.command import SagaState
from execution.core.events import EventType, FactType, JournalEvent
from execution.core.plans.groups import PARTLY_DONE, calls_to_run, link_of, progress_of
from execution.core.principals import PERSON
from execution.core.root_kinds import Kind
from execution.core.run_time import split_run_time
from execution.core.states import ApprovalState
from execution.policy.emergency import emergency_note
from execution.policy.write_limits import TABLES_PARAMETER
from execution.proposal import CommandView
from execution.store.commands import journal, registry
from execution.store.commands.registry import PageCursor
from execution.store.connection import Connection
from execution.store.objects import name_index
from execution.store.objects.name_index import RootRow
from execution.store.objects.search import with_plain_i
from execution.text.timestamps import format_timestamp
from execution.views.ending import state_remark
from execution.views.history.caveats import caveat_of
from execution.views.history.changed_objects import (
    ChangedObject,
    changed_objects,
    indexed_names,
    names_of,
    names_to_look_up,
    normalize,
)
from execution.views.history.stored_values import written_rows
from execution.views.results.batches import describe_count
from server.jobs.journal.archive import load_saga_events
from server.operations.history.audit.entry import Entry, Match, system_name
from server.operations.history.audit.query import AuditQuery
from server.operations.history.audit.values import value_entries
from server.operations.history.change_search import person_behind
from server.operations.history.lookup import find_status
from server.permissions.viewer import Viewer
from server.runtime.installation import Installation

_PAGE_COMMANDS: Final = 500
_LOADED_AT_ONCE: Final = 20
_INDEXED_MAX: Final = 1_000_000
_DECISION_EVENTS: Final[dict[EventType, str]] = {
    FactType.APPROVAL_SIGNED: "approved",
    FactType.APPROVED: "approved",
    FactType.REJECTED: "rejected",
    FactType.APPROVAL_WITHDRAWN: "approval withdrawn",
    FactType.APPROVAL_VOIDED: "approval withdrawn",
}
_UNLISTED: Final = "It has no list of objects, but its request names the table, kind or file."
_COUNTED: Final = "It counted some objects of this kind without listing them."
_RESTORED: Final = (
    "It was unfinished in a restored backup. If it ran before the restore, this time is too late, and its approval "
    "may be missing."
)
_ABOUT_PROPOSER: Final = frozenset({TABLES_PARAMETER, "authority", "chain", "person"})
"""The parameters that say who asked and what they may change, and not what they asked for."""


class _Loaded(NamedTuple):
    row: RootRow
    saga: SagaState
    decision_events: list[JournalEvent]


@dataclass(frozen=True, slots=True)
class _Relevance:
    """How a command concerns the object that was asked for, and which of its objects do."""

    match: Match
    objects: Sequence[ChangedObject] = ()
    remark: str = ""


@dataclass
class CommandEntries:
    """Collects the entries. `unsearched` counts the commands that wrote something which can no longer be named."""

    at: Installation
    query: AuditQuery
    viewer: Viewer
    restores_ms: Sequence[int] = ()
    entries: list[Entry] = field(default_factory=list)
    unsearched: int = 0
    _indexed: set[str] = field(default_factory=set)

    async def collect(self) -> None:
        """Read every command of the period, because the index of names omits the proposals that never ran."""
        if self.query.name:
            find = partial(name_index.find, tenant=self.at.tenant, name=self.query.name, before=name_index.NEWEST)
            self._indexed = {each.command_id for each in await self.at.store.read(partial(find, limit=_INDEXED_MAX))}
        rows = [row async for row in roots_in_period(self.at, self.query)]
        for start in range(0, len(rows), _LOADED_AT_ONCE):
            await self._collect_from(rows[start : start + _LOADED_AT_ONCE])

    async def _collect_from(self, rows: Sequence[RootRow]) -> None:
        """A change of thread costs as much as loading a small command, so several share each one."""
        loaded = await self.at.store.read(partial(_load_with_decisions, rows))
        visible = [each for each in loaded if self.viewer.sees(each.saga.root)]
        all_objects = await asyncio.to_thread(lambda: [changed_objects(each.saga) for each in visible])
        for command, objects in zip(visible, all_objects, strict=True):
            if relevance := await self._relevance(command.saga, objects):
                self.entries += filter(self._is_wanted, await self._entries_of(command, relevance))
            elif command.row.written_at_ms is not None and not objects:
                self.unsearched += 1

    async def _load(self, command_id: str) -> SagaState:
        return await self.at.store.read(lambda conn: registry.load_saga(conn, command_id))

    async def _request_id(self, saga: SagaState) -> str:
        plan_id = saga.root.plan_id
        return request_id_of(await self._load(plan_id) if plan_id else saga) or ""

    def _is_wanted(self, entry: Entry) -> bool:
        return self.query.covers(entry.at_ms) and self.query.asks_about(entry.person, entry.agent)

    async def _relevance_of_call(self, command_id: str) -> _Relevance | None:
        saga = await self._load(command_id)
        return await self._relevance(saga, await asyncio.to_thread(changed_objects, saga))

    async def _relevance(self, saga: SagaState, objects: Sequence[ChangedObject]) -> _Relevance | None:
        if not self.query.name or self.query.name == normalize(await self._request_id(saga)):
            return _Relevance(Match.CERTAIN, objects)
        if saga.kind is Kind.PLAN:
            return await self._relevance_of_plan(saga)
        if objects:
            return await asyncio.to_thread(_relevance_of_objects, objects, self.query.name)
        if saga.root.command_id in self._indexed:
            return _Relevance(Match.CERTAIN, remark="Its details are archived.")
        return self._relevance_of_text(saga)

    async def _relevance_of_plan(self, plan: SagaState) -> _Relevance | None:
        calls = progress_of(plan).commands if plan.members else ()
        found = [each for call in calls if (each := await self._relevance_of_call(call))]
        if any(each.match is Match.CERTAIN for each in found):
            return _Relevance(Match.CERTAIN)
        if found:
            return _Relevance(Match.POSSIBLE, remark=found[0].remark)
        if len(calls) < len(calls_to_run(plan)):
            return _Relevance(Match.POSSIBLE, remark="Some calls of this plan have not run, and were not searched.")
        return None

    def _relevance_of_text(self, saga: SagaState) -> _Relevance | None:
        params = {key: value for key, value in json.loads(saga.root.params).items() if key not in _ABOUT_PROPOSER}
        text = " ".join([saga.root.object_id, json.dumps(params, ensure_ascii=False), *saga.sealed.values()])
        text = text.replace("\\n", " ").replace("\\t", " ").replace("\\", "")  # these are JSON documents
        return _Relevance(Match.POSSIBLE, remark=_UNLISTED) if self.query.is_mentioned_in(text) else None

    async def _entries_of(self, command: _Loaded, relevance: _Relevance) -> list[Entry]:
        row, saga, events = command
        root, link = saga.root, link_of(saga.root)
        view = await find_status(self.at, root.command_id)
        approval = view.approval
        if link and not approval.given:
            approval = (await find_status(self.at, link.group_id)).approval
        person, _ = await person_behind(self.at, root)
        proposed = Entry(
            at_ms=root.created_at_ms,
            event="proposed",
            match=relevance.match,
            person=person,
            agent=root.principal,
            system=system_name(root.object_kind, root.site),
            outcome=outcome_of(view),
            details=view.short_title,
            remark=relevance.remark,
            record_id=root.command_id,
            request_id=await self._request_id(saga),
        )
        entries = [] if link else [_with_agent_reason(proposed, saga)]
        entries += await _decisions(self.at, saga, events, proposed)
        if row.written_at_ms is not None:
            approvers = [f"rule {approval.rule}"] if approval.rule else _marking_emergencies(saga, approval.given)
            # A change in batches belongs to every period in which it wrote, and not only to that of its last batch.
            times_ms = (each.fenced_at_ms for each in saga.attempts if self.query.covers(each.fenced_at_ms))
            at_ms = max(times_ms, default=row.written_at_ms) if runs_in_batches(saga) else row.written_at_ms
            written = replace(proposed, at_ms=at_ms, event="changed")
            written = replace(written, approved_by=", ".join(approvers))
            if any(root.created_at_ms < at_ms <= row.written_at_ms for at_ms in self.restores_ms):
                written = replace(written, remark=f"{_RESTORED} {written.remark}".strip())
            if caveat := caveat_of(saga, view):
                written = replace(written, match=Match.POSSIBLE, remark=f"{caveat} {written.remark}".strip())
            rows = await self.at.store.read(partial(written_rows, saga=saga)) if relevance.objects else ()
            lines = value_entries(written, relevance.objects, rows)
            entries += await asyncio.to_thread(list, lines) or [written]
        return entries


async def roots_in_period(at: Installation, query: AuditQuery) -> AsyncIterator[RootRow]:
    """Yield the commands that were unfinished at some time in the period, oldest first."""
    after = PageCursor(created_at_ms=0, command_id="")
    page = partial(name_index.roots_after, tenant=at.tenant, limit=_PAGE_COMMANDS, since_ms=query.since_ms)
    while rows := await at.store.read(partial(page, after=after)):
        for row in rows:
            if row.created_at_ms >= query.until_ms:
                return
            yield row
        after = PageCursor(created_at_ms=rows[-1].created_at_ms, command_id=rows[-1].command_id)


def _with_agent_reason(proposed: Entry, saga: SagaState) -> Entry:
    if reason := full_params(saga).get(AGENT_REASON):
        return replace(proposed, remark=f"{proposed.remark} The agent's reason: {reason}".strip())
    return proposed


def _signature_note(signature: str) -> str:
    run_at_ms, _ = split_run_time(signature)
    if run_at_ms is not None:
        return f"Approved to run at {format_timestamp(run_at_ms)}."
    return emergency_note(signature)


def _marking_emergencies(saga: SagaState, approvers: Sequence[str]) -> list[str]:
    signatures = {name.removeprefix(PERSON): signature for each in saga.approvals for name, signature in each.given}
    names = (name.removeprefix(PERSON) for name in approvers)
    return [f"{name} (emergency)" if emergency_note(signatures.get(name, "")) else name for name in names]


def _relevance_of_objects(objects: Sequence[ChangedObject], name: str) -> _Relevance | None:
    if matching := [each for each in objects if with_plain_i(name) in names_of(each.change)]:
        return _Relevance(Match.CERTAIN, matching)
    if indexed_names(objects).isdisjoint(names_to_look_up(name)):
        return None
    return _Relevance(Match.POSSIBLE, remark=_COUNTED)


def outcome_of(view: CommandView) -> str:
    """Return the state, with the cause of a failure, and what the state alone would hide."""
    cause = (view.error_code or view.ending) if view.ending == "failed" or view.state == PARTLY_DONE else view.ending
    outcome = view.state if view.state == "SUCCESS" or not cause else f"{view.state}: {cause}"
    if view.progress:
        outcome += f", after {describe_count(view.progress)}"
    if remark := state_remark(view):
        outcome += f", {remark}"
    return f"{outcome} by {view.undo_ids}" if view.undo_ids else outcome


def _load_with_decisions(rows: Sequence[RootRow], conn: Connection) -> list[_Loaded]:
    sagas = [registry.load_saga(conn, row.command_id) for row in rows]
    return [_Loaded(row, saga, _decision_events(saga, conn)) for row, saga in zip(rows, sagas, strict=True)]


def _decision_events(saga: SagaState, conn: Connection) -> list[JournalEvent]:
    gates = dict.fromkeys(approval.command_id for approval in saga.approvals)
    return [event for gate in gates for event in journal.events_of_types(conn, gate, tuple(_DECISION_EVENTS))]


async def _decisions(at: Installation, saga: SagaState, events: list[JournalEvent], proposed: Entry) -> list[Entry]:
    """Use the events, because a request keeps only its last state and time."""
    if not events and saga.approvals:
        archived = await load_saga_events(at, saga.root.command_id)
        if archived.absent:
            return list(_approximate_decisions(saga, proposed))
        events = [event for event in archived.events if event.type in _DECISION_EVENTS]
    entries = []
    for event in events:
        body = json.loads(event.body)
        if "by" not in body or "plan_content_hash" in body:  # nobody's decision, or a copy of the plan's
            continue
        if "rule_ids" in body:  # a plan's start under rules decides nothing, and each call names its rule
            continue
        decision = replace(proposed, at_ms=event.at_ms, event=_DECISION_EVENTS[event.type], person=body["by"], agent="")
        if "rule_id" in body:
            decision = replace(decision, person=body["signed_by"], approved_by=body["by"])
        reason = _signature_note(body.get("signature") or "") or body.get("reason", "")
        entries.append(replace(decision, remark=f"{proposed.remark} {reason}".strip()))
    return entries


def _approximate_decisions(saga: SagaState, proposed: Entry) -> Iterator[Entry]:
    remark = f"{proposed.remark} Its archive is missing, so the time is approximate.".strip()
    for approval in saga.approvals:
        event = "rejected" if approval.state is ApprovalState.REJECTED else "approved"
        at_ms = approval.decided_at_ms or approval.requested_at_ms
        for name, signature in approval.given:
            remarks = f"{remark} {_signature_note(signature)}".strip()
            yield replace(proposed, at_ms=at_ms, event=event, person=name, agent="", remark=remarks)
