"""Lets a plan start without a signature if rules would approve all its calls as they were previewed.

Each call is planned as it would be at its turn, and judged by the code that will judge it then. Nothing is reserved, so
a wrong forecast only means that a call waits for a person in the middle of the plan.
"""

from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from execution.admission.call_intake import CallIntake
from execution.admission.groups import StoredCall
from execution.admission.new_saga import PlannedProposal, new_saga
from execution.admission.requests import with_commands_outside_plan
from execution.core.calls.requests import REQUEST_FIELDS
from execution.core.command import Approval, Command, parse_params
from execution.core.definition import ApprovalGate
from execution.core.events import FactType, canonical
from execution.core.next_action import Next
from execution.core.outcomes import CannotTell
from execution.core.plans.groups import GroupLink, listed_calls
from execution.core.plans.selection import is_work_undo
from execution.core.principals import RULE
from execution.core.states import ApprovalState
from execution.core.unit_of_work import UnitOfWork
from execution.engine.approval.proposed_state import ask_person
from execution.engine.approval.rule_approval import ForeseenCall, _rules_covering, foresee_rule, why_plan_cannot_start
from execution.engine.hooks import RecordRequest
from execution.engine.leased_saga import LeasedSaga
from execution.plans.preview import Preview, _context
from execution.plans.under_rules.calls import USES_RESULT, call_needs_person, no_rules_because
from execution.policy.approval_rules import NOT_FOR_PLANS, ApprovalRule, RuleUsage
from execution.proposal import IntakeRefused
from execution.store.commands.groups import load_documents
from execution.store.connection import Connection


@dataclass(frozen=True, slots=True)
class _Forecast:
    """The rules that cover all calls. If there are none, `reason` may say why."""

    rules: tuple[ApprovalRule, ...] = ()
    reason: str | None = None


async def request_plan_approval(leased: LeasedSaga, request: Approval, record: RecordRequest) -> Next:
    """Start the plan under rules. Otherwise ask a person, and record why."""
    forecast = await _forecast(leased, request)
    if forecast.rules:
        return await leased.commit(partial(_start_under_rules, forecast.rules, request, record))
    return await ask_person(leased, replace(request, reason=forecast.reason), record)


def _start_under_rules(
    rules: tuple[ApprovalRule, ...], request: Approval, record: RecordRequest, draft: UnitOfWork
) -> None:
    """Journal the request as approved. It names the rules for the history, and no fence accepts it for a call."""
    approval = request.with_signatures((RULE + rule.terms.name, rule.act.signature) for rule in rules)
    record(draft, replace(approval, state=ApprovalState.APPROVED, decided_at_ms=draft.now_ms))
    body = {
        "approval_id": approval.approval_id,
        "content_hash": approval.content_hash,
        "by": approval.decided_by,
        "rule_ids": [rule.act.act_id for rule in rules],
    }
    draft.note(request.command_id, FactType.APPROVED, body)


async def _forecast(leased: LeasedSaga, request: Approval) -> _Forecast:
    root = leased.saga.root
    if is_work_undo(root) or not await leased.env.store.hot(partial(_has_any_rule, root)):
        return _Forecast()
    return await leased.with_heartbeat(_Forecaster(leased, request).run())


def _has_any_rule(plan: Command, conn: Connection) -> bool:
    """Spare a plan the forecast if none of its tools has ever had a rule."""
    tools = {call["definition"].lower() for call in listed_calls(plan)}
    return any(_rules_covering(conn, tool) for tool in sorted(tools))


