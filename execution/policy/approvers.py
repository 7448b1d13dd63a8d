"""Verifies approvals in the worker, just before each fence.

Anyone who can write to the database can insert an approval, so the worker checks against its own configuration that:

* `execution.policy.permissions` lets each approver approve this command;
* each signature covers this request's hash, bytes and expiry, and the hash matches what was shown;
* as many different people approved as the signed text requires;
* the time that an approver chose has come, and was not missed;
* the journal records no withdrawal.

An approval that fails a check is voided and requested again.
"""

import hashlib
import json
import logging
from collections.abc import Callable
from dataclasses import replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from capabilities.issuer import RiskClass
from capabilities.keys import APPROVAL_DOMAIN
from execution.core.command import Approval, ApproverSignature, Command, SagaState, parse_params, plan_hash
from execution.core.decisions.apply import gate_of, step_of
from execution.core.decisions.run_later import run_time_problem
from execution.core.definition import ApprovalGate, SagaDefinition
from execution.core.events import FactType, canonical
from execution.core.principals import RULE
from execution.core.run_time import split_run_time
from execution.core.states import ApprovalState, EffectClass
from execution.core.unit_of_work import Fence
from execution.policy.emergency import split_signature
from execution.policy.people import (
    Approvers,
    delegation_chain,
    distinct_approvers,
    is_in_chain,
    names_and_aliases,
)
from execution.policy.permissions import OUTSIDE_LIMITS, approver_refusal
from execution.policy.risk import RiskMinimum
from execution.store.commands.journal import chain_queries, events_of_types, verify_chain
from execution.store.connection import Connection, Statement
from execution.store.errors import FenceRefusalReason, FenceRefused

_LOG: Final = logging.getLogger("remit.approvers")


def approval_statement(
    approval: Approval, approver: str, *, emergency_reason: str = "", run_at_ms: int | None = None
) -> bytes:
    """Build the statement an approver signs. It binds the approver, hash, command and expiry to one approval."""
    body: dict[str, Any] = {
        "approval_id": approval.approval_id,
        "command_id": approval.root_id,
        "content_hash": approval.content_hash,
        "request_digest": approval.request_digest,
        "expires_at_ms": approval.expires_at_ms,
        "approver": approver,
    }
    # These are left out when unset, because any change to the signed bytes would invalidate stored signatures.
    if emergency_reason:
        body["emergency_reason"] = emergency_reason
    if run_at_ms:
        body["run_at_ms"] = run_at_ms
    return canonical(body).encode()


_APPROVAL_EVENTS: Final = (
    FactType.APPROVED,
    FactType.APPROVAL_SIGNED,
    FactType.APPROVAL_WITHDRAWN,
    FactType.APPROVAL_VOIDED,
    FactType.REJECTED,
)
RULE_PREFIX: Final = RULE
TOO_FEW: Final = "too_few"
"""Reason code: more approvers are required."""


def approvers_needed(saga: SagaState) -> int:
    """Return the number of distinct approvers required: as at acceptance, or more if a worker raised it."""
    required_at_admission: int = parse_params(saga.root.params or "{}").get("approvals_required", 1)
    approval = saga.approval_pending_or_given()
    required_by_request = 1 if approval is None else _signed_approver_count(approval)
    return max(1, required_at_admission, required_by_request)


def _signed_approver_count(approval: Approval) -> int:
    """Read the approver count from the signed subject.

    A malformed subject counts as 1. This is safe, because no approval of a tampered subject is valid.
    """
    try:
        count = parse_params(approval.subject)["approvals"]
    except ValueError, KeyError, TypeError:
        return 1
    return count if isinstance(count, int) else 1


def approvers_so_far(approval: Approval) -> tuple[str, ...]:
    """Return who has approved so far, if the approval is still usable or was used."""
    if approval.state not in (ApprovalState.PENDING, ApprovalState.APPROVED, ApprovalState.CONSUMED):
        return ()
    return tuple(name for name, _ in approval.given)


def without_lapsed_signatures(saga: SagaState, still_approves: Callable[[str, Command], bool]) -> SagaState:
    """Return the saga to show. Its waiting request lacks the approvals that the next signature would drop."""
    if not saga.approvals or saga.approvals[-1].state is not ApprovalState.PENDING:
        return saga
    *earlier, waiting = saga.approvals
    kept = [each for each in waiting.given if still_approves(each[0], saga.root)]
    if len(kept) == len(waiting.given):
        return saga
    shown = waiting.with_signatures(kept) if kept else replace(waiting, decided_by=None, signature=None)
    return replace(saga, approvals=(*earlier, shown))


def rule_name(approval: Approval) -> str | None:
    """Return the name of the rule that gave this approval, if one did. A plan can start under several."""
    decided_by = approval.decided_by or ""
    if not decided_by.startswith(RULE_PREFIX):
        return None
    return ", ".join(name.removeprefix(RULE_PREFIX) for name in decided_by.split())


