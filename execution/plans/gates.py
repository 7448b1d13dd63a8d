"""Runs a group's gates: the preview, and then one move at a time (`execution.core.plans.groups.next_move`).

A call is inserted in the transaction that lists it in the group's progress, so a crash repeats nothing. The group holds
no lease and no lock while a call runs. The call wakes it when it ends, and polling covers a lost message.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final, assert_never

from _remit.error_codes import ErrorCode
from execution.admission.call_intake import CallIntake
from execution.admission.groups import StoredCall, argument_pointer, as_own_run
from execution.admission.insertion import locks_to_admit
from execution.admission.undo import undo_proposer
from execution.catalog import Catalog
from execution.core.agent_withdrawal import outlives_withdrawal
from execution.core.calls.attachments import SALT, AttachmentKind, document_digest
from execution.core.calls.order import CHANGED_BY
from execution.core.calls.preview_limit import TOO_LARGE
from execution.core.calls.readings import Readings
from execution.core.calls.undo import NOT_UNDOABLE, NOTHING_TO_UNDO
from execution.core.command import DueSaga, SagaState, parse_params
from execution.core.decisions.apply import record_message, record_receipt, void_approvals
from execution.core.decisions.group_ending import end_group
from execution.core.decisions.outage import is_outage
from execution.core.decisions.stale_approvals import STALE
from execution.core.definition import CheckGate
from execution.core.events import FactType, canonical
from execution.core.follow_up import ADDED_STEPS
from execution.core.next_action import Next
from execution.core.outcomes import CannotTell, FailureClass, Receipt
from execution.core.plans import groups
from execution.core.plans.blocking import goes_past_refusals, staying_positions
from execution.core.plans.groups import (
    AdmitCall,
    AdmitUndo,
    End,
    GroupLink,
    GroupState,
    Move,
    Outcome,
    Pause,
    Progress,
    Reversibility,
    StopCall,
)
from execution.core.plans.readiness import NOT_READY
from execution.core.plans.references import is_usable, like_sample, value_at, with_value
from execution.core.plans.selection import PLAN_ENDS_AT, SORTING, is_work_undo
from execution.core.plans.undo_order import UNDO_FIRST, undo_order, undos_needed_first
from execution.core.states import Blocker, Phase
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.engine.approval.own_changes import find_own_change_in_plan
from execution.engine.approval.two_approvers import lacks_second_approver, with_deletion_limit
from execution.engine.gates import _may_preview_again, _retry_unread_gate, retry_approval_request
from execution.engine.leased_saga import LeasedSaga
from execution.engine.long_previews import run_preview
from execution.engine.readiness import attach_observation
from execution.engine.stale_reads.previews import read_check_of
from execution.plans.preview import DAMAGED, CallRefusal, Preview, find_change, preview_calls, salt_of
from execution.plans.snapshots import pivot_of, save_snapshot, take_snapshot
from execution.plans.waits import Holdup, find_holdup
from execution.policy.approvers import approval_problem, is_withdrawn
from execution.proposal import IntakeRefused, Proposal
from execution.store.commands import registry
from execution.store.commands.groups import load_document, referable_results
from execution.store.connection import Connection
from execution.store.errors import FenceRefused, Stale

if TYPE_CHECKING:  # most workers never undo an agent's work
    from execution.plans.work_undo.sorting import SortedUndos

_EVERYTHING_STAYS: Final = CallRefusal(0, NOTHING_TO_UNDO)


class _Overtaken(Exception):
    """The group was stopped after its move was chosen."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Situation:
    """`progress` includes the approval from the first move on. `current` is the command that was admitted last."""

    progress: Progress
    signed: Mapping[str, Any]
    current: SagaState | None

    @property
    def staying(self) -> frozenset[int]:
        return staying_positions(self.signed["steps"], self.progress.refusals)


async def run_group_gate(drive: LeasedSaga, gate_id: str) -> Next:
    """Run the preview, or make the group's next move."""
    if drive.saga.member(gate_id).command_type == groups.PREVIEW_GATE:
        return await _preview(drive, gate_id)
    progress = groups.progress_of(drive.saga)
    if progress.calls:
        return await _make_move(drive, progress)
    if groups.is_awaiting_restore_review(drive.saga):
        return await drive.commit(partial(_pause, drive.env.settings.held_poll_s))
    return await _start(drive, gate_id)