class _Forecaster:
    """Judges one call after another, and adds up what they would take from each rule's budget."""

    def __init__(self, leased: LeasedSaga, request: Approval) -> None:
        env = leased.env
        self._env = env
        self._plan = leased.saga
        self._request = request
        self._intake = CallIntake(env.store, env.catalog, env.clock, env.ids, env.settings)
        self._approvers = dict(env.approvers)  # a copy, because the store's thread must not reload the configuration
        self._usage: dict[str, RuleUsage] = {}
        self._keys: set[str] = set()

    async def run(self) -> _Forecast:
        rules: dict[str, ApprovalRule] = {}
        lacks_term: str | None = None
        calls = await self._env.store.hot(self._load_calls)
        for position, (call, preview) in enumerate(calls, start=1):
            found = await self._judge(position, call, preview)
            if isinstance(found, ApprovalRule):
                rules[found.act.act_id] = found
            elif any(NOT_FOR_PLANS in reason for reason in found):
                # The later calls are judged too, because the term would not help if one of them needs a person.
                lacks_term = lacks_term or next(reason for reason in found if NOT_FOR_PLANS in reason)
            elif found or position > 1:
                return _Forecast(reason=f"Call {position}: {' '.join(found) or 'No approval rule covers it.'}")
            else:
                return _Forecast()
        reason = await self._env.store.hot(partial(why_plan_cannot_start, plan=self._plan)) or lacks_term
        return _Forecast(reason=reason) if reason else _Forecast(tuple(rules.values()))

    def _load_calls(self, conn: Connection) -> list[tuple[StoredCall, Preview]]:
        """Return no calls if a document is missing."""
        subject = parse_params(self._request.subject)
        pairs = [
            (call["sha256"], step["preview"]) for call, step in zip(subject["calls"], subject["steps"], strict=True)
        ]
        digests = {digest for pair in pairs for digest in pair}
        documents = load_documents(conn, digests)
        if documents.keys() != digests:
            return []
        return [(StoredCall.of(documents[call]), Preview.of(documents[preview])) for call, preview in pairs]

    async def _judge(self, position: int, stored: StoredCall, preview: Preview) -> ApprovalRule | list[str]:
        """Return the rule that would approve the call, or why none would."""
        if stored.uses:  # its values are only samples, and it has no preview
            return [no_rules_because(USES_RESULT)]
        intent = self._env.catalog.intents.get(stored.proposal.intent)
        if intent is None or intent.in_group is not None:  # no rule covers an edit of an article
            return []
        call = await self._foresee_command(position, stored)
        if call is None:
            return []
        request = await self._foresee_request(call, stored, preview)
        if request is None:
            return []
        if why := call_needs_person(call, stored, request):
            return [no_rules_because(why)]
        return await self._env.store.hot(partial(foresee_rule, call, request, self._approvers, self._usage))

    async def _foresee_command(self, position: int, stored: StoredCall) -> ForeseenCall | None:
        """Return None if the call could not be admitted now."""
        env = self._env
        plan_id = self._plan.root.command_id
        link = GroupLink(group_id=plan_id, position=position, is_under_rules=True)
        try:
            planned = await self._intake.plan_call_at_turn(stored.proposal, stored.proposer, link)
        except IntakeRefused:
            return None
        planned = await env.store.hot(partial(with_commands_outside_plan, call=planned, plan_id=plan_id))
        planned = self._after_earlier_calls(planned)
        policy = planned.intent.policy(planned.plan.params)
        return ForeseenCall(
            env=env,
            saga=new_saga(planned, planned.key, policy, env.clock.now_ms(), env.ids),
            definition=planned.intent.definition,
            details=canonical([dict(detail) for detail in stored.proposer.details]),
        )

    def _after_earlier_calls(self, planned: PlannedProposal) -> PlannedProposal:
        """A call that the plan makes twice repeats the first. That has no command yet, so the plan stands for it."""
        key = planned.key.shown()
        if key in self._keys:
            return replace(planned, proposal=replace(planned.proposal, repeat_of=self._plan.root.command_id))
        self._keys.add(key)
        return planned

    async def _foresee_request(self, call: ForeseenCall, stored: StoredCall, preview: Preview) -> Approval | None:
        """Return the approval request that the call would make if its checks found what the preview has."""
        gate = next(part for part in call.definition.parts if isinstance(part, ApprovalGate))
        context = _context(self._env, self._plan.root, stored, preview.receipts)
        shown = await self._env.performer.subject(gate, context)
        if isinstance(shown, CannotTell):
            return None
        params = parse_params(call.saga.root.params)
        subject: dict[str, Any] = {
            **shown,
            **{name: params[name] for name in REQUEST_FIELDS if params.get(name)},
            "policy_hash": params["policy_hash"],
            "approvals": parse_params(self._request.subject)["approvals"],
        }
        return replace(self._request, root_id=call.saga.root.command_id, subject=canonical(subject))
