"""Runs check gates, requests approvals and handles refused fences.

A gate is a part of a saga that changes nothing outside the journal, so it can simply run again after a crash. A check
gate validates or previews the proposal. An approval gate asks for a signature on the request or on the frozen
parameters that it is built from. Passing a gate does not yet permit a write: the fence in `attempts` checks the
approval again for every attempt.
"""

import hashlib
import json
import logging
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core.attempt_evidence import landed_receipt
from execution.core.calls.attachments import AGENT_REASON, SEALED, full_params, split_off_erasable_subject
from execution.core.calls.preview_limit import TOO_LARGE
from execution.core.calls.requests import FORMER_PLACE, REQUEST_FIELDS
from execution.core.command import Approval, StepContext, plan_hash, receipt_json
from execution.core.decisions import decide
from execution.core.decisions.apply import apply_decision, gate_of, record_message, record_receipt, void_approvals
from execution.core.decisions.decide import StepDecision
from execution.core.decisions.outage import LOGIN_REFUSALS, is_unavailable
from execution.core.decisions.schedules import signed_renewal_ms
from execution.core.definition import AGENT_ADVICE, REMEDY, ApprovalGate, CheckFinding, CheckGate
from execution.core.events import FactType, canonical
from execution.core.follow_up import ADDED_STEPS
from execution.core.next_action import Next, open_review
from execution.core.outcomes import Absent, CannotTell, FailureClass, Receipt, Refused
from execution.core.root_kinds import Kind
from execution.core.states import ApprovalState, Blocker, CommandKind, Phase, ReviewKind, State
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.engine.approval.former_places import former_place_warning
from execution.engine.approval.proposed_state import ask_person
from execution.engine.approval.revisions import read_revision
from execution.engine.approval.rule_approval import request_approval
from execution.engine.approval.two_approvers import size_fields
from execution.engine.approval.write_limits import OutsideAccess, preview_limit_finding
from execution.engine.conflict_diff import TEXT_BYTES_MAX, store_comparison
from execution.engine.leased_saga import LeasedSaga
from execution.engine.long_previews import run_preview
from execution.engine.stale_reads.previews import check_with_reads
from execution.policy.approvers import approval_problem, approvers_needed, is_withdrawn, withdrawal_queries
from execution.policy.draft_rules import saves_draft
from execution.policy.schedules import signed_terms
from execution.policy.size_limits import REASON_FIELD
from execution.policy.write_limits import OUTSIDE_ACCESS
from execution.store.batches.read_ahead import prefetching
from execution.store.commands import artifacts
from execution.store.errors import FenceRefusalReason, FenceRefused
from execution.text.phrases import agent_advice_of, remedy_of

_LOG: Final = logging.getLogger("remit.approvers")
FINDINGS_MAX: Final = 50
"""A gate reports at most this many findings to a person."""


async def check_gate(drive: LeasedSaga, command_id: str) -> Next:
    """Run a check gate. It passes, reports findings, or is retried if its read failed."""
    async with drive.throttle_permit(command_id, urgent=False):
        return await _run_check_gate(drive, command_id)


async def _run_check_gate(leased: LeasedSaga, command_id: str) -> Next:
    row = leased.saga.member(command_id)
    gate = leased.definition.part(row.command_type)
    assert isinstance(gate, CheckGate)
    result = await run_preview(leased, command_id, check_with_reads(leased, gate, leased.context(command_id)))
    _report_read_to_throttle(leased, command_id, result)

    if isinstance(result, CannotTell) and result.code == TOO_LARGE and not _may_preview_again(leased, command_id, gate):
        result = (CheckFinding(code=TOO_LARGE, where=row.object_id, message=result.message, is_final=True),)
    if isinstance(result, Receipt):
        # The fence checks these limits too. Failing now spares a person from approving a write that cannot run.
        limit_finding = await preview_limit_finding(leased.env, leased.saga.root, result)
        if limit_finding:
            result = (limit_finding,)

    comparison: Mapping[str, Any] = {}
    if gate.compare is not None and isinstance(result, tuple):
        needs_comparison = any(finding.code in gate.compares for finding in result)
        if needs_comparison:
            comparison = await store_comparison(leased, command_id, gate.compare)

    def journal_result(draft: UnitOfWork) -> None:
        if isinstance(result, CannotTell):
            record_message(draft, command_id, result)
            _retry_unread_gate(leased, draft, command_id, gate, result)
            return
        draft.set(command_id, error_class=None, error_code=None)
        if isinstance(result, Receipt):
            record_receipt(draft, command_id, result, verified=False)
            draft.move(command_id, Trigger.SUCCEEDED, {"receipt": receipt_json(result)})
        elif result:
            _fail_or_review(leased, draft, command_id, gate, result, comparison)
        else:
            draft.move(command_id, Trigger.SUCCEEDED)

    return await leased.commit(journal_result)