async def _preview(drive: LeasedSaga, gate_id: str) -> Next:
    found = await run_preview(drive, gate_id, _read_previews(drive))
    if isinstance(found, CallRefusal | CannotTell):
        return await _record_failed_preview(drive, gate_id, found)

    def journal_result(draft: UnitOfWork) -> None:
        body = _store_previews(draft, gate_id, found, salt_of(drive))
        if body["previews"]:
            draft.move(gate_id, Trigger.SUCCEEDED, body, error_class=None, error_code=None)
        else:
            _refuse_plan(gate_id, _EVERYTHING_STAYS, draft)

    return await drive.commit(journal_result)


async def _read_previews(leased: LeasedSaga) -> list[Preview] | SortedUndos | CallRefusal | CannotTell:
    root = leased.saga.root
    if is_work_undo(root):
        from execution.plans.work_undo.sorting import sort_undos

        return await sort_undos(leased.env, root)
    return await preview_calls(leased.env, root, groups.listed_calls(root), reads=read_check_of(leased))


async def preview_plan_again(leased: LeasedSaga, asking_id: str) -> Next | None:
    """Replace the previews of a plan that has not started. Return None if its approval can be requested now."""
    gate = leased.saga.find_part(groups.PREVIEW_GATE)
    assert gate is not None
    began_at_ms = leased.env.clock.now_ms()
    previews = await run_preview(leased, asking_id, _read_previews(leased))
    if isinstance(previews, CannotTell):
        return await retry_approval_request(leased, asking_id, previews)
    if isinstance(previews, CallRefusal):
        return await leased.commit(partial(_refuse_plan, asking_id, previews))

    def journal_result(draft: UnitOfWork) -> None:
        body = _store_previews(draft, gate.command_id, previews, salt_of(leased))
        draft.set(gate.command_id, started_at_ms=began_at_ms)
        draft.note(gate.command_id, FactType.PREVIEWED_AGAIN, body)

    await leased.commit(journal_result, fold=False)
    if not isinstance(previews, list) and not previews.previews:
        return await leased.commit(partial(_refuse_plan, asking_id, _EVERYTHING_STAYS))
    return None


def _store_previews(draft: UnitOfWork, gate_id: str, found: list[Preview] | SortedUndos, salt: str) -> dict[str, Any]:
    """Return the body of the event that names them."""
    previews = found if isinstance(found, list) else found.previews
    documents = [each.document(salt, position) for position, each in enumerate(previews, start=1)]
    first_undos = undos_needed_first([[receipt.data for receipt in each.receipts.values()] for each in previews])
    listed: Any = [
        {"preview": document_digest(text), "undo": each.undo, **({UNDO_FIRST: first} if first else {})}
        for text, each, first in zip(documents, previews, first_undos, strict=True)
    ]
    for entry, each in zip(listed, previews, strict=True):
        entry |= {ADDED_STEPS: True} if each.added_steps else {}
    data = {"previews": listed}
    if not isinstance(found, list):
        for entry, fields in zip(listed, found.step_fields, strict=True):
            entry |= fields
        documents.append(canonical({SALT: salt, **asdict(found.sorting)}))
        data[SORTING] = document_digest(documents[-1])
    for text in documents:
        draft.attach_call(gate_id, text)
    record_receipt(draft, gate_id, Receipt(resource_id="preview", data=data), verified=False)
    return data


async def _record_failed_preview(drive: LeasedSaga, gate_id: str, found: CallRefusal | CannotTell) -> Next:
    """Retry a read that failed. A call that cannot run ends the group before anything is written."""
    gate = drive.definition.part(drive.saga.member(gate_id).command_type)
    assert isinstance(gate, CheckGate)
    if found.code == TOO_LARGE and _may_preview_again(drive, gate_id, gate):
        found = CannotTell(code=found.code, message=found.message)

    def journal_result(draft: UnitOfWork) -> None:
        if isinstance(found, CannotTell):
            _retry_unread_gate(drive, draft, gate_id, gate, found)
        else:
            _refuse_plan(gate_id, found, draft)

    return await drive.commit(journal_result)