def describe_awaited_approvers(saga: SagaState) -> str:
    """Describe whose approval is outstanding."""
    needed_count = approvers_needed(saga)
    if needed_count == 1:
        return "a person's approval"
    description = f"the approval of {needed_count} people"
    signers = approvers_so_far(saga.approvals[-1]) if saga.approvals else ()
    if signers:
        description += f", {len(signers)} of whom gave it"
    return description


def approval_problem(approval: Approval, saga: SagaState, approvers: Approvers) -> str | None:
    """Return why the approval is invalid, or None if it is valid.

    The codes are those of `approver_refusal`, bad_signature, not_what_was_shown, same_person and too_few.
    """
    for signature in approval.given:
        problem = _approver_problem(approval, signature, saga, approvers)
        if problem is not None:
            return problem
    if not matches_shown_text(approval):
        return ErrorCode.NOT_WHAT_WAS_SHOWN
    signers = [name for name, _ in approval.given]
    if len(distinct_approvers(signers, approvers)) < len(signers):
        return ErrorCode.SAME_PERSON
    # The count is also read from the signed text, so lowering it in the command's row gains nothing.
    needed_count = max(approvers_needed(saga), _signed_approver_count(approval))
    # This comes last, because `add_signature` takes it to mean that everything else is valid.
    if len(signers) < needed_count:
        return TOO_FEW
    return None


def add_signature(approval: Approval, yes: ApproverSignature, saga: SagaState, approvers: Approvers) -> Approval | str:
    """Add a signature to those still valid.

    Return the request, APPROVED once it has enough signatures, or a code from `approval_problem`.
    """
    # An earlier signer may have lost their access. Their signature is dropped, or it would block everyone else's.
    still_valid = [
        signature for signature in approval.given if _approver_problem(approval, signature, saga, approvers) is None
    ]
    signed = approval.with_signatures((*still_valid, yes))
    problem = approval_problem(signed, saga, approvers)
    if problem is None:
        return replace(signed, state=ApprovalState.APPROVED)
    if problem == TOO_FEW:
        return signed
    return problem


def _approver_problem(
    approval: Approval, approver_signature: ApproverSignature, saga: SagaState, approvers: Approvers
) -> str | None:
    """Return why this person's approval is invalid, or None."""
    name, signature = approver_signature
    # A signature has a reason or a time, never both: an emergency cannot wait.
    run_at_ms, signature = split_run_time(signature)
    emergency_reason = ""
    if run_at_ms is None:
        emergency_reason, signature = split_signature(signature)
    refusal = approver_refusal(approvers, name, saga.root, is_emergency=bool(emergency_reason))
    if refusal not in (None, OUTSIDE_LIMITS):
        return refusal
    # The statement is rebuilt from the request, so a signature that was copied from another request does not verify.
    statement = approval_statement(approval, name, emergency_reason=emergency_reason, run_at_ms=run_at_ms)
    if not approvers[name].has_signed(APPROVAL_DOMAIN + statement, signature):
        return ErrorCode.BAD_SIGNATURE
    return refusal


def check_approval(
    saga: SagaState,
    definition: SagaDefinition[Any],
    row: Command,
    fence: Fence,
    approvers: Approvers,
    least: RiskMinimum,
    by_rule: str | None = None,
) -> None:
    """Raise FenceRefused unless the fence's approval is valid or, if it needs none, an approver has seen the request.

    An approval that is missing, expired or for another request is refused by the fence's transaction instead.

    least: what this process's configuration requires, whatever the database says.
    by_rule: the ID of an approval that came from a rule or from a plan, which the caller has verified.
    """
    approval = next((each for each in saga.approvals if each.approval_id == fence.approval_id), None)
    gate = gate_of(definition, row.command_type)
    if approval is not None and gate is not None:
        problem = _approval_or_plan_problem(approval, saga, gate, approvers, by_rule)
        risk_violation = _high_risk_violation(approval, saga, approvers, least)
        fails_only_on_risk = problem is None and risk_violation is not None
        if fails_only_on_risk and fence.authorization is None and _has_other_policy(saga, fence):
            # A new approval would not help yet. It is requested after an operator has reauthorized the command.
            raise FenceRefused(FenceRefusalReason.POLICY_CHANGED)
        problem = problem or risk_violation or run_time_problem(approval, saga, definition, fence.now_ms)
        if problem is not None:
            _LOG.warning("approval %s of %s is invalid: %s", approval.approval_id, approval.root_id, problem)
            raise FenceRefused(FenceRefusalReason.APPROVAL_INVALID, (problem,))
    elif fence.approval_id is None:
        # Only database rows say that this is a repair or a later step, and forging them must not bypass the approval.
        was_signed = _was_ever_signed(saga, definition, row, fence.request_digest, approvers, by_rule)
        if not was_signed:
            _LOG.warning("the request of step %s of %s was not shown to any approver", row.command_type, row.root_id)
            raise FenceRefused(FenceRefusalReason.OUT_OF_SCOPE, ("not_approved",))


