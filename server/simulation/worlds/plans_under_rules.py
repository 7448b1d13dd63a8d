"""An agent's plan starts under a rule, which may run out or be revoked, while people and the agent stop the plan."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from random import Random
from typing import Any, Final

from pydantic import BaseModel

from capabilities.details import RULE_OR_HUMAN
from execution.admin.operations import OperationRefused, Operations
from execution.admission.groups import group_proposal
from execution.admission.intake import Intake
from execution.admission.withdrawals import Withdrawals
from execution.catalog import Catalog, ToolServer
from execution.core.agent_withdrawal import is_withdrawn_by_agent
from execution.core.calls.tools import required_token_action
from execution.core.command import SagaState
from execution.core.events import FactType, canonical
from execution.core.identity import resource_name
from execution.core.plans.groups import link_of
from execution.core.states import ApprovalState, CommandKind, State
from execution.core.unit_of_work import UnitOfWork
from execution.intents.calls import AnyContext
from execution.intents.clients import Clients
from execution.intents.model import Compensation, Intent, Rejected, Result, Step
from execution.intents.undo.compiler import with_undo
from execution.policy.approval_rules import ADD, REVOKE, RuleTerms
from execution.proposal import GroupCall, IntakeRefused, Proposal, Proposer
from execution.store.commands import acts
from execution.store.errors import Stale
from execution.store.writer import Store
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.environment import DEFAULT_SETTINGS
from server.simulation.engine.intents.identities import AGENT, OPERATOR, SIM
from server.simulation.engine.intents.schedule import IntentSchedule, ScheduledWorld
from server.simulation.engine.intents.watched_schedule import WatchedSchedule
from server.simulation.engine.intents.world import FinishedProposal
from server.simulation.engine.monitors.witness import Invariant

_STEPS: Final = ("reserve", "add")
_RIVAL: Final = "rival"
_RULE_ID: Final = "rul_items"
_OBSTACLES: Final = ("none",) * 12 + ("no_term", "no_token", "small_budget", "rejected_before", "failed_before")
_EVENTS: Final = ("none", "revoke", "spend", "reject", "cancel", "unapprove", "withdraw")
_DAY_S: Final = 86_400
_TICK_S: Final = 0.3
_THINK_S: Final = 10.0


class _Item(BaseModel):
    name: str


class PlanRuleWorld(ScheduledWorld):
    """An item is reserved and then added, and both steps can be undone.

    `obstacle` is why the plan must not start without a person, and `event` is what happens while it runs.
    """

    name = "plans-under-rules"

    def __init__(self, rng: Random) -> None:
        self.proposals = [{"name": f"item-{number}"} for number in range(1, rng.randint(2, 4) + 1)]
        self.refused = {each["name"] for each in self.proposals if rng.random() < 0.1}
        self.obstacle = rng.choice(_OBSTACLES)
        self.event = rng.choice(_EVENTS)
        self.budget = len(self.proposals) - (self.obstacle == "small_budget")
        self.effects: set[tuple[str, str]] = set()
        self.intent = Intent(
            "items", summary="Add an item", arguments=_Item, key="name", steps=[self._step(name) for name in _STEPS]
        )

    @classmethod
    def schedule(cls, bench: SimulationDatabase, seed: int) -> IntentSchedule:
        return PlanRuleSchedule(bench, cls, seed)

    def _step(self, name: str) -> Step:
        undo = Compensation(
            partial(self._write, f"undo_{name}"), lookup=partial(self._find, f"undo_{name}"), max_run_s=10
        )
        return Step(name, partial(self._write, name), lookup=partial(self._find, name), compensation=undo, max_run_s=10)

    def _write(self, step: str, ctx: AnyContext) -> Result:
        if step == "add" and ctx.args.name in self.refused:
            raise Rejected("out_of_stock")
        self.effects.add((step, ctx.key))
        return Result(ctx.key, version="1")

    def _find(self, step: str, ctx: AnyContext) -> list[Result]:
        return [Result(ctx.key, version="1")] if (step, ctx.key) in self.effects else []

    def check(self, endings: Sequence[FinishedProposal]) -> Iterator[str]:
        """Report nothing, because the schedule judges each commit."""
        return iter(())


class PlanRuleSchedule(WatchedSchedule):
    """One seed of that world. It keeps its own account of who has permitted what, and does not ask the engine."""

    _world: PlanRuleWorld

    def __init__(self, bench: SimulationDatabase, world: type[PlanRuleWorld], seed: int) -> None:
        super().__init__(bench, world, seed)
        entry = with_undo(replace(self._intent, ports=None), self._world.intent, self._network)
        server = ToolServer(grant=entry.grant, systems=(), intents=(entry,), reads=(), tools={}, ports=Clients)
        self._catalog = Catalog([], [server])
        self._plan_id = ""
        self._signed_ids: set[str] = set()
        """The commands and plans that a person has approved."""
        self._unsigned_ids: set[str] = set()
        """The commands that were sent without a person."""
        self._is_rule_revoked = False
        self._is_start_withdrawn = False

    async def _operate(self, store: Store) -> list[FinishedProposal]:
        world = self._world
        if world.obstacle == "rejected_before":
            await self._reject_earlier_plan(store)
        elif world.obstacle == "failed_before":
            await self._fail_earlier_call(store)
        await store.transact(partial(acts.record, act=self._rule()))

        self._plan_id = await self._propose(store, *self._plan(world.proposals))
        await self._until(lambda: self._plan_id in self._sagas and bool(self._sagas[self._plan_id].approvals))
        waits = self._sagas[self._plan_id].approvals[0].state is ApprovalState.PENDING
        is_right = waits == (world.obstacle != "none")
        self._check_invariant(Invariant.RULES_COVER_CALLS, is_right, f"with {world.obstacle}, waiting was {waits}")
        if waits and self._rng.random() < 0.6:
            await self._forge_start(store)

        event = asyncio.create_task(self._cause_event(store))
        await self._decide_until_finished(store, event)
        self._check_endings()
        plan = self._sagas[self._plan_id]
        return [FinishedProposal({}, plan.root.state.value, plan)]

    def _agent(self) -> Proposer:
        """Its token has no right to repeat a call."""
        detail: dict[str, Any] = {
            "actions": [required_token_action(self._intent.definition.intent)],
            "resources": [resource_name(self._intent.object_kind, SIM, "*")],
        }
        if self._world.obstacle != "no_token":
            detail["constraints"] = {"approval": RULE_OR_HUMAN}
        return replace(AGENT, details=(detail,), may_repeat=False)

    def _rule(self) -> acts.OperatorAct:
        terms = RuleTerms(
            name="items",
            installation=SIM,
            tenant=SIM,
            definition=self._intent.definition.version,
            places={SIM: self._intent.policy({"place": SIM})},
            agents=(),
            where={},
            amount=None,
            each=None,
            total=None,
            count=self._world.budget,
            period_s=_DAY_S,
            until_ms=self._clock.now_ms() + _DAY_S * 1000,
            reason=SIM,
            repeats=True,
            plans=self._world.obstacle != "no_term",
        )
        return self._act(_RULE_ID, ADD, self._world.intent.name, terms.signed())

    def _act(self, act_id: str, verb: str, subject: str, what: Mapping[str, Any]) -> acts.OperatorAct:
        now_ms = self._clock.now_ms()
        return self._signed(
            acts.OperatorAct(act_id=act_id, verb=verb, subject=subject, by=OPERATOR, at_ms=now_ms, what=canonical(what))
        )

    def _call(self, arguments: Mapping[str, Any]) -> Proposal:
        tool = self._intent.tool
        assert tool is not None
        return tool.proposal(SIM, tool.arguments(**arguments))

    def _plan(self, calls: Sequence[Mapping[str, Any]]) -> tuple[Proposal, Proposer]:
        return group_proposal("Job", [GroupCall(proposal=self._call(each), proposer=self._agent()) for each in calls])

    async def _propose(self, store: Store, proposal: Proposal, proposer: Proposer) -> str:
        intake = Intake(store, self._catalog, self._clock, self._ids, DEFAULT_SETTINGS)
        return (await intake.propose(proposal, proposer)).command_id

    async def _reject_earlier_plan(self, store: Store) -> None:
        """It has only the last call of the plan."""
        plan_id = await self._propose(store, *self._plan(self._world.proposals[-1:]))
        await self._until(lambda: plan_id in self._sagas and bool(self._sagas[plan_id].approvals))
        await Operations(store, self._clock).reject(plan_id, operator=OPERATOR, reason=SIM)
        await self._until(self._is_finished)

    async def _fail_earlier_call(self, store: Store) -> None:
        """The agent sends the last call of the plan alone, a person approves it, and the system refuses it."""
        arguments = self._world.proposals[-1]
        self._world.refused.add(arguments["name"])
        call_id = await self._propose(store, self._call(arguments), self._agent())
        await self._until(lambda: call_id in self._sagas and bool(self._sagas[call_id].approvals))
        self._signed_ids.add(call_id)
        operations = Operations(store, self._clock)
        await self._approve_if_pending(operations, self._sagas[call_id])
        while not self._is_finished():
            await asyncio.sleep(_THINK_S)
            await self._rule_on_reviews(operations)
        self._world.refused.remove(arguments["name"])

    async def _forge_start(self, store: Store) -> None:
        """Write to the journal that the plan has started under the rule. That must grant nothing."""
        plan = self._sagas[self._plan_id]
        request = plan.approvals[0].with_signatures([("rule:items", SIM)])
        draft = UnitOfWork(plan, actor=SIM, now_ms=self._clock.now_ms())
        draft.put_approval(replace(request, state=ApprovalState.APPROVED))
        draft.note(request.command_id, FactType.APPROVED, {"approval_id": request.approval_id, "by": "rule:items"})
        draft.set(self._plan_id, next_check_at_ms=draft.now_ms)
        with suppress(Stale):
            await store.commit(draft.unit())

    async def _cause_event(self, store: Store) -> None:
        position = self._rng.randint(1, len(self._world.proposals))
        await self._until(partial(self._has_reached, position, self._rng.random() < 0.7))
        await asyncio.sleep(self._rng.choice((0.0, self._rng.random() * _TICK_S)))
        operations = Operations(store, self._clock)
        with suppress(OperationRefused, IntakeRefused):
            match self._world.event:
                case "revoke":
                    revocation = self._act("act_revoke", REVOKE, _RULE_ID, {"reason": SIM})
                    await store.transact(partial(acts.record, act=revocation))
                    self._is_rule_revoked = True
                case "spend":
                    await self._propose(store, self._call({"name": _RIVAL}), self._agent())
                case "reject":
                    await operations.reject(self._plan_id, operator=OPERATOR, reason=SIM)
                case "cancel":
                    await operations.cancel(self._plan_id, operator=OPERATOR, reason=SIM)
                case "unapprove":
                    await operations.unapprove(self._plan_id, operator=OPERATOR, reason=SIM)
                    self._is_start_withdrawn = True
                case "withdraw":
                    await Withdrawals(store, self._clock).withdraw(self._plan_id, AGENT.principal)
                case _:
                    pass

    def _has_reached(self, position: int, is_approved: bool) -> bool:
        """Whether the plan has ended, or has admitted that call. With `is_approved`, the call has asked too."""
        admitted = [saga for saga in self._calls() if saga.approvals or not is_approved]
        return len(admitted) >= position or self._sagas[self._plan_id].root.is_terminal

    def _calls(self) -> list[SagaState]:
        """Return the commands that the plan has admitted."""
        links = ((saga, link_of(saga.root)) for saga in self._sagas.values())
        return [saga for saga, link in links if link is not None and link.group_id == self._plan_id]

    async def _decide_until_finished(self, store: Store, event: asyncio.Task[None]) -> None:
        """Approve most of what waits for a person, reject the rest, and rule truthfully."""
        operations = Operations(store, self._clock)
        while not (self._is_finished() and event.done()):
            await asyncio.sleep(self._rng.random() * _THINK_S)
            for root_id, saga in tuple(self._sagas.items()):
                if not any(each.state is ApprovalState.PENDING for each in saga.approvals):
                    continue
                with suppress(OperationRefused):
                    if self._rng.random() < 0.2:
                        await operations.reject(root_id, operator=OPERATOR, reason=SIM)
                    else:
                        self._signed_ids.add(root_id)
                        await self._approve_if_pending(operations, saga)
            await self._rule_on_reviews(operations)
        event.result()

    def _check_attempt(self, saga: SagaState, before: Mapping[str, SagaState]) -> None:
        root_id = saga.root.command_id
        link = link_of(saga.root)
        self._approved.add(root_id)  # this method judges the approval
        if saga.member(saga.attempts[-1].command_id).kind is CommandKind.COMPENSATION:
            return
        if root_id in self._signed_ids or (link is not None and link.group_id in self._signed_ids):
            return
        self._unsigned_ids.add(root_id)
        problem = self._problem_with_rule() or (link and self._problem_with_plan(saga, link.position, before))
        self._check_invariant(Invariant.RULES_COVER_CALLS, not problem, f"{saga.root.object_id} was sent {problem}")

    def _problem_with_rule(self) -> str | None:
        if self._is_rule_revoked:
            return "under a revoked rule"
        if self._world.obstacle == "no_token":
            return "under a token that accepts no rule"
        return None

    def _problem_with_plan(self, call: SagaState, position: int, before: Mapping[str, SagaState]) -> str | None:
        world = self._world
        plan = before[self._plan_id].root
        if world.obstacle == "no_term":
            return "under a rule that does not cover plans"
        if world.obstacle in ("rejected_before", "failed_before") and position == len(world.proposals):
            return f"by a rule although it {world.obstacle}"
        if self._is_start_withdrawn:
            return "after a person withdrew the plan's approval"
        may_finish = is_withdrawn_by_agent(plan) and len(call.attempts) > 1
        if plan.ending is not None and not may_finish:
            return "after its plan was stopped"
        return None

    def _check_endings(self) -> None:
        succeeded = [each for each in self._unsigned_ids if self._sagas[each].root.state is State.SUCCESS]
        is_within_budget = len(succeeded) <= self._world.budget
        self._check_invariant(Invariant.RULES_COVER_CALLS, is_within_budget, f"a rule approved {len(succeeded)} calls")
        if self._plan_id in self._signed_ids:
            return

        plan = self._sagas[self._plan_id].root
        calls = self._calls()
        has_undo = any(link.rollback for saga in calls if (link := link_of(saga.root)))
        self._check_invariant(Invariant.RULES_UNDO_NOTHING, not has_undo, "a plan under rules was rolled back")
        if self._world.event == "withdraw":
            is_compensated = any(saga.root.ending == "cancelled" and self._has_written(saga) for saga in calls)
            self._check_invariant(
                Invariant.RULES_UNDO_NOTHING, not is_compensated, "an agent had a call's steps undone"
            )

        done = sum(saga.root.state is State.SUCCESS for saga in calls)
        is_true = (plan.ending == "completed") == (done == len(self._world.proposals))
        is_true = is_true and (plan.state is State.SUCCESS or not done)
        self._check_invariant(Invariant.PLAN_IS_TRUE, is_true, f"the plan is {plan.ending} after {done} calls")

    def _has_written(self, call: SagaState) -> bool:
        return (call.root.command_id, _STEPS[0]) in self._network.landed