def _refuse_plan(gate_id: str, refusal: CallRefusal, draft: UnitOfWork) -> None:
    _save(draft, Progress(refused_at=refusal.position, refusal=refusal.code))
    record_message(draft, gate_id, CannotTell(code=refusal.code, message=refusal.message))
    body = {"code": refusal.code, "call": refusal.position}
    draft.move(gate_id, Trigger.REFUSED, body, error_class=FailureClass.BUSINESS, error_code=refusal.code)
    if draft.root.ending is None:
        draft.set(draft.root.command_id, ending="failed", error_code=refusal.code)


async def _start(drive: LeasedSaga, gate_id: str) -> Next:
    """Verify the approval and compare the previews with the present, before the first call."""
    approval, env = drive.saga.approval_pending_or_given(), drive.env
    assert approval is not None, "the gate runs only with an approval"
    progress = Progress(approval_id=approval.approval_id, signatures=approval.given)
    if progress.is_under_rules:  # this start grants nothing, so there is nothing to verify
        return await _make_move(drive, progress)
    why = approval_problem(approval, drive.saga, env.approvers)
    if why is None and await lacks_second_approver(drive, approval):
        why = "too_few"
    if why is None and approval.expires_at_ms <= env.clock.now_ms():
        return await drive.commit(lambda draft: void_approvals(draft, STALE))
    if why is None and await env.store.hot(partial(is_withdrawn, approval=approval)):
        why = "taken_back"
    if why is not None:
        return await drive.commit(lambda draft: void_approvals(draft, "approval_invalid", scopes=[why]))
    change = None
    if not is_work_undo(drive.saga.root):  # that puts back whatever has not changed
        change = await run_preview(drive, gate_id, find_change(env, drive.saga.root, approval.subject))
    if isinstance(change, CallRefusal) and change.differing is not None:
        own = await find_own_change_in_plan(env, drive.saga, *change.differing)
        if own is not None:
            return await drive.commit(lambda draft: void_approvals(draft, CHANGED_BY + own.command_id))
    if change is not None:
        return await _record_failed_preview(drive, gate_id, change)
    return await _make_move(drive, progress)


async def _make_move(drive: LeasedSaga, progress: Progress) -> Next:
    saga, current_id = drive.saga, progress.current
    approval = next(each for each in saga.approvals if each.approval_id == progress.approval_id)
    current = await drive.env.store.hot(partial(registry.load_saga, root_id=current_id)) if current_id else None
    signed = parse_params(approval.subject)
    if current is not None and goes_past_refusals(signed["steps"]) and (code := _certain_refusal(current)):
        progress = progress.with_refusal(len(progress.calls), code)
    now = _Situation(progress=progress, signed=signed, current=current)
    move = groups.next_move(_state_of(saga, now))
    if current is not None and _builds_on_current(move, now):
        holdup = await drive.with_heartbeat(find_holdup(drive.env, saga.root, progress, current))
        if holdup is not None:
            return await drive.commit(partial(_wait_or_give_up, progress, holdup))
    match move:
        case AdmitCall(position=position) | AdmitUndo(position=position):
            link = GroupLink(
                group_id=saga.root.command_id,
                position=position,
                rollback=isinstance(move, AdmitUndo),
                is_under_rules=progress.is_under_rules,
            )
            return await _admit(drive, now, link)
        case StopCall():
            if current is not None and not outlives_withdrawal(saga.root, current):
                await _cancel_call(drive, current)
            return await drive.commit(partial(_pause, _poll_s(drive, current)))
        case Pause():
            if current is not None and Blocker.HELD in current.root.blocked_by:  # `remit resume` wakes only the group
                drive.env.wake(DueSaga(current_id, saga.root.tenant))
            return await drive.commit(partial(_pause, _poll_s(drive, current)))
        case End():
            snapshot = await take_snapshot(drive, () if move is End.ROLLED_BACK else progress.calls[:-1])
            return await drive.commit(partial(_end, drive, now, move, snapshot))
        case _:
            assert_never(move)


def _certain_refusal(call: SagaState) -> str | None:
    """Return the code of a call that has written nothing, unless an outage or a person has stopped it."""
    if groups.outcome_of(call) is not Outcome.FAILED or call.root.ending != "failed":
        return None
    code = groups.error_code_of(call)
    return None if is_outage(code) else code


