"""Turns results and decisions into row changes and journal events."""

from dataclasses import replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core import nested
from execution.core.attempt_evidence import REBASED, landed_receipt
from execution.core.calls.attachments import AttachmentKind
from execution.core.calls.batches import BATCH, is_batch, reported_progress, runs_in_batches
from execution.core.calls.late_pivots import has_pivot_landed_late
from execution.core.command import Approval, Attempt, Command, SagaState, parse_params, receipt_json
from execution.core.decisions.decide import StepDecision, StepState
from execution.core.decisions.duplicates import is_duplicate_object
from execution.core.decisions.outage import attempts_lost_to_outage, outage_s
from execution.core.definition import (
    AGENT_ADVICE,
    Action,
    ApprovalGate,
    CheckGate,
    OnRefused,
    SagaDefinition,
    StepDefinition,
)
from execution.core.events import FactType, canonical
from execution.core.frozen import fast_replace
from execution.core.left_unknown import is_pivot_left_unknown
from execution.core.next_action import DecisionContext, open_review
from execution.core.outcomes import (
    PENDING,
    REPLACES_VERSION,
    Absent,
    CannotTell,
    ExplainedOutcome,
    Failed,
    FailureClass,
    Foreign,
    Landed,
    LookupResult,
    Lost,
    Pending,
    Present,
    Receipt,
    Refused,
    Unsent,
    WriteOutcome,
)
from execution.core.retry import RetryPolicy
from execution.core.run_time import run_time_ms
from execution.core.states import (
    ApprovalState,
    AttemptCause,
    AttemptSettlement,
    Blocker,
    CommandKind,
    EffectClass,
    Phase,
    ResendPolicy,
    State,
)
from execution.core.stop_here import is_stopping
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.text.phrases import agent_advice_of

RULED_ABSENT: Final = ErrorCode.RULED_ABSENT
"""The code of an attempt that an operator ruled to have had no effect."""
_PROVES_ABSENCE: Final = frozenset({Trigger.NOT_APPLIED, Trigger.REFUSED, Trigger.FOUND_ABSENT, Trigger.ABANDONED})


def step_of(definition: SagaDefinition[Any], saga: SagaState, row: Command) -> StepDefinition[Any]:
    """The step that a forward or compensating row belongs to."""
    original = saga.member(row.compensates) if row.compensates is not None else row
    part = definition.part(original.command_type)
    assert isinstance(part, StepDefinition)
    return part


def gate_of[P](definition: SagaDefinition[P], name: str) -> ApprovalGate[P] | None:
    """The approval of that name, or that guards the step of that name."""
    for part in definition.parts:
        if isinstance(part, ApprovalGate) and name in (part.name, part.guards, *part.covers):
            return part
    return None


def action_of(definition: SagaDefinition[Any], saga: SagaState, row: Command) -> Action[Any]:
    """What the engine executes for that row."""
    step = step_of(definition, saga, row)
    if row.compensates is None:
        return step.action
    assert step.compensation is not None
    return step.compensation


def throttle_name(definition: SagaDefinition[Any], saga: SagaState, row: Command) -> str | None:
    """Return the throttle's name for the system that the row uses, or None if it uses none."""
    if row.kind is not CommandKind.GATE:
        action = action_of(definition, saga, row)
        if action.instance_param:
            return f"{action.system}/{parse_params(saga.root.params)['plan'][action.instance_param]}"
        return action.throttled_as(row.site)
    gate = definition.part(row.command_type)
    if isinstance(gate, ApprovalGate) and gate.covers:
        return None
    name = gate.guards if isinstance(gate, ApprovalGate) else gate.reads if isinstance(gate, CheckGate) else ""
    step = definition.part(name) if name else None
    return step.action.throttled_as(row.site) if isinstance(step, StepDefinition) else None


def is_aborting(saga: SagaState) -> bool:
    """Whether the saga was told to stop, and sends no more of its steps.

    A lost batch is normally sent again, because that settles it soonest. If that is blocked, it is waited out instead.
    """
    root = saga.root
    if root.ending is None:
        return False
    if is_stopping(root):
        return True
    if root.phase is Phase.POST_PIVOT and runs_in_batches(saga):
        step = next(row for row in saga.members if row.effect_class is EffectClass.PIVOT)
        resends = bool(saga.open_attempts(step.command_id)) and not root.blocked_by
        return not resends and landed_receipt(saga, step) is None
    return root.phase is Phase.PRE_PIVOT or is_pivot_left_unknown(saga)