def _fail_or_review(
    leased: LeasedSaga,
    draft: UnitOfWork,
    command_id: str,
    gate: CheckGate[Any],
    findings: tuple[CheckFinding, ...],
    comparison: Mapping[str, Any],
) -> None:
    """Fail the gate if one of its findings is final. Otherwise let a person decide."""
    final = next((finding for finding in findings if finding.is_final or finding.code in gate.ends), None)
    if final is None or not draft.root.role.can_be_proposed_again:
        _open_findings_review(leased, draft, command_id, findings, comparison)
        return
    _note_findings(draft, command_id, findings)
    record_message(draft, command_id, CannotTell(code=final.code, message=final.message))
    decision = StepDecision(moves=(Trigger.REFUSED,), failure=FailureClass.BUSINESS, code=final.code, unwind=True)
    apply_decision(draft, command_id, decision, leased.decision_context(draft.saga))


def _may_preview_again(leased: LeasedSaga, command_id: str, gate: CheckGate[Any]) -> bool:
    """Whether to retry a preview that ran out of time. That is worthwhile only if it has finished in time before."""
    was_previewed = leased.saga.root.role.is_in_plan or bool(leased.saga.approvals)
    return was_previewed and gate.retry.allows(leased.saga.member(command_id).attempt_count + 1)


def _report_read_to_throttle(leased: LeasedSaga, command_id: str, result: object) -> None:
    """Tell the circuit breaker whether the system responded. Other errors concern this command only."""
    if not isinstance(result, CannotTell):
        leased.report_to_throttle(command_id, Absent())
    elif is_unavailable(result.code):
        leased.report_to_throttle(command_id, result)
    if isinstance(result, CannotTell) and result.code in LOGIN_REFUSALS:
        # Most checks have no throttle, but the retry may need a renewed secret.
        root = leased.saga.root
        leased.env.pace.on_result(f"{root.object_kind}/{root.site}", result.code, False)


def _retry_in_outage(leased: LeasedSaga, draft: UnitOfWork, command_id: str, failure: CannotTell) -> bool:
    """Schedule the gate's read again without counting a try. Return False if the failure is not waited out."""
    row = draft.row(command_id)
    due_ms = leased.outage_retry_time(draft, command_id, failure)
    if due_ms is None:
        return False
    if row.state in (State.RUNNING, State.DISPATCHING):
        draft.move(command_id, Trigger.NOT_APPLIED, {"code": failure.code})
        draft.note(command_id, FactType.RETRY_SCHEDULED, {"at": due_ms, "attempts": row.attempt_count})
    draft.set(command_id, next_retry_at_ms=due_ms, claim_count=row.attempt_count)
    draft.set(command_id, error_class=FailureClass.TRANSIENT, error_code=failure.code)
    return True


def _note_findings(draft: UnitOfWork, command_id: str, findings: tuple[CheckFinding, ...]) -> list[dict[str, str]]:
    """Journal the findings, up to the limit, and return them as they were journaled."""
    listed = []
    for finding in findings[:FINDINGS_MAX]:
        stored = {"code": finding.code, "where": finding.where, "detail": str(finding.detail)}
        if advice := agent_advice_of(finding.detail):
            stored[AGENT_ADVICE] = advice
        if remedy := remedy_of(finding.detail):
            stored[REMEDY] = remedy
        listed.append(stored)
    draft.note(command_id, FactType.FINDINGS, {"findings": listed})
    return listed