def _builds_on_current(move: Move, now: _Situation) -> bool:
    """Whether the move must wait until the newest command is ready. Nothing depends on the last undo."""
    if len(now.progress.calls) in now.progress.refusals:
        return False
    if move is End.COMPLETED:
        return now.current is not None and not now.current.root.is_undo
    return isinstance(move, AdmitCall) or (isinstance(move, AdmitUndo) and bool(now.progress.undos))


def _wait_or_give_up(progress: Progress, holdup: Holdup, draft: UnitOfWork) -> None:
    """A group that was stopped during its last wait is rolled back too."""
    root, gate_id = draft.root, groups.calls_gate(draft.saga).command_id
    is_stopped = root.ending is not None and not progress.undos
    is_final = holdup.is_final and not groups.is_awaiting_restore_review(draft.saga)
    if not (is_final or is_stopped):
        _save(draft, progress)
        _pause(holdup.poll_s, draft)
        return
    _save(draft, replace(progress, unready_at=holdup.position))
    if root.ending is None:
        finding = {"code": NOT_READY, "where": f"call {holdup.position}", "detail": ""}
        draft.note(gate_id, FactType.FINDINGS, {"findings": [finding]})
        attach_observation(draft, gate_id, holdup.seen)
        draft.set(root.command_id, ending="failed", error_code=NOT_READY)


def _state_of(saga: SagaState, now: _Situation) -> GroupState:
    """Only the newest command is read, because none is admitted until the one before it has succeeded or stays."""
    progress, newest = now.progress, Outcome.DONE if now.current is None else groups.outcome_of(now.current)
    calls, undos = [Outcome.DONE] * len(progress.calls), dict.fromkeys(progress.undos, Outcome.DONE)
    if progress.undos:
        undos[progress.newest_undo] = newest
    elif calls:
        calls[-1] = newest
    if progress.undo_refused_at:
        undos[progress.undo_refused_at] = Outcome.FAILED
    if progress.failed_at:
        calls[progress.failed_at - 1] = Outcome.FAILED
    staying = now.staying
    for position, command_id in enumerate(progress.calls, start=1):
        if position in progress.refusals or not command_id:
            calls[position - 1] = Outcome.FAILED
    reversibility = tuple(Reversibility(step["undo"]) for step in now.signed["steps"])
    if goes_past_refusals(now.signed["steps"]):  # what it has put back stays back
        reversibility = (Reversibility.FINAL,) * len(reversibility)
    if progress.is_under_rules:  # otherwise an agent could get an undo without a person, by making its plan fail
        reversibility = (Reversibility.FINAL,) * len(reversibility)
    # The next round finishes a plan that waits for a choice, and stopping would need a round for each such plan.
    refused = [position for position, code in progress.refusals.items() if code != ErrorCode.CHOICE_NEEDED]
    for_good = staying_positions(now.signed["steps"], refused)
    is_plan_split = any(each is Outcome.DONE for position, each in enumerate(calls, start=1) if position in for_good)
    is_stopped = saga.root.ending is not None or is_plan_split
    return GroupState(
        reversibility=reversibility,
        calls=tuple(calls),
        undos=undos,
        stopping=is_stopped or bool(progress.refused_at or progress.unready_at or undos),
        in_review=groups.is_awaiting_restore_review(saga),
        lost_calls=groups.may_have_lost_calls(saga),
        unready=bool(progress.unready_at),
        undo_order=undo_order(now.signed["steps"]),
        staying=staying,
    )


def _with_failure(draft: UnitOfWork, now: _Situation) -> Progress:
    """Record why the group stops, if that is the outcome of its last call."""
    progress, call = now.progress, now.current
    outcome = Outcome.DONE if call is None or progress.undos else groups.outcome_of(call)
    if call is None or outcome is Outcome.DONE or len(progress.calls) in progress.refusals:
        return progress
    if draft.root.ending is None:
        code = groups.error_code_of(call)
        draft.set(draft.root.command_id, ending="revoked" if code == ErrorCode.REVOKED else "failed", error_code=code)
    return replace(progress, failed_at=len(progress.calls)) if outcome is Outcome.FAILED else progress


