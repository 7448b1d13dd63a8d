"""An agent proposes one job, retries it and undoes it, while the journal is restored and another writer edits rows."""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from random import Random
from typing import Any, ClassVar, Final, cast

from execution.admin.operations import OperationRefused, Operations
from execution.admission.groups import group_proposal
from execution.admission.reads import ReadQuotas
from execution.core.calls.undo import undoes
from execution.core.command import Review, SagaState
from execution.core.plans.groups import RESTORED, progress_of
from execution.core.states import ReviewKind, Verdict
from execution.core.unit_of_work import CommitUnit
from execution.intents.calls import AnyContext
from execution.intents.reads.runner import ReadRunner
from execution.proposal import GroupCall, IntakeRefused, Proposal, Proposer
from execution.store.commands.deliveries import record_delivery
from execution.store.writer import Store
from server.gateway.queries.reads import ReadService
from server.gateway.repeats.repeated_calls import RepeatedCalls
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.intents.identities import SIM
from server.simulation.engine.intents.schedule import IntentSchedule, ScheduledWorld
from server.simulation.engine.intents.world import FinishedProposal
from server.simulation.engine.loop import SimulatedProcess
from server.simulation.worlds.databases.checker import Checker, statement_of
from server.simulation.worlds.databases.connector_schedule import (
    REPEATING_AGENT,
    ConnectorSchedule,
    awaits_approval,
    needs_person,
)
from server.simulation.worlds.databases.shop import STATEMENTS, Commit, Shop

_QUOTAS: Final = ReadQuotas(reads_per_hour=1_000, bytes_per_hour=1_000_000)
_COMMITS_PER_CALL: Final = 12
"""About how often a call commits to the journal. Backups and edits are spread over that many commits."""
_THINK_S: Final = 2.0


class _DatabaseWorld(ScheduledWorld):
    """A job of one call, or a plan of several, and what happens after its first proposal."""

    kinds: ClassVar[Sequence[str]]
    sizes: ClassVar[Sequence[int]]
    scripts: ClassVar[Sequence[str]]

    def __init__(self, rng: Random) -> None:
        self.statements = [
            STATEMENTS[rng.choice(self.kinds)].format(number=number, row=rng.randint(1, 2))
            for number in range(1, rng.choice(self.sizes) + 1)
        ]
        self.proposals = [{"title": "Job", "statements": [{"sql": sql, "rows": 1}]} for sql in self.statements]
        self.script = rng.choice(self.scripts).split()

    @classmethod
    def schedule(cls, bench: SimulationDatabase, seed: int) -> IntentSchedule:
        return DatabaseSchedule(bench, cls, seed)

    def check(self, endings: Sequence[FinishedProposal]) -> Iterator[str]:
        """Report nothing, because the `Checker` judges each command when it ends."""
        return iter(())


class RestoreWorld(_DatabaseWorld):
    """The journal goes back to a backup from before or during the job."""

    name = "database-restores"
    kinds = ("add", "add", "set", "pick", "insert", "delete")
    sizes = (1, 1, 1, 2, 2, 3)
    scripts = ("restore propose", "restore propose", "undo restore propose", "undo restore propose", "restore undo")


class RetryWorld(_DatabaseWorld):
    """The agent makes the same proposal again, also after an undo or another writer's edit."""

    name = "database-retries"
    kinds = ("add", "set", "set", "pick", "pick", "insert")
    sizes = (1, 1, 1, 1, 2)
    scripts = ("propose", "edit propose", "edit edit propose propose", "undo propose", "edit undo")