def step_state(
    definition: SagaDefinition[Any],
    saga: SagaState,
    row: Command,
    *,
    looks_policy: RetryPolicy,
    but: str | None = None,
    now_ms: int = 0,
    retry_window_s: float = 0.0,
) -> StepState:
    """Return the step's state for `decide`, leaving attempt `but` out of the unproven ones."""
    step = step_of(definition, saga, row)
    action = action_of(definition, saga, row)
    compensation = row.kind is CommandKind.COMPENSATION
    unproven = sum(1 for attempt in saga.open_attempts(row.command_id) if attempt.attempt_id != but)
    after_pivot = saga.root.phase is Phase.POST_PIVOT and row.effect_class is not EffectClass.PIVOT
    waited_s = outage_s(row, now_ms)
    window_open = waited_s < retry_window_s
    repeat, made = resend_policy(action, saga, row, now_ms), saga.attempts_of(row.command_id)
    needs_review = compensation or not (saga.root.role.can_be_proposed_again or nested.failure_boundary(saga, row))
    return StepState(
        effect=row.effect_class,
        repeat=repeat,
        key_expired=repeat is not action.repeat,
        retry=action.retry,
        looks_policy=looks_policy,
        on_refused=OnRefused.REVIEW if needs_review else step.on_refused,
        on_exhausted=OnRefused.REVIEW if needs_review else step.on_exhausted,
        observable=action.observe is not None,
        compensation=compensation,
        attempts=row.attempt_count - (attempts_lost_to_outage(saga, row, action.repeat) if window_open else 0),
        unproven=unproven,
        landed=landed_receipt(saga, row),
        abandon=_is_abandoned(saga, row),
        forward_only=after_pivot,
        adopts=action.adopts,
        unverified=action.unverified,
        mends=action.mend is not None or action.complete is not None,
        completes=action.complete is not None,
        window_open=window_open,
        outage_s=waited_s,
        refusal=None if action.observe is None or action.trusts_refusals else _recorded_refusal(saga, row),
        found_absent=row.error_code == ErrorCode.ABSENT,
        sent_s=(now_ms - (row.last_attempt_at_ms or row.started_at_ms or row.created_at_ms)) / 1000,
        failed_before=any(attempt.cause in (AttemptCause.AFTER_FAILURE, AttemptCause.RECOVERY) for attempt in made),
    )


def _is_abandoned(saga: SagaState, row: Command) -> bool:
    """Whether the row is only looked up from now on, and never sent again."""
    if row.kind is not CommandKind.COMPENSATION:
        return is_aborting(saga)
    return has_pivot_landed_late(saga.root) and not row.removes


def resend_policy(action: Action[Any], saga: SagaState, row: Command, now_ms: int) -> ResendPolicy:
    """Return how the step may be resent. Its idempotency key must outlive a request that is sent now.

    The key's age counts from the first request that may have arrived. After a restore that time is unknown, so the
    earliest possible one is used.
    """
    if action.repeat is ResendPolicy.NEVER or not saga.open_attempts(row.command_id):
        return action.repeat
    sent = [each for each in saga.attempts_of(row.command_id) if each.settlement is not AttemptSettlement.UNSENT]
    first_ms = min(
        saga.root.created_at_ms if each.cause is AttemptCause.RECOVERY else each.fenced_at_ms for each in sent
    )
    return (
        action.repeat if (now_ms - first_ms) / 1000 + action.deadline_s < action.key_lifetime_s else ResendPolicy.NEVER
    )


def _recorded_refusal(saga: SagaState, row: Command) -> Refused | None:
    attempt = saga.refused_attempt(row.command_id)
    if attempt is None:
        return None
    return Refused(failure=FailureClass(row.error_class or FailureClass.UNKNOWN), code=attempt.code or "")


def record_receipt(draft: UnitOfWork, command_id: str, receipt: Receipt, *, verified: bool) -> None:
    """Copy the receipt's fields to the command row."""
    columns: dict[str, Any] = {
        "receipt": canonical(receipt_json(receipt)),
        "external_resource_id": receipt.resource_id,
        "external_version": receipt.version or None,
        "result_reference": receipt.reference or None,
    }
    if verified:
        columns["verified_at_ms"] = draft.now_ms
    draft.set(command_id, **columns)
    _attach_result(draft, command_id, receipt)
    if replaced := receipt.data.get(REPLACES_VERSION):
        for row in draft.saga.members:
            if row.effect_class is EffectClass.PIVOT and row.external_version == replaced:
                draft.set(row.command_id, external_version=receipt.version)


