"""A pipeline proposes several tickets with one statement, and retries each in other words, often twice at once."""

import asyncio
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from random import Random
from typing import Final

from execution.admin.operations import OperationRefused, Operations
from execution.admission.groups import group_proposal
from execution.core.calls.requests import NamedRequest, request_id_of
from execution.core.command import Review, SagaState
from execution.core.plans.groups import link_of
from execution.core.states import ReviewKind, State, Verdict
from execution.intents.calls import AnyContext
from execution.proposal import GroupCall, IntakeRefused
from execution.store.writer import Store
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.intents.identities import OPERATOR, SIM
from server.simulation.engine.intents.schedule import IntentSchedule, ScheduledWorld
from server.simulation.engine.intents.world import FinishedProposal
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.worlds.databases.connector_schedule import (
    REPEATING_AGENT,
    ConnectorSchedule,
    awaits_approval,
    needs_person,
)
from server.simulation.worlds.databases.shop import STATEMENTS, Commit, Shop

_WORDINGS: Final = 3
_TRIES: Final = 3
_PAUSES_S: Final = (0.0, 1.0, 5.0, 60.0)
_THINK_S: Final = 2.0
_REJECTION_RATE: Final = 0.2


class RequestWorld(ScheduledWorld):
    """Every ticket asks for the same change, as a single call or as a plan."""

    name = "database-requests"

    def __init__(self, rng: Random) -> None:
        sql = STATEMENTS[rng.choice(("add", "pick", "insert"))].format(number=5, row=1)
        wordings = [sql.replace(" ", " " * spaces, 1) for spaces in range(1, _WORDINGS + 1)]
        self.proposals = [{"title": "Ticket", "statements": [{"sql": each, "rows": 1}]} for each in wordings]
        self.tools = {f"ticket-{number}": rng.choice(("sql", "sql", "plan")) for number in range(rng.randint(2, 3))}

    @classmethod
    def schedule(cls, bench: SimulationDatabase, seed: int) -> IntentSchedule:
        return RequestSchedule(bench, cls, seed)

    def check(self, endings: Sequence[FinishedProposal]) -> Iterator[str]:
        """Report nothing, because the schedule counts the commits of each ticket."""
        return iter(())


class RequestSchedule(ConnectorSchedule):
    """One seed of that world. Its operator approves most proposals without looking, and rejects the others."""

    _world: RequestWorld

    def __init__(self, bench: SimulationDatabase, world: type[RequestWorld], seed: int) -> None:
        self._commits_by_command = Counter[str]()
        self._answers: dict[str, set[str]] = {}
        super().__init__(bench, world, seed, Shop(self._on_database_commit).connector())

    def _on_database_commit(self, commit: Commit) -> None:
        self._commits_by_command[commit.command_id] += 1

    def _on_send(self, ctx: AnyContext, digest: str) -> None:
        if self._proposal_of(ctx.command_id).root.command_id in self._approved:
            self._approved.add(ctx.command_id)
        super()._on_send(ctx, digest)

    def _proposal_of(self, command_id: str) -> SagaState:
        link = link_of(self._sagas[command_id].root)
        return self._sagas[link.group_id if link else command_id]

    async def _operate(self, store: Store) -> list[FinishedProposal]:
        operations = Operations(store, self._clock)
        pipeline = asyncio.gather(*(self._work_on(store, ticket) for ticket in self._world.tools))

        def is_over() -> bool:
            return pipeline.done() and self._is_finished()

        while not is_over():
            await self._until(lambda: is_over() or any(map(needs_person, self._sagas.values())))
            await asyncio.sleep(self._rng.random() * _THINK_S)
            await self._rule_on_reviews(operations)
            for saga in filter(awaits_approval, tuple(self._sagas.values())):
                with suppress(OperationRefused):
                    await self._decide(operations, saga)
        await pipeline
        self._check_tickets()
        proposals = (saga for saga in self._sagas.values() if not saga.root.role.is_in_plan)
        return [FinishedProposal({}, saga.root.state.value, saga) for saga in proposals]

    async def _work_on(self, store: Store, ticket: str) -> None:
        self._answers[ticket] = set()
        for _ in range(_TRIES):
            await asyncio.sleep(self._rng.choice(_PAUSES_S))
            await asyncio.gather(*(self._propose(store, ticket) for _ in range(self._rng.randint(1, 2))))

    async def _propose(self, store: Store, ticket: str) -> None:
        tool = self._intent.tool
        assert tool is not None
        proposal = tool.proposal(SIM, tool.arguments(arguments=self._rng.choice(self._world.proposals)))
        proposer = REPEATING_AGENT
        if self._world.tools[ticket] == "plan":
            proposal, proposer = group_proposal("Ticket", [GroupCall(proposal=proposal, proposer=proposer)])
        request = NamedRequest.of(proposer.tenant, self._world.tools[ticket], ticket)
        with suppress(IntakeRefused):
            self._answers[ticket].add(await self._admit(store, replace(proposal, request=request), proposer))

    async def _decide(self, operations: Operations, saga: SagaState) -> None:
        if self._rng.random() < _REJECTION_RATE:
            await operations.reject(saga.root.command_id, operator=OPERATOR, reason=SIM)
        else:
            await self._approve_if_pending(operations, saga)

    def _check_tickets(self) -> None:
        """A ticket has one commit if it was given a command that succeeded, and otherwise none."""
        commits = Counter(request_id_of(self._proposal_of(each)) for each in self._commits_by_command.elements())
        for ticket, answers in self._answers.items():
            successes = sum(self._sagas[each].root.state is State.SUCCESS for each in answers)
            holds = bool(answers) and commits[ticket] == successes <= 1
            what = f"{ticket} got {len(answers)} commands, {successes} successes and {commits[ticket]} commits"
            self._check_invariant(Invariant.ONE_PER_REQUEST, holds, what)

    def _choose_review_verdict(self, saga: SagaState, review: Review) -> Verdict:
        if review.kind is not ReviewKind.OUTCOME_UNKNOWN:
            return Verdict.CONTINUE
        return Verdict.PRESENT if self._commits_by_command[saga.root.command_id] else Verdict.ABSENT
