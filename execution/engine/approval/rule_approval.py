"""Approves requests by rule, and verifies those approvals again before each write.

A rule is an approver's signed consent, given in advance, to the calls that match its terms. It replaces only the
person's signature. The fence still checks the token's grant and every revocation.

A guard runs in the transaction that stores the approval and in each fence up to the pivot. It runs after the unit is
written and rolls it back on failure. On PostgreSQL, where transactions overlap, three races are excluded:

* Budget: approvals by one rule take turns under a named lock. A fence spends nothing, so it needs no lock.
* Revoking the rule: it runs alone, so it commits before a guard begins or after the guard's transaction ends.
* Withdrawal: it changes the saga's root, so either it or the guarded unit is stale.

A command's first approval is its reservation in the rule's budget. If other commands outdate its preview, the same rule
may approve the recomputed one under that reservation (`own_changes`).

A call of a plan that no person has signed is approved and verified like a single call, by a rule that covers plans.
`foresee_rule` asks the same questions about a call that is no command yet.
"""

import json
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import cache, partial
from typing import Any, Final, Protocol

from capabilities.details import RULE_OR_HUMAN, SHORT_RULE_OR_HUMAN
from capabilities.issuer import RiskClass
from execution.admission.undeclared import undeclared_arguments
from execution.core.calls.attachments import SEALED, document_digest, full_subject
from execution.core.calls.call_risks import why_no_rule_approves
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.order import SHIFTED_BY, WriteOrder, is_recomputed, outdated_by
from execution.core.calls.requests import CORRECTS, FOLLOWS, NORMAL_KEYS, SAME_VALUES_AS, VALUES_KEYS
from execution.core.calls.tools import has_tool_error, required_token_action
from execution.core.command import Approval, Command, SagaState, parse_params
from execution.core.definition import SagaDefinition
from execution.core.events import FactType, canonical
from execution.core.next_action import Next
from execution.core.person import person_of
from execution.core.plans.groups import Outcome, is_call_under_rules, outcome_of
from execution.core.root_kinds import Kind, Role
from execution.core.states import ApprovalState, Blocker, CommandKind, State
from execution.core.unit_of_work import CommitUnit, UnitOfWork
from execution.engine.approval.cumulative_effects import same_effect_needs_person
from execution.engine.approval.proposed_state import ask_person
from execution.engine.approval.rule_links import link_mismatch
from execution.engine.hooks import Guard
from execution.engine.leased_saga import LeasedSaga, WorkerContext
from execution.policy.approval_rules import (
    ADD,
    NOT_FOR_PLANS,
    REASONS,
    REVOKE,
    RULE_AMOUNT,
    ApprovalRule,
    RuleState,
    RuleUsage,
    parse_rules,
)
from execution.policy.approvers import (
    RULE_PREFIX,
    approvers_needed,
    is_withdrawn,
    matches_shown_text,
    rule_name,
    withdrawal_queries,
)
from execution.policy.draft_rules import rule_subject, saves_draft
from execution.policy.people import Approvers
from execution.policy.resends import is_harmless_resend
from execution.policy.rule_trigger_tables import altered_tables
from execution.store.access import authority
from execution.store.approvals import rule_usage
from execution.store.batches.jobs import PrefetchingWork
from execution.store.batches.read_ahead import prefetched
from execution.store.commands import acts, registry, requests
from execution.store.commands.turns import overtaken_by
from execution.store.connection import Connection, Statement
from execution.store.errors import FenceRefusalReason, FenceRefused
from execution.store.objects import history as object_history
from execution.store.objects import same_values, tool_calls
from execution.store.objects.stopped import stopped_original
from execution.store.sql.statements import fetch_each

REJECTION_MS: Final = 30 * 86_400_000
"""How long a rejection keeps rules from approving the same agent's calls of a wrapped tool."""
_STOPPED_VALUES: Final = "Approval rules do not apply because an operator stopped a proposal with the same values."
_NOT_RECOMPUTED: Final = (
    "Another command has changed the same values since the first preview. "
    "A rule approves again only its own updates that build on those values, such as `credit = credit + 5`."
)
_NO_BUDGET: Final = "too little of its budget is left"
Record = Callable[[UnitOfWork, Approval], None]
"""Adds an approval request to a unit of work."""


