"""Three agents change the same two accounts at once, under a rule and with a person, while someone else edits them."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from random import Random
from typing import Any, Final

from capabilities.details import RULE_OR_HUMAN
from execution.admin.operations import OperationRefused, Operations
from execution.core.calls.attachments import full_subject
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.tools import required_token_action
from execution.core.command import Review, SagaState
from execution.core.events import canonical
from execution.core.identity import resource_name
from execution.core.states import ReviewKind, State, Verdict
from execution.core.unit_of_work import CommitUnit
from execution.intents.calls import AnyContext
from execution.policy.approval_rules import ADD, RuleTerms
from execution.policy.approvers import rule_name
from execution.proposal import Proposer
from execution.store.approvals import rule_usage
from execution.store.commands import acts
from execution.store.writer import Store
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.intents.identities import AGENT, OPERATOR, SIM
from server.simulation.engine.intents.schedule import IntentSchedule, ScheduledWorld
from server.simulation.engine.intents.world import FinishedProposal
from server.simulation.engine.loop import SimulatedProcess
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.worlds.databases.checker import statement_of
from server.simulation.worlds.databases.connector_schedule import ConnectorSchedule, awaits_approval, needs_person
from server.simulation.worlds.databases.shop import STATEMENTS, Cell, Commit, Shop

_AGENTS: Final = ("agent:ada", "agent:bob", "agent:cy")
_SET: Final = "UPDATE account SET balance = -{number}0 WHERE id = {row}"
_KINDS: Final = (STATEMENTS["add"],) * 4 + (_SET,)
_ROWS: Final = (1, 1, 1, 2)
_PAUSES_S: Final = (0.0, 0.0, 0.01, 0.1, 1.0)
_COMMITS_PER_TICKET: Final = 8
_THINK_S: Final = 2.0
_RULE_ID: Final = "rul_credits"
_DAY_S: Final = 86_400


class TurnWorld(ScheduledWorld):
    """Most tickets add to a balance, and some set it."""

    name = "database-turns"
    has_request_ids = False

    def __init__(self, rng: Random) -> None:
        self.accounts: dict[str, Cell] = {}
        for number in range(1, rng.randint(3, 5) + 1):
            row = rng.choice(_ROWS)
            self.accounts[rng.choice(_KINDS).format(number=number, row=row)] = ("account", row)
        self.proposals = [{"title": "Ticket", "statements": [{"sql": sql, "rows": 1}]} for sql in self.accounts]
        self.budget = len(self.proposals) - rng.choice((0, 0, 0, 2))

    @classmethod
    def schedule(cls, bench: SimulationDatabase, seed: int) -> IntentSchedule:
        return TurnSchedule(bench, cls, seed)

    def check(self, endings: Sequence[FinishedProposal]) -> Iterator[str]:
        """Report nothing, because the schedule judges each commit."""
        return iter(())


class TurnSchedule(ConnectorSchedule):
    """One seed of that world. Its operator approves whatever the rule does not."""

    _world: TurnWorld

    def __init__(self, bench: SimulationDatabase, world: type[TurnWorld], seed: int) -> None:
        self._shop = Shop(self._on_database_commit)
        self._written: list[str] = []
        self._edits_at_preview: dict[str, int] = {}
        super().__init__(bench, world, seed, self._shop.connector())
        commits = _COMMITS_PER_TICKET * len(self._world.proposals)
        self._edit_at = {self._rng.randrange(commits) for _ in range(self._rng.choice((0, 0, 4)))}

    def written(self, process: SimulatedProcess, units: Sequence[CommitUnit]) -> None:
        """Note which edits each first preview has seen, and make an edit if its moment has come."""
        super().written(process, units)
        for root_id, saga in self._sagas.items():
            if saga.approvals:
                self._edits_at_preview.setdefault(root_id, len(self._shop.edits))
        if self._commits in self._edit_at:
            self._shop.edit(self._rng)

    def _on_send(self, ctx: AnyContext, digest: str) -> None:
        if rule_name(self._sagas[ctx.command_id].approvals[-1]):
            self._approved.add(ctx.command_id)
        super()._on_send(ctx, digest)

    def _check_attempt(self, saga: SagaState, before: Mapping[str, SagaState]) -> None:
        own = statement_of(saga)
        for other in self._sagas.values():
            theirs = statement_of(other)
            if theirs == own or self._world.accounts[theirs] != self._world.accounts[own]:
                continue
            is_sending = any(
                row.state is State.RUNNING and other.open_attempts(row.command_id) for row in other.members
            )
            self._check_invariant(Invariant.TAKES_TURNS, not is_sending, f"{own} was sent together with {theirs}")

    def _on_database_commit(self, commit: Commit) -> None:
        saga = self._sagas[commit.command_id]
        account = self._world.accounts[commit.sql]
        is_first = commit.command_id not in self._written
        self._written.append(commit.command_id)
        self._check_invariant(Invariant.NO_DUPLICATE, is_first and commit.is_faithful, f"{commit.sql} ran wrongly")

        made = [f"-balance: {commit.before[account]}", f"+balance: {commit.after[account]}"]
        shown = _approved_diff(saga)[-2:]
        self._check_invariant(Invariant.APPROVED_BYTES, shown == made, f"{commit.sql} made {made} instead of {shown}")

        if not rule_name(saga.approvals[-1]):
            return
        later_edits = self._shop.edits[self._edits_at_preview[commit.command_id] :]
        was_edited = any(cell == account for cell, _ in later_edits)
        self._check_invariant(Invariant.NO_LOST_UPDATE, not was_edited, f"a rule let {commit.sql} follow an edit")
        if len(saga.approvals) > 1:
            is_computed = "balance +" in commit.sql
            self._check_invariant(Invariant.RULE_KEEPS_CHANGES, is_computed, f"a rule approved {commit.sql} again")

    async def _operate(self, store: Store) -> list[FinishedProposal]:
        await store.transact(partial(acts.record, act=self._signed_rule()))
        operations = Operations(store, self._clock)
        pipeline = asyncio.gather(*(self._propose(store, each) for each in self._world.proposals))

        def is_over() -> bool:
            return pipeline.done() and self._is_finished()

        while not is_over():
            await self._until(lambda: is_over() or any(map(needs_person, self._sagas.values())))
            await asyncio.sleep(self._rng.random() * _THINK_S)
            await self._rule_on_reviews(operations)
            for saga in filter(awaits_approval, tuple(self._sagas.values())):
                with suppress(OperationRefused):
                    await self._approve_if_pending(operations, saga)
        await pipeline
        self._check_endings()
        return [FinishedProposal({}, saga.root.state.value, saga) for saga in self._sagas.values()]

    def _signed_rule(self) -> acts.OperatorAct:
        now_ms = self._clock.now_ms()
        terms = RuleTerms(
            name="credits",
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
            until_ms=now_ms + _DAY_S * 1000,
            reason=SIM,
            request_ids=self._world.has_request_ids,
        )
        what = canonical(terms.signed())
        subject = self._intent.definition.name.lower()
        return self._signed(
            acts.OperatorAct(act_id=_RULE_ID, verb=ADD, subject=subject, by=OPERATOR, at_ms=now_ms, what=what)
        )

    async def _propose(self, store: Store, arguments: Mapping[str, Any]) -> None:
        await asyncio.sleep(self._rng.choice(_PAUSES_S))
        tool = self._intent.tool
        assert tool is not None
        agent = self._agent(self._rng.choice(_AGENTS))
        await self._admit(store, tool.proposal(SIM, tool.arguments(arguments=arguments)), agent)

    def _agent(self, name: str) -> Proposer:
        detail = {
            "actions": [required_token_action(self._intent.definition.intent)],
            "resources": [resource_name(self._intent.object_kind, SIM, "*")],
            "constraints": {"approval": RULE_OR_HUMAN},
        }
        return replace(AGENT, principal=name, details=(detail,))

    def _check_endings(self) -> None:
        """Only someone else's edit may fail a ticket, and each ticket counts once against the rule's budget."""
        edited = {cell for cell, _ in self._shop.edits}
        by_rule = 0
        for root_id, saga in self._sagas.items():
            sql = statement_of(saga)
            has_succeeded = saga.root.state is State.SUCCESS
            is_true = has_succeeded == (root_id in self._written)
            self._check_invariant(Invariant.SUCCESS_IS_TRUE, is_true, f"{sql} ended as {saga.root.state}")
            may_fail = self._world.accounts[sql] in edited
            self._check_invariant(Invariant.TAKES_TURNS, has_succeeded or may_fail, f"{sql} got {saga.root.error_code}")
            by_rule += has_succeeded and rule_name(saga.approvals[0]) is not None
        counted = len(self._bench.read(partial(rule_usage.reservations, rule_id=_RULE_ID, since_ms=0)))
        is_counted = counted == by_rule <= self._world.budget
        self._check_invariant(Invariant.BUDGETS_HOLD, is_counted, f"{by_rule} tickets count as {counted}")

    def _choose_review_verdict(self, saga: SagaState, review: Review) -> Verdict:
        if review.kind is not ReviewKind.OUTCOME_UNKNOWN:
            return Verdict.CONTINUE
        return Verdict.PRESENT if saga.root.command_id in self._written else Verdict.ABSENT


def _approved_diff(saga: SagaState) -> list[str]:
    subject = full_subject(saga, saga.approvals[-1]) or {}
    (result,) = subject["facts"].values()
    return str(PreviewData.of(result["data"]).diff).split("\n")
