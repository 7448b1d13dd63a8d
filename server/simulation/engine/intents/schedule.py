"""Runs an `IntentWorld` on two real workers that are killed and paused, with an operator who rules truthfully."""

import asyncio
import hashlib
import logging
from abc import abstractmethod
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from capabilities import base64url
from capabilities.keys import OperatorKey, sign_approval
from execution.admin.operations import OperationRefused, Operations
from execution.admission.intake import Intake
from execution.articles.hooks import STANDARD_HOOKS
from execution.catalog import Catalog, CatalogEntry, Place
from execution.core.calls.attachments import unsealed_plan
from execution.core.command import Review, SagaState
from execution.core.states import ApprovalState, CommandKind, Phase, ReviewKind, Verdict
from execution.core.unit_of_work import CommitUnit
from execution.intents.calls import AnyContext
from execution.intents.clients import Clients
from execution.intents.compiler import compile_intent
from execution.policy import signed_acts
from execution.policy.approvers import approval_statement
from execution.policy.people import Approver
from execution.policy.signed_undos import UNDO
from execution.ports import Ports
from execution.store.commands import journal
from execution.store.commands.acts import OperatorAct
from execution.store.commands.registry import load_saga
from execution.store.writer import Store
from execution.worker import Worker
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.environment import DEFAULT_SETTINGS
from server.simulation.engine.intents.faults import FaultyNetwork
from server.simulation.engine.intents.identities import AGENT, OPERATOR, SIM
from server.simulation.engine.intents.world import FinishedProposal, IntentWorld
from server.simulation.engine.journal_io import CommitSide, DiskFaultRates, SimulatedDisk, simulated_store
from server.simulation.engine.loop import Deadlock, SimulatedProcess, TooManySteps, VirtualLoop, current_process
from server.simulation.engine.monitors.witness import Invariant, Violation
from server.simulation.engine.run import ScheduleResult
from server.simulation.engine.seeded_machine import (
    SeededIds,
    SeededJitter,
    VirtualClock,
    VirtualWallClock,
    seeded_random,
)

FAULTS_END_S: Final = 900.0
END_S: Final = 6_000.0
POLL_S: Final = 30.0
_KEY: Final = OperatorKey(name="ann", private=Ed25519PrivateKey.from_private_bytes(bytes(32)))
_OPERATORS: Final = {OPERATOR: Approver(key=_KEY.public_key(), may=frozenset({signed_acts.RULE, UNDO, "repeat"}))}


class _EmptyArtifacts:
    async def get(self, ref: str) -> bytes:
        raise LookupError(ref)