class _Call(Protocol):
    """A command that a worker has leased, or one that is foreseen."""

    @property
    def env(self) -> WorkerContext: ...

    @property
    def saga(self) -> SagaState: ...

    @property
    def definition(self) -> SagaDefinition[Any]: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class ForeseenCall:
    """The command that a plan's call would be now. It has no grant in the journal, so it carries the `details`."""

    env: WorkerContext
    saga: SagaState
    definition: SagaDefinition[Any]
    details: str


def foresee_rule(
    call: ForeseenCall, request: Approval, approvers: Approvers, usage: dict[str, RuleUsage], conn: Connection
) -> ApprovalRule | list[str]:
    """Return the rule that `request_approval` would choose, or why there is none. Nothing is reserved.

    `usage` has each rule's usage with the calls foreseen so far, and this call is added to it.
    """
    now_ms = call.env.clock.now_ms()
    rules, reasons = _matching_rules(call, request, approvers, lambda: now_ms, conn)
    for rule in rules:
        used = usage.get(rule.act.act_id) or rule._usage_from_totals(conn, now_ms)[0]
        amount = rule.amount_of(full_subject(call.saga, request) or {})
        used = replace(used, count=used.count + 1, amount=used.amount + amount)
        if rule.allows(used):
            usage[rule.act.act_id] = used
            return rule
        reasons = [_decline_message(rule, _NO_BUDGET), *reasons]
    return reasons


def why_plan_cannot_start(conn: Connection, plan: SagaState) -> str | None:
    """Return a reason if the history of the plan itself rules out a start under rules, whatever its calls."""
    return (
        _history_needs_person(conn, plan)
        or _continuation_needs_person(plan.root)
        or _correction_needs_person(conn, plan.root)
    )


def is_next_run(call: _Call) -> bool:
    """Whether it is a plan's call of a tool that runs each time. Alone it would have a new key, and be no repeat."""
    return is_call_under_rules(call.saga.root) and call.env.catalog.intents[call.definition.intent].runs_each_time


def _is_no_repeat(call: _Call, conn: Connection) -> bool:
    return is_next_run(call) or is_harmless_resend(conn, call.saga)


async def request_approval(drive: LeasedSaga, request: Approval, record: Record) -> Next:
    """Approve by the oldest rule that matches and has budget left. Otherwise ask a person, and record why."""
    approvers = dict(drive.env.approvers)  # a copy, because the store's thread must not reload the configuration
    began_ms = cache(drive.env.clock.now_ms)  # when the read begins, so that the queries equal those read ahead
    find_rules = partial(_matching_rules, drive, request, approvers, began_ms)
    read_ahead = partial(_expected_queries, drive, began_ms)
    rules, reasons = await drive.env.store.hot(PrefetchingWork(find_rules, read_ahead))

    for rule in rules:
        approval = replace(
            _request_with_rule_amount(drive, rule, request),
            approval_id=_approval_id(drive.saga, rule, request),
            expires_at_ms=min(request.expires_at_ms, rule.terms.until_ms),
        )
        drive.rule = rule.act
        try:
            # The budget is checked inside the commit, so that two workers cannot both spend the last of it.
            return await drive.commit(
                partial(_approve_by_rule, rule, approval, record),
                guard=partial(_enforce_rule_budget, drive, rule),
                locks=(f"rule:{rule.act.act_id}",),
            )
        except FenceRefused as refused:
            reasons = [*refused.scopes, *reasons]
            # The refusal also rolled back any update of the totals, which a spent rule would then repeat on every call.
            update_totals = partial(rule.is_within_budget, now_ms=drive.env.clock.now_ms())
            await drive.env.store.transact(update_totals, locks=())

    explained_request = replace(request, reason=" ".join(reasons) or None)
    return await ask_person(drive, explained_request, record)


def _approval_id(saga: SagaState, rule: ApprovalRule, request: Approval) -> str:
    """Only the first approval gets an ID that counts against the rule's budget."""
    if saga.approvals:
        return request.approval_id
    return rule_usage.reservation_id(rule.act.act_id, request.approval_id)