def _open_findings_review(
    leased: LeasedSaga,
    draft: UnitOfWork,
    command_id: str,
    findings: tuple[CheckFinding, ...],
    comparison: Mapping[str, Any],
) -> None:
    listed = _note_findings(draft, command_id, findings)
    draft.move(command_id, Trigger.REFUSED, {"code": "findings"})
    draft.move(command_id, Trigger.PERSON_NEEDED)
    draft.set(command_id, error_class=FailureClass.BUSINESS, error_code=findings[0].code)
    facts = {"findings": listed, **comparison}
    open_review(draft, command_id, ReviewKind.VALIDATION_FINDINGS, facts, leased.decision_context(draft.saga))


def _retry_unread_gate(
    leased: LeasedSaga, draft: UnitOfWork, command_id: str, gate: CheckGate[Any], failure: CannotTell
) -> None:
    """Retry a gate whose read failed, and open a review when the retries run out."""
    draft.set(command_id, last_attempt_at_ms=draft.now_ms)  # later calls compare it to decide whether they must wait
    if _retry_in_outage(leased, draft, command_id, failure):
        return
    row = draft.row(command_id)
    tries = row.attempt_count + 1
    if gate.retry.allows(tries):
        delay_s = gate.retry.delay_s(tries, leased.jitter(), failure.retry_after_s)
        draft.move(command_id, Trigger.NOT_APPLIED, {"code": failure.code}, attempt_count=tries)
        due_ms = draft.now_ms + int(delay_s * 1000) + 1
        draft.set(command_id, next_retry_at_ms=due_ms, error_class=FailureClass.TRANSIENT, error_code=failure.code)
        draft.note(command_id, FactType.RETRY_SCHEDULED, {"at": due_ms, "attempts": tries})
        return
    draft.move(command_id, Trigger.REFUSED, {"code": failure.code}, attempt_count=tries)
    draft.move(command_id, Trigger.PERSON_NEEDED)
    draft.set(command_id, error_class=FailureClass.TRANSIENT, error_code=failure.code)
    facts = {"code": failure.code}
    open_review(draft, command_id, ReviewKind.VALIDATION_FINDINGS, facts, leased.decision_context(draft.saga))


async def ask_approval(drive: LeasedSaga, command_id: str) -> Next:
    """Request approval for the guarded step's exact request, its target and the currently stored content."""
    async with drive.throttle_permit(command_id, urgent=False):
        return await _create_approval_request(drive, command_id)


async def _create_approval_request(leased: LeasedSaga, command_id: str) -> Next:
    """Build the subject, which is what an approver sees and signs, and pass it to a plan, a rule or a person."""
    gate = gate_of(leased.definition, leased.saga.member(command_id).command_type)
    assert gate is not None
    guarded_step = leased.saga.find_part(gate.guards)
    assert guarded_step is not None

    context = leased.context(guarded_step.command_id)
    revision = await leased.with_heartbeat(read_revision(leased.env.performer, leased.saga, gate, context))
    if isinstance(revision, CannotTell):
        return await retry_approval_request(leased, command_id, revision)
    await _store_attached_texts(leased, revision)
    context = replace(context, revision=revision)

    digest = await _digest_to_approve(leased, gate, context)
    if isinstance(digest, CannotTell):
        return await retry_approval_request(leased, command_id, digest)

    subject = await run_preview(leased, command_id, leased.env.performer.subject(gate, context))
    if isinstance(subject, CannotTell):
        return await retry_approval_request(leased, command_id, subject)
    _report_read_to_throttle(leased, command_id, subject)
    await _store_attached_texts(leased, subject)
    if ADDED_STEPS in leased.plan:
        intent = leased.env.catalog.intents[leased.definition.intent]
        previewing = leased.env.hooks.follow_ups.preview(leased.env, leased.saga.root, intent, context, subject)
        steps = await leased.with_heartbeat(previewing)
        if isinstance(steps, CannotTell):
            return await retry_approval_request(leased, command_id, steps)
        subject[ADDED_STEPS] = steps
    if revision:
        subject["revision"] = revision
    params = full_params(leased.saga)
    subject |= {name: params[name] for name in (AGENT_REASON, *REQUEST_FIELDS) if params.get(name)}
    former_place = await former_place_warning(leased)
    if former_place:
        subject[FORMER_PLACE] = former_place
    about_size = await size_fields(leased, subject)
    needs_two = REASON_FIELD in about_size
    if SEALED in leased.plan:
        # Signed text cannot be changed, so data that may have to be erased is stored apart and signed by its hash.
        subject, sealed = split_off_erasable_subject(leased.saga, subject, gate.planned(leased.plan))
        await leased.commit(lambda draft: draft.attach_sealed(command_id, sealed), fold=False)
    subject |= about_size

    request = _new_request(leased, command_id, subject, digest)
    if former_place:  # neither a plan's page nor a rule's signer has been shown this
        return await ask_person(leased, replace(request, reason=former_place), _record_request)
    return await _submit_request(leased, gate, request, needs_two=needs_two)


