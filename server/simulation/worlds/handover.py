"""A simulated world in which the real Kubernetes connector makes a write that a second request must complete.

Between the attempts, an operator revokes the agent, and another tool edits, reverts or deletes the object.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from random import Random
from typing import Any, Final

from adapters.kubernetes import connector
from adapters.kubernetes.drafting.deployers import is_remit
from adapters.kubernetes.ownership.handover import UNUSED_FIELD
from capabilities.revocation import RevocationKind, RevocationScope
from execution.admin.operations import OperationRefused, Operations
from execution.admission.intake import Intake
from execution.catalog import Catalog, CatalogEntry, Place, ToolServer
from execution.core.attempt_evidence import landed_receipt
from execution.core.command import Review, SagaState
from execution.core.states import ReviewKind, State, Verdict
from execution.core.unit_of_work import CommitUnit
from execution.intents.clients import Clients
from execution.intents.connectors.definition import Call, ConditionalWrite
from execution.intents.undo.requests import undo_request
from execution.proposal import IntakeRefused, Proposal, Proposer
from execution.store.access import authority
from execution.store.writer import Store
from execution.views.results.read_back import notices_of
from server.intents.connectors.clients import ConnectorClients
from server.intents.connectors.writes import WriteTool
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.environment import DEFAULT_SETTINGS
from server.simulation.engine.intents.identities import AGENT, OPERATOR, SIM
from server.simulation.engine.intents.schedule import IntentSchedule, ScheduledWorld
from server.simulation.engine.intents.watched_schedule import WatchedSchedule
from server.simulation.engine.intents.world import FinishedProposal
from server.simulation.engine.loop import SimulatedProcess
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.worlds.kubernetes import SETTINGS, MemoryCluster, SimulatedApi

_SYSTEM: Final = "prod"
_PLACES: Final = {SIM: Place(settings=SETTINGS)}
_WEB: Final = {"kind": "deployments", "name": "web"}
_LABELS: Final = {"tier": "1", "team": "shop"}
_CALLS: Final[dict[str, dict[str, Any]]] = {
    "patch": _WEB | {"patch": {"metadata": {"labels": {"tier": "2", "added": "2"}}}},
    "delete": _WEB,
}
"""The patch concerns a field with an owner and a free one, so it takes two requests. So does undoing the deletion."""
_REVOCATION: Final = RevocationScope(tenant=SIM, kind=RevocationKind.AGENT, value=AGENT.principal)
_EVENT_WITHIN_COMMITS: Final = 8
_CRASH_RATE: Final = 0.6
_THINK_S: Final = 2.0


class HandoverWorld(ScheduledWorld):
    """One call, perhaps its undo, and what others do after the last of them has reached the cluster."""

    name = "kubernetes-handovers"

    def __init__(self, rng: Random) -> None:
        self.tool = rng.choice(tuple(_CALLS))
        self.proposals = [_CALLS[self.tool]]
        self.is_undone = self.tool == "delete" or rng.random() < 0.3
        self.interference = rng.choice(("", "edit", "overwrite", "revert", "delete", "delete", "replace"))
        self.is_revoked = rng.random() < 0.6

    @classmethod
    def schedule(cls, bench: SimulationDatabase, seed: int) -> IntentSchedule:
        return HandoverSchedule(bench, cls, seed)

    def check(self, endings: Sequence[FinishedProposal]) -> Iterator[str]:
        """Report nothing, because the schedule checks each request and each ending."""
        return iter(())


class HandoverSchedule(WatchedSchedule):
    """One seed of the world."""

    _world: HandoverWorld

    def __init__(self, bench: SimulationDatabase, world: type[HandoverWorld], seed: int) -> None:
        self._cluster = MemoryCluster()
        self._cluster.create(_LABELS, "helm")
        self._connector = replace(connector, connect=lambda _: SimulatedApi(self._cluster, self._on_unfenced_change))
        super().__init__(bench, world, seed)
        server = ToolServer(grant=_SYSTEM, systems=(), intents=(self._intent,), reads=(), tools={}, ports=Clients)
        self._catalog = Catalog([], [server])
        self._is_last_command = False
        self._interference_at = self._revocation_at = 0
        self._revocation_due = asyncio.Event()
        self._changed_by: set[str] = set()
        self._after_revocation: set[tuple[str, int]] = set()
        self._after_receipt: set[tuple[str, int]] = set()

    def _compile_intent(self) -> CatalogEntry:
        write = next(each for each in connector.writes if each.name == self._world.tool)
        assert write.undo is not None
        observed = replace(self._observed(write), undo=self._observed(write.undo))
        return WriteTool(_SYSTEM, self._connector, observed, _PLACES, self._network).catalog_entry({})

    def _new_clients(self) -> dict[str, Clients]:
        return {f"propose_{_SYSTEM}": ConnectorClients(_SYSTEM, self._connector, _PLACES)}

    def _observed[Operation: ConditionalWrite](self, operation: Operation) -> Operation:
        """Give each function that may write a client that knows its attempt."""
        assert operation.complete is not None
        complete = partial(self._run, operation.complete)
        return replace(operation, apply=partial(self._run, operation.apply), complete=complete, readiness=None)

    def _run(self, function: Callable[..., Awaitable[object]], call: Call[Any, Any]) -> Awaitable[object]:
        return function(replace(call, client=SimulatedApi(self._cluster, partial(self._on_change, call))))

    def _on_unfenced_change(self) -> None:
        self._check_invariant(Invariant.WRITE_AHEAD, False, "a preview or a lookup changed the object")

    def _on_change(self, call: Call[Any, Any]) -> None:
        attempt = (call.command_id, call.attempt)
        what = f"attempt {call.attempt} of {call.step} changed the object"
        self._check_invariant(Invariant.STOPS_HOLD, attempt not in self._after_revocation, f"{what} after a revocation")
        self._check_invariant(Invariant.NO_DUPLICATE, attempt not in self._after_receipt, f"{what} after its receipt")
        is_first = call.command_id not in self._changed_by
        self._changed_by.add(call.command_id)
        if is_first and self._is_last_command:
            self._interference_at = self._commits + self._rng.randint(1, _EVENT_WITHIN_COMMITS)
            self._revocation_at = self._commits + self._rng.randint(1, _EVENT_WITHIN_COMMITS)
        if is_first and self._rng.random() < _CRASH_RATE:
            raise ConnectionResetError  # the write is stored, and its second request is never sent

    def _check_attempt(self, saga: SagaState, before: Mapping[str, SagaState]) -> None:
        newest = max(saga.attempts, key=lambda each: each.number)
        attempt = (saga.root.command_id, newest.number)
        if landed_receipt(saga, saga.member(newest.command_id)) is not None:
            self._after_receipt.add(attempt)
        if self._bench.read(lambda conn: authority.restricted_scopes(conn, (authority.revocation_key(_REVOCATION),))):
            self._after_revocation.add(attempt)

    def written(self, process: SimulatedProcess, units: Sequence[CommitUnit]) -> None:
        """Let the others act when their moment has come."""
        super().written(process, units)
        if self._commits == self._interference_at:
            self._interfere()
        if self._commits == self._revocation_at and self._world.is_revoked:
            self._revocation_due.set()

    def _interfere(self) -> None:
        match self._world.interference:
            case "edit":
                self._cluster.label({"team": "other"}, "kubectl")
            case "overwrite":
                self._cluster.label({"tier": "other"}, "kubectl")
            case "revert":
                self._cluster.label(_LABELS | {"added": None}, "kubectl")
            case "delete" | "replace":
                self._cluster.stored = None
            case _:
                return
        if self._world.interference == "replace":
            self._cluster.create(_LABELS, "helm")

    async def _operate(self, store: Store) -> list[FinishedProposal]:
        operations, tool = Operations(store, self._clock), self._intent.tool
        assert tool is not None
        revoking = asyncio.create_task(self._revoke_when_due(operations))
        self._is_last_command = not self._world.is_undone
        proposal = tool.proposal(SIM, tool.arguments(arguments=self._world.proposals[0]))
        root_id = await self._run_command(store, proposal, AGENT)
        if self._world.is_undone:
            self._is_last_command = True
            with suppress(IntakeRefused):
                request = await store.read(partial(undo_request, catalog=self._catalog, root_id=root_id))
                await self._run_command(store, *await store.read(partial(request.as_proposal, proposers=[AGENT])))
        revoking.cancel()
        return [FinishedProposal({}, saga.root.state.value, saga) for saga in self._sagas.values()]

    async def _revoke_when_due(self, operations: Operations) -> None:
        await self._revocation_due.wait()
        await operations.revoke(_REVOCATION, operator=OPERATOR, reason=SIM)

    async def _run_command(self, store: Store, proposal: Proposal, proposer: Proposer) -> str:
        """Propose, approve and rule until the command has ended."""
        operations = Operations(store, self._clock)
        intake = Intake(store, self._catalog, self._clock, self._ids, DEFAULT_SETTINGS)
        root_id = (await intake.propose(proposal, proposer)).command_id
        await self._until(lambda: root_id in self._sagas)
        while not self._is_finished():
            await asyncio.sleep(self._rng.random() * _THINK_S)
            await self._rule_on_reviews(operations)
            with suppress(OperationRefused):
                await self._approve_if_pending(operations, self._sagas[root_id])
        self._check_ending(self._sagas[root_id])
        return root_id

    def _check_ending(self, saga: SagaState) -> None:
        if saga.root.state is not State.SUCCESS:
            return
        owners = self._cluster.owners()
        kept = {path for owner in owners if is_remit(owner.manager) for path in owners[owner]} - {UNUSED_FIELD}
        is_told = bool(notices_of(saga) or saga.reviews)
        self._check_invariant(Invariant.STATUS_IS_TRUE, not kept or is_told, f"Remit silently kept {sorted(kept)}")

    def _choose_review_verdict(self, saga: SagaState, review: Review) -> Verdict:
        if review.kind is not ReviewKind.OUTCOME_UNKNOWN:
            return Verdict.ABANDON if Verdict.ABANDON in review.verdicts else Verdict.CONTINUE
        verdict = Verdict.PRESENT if saga.root.command_id in self._changed_by else Verdict.ABSENT
        return Verdict.ABANDON if self._was_refused(review, verdict) else verdict