def _request_with_rule_amount(leased: LeasedSaga, rule: ApprovalRule, request: Approval) -> Approval:
    """Keep the amount in a sealed subject, so that an erasure does not refill the rule's budget."""
    if SEALED not in leased.plan or not rule.terms.amount:
        return request
    amount = rule.amount_of(full_subject(leased.saga, request) or {})
    text = canonical({**json.loads(request.subject), RULE_AMOUNT: f"{amount:f}"})
    return replace(request, subject=text, content_hash=document_digest(text))


def _rule_mismatch(
    rule: ApprovalRule, leased: _Call, request: Approval, approvers: Approvers, *, is_resend: bool = False
) -> str | None:
    """Return why the rule's terms do not cover the request, or None if they do."""
    saga = leased.saga
    subject = full_subject(saga, request)
    if subject is None:
        return "the arguments are missing"
    if saga.approvals and not _is_reserved(saga.approvals[0], rule, subject):
        return "it did not approve the earlier preview with the same amount"
    if rule.terms.drafts and saves_draft(saga.root):
        # A command's hash also depends on the fields that it names, and the fence checks it. A rule has the site's.
        site_policy = leased.env.catalog.intents[leased.definition.intent].policy({"site": saga.root.site})
        subject = {**subject, "policy_hash": site_policy}
    mismatch = rule.out_of_scope_reason(saga, subject, approvers, is_resend=is_resend)
    server = leased.env.catalog.servers.get(saga.root.object_kind)
    terms = rule.terms_for(rule_subject(saga.root))
    if mismatch is None and terms is not None and server is not None and server.is_local:
        return link_mismatch(terms, subject)
    return mismatch


def _is_reserved(first: Approval, rule: ApprovalRule, subject: dict[str, Any]) -> bool:
    """Whether a command's first approval counts this subject's amount against the rule's budget."""
    if rule_usage.rule_id_of(first.approval_id) != rule.act.act_id:
        return False
    return rule.counted_amount(first.subject) == rule.amount_of(subject)


def _approve_by_rule(rule: ApprovalRule, request: Approval, record: Record, draft: UnitOfWork) -> None:
    """Journal the request as approved, with the rule's signature in place of a person's."""
    approver = RULE_PREFIX + rule.terms.name
    approval = request.with_signatures([(approver, rule.act.signature)])
    record(draft, replace(approval, state=ApprovalState.APPROVED, decided_at_ms=draft.now_ms))
    amount: str | None = None
    if rule.terms.amount:
        amount = f"{rule.counted_amount(request.subject):f}"
    body = {
        "approval_id": request.approval_id,
        "content_hash": request.content_hash,
        "by": approver,
        "rule_id": rule.act.act_id,
        "signed_by": rule.act.by,
        "signature": rule.act.signature,
        "amount": amount,
    }
    draft.note(request.command_id, FactType.APPROVED, body)


def _expected_queries(leased: LeasedSaga, began_ms: Callable[[], int], conn: Connection) -> None:
    """Make the queries that `_matching_rules` usually needs, so that the store can fetch them ahead of it."""
    root = leased.saga.root
    if is_beyond_rules(root):
        return
    _rules_covering(conn, rule_subject(root))
    rule_ids = leased.env.last_rules.get(rule_subject(root), [])
    grant_query = authority.details_and_risk_query(conn, root.command_id, root.decision_id)
    lifetime_queries = [rule_usage.rule_lifetime_query(conn, rule_id, REVOKE) for rule_id in rule_ids]
    fetch_each(conn, [grant_query, *lifetime_queries])
    if rule_ids:
        object_history.was_another_stopped(conn, root, 0)
        retry_needs_person(conn, root, began_ms())