def _attach_result(draft: UnitOfWork, command_id: str, receipt: Receipt) -> None:
    if receipt.sealed:
        draft.attach_sealed(command_id, receipt.sealed)
    if receipt.output is not None:
        draft.attach(command_id, AttachmentKind.OUTPUT, {"output": receipt.output})
    if receipt.after is not None:
        draft.attach(command_id, AttachmentKind.AFTER, {"readings": receipt.after})
    if receipt.observed is not None:
        draft.attach(command_id, AttachmentKind.OBSERVED, dict(receipt.observed))


def record_message(draft: UnitOfWork, command_id: str, outcome: object, *, of_write: bool = False) -> None:
    """Keep the system's explanation of an outcome, if it gave one."""
    if isinstance(outcome, ExplainedOutcome) and (outcome.message or outcome.system_code):
        body = {"code": getattr(outcome, "code", ""), "system_code": outcome.system_code, "text": outcome.message}
        if outcome.for_operator:
            body["for_operator"] = outcome.for_operator
        if advice := agent_advice_of(outcome.message):
            body[AGENT_ADVICE] = advice
        draft.attach(command_id, AttachmentKind.WRITE_MESSAGE if of_write else AttachmentKind.READ_MESSAGE, body)


def _retract_receipt(draft: UnitOfWork, command_id: str, code: str | None) -> None:
    """Treat accepted work that then failed as refused. The events keep the receipt, and the row keeps its ID."""
    for attempt in draft.saga.effective_attempts(command_id):
        refused = replace(
            attempt, settlement=AttemptSettlement.REFUSED, settled_at_ms=draft.now_ms, code=code, receipt=None
        )
        draft.put_attempt(refused)
    draft.set(command_id, receipt=None, external_version=None)


def settle_attempt(draft: UnitOfWork, attempt: Attempt, answer: WriteOutcome, *, late: bool = False) -> None:
    """Record an attempt's result.

    A proven result is final and replaces one that was inferred from quiescence. A late attempt that created a second
    object stays open until the recheck has counted it.
    """
    concluded = (
        attempt.settlement is AttemptSettlement.QUIET and attempt.code != REBASED and not isinstance(answer, Lost)
    )
    if attempt.settlement is not AttemptSettlement.OPEN and not concluded:
        return
    command_id, now = attempt.command_id, draft.now_ms
    body: dict[str, Any] = {"attempt_id": attempt.attempt_id, "number": attempt.number}
    record_message(draft, command_id, answer, of_write=True)
    match answer:
        case Landed(receipt=receipt):
            _attach_result(draft, command_id, receipt)
            text = receipt_json(receipt)
            landed = (
                AttemptSettlement.OPEN
                if late and is_duplicate_object(draft.row(command_id), receipt)
                else AttemptSettlement.LANDED
            )
            settled = {"settlement": landed, "settled_at_ms": now, "receipt": canonical(text)}
            if reported_progress(answer):
                settled |= {"settlement": AttemptSettlement.LANDED, "code": BATCH}
            draft.put_attempt(fast_replace(attempt, settled))
            draft.note(
                command_id, FactType.LATE_ANSWER if late else FactType.RECEIPT_RECORDED, body | {"receipt": text}
            )
        case Unsent(code=code):
            draft.put_attempt(replace(attempt, settlement=AttemptSettlement.UNSENT, settled_at_ms=now, code=code))
            draft.note(command_id, FactType.LATE_ANSWER if late else FactType.ATTEMPT_UNSENT, body | {"code": code})
        case Refused(code=code, failure=failure):
            draft.put_attempt(replace(attempt, settlement=AttemptSettlement.REFUSED, settled_at_ms=now, code=code))
            fact = FactType.LATE_ANSWER if late else FactType.ATTEMPT_REFUSED
            draft.note(command_id, fact, body | {"code": code, "class": failure})
        case Lost(code=code):
            draft.put_attempt(replace(attempt, code=code))
            draft.note(command_id, FactType.ATTEMPT_LOST, body | {"code": code})


