"""Orders and plans whose outcomes go to an unreliable receiver, from senders that die with their workers."""

import asyncio
from collections.abc import Callable, Collection
from functools import partial
from typing import Final

from execution.admin.operations import Operations
from execution.articles.status.reader import ArticleStatusReader
from execution.core.command import Review, SagaState
from execution.core.states import Verdict
from execution.outcome_events.events import Outcome
from execution.outcome_events.sender import DEADLINE_S, DeliveryFailure, OutcomeSender
from execution.ports import WebhookEvent
from execution.store.batches.idle_poll import IdlePoll
from execution.store.commands import outcome_queue
from execution.store.writer import Store
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.intents.files import FileWorld
from server.simulation.engine.intents.identities import AGENT
from server.simulation.engine.intents.orders import OrderWorld
from server.simulation.engine.intents.plans import PlanSchedule
from server.simulation.engine.intents.schedule import IntentSchedule, ScheduledWorld
from server.simulation.engine.intents.world import FinishedProposal, IntentWorld
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.engine.seeded_machine import seeded_random

_POLL_S: Final = 10.0
_RECEIVER_FAULTS_END_S: Final = 300.0


class _UnreliableReceiver:
    """It is slow, refuses events, asks for pauses, and takes some without its response arriving."""

    def __init__(self, seed: str, now_s: Callable[[], float]) -> None:
        self._rng = seeded_random(f"{seed} receiver")
        self._now_s = now_s
        self._failure_rate = self._rng.choice((0.0, 0.3, 0.7))
        self.events: list[WebhookEvent] = []

    async def agents(self) -> Collection[str]:
        return (AGENT.principal,)

    async def has_lost_access(self, principal: str, command_id: str) -> bool:
        return False

    async def post(self, principal: str, event: WebhookEvent) -> DeliveryFailure | None:
        rate = self._failure_rate if self._now_s() < _RECEIVER_FAULTS_END_S else 0.0
        if self._rng.random() < rate:
            return DeliveryFailure("http_503", self._rng.choice((None, None, 30.0)))
        self.events.append(event)
        await asyncio.sleep(self._rng.random() * DEADLINE_S)
        return DeliveryFailure("no_answer_in_time") if self._rng.random() < rate else None

    def has_heard(self, page: str) -> bool:
        """Whether an event has linked to this page."""
        return any(event.data["console_url"] == page for event in self.events)


class _SendingSchedule(IntentSchedule):
    """Gives each worker a sender, and checks what the receiver has heard once the queue is empty."""

    def __init__(self, bench: SimulationDatabase, world: type[IntentWorld], seed: int) -> None:
        super().__init__(bench, world, seed)
        self._receiver = _UnreliableReceiver(self._seed, self._loop.time)

    def _start_worker(self) -> None:
        super()._start_worker()
        process = self._processes[-1]
        store = self._new_store_for_process(process, self._disk)
        sender = OutcomeSender(
            store=store,
            statuses=ArticleStatusReader(store, self._catalog, self._clock),
            clock=self._clock,
            ids=self._ids,
            receivers=self._receiver,
            link=lambda section, name: f"{section}/{name}",
            idle=IdlePoll((), self._clock.now_ms),
            poll_s=_POLL_S,
        )
        self._workers.append(self._loop.spawn(process, sender.run()))

    async def _operate(self, store: Store) -> list[FinishedProposal]:
        await store.transact(partial(outcome_queue.add_receiver, principal=AGENT.principal))
        endings = await super()._operate(store)
        while self._bench.read(outcome_queue.agents_with_notes):  # noqa: ASYNC110 (the time is virtual)
            await asyncio.sleep(_POLL_S)
        for ending in endings:
            self._check_was_heard(ending.saga)
        strangers = {event.data["command_id"] for event in self._receiver.events}
        strangers -= {ending.saga.root.command_id for ending in endings}
        self._check_invariant(Invariant.OUTCOMES_HEARD, not strangers, "a call of a plan had its own event")
        return endings

    def _check_was_heard(self, saga: SagaState) -> None:
        root = saga.root
        own = [event for event in self._receiver.events if event.data["command_id"] == root.command_id]
        final = [event for event in own if event.data["done"]]
        has_succeeded = root.ending == "completed"
        is_true = bool(final) and (final[-1].data["outcome"] == Outcome.SUCCEEDED) == has_succeeded
        what = f"a command that ended as {root.ending} was reported as {[event.kind for event in own]}"
        self._check_invariant(Invariant.OUTCOMES_HEARD, is_true, what)
        # Only a review, which every restore of an unfinished plan opens, can make a command end twice.
        is_stable = bool(saga.reviews) or len({event.event_id for event in final}) <= 1
        self._check_invariant(Invariant.OUTCOMES_HEARD, is_stable, "one ending was sent under two IDs")
        # A receiver drops an event that is older than one it has, so the ending must be the newest.
        newest = max(own, key=lambda event: (event.data["occurred_at_ms"], event.data["done"]), default=None)
        is_last = newest is None or bool(newest.data["done"])
        self._check_invariant(Invariant.OUTCOMES_HEARD, is_last, "an ending is older than an earlier event")


class _OrderSchedule(_SendingSchedule):
    """The operator acts only on events, so a command whose wait is not reported never ends."""

    async def _approve_if_pending(self, operations: Operations, saga: SagaState, after: str | None = None) -> None:
        if self._receiver.has_heard(f"approvals/{saga.root.command_id}"):
            await super()._approve_if_pending(operations, saga, after)

    async def _submit_review_ruling(self, operations: Operations, review: Review, verdict: Verdict) -> None:
        if self._receiver.has_heard(f"reviews/{review.review_id}"):
            await super()._submit_review_ruling(operations, review, verdict)


class _PlanSchedule(_SendingSchedule, PlanSchedule):
    """A plan with its freezes, revocations and restores."""


class OutcomeWorld(OrderWorld, ScheduledWorld):
    """Even seeds run orders, and odd seeds a plan."""

    name = "outcomes"

    @classmethod
    def schedule(cls, bench: SimulationDatabase, seed: int) -> IntentSchedule:
        if seed % 2:
            return _PlanSchedule(bench, FileWorld, seed // 2)
        return _OrderSchedule(bench, cls, seed)