def _end(drive: LeasedSaga, now: _Situation, end: End, snapshot: Readings, draft: UnitOfWork) -> None:
    save_snapshot(draft, AttachmentKind.AFTER, snapshot)
    _save(draft, _with_failure(draft, now))
    if now.progress.refusals and draft.root.ending is None:
        draft.set(draft.root.command_id, ending="failed", error_code=now.progress.refusals[max(now.progress.refusals)])
    end_group(draft, end, drive.decision_context(draft.saga))


def _save(draft: UnitOfWork, progress: Progress) -> None:
    """Store the progress. Like an attempt, it shows that the group is not what crashes workers."""
    gate = groups.calls_gate(draft.saga)
    draft.set(gate.command_id, receipt=progress.stored(), claim_count=gate.attempt_count)


def _pause(seconds: float, draft: UnitOfWork) -> None:
    draft.set(groups.calls_gate(draft.saga).command_id, next_check_at_ms=draft.now_ms + int(seconds * 1000))


def _poll_s(drive: LeasedSaga, current: SagaState | None) -> float:
    """Poll less often the longer a command has been running."""
    settings, root = drive.env.settings, (current or drive.saga).root
    age_s = (drive.env.clock.now_ms() - root.created_at_ms) / 1000
    return min(max(settings.lock_poll_s, age_s / 2), settings.held_poll_s)


async def _cancel_call(drive: LeasedSaga, call: SagaState) -> None:
    """If this fails, the call's fence still refuses it, and the next poll tries again."""
    if call.root.phase is not Phase.PRE_PIVOT or call.root.ending is not None or call.root.is_terminal:
        return
    root, draft = call.root, UnitOfWork(call, actor=drive.env.owner, now_ms=drive.env.clock.now_ms())
    draft.note(root.command_id, FactType.CANCEL_REQUESTED, {"code": "cancelled", "by": "plan"})
    draft.set(root.command_id, ending="cancelled")
    if root.lease_owner is None:
        draft.set(root.command_id, next_check_at_ms=draft.now_ms)
    with suppress(Stale):
        await drive.env.store.commit(draft.unit())
        drive.env.wake(DueSaga(root.command_id, root.tenant))


async def _admit(drive: LeasedSaga, now: _Situation, link: GroupLink) -> Next:
    env = drive.env
    if PLAN_ENDS_AT in now.signed["steps"][link.position - 1]:
        from execution.plans.work_undo.sorting import check_whole_plan

        check = check_whole_plan(env, drive.saga.root, now.signed, link.position, now.staying)
        refusal = await drive.with_heartbeat(check)
        if refusal is not None and refusal.code != DAMAGED and goes_past_refusals(now.signed["steps"]):
            # The next move stores the refusal. After a crash before that, the plan is checked again.
            return await _make_move(drive, now.progress.with_refusal(refusal.position, refusal.code))
        if refusal is not None:
            return await drive.commit(partial(_record_refusal, now, link, refusal.code))
    intake = CallIntake(env.store, env.catalog, env.clock, env.ids, env.settings)
    is_pivot = not link.rollback and link.position == pivot_of(now.signed["steps"])
    snapshot = await take_snapshot(drive, now.progress.calls if is_pivot else ())
    try:
        call, proposal = await env.store.hot(partial(_next_proposal, env.catalog, now, link))
        proposal = replace(proposal, trace_id=drive.saga.root.trace_id)
        proposer = undo_proposer(call.proposer, proposal) if link.rollback else call.proposer
        incoming = await intake.plan_call_at_turn(proposal, proposer, link)
        guard, locks = with_deletion_limit(
            drive, lambda conn, unit: intake.admit_call(conn, incoming), locks_to_admit(incoming)
        )
        following = await drive.commit(
            partial(_list_command, drive, now, link, incoming.command_id, snapshot), guard=guard, locks=locks
        )
    except FenceRefused:
        return await drive.commit(lambda draft: void_approvals(draft, "approval_invalid", scopes=["too_few"]))
    except _Overtaken:
        return await drive.commit(lambda draft: None)
    except IntakeRefused as refused:
        if refused.retryable:
            return await drive.commit(partial(_pause, _poll_s(drive, now.current)))
        return await drive.commit(partial(_record_refusal, now, link, refused.code))
    env.wake(DueSaga(incoming.command_id, drive.saga.root.tenant))
    return following