def withdrawal_queries(conn: Connection, approval: Approval) -> list[Statement]:
    """Return the queries that `is_withdrawn` makes."""
    return chain_queries(conn, approval.command_id, _APPROVAL_EVENTS)


def is_withdrawn(conn: Connection, approval: Approval) -> bool:
    """Whether the approval's last journal event is not APPROVED, or its chain fails verification.

    The signature cannot show this, because it still verifies after a withdrawal.
    """
    gate_events = events_of_types(conn, approval.command_id, _APPROVAL_EVENTS)
    own_events = [event for event in gate_events if approval.approval_id in event.body]
    if not own_events or own_events[-1].type != FactType.APPROVED:
        return True
    # A broken hash chain could mean that the withdrawal was deleted.
    return bool(verify_chain(conn, approval.command_id))


def _high_risk_violation(approval: Approval, saga: SagaState, approvers: Approvers, minimum: RiskMinimum) -> str | None:
    """Return why the approvers fail the high-risk rules (too few, or one is a proposer), or None."""
    if minimum.risk is not RiskClass.HIGH:
        return None
    if len(approval.given) < minimum.approvals:
        return TOO_FEW
    names = [alias for name, _ in approval.given for alias in names_and_aliases(name, approvers)]
    if is_in_chain(names, delegation_chain(saga.root)):
        return ErrorCode.PROPOSER_CANNOT_APPROVE
    return None


def _has_other_policy(saga: SagaState, fence: Fence) -> bool:
    policy_at_admission: str = parse_params(saga.root.params)["policy_hash"]
    return policy_at_admission != fence.policy_hash


def _was_ever_signed(
    saga: SagaState,
    definition: SagaDefinition[Any],
    row: Command,
    request_digest: str,
    approvers: Approvers,
    by_rule: str | None,
) -> bool:
    """Whether an approver ever signed this, regardless of the approval's later state.

    A guarded step needs a signature for the exact request, which a repair resends. An irreversible step needs one
    for the content it announces. Other steps need none.
    """
    gate = next((part for part in definition.parts if isinstance(part, ApprovalGate)), None)
    step = step_of(definition, saga, row)
    if gate is None:
        return True
    is_guarded = step.name == gate.guards
    if gate.covers:
        # The approver signed the whole frozen plan instead of one request.
        is_guarded = True
        request_digest = plan_hash(saga.root)
    needs_signature = is_guarded or step.effect is EffectClass.IRREVERSIBLE
    if row.compensates is not None or not needs_signature:
        return True
    for approval in saga.approvals:
        if is_guarded and approval.request_digest != request_digest:
            continue
        if _approval_or_plan_problem(approval, saga, gate, approvers, by_rule) is None:
            return True
    return False


def _approval_or_plan_problem(
    approval: Approval, saga: SagaState, gate: ApprovalGate[Any], approvers: Approvers, by_rule: str | None
) -> str | None:
    """Like `approval_problem`, but also return not_what_was_shown if the frozen plan differs."""
    # The caller has already verified the approval `by_rule`, which no person signed directly.
    if approval.approval_id != by_rule:
        problem = approval_problem(approval, saga, approvers)
        if problem:
            return problem
    if not _matches_plan(approval, saga, gate):
        return ErrorCode.NOT_WHAT_WAS_SHOWN
    return None


def matches_shown_text(approval: Approval) -> bool:
    """Whether the signed hash matches the text that was shown, and that text names this command and request."""
    if hashlib.sha256(approval.subject.encode()).hexdigest() != approval.content_hash:
        return False
    subject = parse_params(approval.subject)
    return (subject["command_id"], subject["request_digest"]) == (approval.root_id, approval.request_digest)


def _matches_plan(approval: Approval, saga: SagaState, gate: ApprovalGate[Any]) -> bool:
    """Whether the displayed subject matches the frozen plan.

    This matters because an approver cannot tell from a request's digest what it does. Fields absent from the plan
    need not be displayed.
    """
    plan = parse_params(saga.root.params)["plan"]
    subject = json.loads(approval.subject)
    # The subject was stored as JSON, so the planned values are converted the same way before they are compared.
    planned_fields = json.loads(canonical(gate.planned(plan)))
    for path, planned_value in planned_fields.items():
        shown_value = _value_at_path(subject, path)
        if (shown_value or None) != (planned_value or None):
            return False
    return True


def _value_at_path(document: Any, path: str) -> Any:
    """Return the value at a dotted path such as `target.slug`, or None if there is none."""
    value = document
    for name in path.split("."):
        if not isinstance(value, dict):
            return None
        value = value.get(name)
    return value
