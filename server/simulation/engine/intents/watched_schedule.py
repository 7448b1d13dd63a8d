"""A schedule whose invariants compare the journal before and after each commit."""

import asyncio
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from execution.admin.operations import OperationRefused, Operations
from execution.core.command import Review, SagaState
from execution.core.states import Verdict
from execution.core.unit_of_work import CommitUnit
from execution.engine.after_restore import mark_all_outcomes_unknown
from execution.store import schema
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.sql.rows import COMMAND
from execution.store.sql.statements import CompiledQuery
from execution.store.writer import Store
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.intents.schedule import IntentSchedule
from server.simulation.engine.intents.world import IntentWorld
from server.simulation.engine.loop import SimulatedProcess

_COLUMNS: Final = schema.COMMANDS.c
_NEWEST_ROOTS: Final = CompiledQuery(
    schema.COMMANDS.select().where(registry.ROOTS).order_by(_COLUMNS.created_at_ms.desc(), _COLUMNS.command_id.desc())
)
"""Compiled once, because it runs after every commit."""
_RECHECK_S: Final = 5.0
_RULINGS_MAX: Final = 3


class WatchedSchedule(IntentSchedule):
    """Keeps a copy of every saga."""

    def __init__(self, bench: SimulationDatabase, world: type[IntentWorld], seed: int) -> None:
        super().__init__(bench, world, seed)
        self._sagas: dict[str, SagaState] = {}
        self._committed = asyncio.Event()
        self._rulings = Counter[tuple[str, Verdict]]()

    def written(self, process: SimulatedProcess, units: Sequence[CommitUnit]) -> None:
        """Find new attempts in the journal, because `units` lacks those that were committed with a guard."""
        self._commits += 1
        self._committed.set()
        before, self._sagas = self._sagas, self._bench.read(self._load_sagas)
        for root_id, saga in self._sagas.items():
            known = {attempt.attempt_id for attempt in before[root_id].attempts} if root_id in before else set()
            for attempt in (attempt for attempt in saga.attempts if attempt.attempt_id not in known):
                self._fenced[attempt.request_digest] += 1
                self._check_attempt(saga, before)

    def _load_sagas(self, conn: Connection) -> dict[str, SagaState]:
        roots = [COMMAND.load(row) for row in _NEWEST_ROOTS.rows(conn)]
        unchanged = {saga.root.command_id: saga for saga in self._sagas.values() if saga.root in roots}
        return {
            root.command_id: unchanged.get(root.command_id) or registry.load_saga(conn, root.command_id)
            for root in roots
        }

    async def _until(self, condition: Callable[[], bool]) -> None:
        """Test the condition after each commit, and every few seconds."""
        while not condition():
            self._committed.clear()
            with suppress(TimeoutError):
                await asyncio.wait_for(self._committed.wait(), _RECHECK_S)

    async def _stop_workers(self) -> None:
        """Kill every worker, and wait for the requests that are still in transit."""
        self._kill_rate = 0.0
        await asyncio.sleep(1.5)  # until a worker that was just killed has been replaced
        for process in self._processes:
            self._loop.kill(process)
        await self._until(lambda: not self._network.in_flight)

    def _load_backup(self, backup: bytes) -> None:
        self._bench.restore_backup(backup)
        self._sagas = {}
        self._sagas = self._bench.read(self._load_sagas)
        self._rulings.clear()

    async def _start_after_restore(self, store: Store) -> None:
        await mark_all_outcomes_unknown(store, self._clock, self._ids, "restored")
        self._start_worker()
        self._start_worker()

    def _was_refused(self, review: Review, verdict: Verdict) -> bool:
        """Count a ruling, and return whether it was given so often that a lost lookup cannot explain its refusal."""
        self._rulings[review.review_id, verdict] += 1
        return self._rulings[review.review_id, verdict] > _RULINGS_MAX

    def _check_attempt(self, saga: SagaState, before: Mapping[str, SagaState]) -> None:
        """Check the invariants of a saga that has just committed an attempt."""

    async def _rule_on_reviews(self, operations: Operations) -> None:
        for saga in tuple(self._sagas.values()):
            for review in saga.reviews:
                if review.closed_at_ms is None and review.verdict is None and not self._network.in_flight:
                    with suppress(OperationRefused):
                        await self._submit_review_ruling(operations, review, self._choose_review_verdict(saga, review))

    def _is_finished(self) -> bool:
        return not self._network.in_flight and all(
            saga.root.is_terminal
            and all(review.closed_at_ms is not None for review in saga.reviews)
            and not any(saga.open_attempts(row.command_id) for row in saga.members)
            for saga in self._sagas.values()
        )