def _list_command(
    drive: LeasedSaga, now: _Situation, link: GroupLink, command_id: str, snapshot: Readings, draft: UnitOfWork
) -> None:
    gate_id, body = groups.calls_gate(draft.saga).command_id, {"call": link.position, "command_id": command_id}
    if link.rollback:
        progress = _with_failure(draft, now)
        _save(draft, progress.with_undo(link.position, command_id))
        draft.note(gate_id, FactType.COMPENSATION_PLANNED, body)
    elif draft.root.ending is not None:
        raise _Overtaken
    else:
        _save(draft, now.progress.with_call(link.position, command_id))
        draft.note(gate_id, FactType.PLANNED, body)
        save_snapshot(draft, AttachmentKind.BEFORE, snapshot)
    draft.set(gate_id, error_class=None, error_code=None)
    draft.end_outage(gate_id)
    _pause(drive.env.settings.lock_poll_s, draft)


def _record_refusal(now: _Situation, link: GroupLink, code: str, draft: UnitOfWork) -> None:
    progress = _with_failure(draft, now)
    if not link.rollback:
        progress = replace(progress, refused_at=link.position, refusal=code)
    elif code == NOTHING_TO_UNDO:
        progress = progress.with_undo(link.position, "")
    else:
        progress = replace(progress, undo_refused_at=link.position, undo_refusal=code)
    _save(draft, progress)
    finding = {"code": code, "where": f"{'undo of ' * link.rollback}call {link.position}", "detail": ""}
    draft.note(groups.calls_gate(draft.saga).command_id, FactType.FINDINGS, {"findings": [finding]})
    if draft.root.ending is None:
        draft.set(draft.root.command_id, ending="failed", error_code=code)


def _next_proposal(catalog: Catalog, now: _Situation, link: GroupLink, conn: Connection) -> tuple[StoredCall, Proposal]:
    """Return the signed call, and the proposal of that call or of its undo. Raises IntakeRefused."""
    document = load_document(conn, groups.signed_call(now.signed, link.position)["sha256"])
    if document is None:
        raise IntakeRefused(DAMAGED)
    call = StoredCall.of(document)
    if (intent := catalog.intents.get(call.proposal.intent)) is None:
        raise IntakeRefused("intent_not_configured")
    if not link.rollback:
        proposal = _with_references(conn, catalog, call, now.progress) if call.uses else call.proposal
        if call.uses and intent.is_harmless:
            proposal = as_own_run(proposal, link.group_id, link.position)
    elif intent.undo is None:
        raise IntakeRefused(NOT_UNDOABLE)
    else:
        proposal = intent.undo.proposal(conn, registry.load_saga(conn, now.progress.calls[link.position - 1]))
    # Added steps start only once the plan has ended, so a rollback has nothing of theirs to correct.
    added_steps = {} if link.rollback else call.params.get(ADDED_STEPS, {})
    return call, replace(proposal, correlation_id=link.group_id, added_steps=added_steps)


def _with_references(conn: Connection, catalog: Catalog, call: StoredCall, progress: Progress) -> Proposal:
    """Insert the referenced values and validate the call again."""
    intent, planned = catalog.intents[call.proposal.intent], call.params["arguments"]
    if intent.tool is None:
        raise IntakeRefused("intent_not_configured")
    for use in call.uses:
        results = referable_results(conn, registry.load_saga(conn, progress.calls[use.call - 1]))
        value = next(filter(is_usable, (value_at(each, use.source, decode=True) for each in results)), None)
        if value is None:
            raise IntakeRefused("reference_missing")
        pointer = argument_pointer(intent.definition.name, use)
        planned = with_value(planned, pointer, like_sample(value, value_at(planned, pointer)))
    given = {name: value for name, value in planned.items() if value != call.params["arguments"][name]}
    given = {
        **call.proposal.arguments,
        **given,
        **({intent.revised_by: call.proposal.version} if intent.revised_by else {}),
    }
    try:
        if tool := catalog.server_tool(intent):
            tool.check(given["arguments"])
        arguments = intent.tool.arguments.model_validate_json(canonical(given), by_name=True)
    except ValueError:
        raise IntakeRefused("reference_invalid") from None
    proposal = intent.tool.proposal(call.proposal.site, arguments)
    # References replace only scalars, so the signed order still fits.
    return replace(proposal, member_order=call.proposal.member_order, request=call.proposal.request)