async def _submit_request(leased: LeasedSaga, gate: ApprovalGate[Any], request: Approval, *, needs_two: bool) -> Next:
    command_id = request.command_id
    source = leased.env.hooks.approval_source(leased.saga.root)
    if source is not None:
        decided = await source.approve(leased, request, _record_request)
        return await retry_approval_request(leased, command_id, decided) if isinstance(decided, CannotTell) else decided
    if leased.saga.kind is Kind.PLAN and not needs_two:
        return await leased.env.hooks.composite.request_approval(leased, request, _record_request)
    may_have_rule = (gate.covers and leased.saga.kind is not Kind.STEP_RUN) or saves_draft(leased.saga.root)
    if may_have_rule and not needs_two:
        return await request_approval(leased, request, _record_request)
    return await ask_person(leased, request, _record_request)


async def _store_attached_texts(leased: LeasedSaga, subject: dict[str, Any]) -> None:
    """Move attached texts to the content store, where they can be erased. The subject names them by hash only."""
    put = partial(artifacts.put, media_type="text/html", now_ms=leased.env.clock.now_ms(), bytes_max=TEXT_BYTES_MAX)
    for attached in subject.pop("attached", ()):
        await leased.env.store.transact(partial(put, content=attached.encode()), locks=())


def _new_request(leased: LeasedSaga, command_id: str, subject: Mapping[str, Any], digest: str) -> Approval:
    """Build a pending approval. Its text names the command, digest and policy, so a signature fits nothing else."""
    root = leased.saga.root
    now_ms = leased.env.clock.now_ms()
    needed_for_size = 2 if REASON_FIELD in subject else 1
    needed_for_command = approvers_needed(leased.saga)
    needed_for_risk = leased.env.catalog.risk_minimum(root).approvers_min
    text = canonical(
        {
            **subject,
            **signed_terms(root),
            "command_id": root.command_id,
            "request_digest": digest,
            "approvals": max(needed_for_command, needed_for_risk, needed_for_size),
            "plan_hash": plan_hash(root),
            "policy_hash": leased.env.catalog.policy_hash(root),
        }
    )
    last_request_ms = max((earlier.requested_at_ms for earlier in leased.saga.approvals), default=0)
    return Approval(
        approval_id=leased.env.ids.new("apr"),
        root_id=root.command_id,
        command_id=command_id,
        content_hash=hashlib.sha256(text.encode()).hexdigest(),
        request_digest=digest,
        subject=text,
        state=ApprovalState.PENDING,
        requested_at_ms=max(now_ms, last_request_ms + 1),  # the newest, also after a clock was set back
        expires_at_ms=_approval_expiry_ms(leased, now_ms),
    )