def _matching_rules(
    leased: _Call, request: Approval, approvers: Approvers, began_ms: Callable[[], int], conn: Connection
) -> tuple[list[ApprovalRule], list[str]]:
    """Return the matching rules, oldest first, and why the others do not apply."""
    if is_beyond_rules(leased.saga.root):
        return [], []
    intent = rule_subject(leased.saga.root)
    stored = _rules_covering(conn, intent)
    # The newest rule is kept even if it has expired, to tell the approver why no rule applied.
    candidates = stored[:1] + [rule for rule in stored[1:] if rule.terms.until_ms > leased.env.clock.now_ms()]
    leased.env.last_rules[intent] = [rule.act.act_id for rule in candidates]
    states = [(rule, _rule_state(conn, leased, rule, approvers)) for rule in candidates]
    active = [rule for rule, state in reversed(states) if state is RuleState.ACTIVE]
    details, risk = _granted_details_and_risk(conn, leased)
    if not active:
        return [], _explain_no_active_rule(leased, details, states)

    reason_for_person = (
        _reason_to_need_person(leased, details, risk)
        or _risk_needs_person(leased, request)
        or _history_needs_person(conn, leased.saga)
        or _order_needs_person(conn, leased)
        or retry_needs_person(conn, leased.saga.root, began_ms(), is_next_run(leased))
        or _other_object_needs_person(conn, leased.saga, request)
        or _continuation_needs_person(leased.saga.root)
        or _correction_needs_person(conn, leased.saga.root)
        or _same_values_need_person(conn, leased.saga.root, began_ms())
        or same_effect_needs_person(conn, leased.saga, request, began_ms())
    )
    if reason_for_person:
        return [], [reason_for_person]

    matching: list[ApprovalRule] = []
    reasons: list[str] = []
    is_resend = _is_no_repeat(leased, conn)
    if altered_tables(full_subject(leased.saga, request) or {}):
        active = [rule.with_kept_tables(conn) for rule in active]
    for rule in active:
        mismatch = _rule_mismatch(rule, leased, request, approvers, is_resend=is_resend)
        if mismatch in (None, NOT_FOR_PLANS):
            mismatch = _token_mismatch(leased, details, rule) or mismatch
        if mismatch is None:
            matching.append(rule)
        else:
            reasons.append(_decline_message(rule, mismatch))
    return matching, reasons


def _explain_no_active_rule(leased: _Call, details: str, states: list[tuple[ApprovalRule, RuleState]]) -> list[str]:
    """Say why no rule is in force, but only if the token was issued for use with rules."""
    if rule_permission(details, leased.definition.intent) != RULE_OR_HUMAN:
        return []
    if not states:
        return ["No approval rule exists for this tool."]
    newest_rule, state = states[0]
    return [_decline_message(newest_rule, REASONS[state])]


def is_beyond_rules(root: Command) -> bool:
    """Whether the command is of a kind that no rule approves: a plan itself, a call of a signed plan, or an undo."""
    return root.saga_kind is Kind.PLAN or root.role in (Role.SIGNED_CALL, Role.ROLLBACK) or root.is_undo


def _rules_covering(conn: Connection, intent: str) -> list[ApprovalRule]:
    """Return the rules for an intent, and for a wrapped tool also those of its server, newest first."""
    server = intent.partition(".")[0]
    subjects = [intent] if server == intent else [intent, server]
    additions = [act for subject in subjects for act in acts.acts_on_subject(conn, subject, ADD)]
    covering = [rule for rule in parse_rules(*additions) if rule.terms_for(intent)]
    return sorted(covering, key=lambda rule: -rule.act.at_ms)


def _rule_state(conn: Connection, leased: _Call, rule: ApprovalRule, approvers: Approvers) -> RuleState:
    state = rule.state(conn, leased.env.clock.now_ms())
    # Anyone who can write to the database can insert a rule, so it counts only with a current approver's signature.
    if state is RuleState.ACTIVE and not rule.is_signed(approvers, leased.env.installation):
        return RuleState.INVALID
    return state


def _decline_message(rule: ApprovalRule, reason: str) -> str:
    return f'Rule "{rule.terms.name}" does not apply: {reason}.'


def _granted_details_and_risk(conn: Connection, leased: _Call) -> tuple[str, str | None]:
    root = leased.saga.root
    if isinstance(leased, ForeseenCall):
        decision = authority.find_decision(conn, root.decision_id)
        return leased.details, decision.risk_class if decision else None
    return authority.details_and_risk(conn, root.command_id, root.decision_id)


def rule_permission(details: str, intent: str) -> str | None:
    """Return the `approval` constraint with which a token's details let rules approve an intent, if any."""
    action = required_token_action(intent)
    entries = [entry for entry in json.loads(details) if action in entry["actions"]]
    constraints = [entry.get("constraints", {}).get("approval") for entry in entries]
    if RULE_OR_HUMAN in constraints:
        return RULE_OR_HUMAN
    if SHORT_RULE_OR_HUMAN in constraints:
        return SHORT_RULE_OR_HUMAN
    return None


