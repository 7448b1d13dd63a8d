"""Two agents write to one wrapped server, and a person approves their calls singly and in selections."""

import asyncio
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from random import Random
from typing import Any, Final

from pydantic import BaseModel

from execution.admin.operations import OperationRefused, Operations
from execution.admission.intake import Intake
from execution.catalog import Catalog, ToolServer
from execution.core.calls.order import WriteOrder, proposal_order
from execution.core.command import SagaState, parse_params
from execution.core.states import ApprovalState, State
from execution.intents.clients import Clients
from execution.intents.model import Context, Intent, Rejected, Step, Unavailable
from execution.store.writer import Store
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.environment import DEFAULT_SETTINGS
from server.simulation.engine.intents.identities import AGENT, OPERATOR, SIM
from server.simulation.engine.intents.schedule import POLL_S
from server.simulation.engine.intents.watched_schedule import WatchedSchedule
from server.simulation.engine.intents.world import FinishedProposal, IntentWorld
from server.simulation.engine.monitors.witness import Invariant

_AGENTS: Final = ("agent:ada", "agent:bob")


class _CallArguments(BaseModel):
    entry: str
    agent: str


class CallWorld(IntentWorld):
    """A server that appends to a list. It refuses some entries, and is sometimes unavailable for a few calls."""

    name = "wrapped"

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self.entries: list[str] = []
        self.order = rng.choice((WriteOrder.EXCLUSIVE, WriteOrder.PER_AGENT))
        self.proposals = [{"entry": f"e-{n}", "agent": rng.choice(_AGENTS)} for n in range(rng.randint(3, 6))]
        self._refused = {each["entry"] for each in self.proposals if rng.random() < 0.2}
        lookup = self._find_entry if rng.random() < 0.5 else None
        step = Step("call", self._append_entry, lookup=lookup, max_run_s=10)
        self.intent = Intent("notes", summary="Append an entry", arguments=_CallArguments, key="entry", steps=[step])

    def _append_entry(self, ctx: Context[_CallArguments, None]) -> str:
        if ctx.args.entry in self._refused:
            raise Rejected("no_such_folder")
        if self._rng.random() < 0.2:
            raise Unavailable
        self.entries.append(ctx.args.entry)
        return ctx.args.entry

    def _find_entry(self, ctx: Context[_CallArguments, None]) -> list[str]:
        return [entry for entry in self.entries if entry == ctx.args.entry]

    def has_effect(self, arguments: Mapping[str, Any], step: str) -> bool:
        return arguments["entry"] in self.entries

    def check(self, endings: Sequence[FinishedProposal]) -> Iterator[str]:
        succeeded = [ending.arguments["entry"] for ending in endings if ending.state == State.SUCCESS]
        if Counter(succeeded) != Counter(self.entries):
            yield f"{succeeded} succeeded, but the server has {self.entries}"


class CallSchedule(WatchedSchedule):
    """One seed of `CallWorld`."""

    _world: CallWorld

    def __init__(self, bench: SimulationDatabase, world: type[IntentWorld], seed: int) -> None:
        super().__init__(bench, world, seed)
        entries, name = (replace(self._intent, ports=None),), self._world.intent.name
        self._catalog = Catalog(
            [],
            [
                ToolServer(
                    grant=name,
                    systems=(),
                    intents=entries,
                    reads=(),
                    tools={},
                    ports=Clients,
                    write_order=self._world.order,
                )
            ],
        )
        self._previous: dict[str, SagaState] = {}
        """By approval ID, the call before it in its selection."""

    async def _operate(self, store: Store) -> list[FinishedProposal]:
        tool, operations = self._intent.tool, Operations(store, self._clock)
        assert tool is not None
        intake = Intake(store, self._catalog, self._clock, self._ids, DEFAULT_SETTINGS)
        for arguments in self._world.proposals:
            await asyncio.sleep(0.01)
            agent = replace(AGENT, principal=arguments["agent"])
            await intake.propose(tool.proposal(SIM, tool.arguments(**arguments)), agent)
        while not self._is_finished():
            await asyncio.sleep(self._rng.random() * POLL_S)
            await self._approve_some(operations)
            await self._rule_on_reviews(operations)
            if self._rng.random() < 0.05:
                with suppress(OperationRefused):
                    await operations.cancel(self._rng.choice(list(self._sagas)), operator=OPERATOR, reason=SIM)
        return [FinishedProposal(_arguments(saga), saga.root.state.value, saga) for saga in self._sagas.values()]

    async def _approve_some(self, operations: Operations) -> None:
        """Approve most waiting calls, either as a selection or one by one in any order."""
        chosen = [
            saga
            for saga in sorted(self._sagas.values(), key=lambda saga: proposal_order(saga.root))
            if saga.approvals and saga.approvals[-1].state is ApprovalState.PENDING and self._rng.random() < 0.8
        ]
        is_selection, previous = self._rng.random() < 0.6, None
        for saga in chosen if is_selection else self._rng.sample(chosen, len(chosen)):
            with suppress(OperationRefused):
                if previous is not None:
                    self._previous[saga.approvals[-1].approval_id] = previous
                await self._approve_if_pending(operations, saga, after=previous.root.command_id if previous else None)
                previous = saga if is_selection else None

    def _check_attempt(self, saga: SagaState, before: Mapping[str, SagaState]) -> None:
        root, entry = saga.root, _arguments(saga)["entry"]
        for other_id, other in self._sagas.items():
            if other_id == root.command_id or other_id not in before:
                continue
            is_own, theirs = other.root.principal == root.principal, _arguments(other)["entry"]
            is_earlier = is_own and proposal_order(other.root) < proposal_order(root)
            overtakes = is_earlier and _is_released(other) and _is_released(before[other_id])
            self._check_invariant(Invariant.IN_ORDER, not overtakes, f"{entry} was sent before {theirs} had ended")
            overlaps = (is_own or self._world.order is WriteOrder.EXCLUSIVE) and _is_sending(other)
            self._check_invariant(Invariant.IN_ORDER, not overlaps, f"{entry} was sent together with {theirs}")
        if previous := self._previous.get(saga.approvals[-1].approval_id):
            needed = _arguments(previous)["entry"]
            holds = len(saga.attempts) > 1 or needed in self._world.entries
            self._check_invariant(Invariant.SELECTION_HOLDS, holds, f"{entry} was sent although {needed} had no effect")


def _arguments(saga: SagaState) -> Mapping[str, Any]:
    arguments: Mapping[str, Any] = parse_params(saga.root.params)["arguments"]
    return arguments


def _is_released(saga: SagaState) -> bool:
    """Whether the call is approved, has not ended and needs no person."""
    is_approved = any(approval.state is ApprovalState.APPROVED for approval in saga.approvals)
    in_review = any(review.closed_at_ms is None for review in saga.reviews)
    return is_approved and saga.root.ending is None and not in_review


def _is_sending(saga: SagaState) -> bool:
    return any(row.state is State.RUNNING and saga.open_attempts(row.command_id) for row in saga.members)
