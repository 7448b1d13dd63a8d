"""A change in batches and its undos run while an operator pauses and stops them, and the journal is restored."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from random import Random
from typing import Final

from execution.admin.operations import OperationRefused, Operations
from execution.core.command import Review, SagaState
from execution.core.states import AttemptCause, ReviewKind, Verdict
from execution.core.unit_of_work import CommitUnit
from execution.store.writer import Store
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.intents.identities import OPERATOR, SIM
from server.simulation.engine.intents.schedule import IntentSchedule, ScheduledWorld
from server.simulation.engine.intents.world import FinishedProposal
from server.simulation.engine.loop import SimulatedProcess
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.engine.seeded_machine import seeded_random
from server.simulation.worlds.databases.batch_checker import BatchChecker
from server.simulation.worlds.databases.connector_schedule import REPEATING_AGENT, ConnectorSchedule, needs_person
from server.simulation.worlds.databases.stock import INCREMENT, ROWS, Stock

_SCRIPTS: Final = (
    "",
    "cancel",
    "cancel",
    "hold resume",
    "hold cancel",
    "unapprove",
    "unapprove reject",
    "reject",
    "backup restore",
    "backup restore cancel",
    "backup cancel restore",
    "hold backup resume restore cancel",
    "backup finish restore",
)
"""What happens to one command. A few commits pass before each event."""
_COMMITS_BETWEEN_MAX: Final = 14
_WAIT_S_MAX: Final = 20.0
_THINK_S: Final = 2.0


class BatchWorld(ScheduledWorld):
    """One script for the change, and one for each undo. A second undo continues one that was stopped."""

    name = "database-batches"

    def __init__(self, rng: Random) -> None:
        self.proposals = [{"title": "Job", "statements": [{"sql": INCREMENT, "rows": ROWS}], "in_batches": True}]
        self.scripts = [rng.choice(_SCRIPTS).split() for _ in range(rng.randint(1, 3))]
        if rng.random() < 0.1:  # the journal loses the undo, and the end of the change
            self.scripts = [["backup"], [*rng.choice(([], ["cancel"])), "finish", "restore"], []]

    @classmethod
    def schedule(cls, bench: SimulationDatabase, seed: int) -> IntentSchedule:
        return _BatchSchedule(bench, cls, seed)

    def check(self, endings: Sequence[FinishedProposal]) -> Iterator[str]:
        """Report nothing, because the `BatchChecker` judges each command when it ends."""
        return iter(())


class _BatchSchedule(ConnectorSchedule):
    _world: BatchWorld

    def __init__(self, bench: SimulationDatabase, world: type[BatchWorld], seed: int) -> None:
        self._checker = BatchChecker(self._check_invariant)
        self._stock = Stock(seeded_random(f"{world.name} {seed} stock"), self._checker.check_commit)
        super().__init__(bench, world, seed, self._stock.connector())
        self._edit_rate = self._rng.choice((0.0, 0.03, 0.1))
        self._backup = b""

    def written(self, process: SimulatedProcess, units: Sequence[CommitUnit]) -> None:
        """Check the commands that have ended, and sometimes edit a row."""
        super().written(process, units)
        self._checker.check_journal(self._sagas, self._stock.values)
        if self._rng.random() < self._edit_rate:
            self._stock.edit()

    def _check_attempt(self, saga: SagaState, before: Mapping[str, SagaState]) -> None:
        if saga.attempts[-1].cause is not AttemptCause.RECOVERY:
            self._checker.note_attempt(saga.root.command_id)

    async def _operate(self, store: Store) -> list[FinishedProposal]:
        tool = self._intent.tool
        assert tool is not None
        proposal = tool.proposal(SIM, tool.arguments(arguments=self._world.proposals[0]))
        self._job_id = await self._admit(store, proposal, REPEATING_AGENT)
        for number, script in enumerate(self._world.scripts):
            if number:
                await self._undo(store)
            newest_id = next(iter(self._sagas))
            if self._rng.random() < 0.7:  # most events should meet a command that has been previewed
                await self._until(partial(self._is_previewed, newest_id))
            for event in script:
                await self._settle(store, self._rng.randrange(_COMMITS_BETWEEN_MAX))
                with suppress(OperationRefused):
                    await self._act(store, event, newest_id)
            await self._settle(store)
        return [FinishedProposal({}, saga.root.state.value, saga) for saga in self._sagas.values()]

    def _is_previewed(self, command_id: str) -> bool:
        saga = self._sagas[command_id]
        return saga.root.is_terminal or needs_person(saga)

    async def _act(self, store: Store, event: str, command_id: str) -> None:
        operations = Operations(store, self._clock)
        match event:
            case "cancel":
                await operations.cancel(command_id, operator=OPERATOR, reason=SIM, if_restored=True)
            case "reject":
                await operations.reject(command_id, operator=OPERATOR, reason=SIM)
            case "unapprove":
                await operations.unapprove(command_id, operator=OPERATOR, reason=SIM)
            case "hold":
                await operations.hold(command_id, operator=OPERATOR, reason=SIM)
                self._checker.note_hold(command_id)
            case "resume":
                self._checker.note_resume(command_id)
                await operations.resume(command_id, operator=OPERATOR)
            case "finish":
                await self._settle(store)
            case "backup":
                self._backup = self._bench.backup()
            case _:
                await self._restore(store)

    async def _restore(self, store: Store) -> None:
        """The workers die at once, because the command would otherwise finish first."""
        for process in self._processes:
            self._loop.kill(process)
        await self._stop_workers()
        self._load_backup(self._backup)
        self._checker.note_restore(self._sagas)
        await self._start_after_restore(store)

    async def _settle(self, store: Store, commits_max: int | None = None) -> None:
        """Approve and rule until every command has ended, or for that many commits if they come soon."""
        operations = Operations(store, self._clock)
        first = self._commits
        until_s = self._loop.time() + _WAIT_S_MAX

        def is_over() -> bool:
            if commits_max is not None and (self._commits - first >= commits_max or self._loop.time() > until_s):
                return True
            return self._is_finished()

        while True:
            await self._until(lambda: is_over() or any(map(needs_person, self._sagas.values())))
            if is_over():
                return
            await asyncio.sleep(self._rng.random() * _THINK_S)
            await self._rule_on_reviews(operations)
            for saga in tuple(self._sagas.values()):
                with suppress(OperationRefused):
                    await self._approve_if_pending(operations, saga)

    def _choose_review_verdict(self, saga: SagaState, review: Review) -> Verdict:
        """Try any verdict. Remit can read the marker, so it must not let a ruling falsify the counts."""
        is_finding = review.kind in (ReviewKind.DUPLICATE, ReviewKind.DRIFT)
        self._check_invariant(Invariant.CONSISTENT, not is_finding, f"there is the finding {review.cause}")
        return self._rng.choice([verdict for verdict in Verdict if verdict in review.verdicts])