def _how_to_allow_rules(leased: _Call) -> str:
    if person_of(leased.saga.root):
        return "`remit people rules all`, or --allow-rules for a token that an administrator issues"
    return "--allow-rules"


def _token_mismatch(leased: _Call, details: str, rule: ApprovalRule) -> str | None:
    """Return why a token that allows some rules does not allow this one, or None."""
    if rule_permission(details, leased.definition.intent) == RULE_OR_HUMAN:
        return None
    advice = _how_to_allow_rules(leased)
    if rule.is_short_for(leased.saga.root.principal):
        return None
    return f"the token allows only rules that name the agent and last at most an hour ({advice})"


def _reason_to_need_person(leased: _Call, details: str, risk: str | None) -> str | None:
    """Return why no rule may approve this command, whatever its terms."""
    if is_beyond_rules(leased.saga.root):
        return "Approval rules do not apply to signed plans and undos."
    configured_risk = leased.env.catalog.risk_minimum(leased.saga.root).risk
    if RiskClass.HIGH in (configured_risk, risk):
        return "Approval rules do not apply to high-risk commands."
    if approvers_needed(leased.saga) > 1:
        return "Approval rules do not apply when several approvers are required."
    if rule_permission(details, leased.definition.intent) is None:
        return f"The token does not allow approval rules ({_how_to_allow_rules(leased)})."
    return None


def _risk_needs_person(leased: _Call, request: Approval) -> str | None:
    """Return a reason if the call has a risk that the rule's signer cannot have seen."""
    saga = leased.saga
    undeclared = undeclared_arguments(saga, leased.env.catalog)
    reason = why_no_rule_approves(saga.root.command_type, full_subject(saga, request) or {}, undeclared)
    return f"Approval rules do not apply, because {reason}." if reason else None


def _order_needs_person(conn: Connection, leased: _Call) -> str | None:
    """Return a reason if a later call ran while this one's check was failing, because this one could overwrite it."""
    saga = leased.saga
    had_failed_check = any(row.kind is CommandKind.GATE and row.last_attempt_at_ms for row in saga.members)
    if not had_failed_check or leased.env.catalog.write_order(saga.root) is WriteOrder.PARALLEL:
        return None
    later_id = overtaken_by(conn, saga.root)
    if later_id is None:
        return None
    return f"The later call {later_id} ran first, and may have changed the same object."


def _history_needs_person(conn: Connection, saga: SagaState) -> str | None:
    """Return a reason if a rule would overrule an operator, even for a new revision of the proposal."""
    if not all(map(is_recomputed, saga.approvals)):
        if (saga.approvals[-1].reason or "").startswith(SHIFTED_BY):
            return "An earlier call has changed the object, so this one may now reach another part of it."
        if outdated_by(saga):
            return _NOT_RECOMPUTED
        return "Approval rules do not apply after an approval was withdrawn or became invalid."
    root = saga.root
    if stopped_original(conn, root) is not None:
        return "Approval rules do not repeat a command that was stopped halfway, because some steps would run twice."
    since_ms = 0
    if root.repeat_of is not None:  # a person must have approved any success that followed a stop
        since_ms = object_history.last_success_ms(conn, root.tenant, root.workflow_id)
    if object_history.was_another_stopped(conn, root, since_ms):
        return "Approval rules do not apply because an operator stopped an earlier proposal for this object."
    return None


def retry_needs_person(conn: Connection, root: Command, now_ms: int, is_new_run: bool = False) -> str | None:
    """Return a reason if the call may repeat one that was rejected or may have taken effect.

    Without a business key, a reworded retry is a new command. Only a person can recognize it.
    """
    if tool_calls.was_in_rejected_plan(conn, root, since_ms=now_ms - REJECTION_MS):
        return "Approval rules do not apply, because a plan with such a call was rejected."
    if not parse_params(root.params)["plan"].get("by_arguments"):
        return None
    if tool_calls.has_unknown_outcome(conn, root, now_ms):
        return "Approval rules do not apply while an earlier call of this tool has an unknown outcome."
    if tool_calls.was_last_rejected(conn, root, since_ms=now_ms - REJECTION_MS):
        return "Approval rules do not apply after a rejection, until a person approves a call of this tool."
    if root.repeat_of is not None and not is_new_run and has_tool_error(registry.load_saga(conn, root.repeat_of)):
        return "Approval rules do not repeat a call that returned an error, because it may have had an effect."
    return None