def lookup_event_body(sighting: LookupResult, *, source: str, asked_at_ms: int, purpose: str) -> dict[str, Any]:
    """Build the body of an OBSERVED event: the lookup, its start time and its result."""
    body: dict[str, Any] = {"source": source, "asked_at": asked_at_ms, "query": purpose}
    match sighting:
        case Present(receipt=receipt, rows=rows, complete=complete, difference=difference, seen=seen):
            body |= {"verdict": "PRESENT", "receipt": receipt_json(receipt), "rows": rows}
            body |= {} if seen else {"seen": False}
            body |= {} if complete and not difference else {"complete": complete, "difference": list(difference)}
        case Pending(receipt=found):
            body |= {"verdict": "PENDING"} | ({"receipt": receipt_json(found)} if found else {})
        case Failed(code=code):
            body |= {"verdict": "FAILED", "code": code}
        case Absent(receipt=found):
            body |= {"verdict": "ABSENT"} | ({"receipt": receipt_json(found)} if found else {})
        case Foreign(code=code, receipt=found, difference=difference):
            body |= {"verdict": "FOREIGN", "code": code, "difference": list(difference)}
            body |= {"receipt": receipt_json(found)} if found else {}
        case CannotTell(code=code):
            body |= {"verdict": "CANNOT_TELL", "code": code}
    return body


def apply_decision(draft: UnitOfWork, command_id: str, decision: StepDecision, at: DecisionContext) -> None:
    """Apply a decision: transitions, timers, errors, saga phase, reviews and findings."""
    _update_columns(draft, command_id, decision)
    for trigger in decision.moves:
        draft.move(command_id, trigger, _transition_event_body(decision))
    row = draft.row(command_id)
    due = None if decision.retry_in_s is None else at.now_ms + int(decision.retry_in_s * 1000) + 1
    if row.state is State.RETRY_PENDING:
        if due and row.outage_since_ms and decision.moves in ((Trigger.FOUND_ABSENT,), (Trigger.REPEATABLE,)):
            # Time spent reconciling counts towards the backoff. Otherwise it would add to the breaker's pause.
            due = max(at.now_ms + 1, due - max(0, at.now_ms - (row.last_attempt_at_ms or at.now_ms)))
        draft.set(command_id, next_retry_at_ms=due)
        draft.note(command_id, FactType.RETRY_SCHEDULED, {"at": due, "attempts": row.attempt_count})
    elif row.state is State.OUTCOME_UNKNOWN:
        draft.set(command_id, next_check_at_ms=due)
    elif row.is_terminal:
        draft.set(command_id, next_retry_at_ms=None, next_check_at_ms=None)
    _update_phase(draft, row, decision)
    if row.effect_class is EffectClass.PIVOT and row.state is State.SUCCESS:
        _consume_approval(draft, command_id)
    if row.effect_class is EffectClass.PIVOT and decision.failure is FailureClass.CONFLICT:
        void_approvals(draft, decision.code or ErrorCode.CONFLICT)
    facts = {"code": decision.code, "difference": list(decision.difference), **decision.facts}
    if decision.review is not None:
        open_review(draft, command_id, decision.review, facts, at)
    if decision.finding is not None:
        open_review(draft, command_id, decision.finding, facts, at)
        draft.note(command_id, FactType.FINDING_ADDED, {"kind": decision.finding, **facts})
        draft.block(Blocker.FINDING_OPEN)
    if decision.unwind and draft.root.ending is None and nested.failure_boundary(draft.saga, row) is None:
        draft.set(draft.root.command_id, ending="failed", error_code=decision.code)


def _update_columns(draft: UnitOfWork, command_id: str, decision: StepDecision) -> None:
    if decision.work_failed:
        _retract_receipt(draft, command_id, decision.code)
    if decision.outage:
        draft.begin_outage(command_id)
    elif decision.receipt is not None and (decision.failure is None or decision.code == PENDING):
        draft.end_outage(command_id)
    if decision.receipt is not None:
        seen = bool({Trigger.SUCCEEDED, Trigger.ADOPTED, Trigger.FOUND_PRESENT} & set(decision.moves))
        verified = seen and decision.verified
        record_receipt(draft, command_id, decision.receipt, verified=verified)
    if decision.failure is not None:
        draft.set(command_id, error_class=decision.failure, error_code=decision.code)
    elif decision.moves:
        draft.set(command_id, error_class=None, error_code=None)


def _transition_event_body(decision: StepDecision) -> dict[str, Any] | None:
    if decision.code is None and not decision.difference:
        return {"skipped": True} if decision.skipped else None
    body: dict[str, Any] = {"code": decision.code}
    if decision.failure is not None:
        body["class"] = decision.failure
    if decision.difference:
        body["difference"] = list(decision.difference)
    return body