class IntentSchedule:
    """One seed of one world."""

    def __init__(self, bench: SimulationDatabase, world: type[IntentWorld], seed: int) -> None:
        self._bench, self._seed = bench, f"{world.name} {seed}"
        self._rng = rng = seeded_random(self._seed)
        self._world = world(seeded_random(f"{self._seed} world"))
        self._loop, self._ids = VirtualLoop(rng), SeededIds(rng)
        self._clock = VirtualClock(self._loop, VirtualWallClock(), self._loop.world)
        self._network = FaultyNetwork(self._loop, rng, self._on_send)
        self._intent = self._compile_intent()
        self._catalog = Catalog([self._intent])
        self._kill_rate = rng.choice((0.0, 0.01, 0.03))
        self._disk = DiskFaultRates(slow=rng.choice((0.0, 0.05)), lost=rng.choice((0.0, 0.01)))
        self._workers: list[asyncio.Task[None]] = []
        self._processes: list[SimulatedProcess] = []
        self._incarnation = SIM
        self._is_journal_altered = False
        self._fenced = Counter[str]()
        self._approved: set[str] = set()
        self._checked = Counter[Invariant]()
        self._violations: list[Violation] = []
        self._commits = self._kills = 0

    def _compile_intent(self) -> CatalogEntry:
        return compile_intent(self._world.intent, {SIM: Place(settings=self._world.settings)}, hooks=self._network)

    def _new_clients(self) -> dict[str, Clients]:
        return {self._intent.name: Clients()}

    def _new_ports(self, store: Store) -> Ports:
        return Ports(artifacts=_EmptyArtifacts(), intents=self._new_clients())

    def run(self) -> ScheduleResult:
        """Run until every command has ended and no request is in transit, then check the invariants."""
        loop, endings = self._loop, []
        self._bench.empty()
        log = logging.getLogger("remit")
        level = log.level
        log.setLevel(logging.CRITICAL)  # injected faults would fill the log
        try:
            endings = loop.run(loop.spawn(loop.world, self._run_proposals()))
        except (Deadlock, TooManySteps, TimeoutError) as error:
            self._check_invariant(Invariant.CONVERGES, False, f"commands are unfinished: {type(error).__name__}")
        finally:
            broken = [*loop.broken, *(repr(task.exception()) for task in self._workers if task.done())]
            loop.dispose()
            log.setLevel(level)
        self._check_invariant(Invariant.NOTHING_BREAKS, not broken, "; ".join(broken))
        findings = self._bench.read(lambda conn: journal.verify_batch(conn, "")).findings
        self._check_invariant(Invariant.JOURNAL_VERIFIES, not findings or self._is_journal_altered, str(findings))
        return ScheduleResult(
            seed=self._seed,
            violations=tuple(self._violations),
            checked=self._checked,
            commits=self._commits,
            kills=self._kills,
            steps=loop.steps,
            trace=hashlib.sha256(repr(endings).encode()).hexdigest(),
            endings=tuple(f"{ending.state} {ending.saga.root.ending}" for ending in endings),
        )

    async def _run_proposals(self) -> list[FinishedProposal]:
        self._start_worker()
        self._start_worker()
        self._loop.schedule_external(FAULTS_END_S, self._end_faults)
        store = self._new_store_for_process(self._loop.world, DiskFaultRates())
        async with asyncio.timeout(END_S):
            endings = await self._operate(store)
        self._checked[Invariant.CONVERGES] += len(endings)
        problems = list(self._world.check(endings))
        self._check_invariant(Invariant.CONSISTENT, not problems, "; ".join(problems))
        return endings

    async def _operate(self, store: Store) -> list[FinishedProposal]:
        """Act as the agents and the operator until every command has ended."""
        return await asyncio.gather(*(self._propose_and_operate(store, each) for each in self._world.proposals))

    def _check_invariant(self, law: Invariant, holds: bool, what: str) -> None:
        self._checked[law] += 1
        if not holds:
            self._violations.append(Violation(law, what))

    def _end_faults(self) -> None:
        self._network.rate = self._kill_rate = self._disk.slow = self._disk.lost = 0.0

    def _new_store_for_process(self, process: SimulatedProcess, trouble: DiskFaultRates) -> Store:
        return simulated_store(self._bench.store.engine, SimulatedDisk(self._loop, process, self._rng, trouble, self))

    def _start_worker(self) -> None:
        process = self._loop.process(f"worker-{len(self._workers)}")
        worker = self._new_worker(process.name, self._new_store_for_process(process, self._disk))
        self._processes.append(process)
        self._workers.append(self._loop.spawn(process, worker.run(asyncio.Event())))

    def _new_worker(self, name: str, store: Store) -> Worker:
        return Worker(
            hooks=STANDARD_HOOKS,
            store=store,
            catalog=self._catalog,
            ports=self._new_ports(store),
            clock=self._clock,
            ids=self._ids,
            chance=SeededJitter(self._rng),
            settings=DEFAULT_SETTINGS,
            owner=name,
            installation=SIM,
            incarnation=self._incarnation,
            approvers=_OPERATORS,
            operators=_OPERATORS,
        )

    def boundary(self, process: SimulatedProcess, side: CommitSide) -> None:
        """Sometimes kill the worker just before or after a commit."""
        if process is not self._loop.world and process.alive and self._rng.random() < self._kill_rate:
            self._kills += 1
            self._loop.kill(process)
            self._loop.schedule_external(1.0, self._start_worker)

    def written(self, process: SimulatedProcess, units: Sequence[CommitUnit]) -> None:
        """Count the committed attempts."""
        self._commits += 1
        self._fenced.update(attempt.request_digest for unit in units for attempt in unit.new_attempts)

    def _on_send(self, ctx: AnyContext, digest: str) -> None:
        self._fenced[digest] -= 1
        self._check_invariant(
            Invariant.WRITE_AHEAD, self._fenced[digest] >= 0, f"{ctx.step} was sent without an attempt"
        )
        self._check_invariant(
            Invariant.APPROVED_BYTES, ctx.command_id in self._approved, f"{ctx.step} was sent without approval"
        )
        if self._rng.random() < self._kill_rate and (process := current_process()) is not None:
            self._loop.pause(process, DEFAULT_SETTINGS.lease_s * 2)

    async def _propose_and_operate(self, store: Store, arguments: Mapping[str, Any]) -> FinishedProposal:
        """Propose twice, then act as the operator until the command has ended."""
        tool, operations = self._intent.tool, Operations(store, self._clock)
        assert tool is not None
        intake = Intake(store, self._catalog, self._clock, self._ids, DEFAULT_SETTINGS)
        proposal = tool.proposal(SIM, tool.arguments(**arguments))
        first, second = await asyncio.gather(intake.propose(proposal, AGENT), intake.propose(proposal, AGENT))
        self._check_invariant(
            Invariant.ONE_COMMAND, first.command_id == second.command_id, f"{proposal.object_id} has two commands"
        )
        cancel_rate = self._rng.choice((0.0, 0.0, 0.0, 0.15))
        while True:
            await asyncio.sleep(self._rng.random() * POLL_S)
            saga = self._bench.read(lambda conn: load_saga(conn, first.command_id))
            root, reviews = saga.root, [review for review in saga.reviews if review.closed_at_ms is None]
            settled = not any(saga.open_attempts(row.command_id) for row in saga.members)
            if root.is_terminal and settled and not reviews and not self._network.in_flight:
                return FinishedProposal(arguments, root.state.value, saga)
            with suppress(OperationRefused):
                await self._approve_if_pending(operations, saga)
                if reviews and reviews[0].verdict is None and not self._network.in_flight:
                    await self._submit_review_ruling(
                        operations, reviews[0], self._choose_review_verdict(saga, reviews[0])
                    )
                if self._rng.random() < cancel_rate:
                    await operations.cancel(root.command_id, operator=OPERATOR, reason=SIM)

    async def _approve_if_pending(self, operations: Operations, saga: SagaState, after: str | None = None) -> None:
        approval = saga.approval_pending_or_given()
        if approval is not None and approval.state is ApprovalState.PENDING:
            self._approved.add(approval.root_id)
            await operations.approve(
                approval.root_id,
                content_hash=approval.content_hash,
                operator=OPERATOR,
                signature=base64url.encode(sign_approval(_KEY, approval_statement(approval, OPERATOR))),
                approvers=_OPERATORS,
                after=after,
            )

    def _choose_review_verdict(self, saga: SagaState, review: Review) -> Verdict:
        row = saga.member(review.command_id)
        finding = review.kind in (ReviewKind.DUPLICATE, ReviewKind.DRIFT)
        self._check_invariant(Invariant.CONSISTENT, not finding, f"{row.command_type} has the finding {review.cause}")
        if review.kind is ReviewKind.OUTCOME_UNKNOWN:
            step = row.command_type.lower()
            found = self._world.has_effect(unsealed_plan(saga)["arguments"], step)
            landed = (row.root_id, step) in self._network.landed if found is None else found
            return Verdict.PRESENT if landed else Verdict.ABSENT
        rollback = row.kind is CommandKind.COMPENSATION or review.kind is ReviewKind.COMPENSATION_FAILED
        may_abandon = saga.root.phase is Phase.PRE_PIVOT and not rollback and Verdict.ABANDON in review.verdicts
        abandons = may_abandon and (row.kind is CommandKind.GATE or self._rng.random() < 0.5)
        return Verdict.ABANDON if abandons else Verdict.CONTINUE

    def _signed(self, act: OperatorAct) -> OperatorAct:
        return signed_acts.signed_act(act, _KEY)

    async def _submit_review_ruling(self, operations: Operations, review: Review, verdict: Verdict) -> None:
        now_ms, answer = self._clock.now_ms(), signed_acts.ruling_payload(review, verdict=verdict, reason=SIM)
        act = self._signed(signed_acts.ruling_act(review.review_id, by=OPERATOR, at_ms=now_ms, **answer))
        await operations.request_ruling(
            act.act_id, verdict=verdict, operator=OPERATOR, reason=SIM, at_ms=now_ms, signature=act.signature
        )


class ScheduledWorld(IntentWorld):
    """A world that brings its own schedule, because that needs code from outside the engine."""

    @classmethod
    @abstractmethod
    def schedule(cls, bench: SimulationDatabase, seed: int) -> IntentSchedule:
        """Return the schedule of one seed."""