def _other_object_needs_person(conn: Connection, saga: SagaState, request: Approval) -> str | None:
    """Return a reason if a repeat would change another object. After a renumbering, a late retry looks the same."""
    if saga.root.repeat_of is None:
        return None
    shown = _paired_objects(saga, request)
    if not shown:
        return None

    earlier = registry.load_saga(conn, saga.root.repeat_of)
    while outcome_of(earlier) is not Outcome.DONE:  # a repeat that was withdrawn has changed nothing
        if earlier.root.repeat_of is None:
            return None
        earlier = registry.load_saga(conn, earlier.root.repeat_of)
    if not earlier.approvals or _paired_objects(earlier, earlier.approvals[-1]) in ([], shown):
        return None
    return "Approval rules do not repeat a call whose arguments now lead to another object."


def _paired_objects(saga: SagaState, approval: Approval) -> list[tuple[str, str]]:
    """Return the digests of the lasting IDs and the name of the object that a pair has shown, if any."""
    subject = full_subject(saga, approval) or {}
    previews = [PreviewData.of(result["data"]) for result in subject.get("facts", {}).values()]
    return [(each.guard_terms["identity"], each.name_digest or "") for each in previews if each.guard_terms is not None]


def _correction_needs_person(conn: Connection, root: Command) -> str | None:
    """Return a reason if an operator stopped this request when it had other values."""
    corrected_id = parse_params(root.params).get(CORRECTS)
    row = requests.row_of_command(conn, corrected_id) if corrected_id else None
    if row is None:
        return None
    for earlier in requests.all_commands(conn, row.request_key):
        is_same_tool = (earlier.principal, earlier.command_type) == (root.principal, root.command_type)
        if is_same_tool and _was_stopped(conn, earlier, root):
            return "Approval rules do not apply because an operator stopped an earlier proposal for this request."
    return None


def _continuation_needs_person(root: Command) -> str | None:
    """Only a person can tell the rest of a job from a reworded retry of its first part."""
    followed_id = parse_params(root.params).get(FOLLOWS)
    if followed_id is None:
        return None
    return f"Approval rules do not apply because {followed_id} has the same request ID and may have an effect too."


def _same_values_need_person(conn: Connection, root: Command, now_ms: int) -> str | None:
    """Give the same values under a new request ID the limits of a repeat. A model may have invented that ID."""
    params = parse_params(root.params)
    if SAME_VALUES_AS not in params:
        return None
    if same_values.unknown_with_same_values(conn, root, now_ms):
        return "Approval rules do not apply while a call with the same values has an unknown outcome."
    (values_key,) = params[VALUES_KEYS]
    (normal_key,) = params.get(NORMAL_KEYS, [""])
    for other in same_values.recent_with_values(conn, root.tenant, values_key, normal_key):
        if other.is_terminal:
            saga = registry.load_saga(conn, other.command_id)
            if other.state is State.SUCCESS and not has_tool_error(saga):
                return None  # a person must have approved any success that followed a stop
            if outcome_of(saga) is not Outcome.FAILED:
                return "Approval rules do not repeat a call that did not succeed but may have had an effect."
        if _was_stopped(conn, other, root):
            return _STOPPED_VALUES
        if Blocker.AWAITING_APPROVAL in other.blocked_by and _waits_after_stop(conn, other):
            return _STOPPED_VALUES
    return None


def _was_stopped(conn: Connection, other: Command, own: Command) -> bool:
    """Whether an operator stopped the other command, or a repeat of it."""
    return object_history.was_another_stopped(conn, replace(own, workflow_id=other.workflow_id), other.created_at_ms)


def _waits_after_stop(conn: Connection, other: Command) -> bool:
    """Only recent commands are examined, so those that wait because of a stop pass that reason on."""
    return any(each.reason == _STOPPED_VALUES for each in registry.load_saga(conn, other.command_id).approvals)