def _record_request(draft: UnitOfWork, request: Approval) -> None:
    """Journal the approval request, and block the saga unless a plan or a rule has already approved it."""
    draft.put_approval(request)
    deadline_ms = draft.root.deadline_at_ms
    if deadline_ms is not None and deadline_ms < signed_renewal_ms(request):
        draft.set(request.root_id, deadline_at_ms=signed_renewal_ms(request))
    if draft.row(request.command_id).kind is CommandKind.GATE:
        draft.set(request.command_id, error_class=None, error_code=None)
    body: dict[str, Any] = {
        "approval_id": request.approval_id,
        "content_hash": request.content_hash,
        "digest": request.request_digest,
        "expires_at": request.expires_at_ms,
    }
    if request.reason:
        body["reason"] = request.reason
    draft.note(request.command_id, FactType.APPROVAL_REQUESTED, body)
    if request.state is ApprovalState.PENDING:
        draft.block(Blocker.AWAITING_APPROVAL)


async def _digest_to_approve(leased: LeasedSaga, gate: ApprovalGate[Any], context: StepContext) -> str | CannotTell:
    """Return the hash that the fence will compare: of the frozen parameters, or of the request, built but not sent."""
    if gate.covers:  # the approval covers steps whose requests cannot be built yet
        return plan_hash(leased.saga.root)
    performer = leased.env.performer
    forward = leased.action(context.command_id).forward
    prepared = await leased.with_heartbeat(performer.prepare(forward, context))
    if isinstance(prepared, Refused):
        return CannotTell(code=prepared.code, retry_after_s=prepared.retry_after_s)
    digest = prepared.request_digest
    await performer.close(prepared)
    return digest


def _approval_expiry_ms(leased: LeasedSaga, now_ms: int) -> int:
    """Return when the approval expires. It covers a scheduled publication, and freeze windows do not count."""
    definition = leased.definition
    root = leased.saga.root
    windows = leased.env.settings.windows.before_pivot(definition, root.site)
    ttl_end_ms = windows.add_unfrozen_time(now_ms, definition.approval_ttl_s)
    if root.not_before_ms is None:
        return ttl_end_ms
    latest_start_ms = windows.add_unfrozen_time(root.not_before_ms, definition.max_lateness_s)
    return max(ttl_end_ms, latest_start_ms + 1)


async def retry_approval_request(drive: LeasedSaga, command_id: str, why: CannotTell) -> Next:
    """Retry reading the approval's subject, and open a review when the retries run out."""
    _report_read_to_throttle(drive, command_id, why)

    def journal_result(draft: UnitOfWork) -> None:
        if _retry_in_outage(drive, draft, command_id, why):
            return
        row = draft.row(command_id)
        tries = row.attempt_count + 1
        retry_policy = drive.env.settings.looks
        delay_s = retry_policy.delay_s(tries, drive.jitter(), why.retry_after_s)
        due_ms = draft.now_ms + int(delay_s * 1000) + 1
        if row.state in (State.RUNNING, State.DISPATCHING):
            draft.move(command_id, Trigger.NOT_APPLIED, {"code": why.code})
        draft.set(command_id, attempt_count=tries, next_retry_at_ms=due_ms, error_code=why.code)
        if not retry_policy.allows(tries):
            facts = {"code": why.code}
            draft.end_outage(command_id)
            open_review(draft, command_id, ReviewKind.STUCK, facts, drive.decision_context(draft.saga))

    return await drive.commit(journal_result)


async def check_approval_not_withdrawn(drive: LeasedSaga, command_id: str) -> None:
    """Raise FenceRefused if the approval's row says approved but the journal shows that it was withdrawn."""
    row = drive.saga.member(command_id)
    approval = next((each for each in reversed(drive.saga.approvals) if each.state is ApprovalState.APPROVED), None)
    if approval is None or row.compensates is not None or gate_of(drive.definition, row.command_type) is None:
        return
    if approval_problem(approval, drive.saga, drive.env.approvers) is not None:
        return  # the signatures are judged by `check_approval`, which runs later
    # A signature still verifies after a withdrawal, so only the chain of events can show one.
    check = prefetching(partial(is_withdrawn, approval=approval), partial(withdrawal_queries, approval=approval))
    if await drive.env.store.read_for_fence(check):
        _LOG.warning("the approval %s of %s is not valid: taken_back", approval.approval_id, approval.root_id)
        raise FenceRefused(FenceRefusalReason.APPROVAL_INVALID, ("taken_back",))