def _update_phase(draft: UnitOfWork, row: Command, decision: StepDecision) -> None:
    """Update the saga's phase.

    Once the pivot is fenced or found, recovery is forward-only until the pivot is proven absent.
    """
    found = row.state is State.SUCCESS or row.is_pending
    if row.effect_class is EffectClass.PIVOT and found and draft.root.phase is Phase.PRE_PIVOT:
        draft.phase(Phase.POST_PIVOT)
        return
    if row.effect_class is not EffectClass.PIVOT or draft.root.phase is not Phase.POST_PIVOT:
        return
    concluded = bool({Trigger.FOUND_ABSENT, Trigger.ABANDONED} & set(decision.moves))
    refused = bool(_PROVES_ABSENCE & set(decision.moves)) and not _may_have_landed(draft.saga, row)
    if concluded or refused:
        draft.phase(Phase.PRE_PIVOT)


def _may_have_landed(saga: SagaState, row: Command) -> bool:
    return bool(saga.open_attempts(row.command_id)) or landed_receipt(saga, row) is not None


def _consume_approval(draft: UnitOfWork, command_id: str) -> None:
    """Mark the approval as used, because it authorizes only one effect."""
    for approval in draft.saga.approvals:
        if approval.state is ApprovalState.APPROVED:
            draft.put_approval(replace(approval, state=ApprovalState.CONSUMED))
            draft.note(command_id, FactType.APPROVAL_CONSUMED, {"approval_id": approval.approval_id})


def void_approvals(draft: UnitOfWork, reason: str, **told: Any) -> None:
    """Void all pending and granted approvals. `told` is added to the event."""
    for approval in draft.saga.approvals:
        if approval.state in (ApprovalState.PENDING, ApprovalState.APPROVED):
            draft.put_approval(replace(approval, state=ApprovalState.VOID, decided_at_ms=draft.now_ms, reason=reason))
            body = {"approval_id": approval.approval_id, "reason": reason, **told}
            draft.note(approval.command_id, FactType.APPROVAL_VOIDED, body)
            end_wait_for_run_time(draft, approval)


def end_wait_for_run_time(draft: UnitOfWork, approval: Approval) -> None:
    """Stop listing the command as scheduled for the time that this approval chose."""
    run_at_ms = run_time_ms(approval)
    if run_at_ms is not None and draft.root.not_before_ms == run_at_ms:
        draft.set(draft.root.command_id, not_before_ms=None)
        draft.unblock(Blocker.SCHEDULED)


def withdraw_approval(draft: UnitOfWork, approval: Approval, by: str) -> None:
    """Withdraw one person's approval and keep the others. If `by` has not approved, withdraw all of them."""
    left = [yes for yes in approval.given if yes[0] != by]
    if len(left) in (0, len(approval.given)):
        void_approvals(draft, "withdrawn", by=by)
        return
    draft.put_approval(replace(approval.with_signatures(left), state=ApprovalState.PENDING, decided_at_ms=None))
    draft.note(approval.command_id, FactType.APPROVAL_WITHDRAWN, {"approval_id": approval.approval_id, "by": by})
    end_wait_for_run_time(draft, approval)


def settle_found_attempt(draft: UnitOfWork, command_id: str, sighting: LookupResult) -> None:
    """Mark an attempt as landed if it is the only one that can have created the single object found.

    With several candidates all stay open, because one may land after the object was compensated. An attempt with
    unknown quiescence also stays open if the object is incomplete, because someone else may have written it.
    """
    if isinstance(sighting, Pending) and sighting.receipt is not None:
        sighting = Present(receipt=sighting.receipt)
    refused = draft.saga.refused_attempt(command_id)
    made = [each for each in draft.saga.effective_attempts(command_id) if not is_batch(each)]
    made = made or ([refused] if refused else [])
    if not isinstance(sighting, Present) or sighting.rows != 1 or len(made) != 1:
        return
    ours = sighting.complete or made[0].quiescent_after_s is not None
    if ours and made[0].settlement is not AttemptSettlement.LANDED:
        settled = replace(
            made[0],
            settlement=AttemptSettlement.LANDED,
            settled_at_ms=draft.now_ms,
            receipt=canonical(receipt_json(sighting.receipt)),
        )
        draft.put_attempt(settled)