class DatabaseSchedule(ConnectorSchedule):
    """One seed of a database world. Its operator approves everything, as a rule would, and rules on what stands."""

    _world: _DatabaseWorld

    def __init__(self, bench: SimulationDatabase, world: type[_DatabaseWorld], seed: int) -> None:
        self._shop = Shop(self._on_database_commit)
        super().__init__(bench, world, seed, self._shop.connector())
        self._checker = Checker(self._world.statements, self._check_invariant)
        commits = _COMMITS_PER_CALL * (len(self._world.statements) + 1)
        self._backup_at = self._rng.choice((0, self._rng.randrange(commits), self._rng.randrange(commits)))
        self._backup = b""
        self._edit_at = {self._rng.randrange(commits) for _ in range(self._rng.choice((0, 1, 3)))}
        self._reverts: list[Callable[[], None]] = []
        self._edits_seen = 0

    def written(self, process: SimulatedProcess, units: Sequence[CommitUnit]) -> None:
        """Check the commands that have ended, and take the backup or make an edit if its moment has come."""
        super().written(process, units)
        self._checker.check_journal(self._sagas)
        if self._commits == self._backup_at:
            self._backup = self._bench.backup()
        if self._commits in self._edit_at:
            self._reverts.append(self._shop.edit(self._rng))

    def _on_database_commit(self, commit: Commit) -> None:
        self._checker.check_commit(commit, self._sagas, self._shop.edits[self._edits_seen :])

    def _on_send(self, ctx: AnyContext, digest: str) -> None:
        if self._checker.owner(ctx.command_id) in self._approved:
            self._approved.add(ctx.command_id)
        super()._on_send(ctx, digest)

    async def _operate(self, store: Store) -> list[FinishedProposal]:
        self._backup = self._bench.backup()
        script = ["propose", *self._world.script]
        for action, following in zip(script, [*script[1:], ""], strict=True):
            match action:
                case "propose":
                    await self._propose(store)
                case "undo":
                    await self._undo(store)
                case "edit":
                    self._shop.edit(self._rng)
                case _:
                    await self._restore(store)
            is_interrupted = following == "restore" and self._rng.random() < 0.3
            await self._settle(store, self._rng.randrange(2 * _COMMITS_PER_CALL) if is_interrupted else None)
        roots = (saga for saga in self._sagas.values() if not saga.root.role.is_in_plan)
        return [FinishedProposal({}, saga.root.state.value, saga) for saga in roots]

    async def _propose(self, store: Store) -> None:
        """Propose the job as the gateway does, which first decides whether it is a retry."""
        tool = self._intent.tool
        assert tool is not None
        calls = [tool.proposal(SIM, tool.arguments(arguments=each)) for each in self._world.proposals]
        proposal, proposer = calls[0], REPEATING_AGENT
        if len(calls) > 1:
            proposal, proposer = group_proposal("Job", [GroupCall(proposal=each, proposer=proposer) for each in calls])
        if self._sagas:
            proposal = await self._review_retry(store, proposal, proposer)
        with suppress(IntakeRefused):
            self._job_id = await self._admit(store, proposal, proposer)

    async def _review_retry(self, store: Store, proposal: Proposal, proposer: Proposer) -> Proposal:
        """Reads are served only during the review, because polling for them would slow every schedule."""
        env = self._new_worker("reader", store).env
        reads = ReadService(
            gateway=cast("Any", None),  # the review checks no token
            store=store,
            catalog=self._catalog,
            clock=self._clock,
            ids=self._ids,
            quotas=_QUOTAS,
            signals=env.signals,
        )
        runner = asyncio.create_task(ReadRunner(env, env.performer.ports).run())
        proposal, _ = await RepeatedCalls(reads).review(proposal, proposer)
        runner.cancel()
        return proposal

    async def _restore(self, store: Store) -> None:
        """The other writer often reverts its edits first, so that a plan that they stopped could now continue."""
        self._backup_at, self._edit_at = 0, set()
        await self._stop_workers()
        if self._rng.random() < 0.7:
            for revert in reversed(self._reverts):
                revert()
        self._load_backup(self._backup)
        self._checker.note_restore(self._sagas)
        await self._start_after_restore(store)

    async def _settle(self, store: Store, commits_max: int | None) -> None:
        """Approve and rule until every command has ended, or the journal has had that many more commits."""
        operations, first = Operations(store, self._clock), self._commits

        def is_over() -> bool:
            return self._is_finished() or (commits_max is not None and self._commits - first >= commits_max)

        while True:
            await self._until(lambda: is_over() or any(map(needs_person, self._sagas.values())))
            if is_over():
                break
            await asyncio.sleep(self._rng.random() * _THINK_S)
            await self._rule_on_reviews(operations)
            for saga in tuple(self._sagas.values()):
                with suppress(OperationRefused):
                    await self._approve_if_pending(operations, saga)
        job = self._sagas.get(self._job_id)
        if job is not None and job.root.is_terminal and self._rng.random() < 0.9:
            await store.transact(partial(record_delivery, root_id=self._job_id, now_ms=self._clock.now_ms()))

    async def _approve_if_pending(self, operations: Operations, saga: SagaState, after: str | None = None) -> None:
        if awaits_approval(saga):
            self._edits_seen = len(self._shop.edits)
            self._checker.note_decision(saga.root.command_id)
            await super()._approve_if_pending(operations, saga, after)

    def _choose_review_verdict(self, saga: SagaState, review: Review) -> Verdict:
        """Answer the review's question from the rows, where nobody can see a write that was undone."""
        root = saga.root
        self._checker.note_decision(root.command_id)
        if review.cause == RESTORED:
            remaining = self._world.statements[len(progress_of(saga).calls) :]
            has_run = not set(remaining).isdisjoint(self._checker.standing(root.command_id))
            verdict = Verdict.ABANDON if has_run else Verdict.CONTINUE
        elif review.kind is ReviewKind.OUTCOME_UNKNOWN:
            call = self._sagas[undoes(root) or root.command_id]
            stands = statement_of(call) in self._checker.standing(self._checker.owner(call.root.command_id))
            verdict = Verdict.PRESENT if stands != root.is_undo else Verdict.ABSENT
        else:
            verdict = Verdict.CONTINUE
        if self._was_refused(review, verdict) and Verdict.ABANDON in review.verdicts:
            return Verdict.ABANDON
        return verdict