async def handle_fence_refusal(drive: LeasedSaga, command_id: str, refused: FenceRefused) -> Next:
    """Handle a refused fence. Nothing was sent; what follows depends on the reason and the saga's phase."""

    def journal_result(draft: UnitOfWork) -> None:
        body = {"reason": refused.reason, "scopes": list(refused.scopes)}
        draft.end_outage(command_id)
        match refused.reason:
            case (
                FenceRefusalReason.APPROVAL_MISSING
                | FenceRefusalReason.APPROVAL_INVALID
                | FenceRefusalReason.APPROVAL_DIFFERS
            ) if _has_landed(draft, command_id):
                _give_up_unapproved_repair(drive, draft, command_id, body)
            case FenceRefusalReason.HELD:
                _block_saga(drive, draft, command_id, Blocker.HELD, body)
            case FenceRefusalReason.GRANT_LAPSED | FenceRefusalReason.POLICY_CHANGED:
                _block_saga(drive, draft, command_id, Blocker.AWAITING_AUTHORIZATION, body)
            case FenceRefusalReason.REVOKED:
                _handle_revocation(drive, draft, command_id, body)
            case FenceRefusalReason.OUT_OF_SCOPE if isinstance(refused, OutsideAccess):
                _fail_out_of_scope(drive, draft, command_id, body, OUTSIDE_ACCESS, refused.problem)
            case FenceRefusalReason.OUT_OF_SCOPE:
                _fail_out_of_scope(drive, draft, command_id, body)
            case FenceRefusalReason.NOT_ITS_TURN:
                _wait_for_spacing(draft, command_id, refused.until_ms, body)
            case FenceRefusalReason.FREEZE_WINDOW | FenceRefusalReason.TOO_LATE:
                draft.move(command_id, Trigger.FENCE_REFUSED, body)
                _uncount_claim(draft, command_id)
            case (
                FenceRefusalReason.APPROVAL_MISSING
                | FenceRefusalReason.APPROVAL_INVALID
                | FenceRefusalReason.APPROVAL_DIFFERS
            ):
                _handle_invalid_approval(drive, draft, command_id, refused.reason, body)

    return await drive.commit(journal_result)


def _uncount_claim(draft: UnitOfWork, command_id: str) -> None:
    """Take back the claim of a refused step. A claim without an attempt would otherwise count as a crash."""
    draft.set(command_id, claim_count=draft.row(command_id).claim_count - 1)


def _has_landed(draft: UnitOfWork, command_id: str) -> bool:
    return landed_receipt(draft.saga, draft.row(command_id)) is not None


def _give_up_unapproved_repair(leased: LeasedSaga, draft: UnitOfWork, command_id: str, body: dict[str, Any]) -> None:
    """Use up the attempts of a repair that the approval does not cover. The next lookup reports the drift."""
    draft.move(command_id, Trigger.FENCE_REFUSED, body)
    _reconcile_without_resending(leased, draft, command_id)


def _reconcile_without_resending(leased: LeasedSaga, draft: UnitOfWork, command_id: str) -> None:
    """Use up the step's attempts. Reconciliation would otherwise send it back to the same refusal, without end."""
    tries = leased.action(command_id).retry.attempts_max + len(draft.saga.attempts_of(command_id))
    draft.move(command_id, Trigger.DOUBT_REMAINS, next_check_at_ms=draft.now_ms, attempt_count=tries)