def _enforce_rule_budget(leased: LeasedSaga, rule: ApprovalRule, conn: Connection, unit: CommitUnit) -> None:
    """Raise FenceRefused unless the rule is in force and its budget, with this approval counted, is not exceeded."""
    now_ms = leased.env.clock.now_ms()
    with prefetched(conn, partial(rule.queries, conn, now_ms)):
        lapse = _lapse_reason(conn, rule, now_ms)
        if lapse:
            raise FenceRefused(FenceRefusalReason.APPROVAL_INVALID, (_decline_message(rule, lapse),))


def _recheck_rule_before_sending(
    leased: LeasedSaga, rule: ApprovalRule, approval: Approval, conn: Connection, unit: CommitUnit
) -> None:
    """Raise FenceRefused unless the rule, its approval and the token's permission to use it all still hold."""
    if unit.fence is not None and unit.fence.approval_id != approval.approval_id:
        return  # compensations, steps after the pivot and steps that a person approved outlive the rule
    root = leased.saga.root
    now_ms = leased.env.clock.now_ms()

    def rule_check_queries() -> list[Statement]:
        grant_query = authority.details_and_risk_query(conn, root.command_id, root.decision_id)
        return [*rule.queries(conn, now_ms), *withdrawal_queries(conn, approval), grant_query]

    with prefetched(conn, rule_check_queries):
        lapse = _lapse_reason(conn, rule, now_ms)
        if not lapse and is_withdrawn(conn, approval):
            lapse = "its approval was withdrawn"
        details, risk = _granted_details_and_risk(conn, leased)
        if lapse:
            raise FenceRefused(FenceRefusalReason.APPROVAL_INVALID, (_decline_message(rule, lapse),))

        reason_for_person = _reason_to_need_person(leased, details, risk)
        if reason_for_person:
            raise FenceRefused(FenceRefusalReason.APPROVAL_INVALID, (reason_for_person,))

        mismatch = _token_mismatch(leased, details, rule)
        if mismatch:
            raise FenceRefused(FenceRefusalReason.APPROVAL_INVALID, (_decline_message(rule, mismatch),))

    # A retry can be approved before the call that it repeats has passed its fence.
    same_effect = same_effect_needs_person(conn, leased.saga, approval, now_ms)
    if same_effect:
        raise FenceRefused(FenceRefusalReason.APPROVAL_INVALID, (same_effect,))


def _lapse_reason(conn: Connection, rule: ApprovalRule, now_ms: int) -> str | None:
    """Return why the rule can no longer approve, or None if it is in force and within its budget."""
    inactive_reason = REASONS.get(rule.state(conn, now_ms))
    if inactive_reason:
        return inactive_reason
    if not rule.is_within_budget(conn, now_ms):
        return _NO_BUDGET
    return None


async def verify_rule_approval(drive: LeasedSaga) -> tuple[str | None, Guard | None]:
    """If a validly signed rule covers the saga's approval, return that approval's ID and the fence's guard.

    Otherwise return `(None, None)`. The fence then accepts only an approval that people have signed.
    """
    env = drive.env
    approvals = drive.saga.approvals
    # A rule gives a later approval only in place of its own, for a recomputed preview.
    approval = next((each for each in approvals if not is_recomputed(each)), None)
    if approval is None or rule_name(approval) is None or not matches_shown_text(approval):
        return None, None
    rule_id = rule_usage.rule_id_of(approvals[0].approval_id) or ""
    if drive.rule is None or drive.rule.act_id != rule_id:
        drive.rule = await env.store.read_for_fence(partial(acts.find, act_id=rule_id))
    for rule in parse_rules(drive.rule):
        # The signature covers the rule and not this request, so the match and the amount are worked out again.
        is_signed = rule.is_signed(env.approvers, env.installation)
        counted_amount = rule.counted_amount(approval.subject)
        actual_amount = rule.amount_of(full_subject(drive.saga, approval) or {})
        if not is_signed or counted_amount != actual_amount:
            continue
        is_resend = False
        if drive.saga.root.repeat_of is not None and not rule.terms.repeats:
            is_resend = await env.store.read_for_fence(partial(_is_no_repeat, drive))
        if _rule_mismatch(rule, drive, approval, env.approvers, is_resend=is_resend) is None:
            return approval.approval_id, partial(_recheck_rule_before_sending, drive, rule, approval)
    return None, None