def _block_saga(leased: LeasedSaga, draft: UnitOfWork, command_id: str, blocker: Blocker, body: dict[str, Any]) -> None:
    """Block the saga. The first poll comes soon, because a saga that is busy with another step misses wake-ups."""
    draft.move(command_id, Trigger.FENCE_REFUSED, body)
    # A blocker is a flag on the root and not a state, so it cannot overwrite a step's unknown outcome.
    draft.block(blocker, body)
    due_ms = draft.now_ms + int(leased.env.settings.lease_s * 1000)
    draft.set(command_id, next_retry_at_ms=due_ms)
    _uncount_claim(draft, command_id)


def _wait_for_spacing(draft: UnitOfWork, command_id: str, until_ms: int | None, body: dict[str, Any]) -> None:
    """Wait for the site's minimum interval between scheduled publications."""
    draft.move(command_id, Trigger.FENCE_REFUSED, body)
    draft.block(Blocker.SCHEDULED, {"until_ms": until_ms})
    draft.set(command_id, next_retry_at_ms=until_ms)
    _uncount_claim(draft, command_id)


def _fail_out_of_scope(
    leased: LeasedSaga,
    draft: UnitOfWork,
    command_id: str,
    body: dict[str, Any],
    code: str = "out_of_scope",
    message: str = "",
) -> None:
    """Fail a step whose target is outside the grant. Waiting cannot fix that."""
    draft.note(command_id, FactType.ATTEMPT_UNSENT, {"code": code, **body})
    refused = Refused(failure=FailureClass.BUSINESS, code=code, message=message)
    record_message(draft, command_id, refused, of_write=True)
    decision = decide.before_fence(leased.step_state(draft.saga, command_id), refused, leased.jitter())
    apply_decision(draft, command_id, decision, leased.decision_context(draft.saga))


def _handle_revocation(leased: LeasedSaga, draft: UnitOfWork, command_id: str, body: dict[str, Any]) -> None:
    """Stop a step whose authority was revoked. Before the pivot the saga is undone, and after it a person decides."""
    draft.move(command_id, Trigger.FENCE_REFUSED, body)
    if draft.root.phase is Phase.PRE_PIVOT:
        # With an ending set, `advance` starts no further step and compensates the completed ones.
        draft.set(draft.root.command_id, ending="revoked", error_code=ErrorCode.REVOKED)
        return
    if draft.saga.open_attempts(command_id):
        # An attempt from before the revocation may have landed, so the step cannot be reported as failed yet.
        _reconcile_without_resending(leased, draft, command_id)
        return
    draft.move(command_id, Trigger.GIVEN_UP, {"code": ErrorCode.REVOKED})
    draft.move(command_id, Trigger.PERSON_NEEDED)
    draft.set(command_id, error_class=FailureClass.BUSINESS, error_code=ErrorCode.REVOKED)
    open_review(draft, command_id, ReviewKind.REVOKED_AFTER_PIVOT, body, leased.decision_context(draft.saga))


def _handle_invalid_approval(
    leased: LeasedSaga, draft: UnitOfWork, command_id: str, reason: FenceRefusalReason, body: dict[str, Any]
) -> None:
    """Void a missing, expired or invalid approval and request a new one. Different bytes are a conflict.

    A request that is pending again because one approver withdrew stays open.
    """
    approval = draft.saga.approval_pending_or_given()
    if approval is not None and approval.state is ApprovalState.APPROVED:
        void_approvals(draft, reason.value, scopes=body["scopes"])
    # A step with an open attempt may have taken effect, so it is queued again instead of ending in a conflict.
    if reason is not FenceRefusalReason.APPROVAL_DIFFERS or draft.saga.open_attempts(command_id):
        draft.move(command_id, Trigger.FENCE_REFUSED, body)
        _uncount_claim(draft, command_id)
        return
    decision = StepDecision(
        moves=(Trigger.VERSION_DIFFERS, Trigger.PERSON_NEEDED),
        failure=FailureClass.CONFLICT,
        code="approval_differs",
        review=ReviewKind.CONFLICT,
    )
    apply_decision(draft, command_id, decision, leased.decision_context(draft.saga))


def approval_subject(approval: Approval) -> dict[str, Any]:
    """Return what the approver is shown."""
    subject: dict[str, Any] = json.loads(approval.subject)
    return subject
