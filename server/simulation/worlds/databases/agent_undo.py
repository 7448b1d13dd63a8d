"""Two agents and a person change a shop. An operator revokes one agent and undoes its work, while it keeps trying.

The database refuses the undos of some statements, and the person then puts those values back by hand.
"""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from random import Random
from typing import Any, Final

from _remit.error_codes import ErrorCode
from capabilities.revocation import RevocationKind, RevocationScope
from execution.admin.operations import OperationRefused, Operations
from execution.admission.groups import group_proposal
from execution.admission.repeat import operator_proposer
from execution.core.calls.undo import undoes
from execution.core.command import Review, SagaState
from execution.core.events import canonical
from execution.core.plans.groups import link_of
from execution.core.plans.selection import Selection, is_work_undo
from execution.core.states import ReviewKind, Verdict
from execution.core.unit_of_work import CommitUnit
from execution.intents.calls import AnyContext
from execution.intents.connectors.definition import Call
from execution.intents.model import Rejected
from execution.intents.undo.requests import UndoRequest, undo_request
from execution.intents.undo.selection import select_work
from execution.policy.signed_undos import UNDO, requested_command_id
from execution.proposal import GroupCall, IntakeRefused, Proposer
from execution.store.access import authority
from execution.store.commands import acts
from execution.store.writer import Store
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.intents.identities import AGENT, OPERATOR, SIM
from server.simulation.engine.intents.schedule import IntentSchedule, ScheduledWorld
from server.simulation.engine.intents.world import FinishedProposal
from server.simulation.engine.loop import SimulatedProcess
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.worlds.databases.connector_schedule import ConnectorSchedule, awaits_approval, needs_person
from server.simulation.worlds.databases.shop import STATEMENTS, Cell, Commit, Shop

_COLLEAGUE: Final = replace(AGENT, principal="agent:colleague", decision_id="colleague")
_REVOCATIONS: Final = (
    RevocationScope(tenant=SIM, kind=RevocationKind.AGENT, value=AGENT.principal),
    RevocationScope(tenant=SIM, kind=RevocationKind.DECISION, value=AGENT.decision_id),
)
_KINDS: Final = ("add", "add", "set", "set", "insert", "delete")
_PAUSES_S: Final = (0.0, 0.1, 1.0, 5.0, 20.0)
_COMMITS_PER_JOB: Final = 25
_THINK_S: Final = 2.0
_REFUSED: Final = 0.2


class AgentUndoWorld(ScheduledWorld):
    """Each job is one statement or a plan of two. No two writes leave the same value in a row."""

    name = "agent-undo"

    def __init__(self, rng: Random) -> None:
        self.proposals = ()
        self.jobs: list[tuple[Proposer, list[str]]] = []
        agents = [AGENT] * rng.randint(3, 4) + [_COLLEAGUE] * rng.randint(1, 2)
        rng.shuffle(agents)
        number = 0
        for agent in agents:
            statements = []
            for kind in rng.choices(_KINDS, k=rng.choice((1, 1, 1, 2))):
                number += 1
                statements.append(STATEMENTS[kind].format(number=number, row=rng.choice((1, 1, 2))))
            self.jobs.append((agent, statements))
        # A generator of its own keeps the rest of a seed's schedule independent of this choice.
        refusals = Random(repr([statements for _, statements in self.jobs]))  # noqa: S311 (a simulation)
        self.irreversible = {sql for _, statements in self.jobs for sql in statements if refusals.random() < _REFUSED}

    @classmethod
    def schedule(cls, bench: SimulationDatabase, seed: int) -> IntentSchedule:
        return AgentUndoSchedule(bench, cls, seed)

    def check(self, endings: Sequence[FinishedProposal]) -> Iterator[str]:
        """Report nothing, because the schedule judges each commit."""
        return iter(())


class AgentUndoSchedule(ConnectorSchedule):
    """One seed of that world. Its operator approves everything, so only the revocation stops the agent."""

    _world: AgentUndoWorld

    def __init__(self, bench: SimulationDatabase, world: type[AgentUndoWorld], seed: int) -> None:
        self._shop = Shop(self._on_database_commit)
        self._standing: dict[str, Commit] = {}
        """The writes that have not been undone, by command and oldest first."""
        self._committed_ids: set[str] = set()
        self._signed_ids: set[str] = set()
        self._shop.check_write = self._refuse_irreversible
        super().__init__(bench, world, seed, self._shop.connector())
        self._revocation = self._rng.choice(_REVOCATIONS)
        self._was_revoked = False
        commits = _COMMITS_PER_JOB * len(self._world.jobs)
        self._edit_at = {self._rng.randrange(commits) for _ in range(self._rng.choice((0, 2, 5)))}

    # -- what the agents and the people do ------------------------------------------------------------------------

    async def _operate(self, store: Store) -> list[FinishedProposal]:
        operations = Operations(store, self._clock)
        story = asyncio.create_task(self._run_night_and_morning(store))
        while not story.done():
            await self._until(lambda: story.done() or any(map(needs_person, self._sagas.values())))
            await asyncio.sleep(self._rng.random() * _THINK_S)
            await self._rule_on_reviews(operations)
            for saga in filter(awaits_approval, tuple(self._sagas.values())):
                with suppress(OperationRefused):
                    await self._approve_if_pending(operations, saga)
        await story
        self._check_repair()
        jobs = (saga for saga in self._sagas.values() if not saga.root.role.is_in_plan)
        return [FinishedProposal({}, saga.root.state.value, saga) for saga in jobs]

    async def _run_night_and_morning(self, store: Store) -> None:
        for agent, statements in self._world.jobs[:-2]:
            await self._propose(store, agent, statements)
            await self._until(self._is_finished)
        # These happen in any order, and overlap.
        await asyncio.gather(
            *(self._propose(store, agent, statements) for agent, statements in self._world.jobs[-2:]),
            self._revoke(store),
            self._undo_one_job(store),
            self._undo_work(store),
        )
        await self._until(self._is_finished)
        # The last undo is left in peace, so it must put back whatever nobody else has changed.
        self._edit_at.clear()
        self._end_faults()
        while True:
            standing = len(self._standing)
            await self._undo_work(store)
            await self._until(self._is_finished)
            if len(self._standing) == standing or not self._has_split_plan():
                break

    def _has_split_plan(self) -> bool:
        """A plan that is refused after a part of it was undone stops the run, so the operator asks for the rest."""
        undone = {self._job_of(each) for each in self._committed_ids - self._standing.keys()}
        return not undone.isdisjoint(self._standing_jobs())

    def _refuse_irreversible(self, call: Call[Any, Any]) -> None:
        if not self._is_work_undo(call.command_id) or call.args.statements[0].sql not in self._world.irreversible:
            return
        original = self._standing.get(undoes(self._sagas[call.command_id].root) or "")
        if original is not None:
            self._shop.put_back(original)
        raise Rejected(ErrorCode.CONSTRAINT_VIOLATED, "A trigger forbids this.")

    async def _pause(self) -> None:
        await asyncio.sleep(self._rng.choice(_PAUSES_S))

    async def _propose(self, store: Store, agent: Proposer, statements: Sequence[str]) -> None:
        await self._pause()
        tool = self._intent.tool
        assert tool is not None
        calls = []
        for sql in statements:
            arguments = tool.arguments(arguments={"title": "Job", "statements": [{"sql": sql, "rows": 1}]})
            calls.append(GroupCall(proposal=tool.proposal(SIM, arguments), proposer=agent))
        with suppress(IntakeRefused):
            if len(calls) == 1:
                await self._admit(store, calls[0].proposal, agent)
            else:
                await self._admit(store, *group_proposal("Job", calls))

    async def _revoke(self, store: Store) -> None:
        await self._pause()
        if self._rng.random() < 0.5:
            await Operations(store, self._clock).revoke(self._revocation, operator=OPERATOR, reason=SIM)
            return
        # The command crashes after its first commit, so only the fences stop the agent.
        scope = authority.revocation_key(self._revocation)
        now_ms = self._clock.now_ms()
        await store.transact(lambda conn: authority.restrict(conn, scope, reason=SIM, by=OPERATOR, now_ms=now_ms))

    async def _undo_one_job(self, store: Store) -> None:
        """Ask as the agent, as the operator, or as someone who has the journal but not the operator's key."""
        await self._pause()
        jobs = self._standing_jobs()
        if not jobs:
            return
        job_id = self._rng.choice(list(jobs))
        requester = self._rng.choice(("agent", "operator", "forger"))
        with suppress(IntakeRefused):
            request = await store.read(partial(undo_request, catalog=self._catalog, root_id=job_id))
            if requester == "agent":
                undo = await store.read(partial(request.as_proposal, proposers=[AGENT] * len(request.calls)))
                await self._admit(store, *undo)
            else:
                await self._ask_as_operator(store, request, is_signed=requester == "operator")

    async def _undo_work(self, store: Store) -> None:
        await self._pause()
        now_ms = self._clock.now_ms()
        selection = Selection(agent=AGENT.principal, since_ms=0, until_ms=now_ms + 1)
        with suppress(IntakeRefused):
            work = await store.read(lambda conn: select_work(conn, self._catalog, SIM, selection, now_ms))
            if work.request.calls:
                await self._ask_as_operator(store, work.request, is_signed=True)

    async def _ask_as_operator(self, store: Store, request: UndoRequest, *, is_signed: bool) -> None:
        now_ms = self._clock.now_ms()
        what = canonical({"commands": [original.command_id for original, _ in request.calls]})
        act_id = self._ids.new("act")
        act = acts.OperatorAct(act_id=act_id, verb=UNDO, subject=AGENT.principal, by=OPERATOR, at_ms=now_ms, what=what)
        if is_signed:
            act = self._signed(act)
            self._signed_ids.add(requested_command_id(act_id))
        await store.transact(partial(acts.record, act=act))
        person = operator_proposer(
            OPERATOR, tenant=SIM, principal=AGENT.principal, decision_id=AGENT.decision_id, now_ms=now_ms
        )
        proposal, proposer = await store.read(partial(request.as_proposal, proposers=[person] * len(request.calls)))
        await self._admit(store, replace(proposal, signed_request=act_id), proposer)

    def _choose_review_verdict(self, saga: SagaState, review: Review) -> Verdict:
        if review.kind is ReviewKind.OUTCOME_UNKNOWN:
            return Verdict.PRESENT if saga.root.command_id in self._committed_ids else Verdict.ABSENT
        return Verdict.ABANDON if Verdict.ABANDON in review.verdicts else Verdict.CONTINUE

    def written(self, process: SimulatedProcess, units: Sequence[CommitUnit]) -> None:
        """Note the revocation once it has committed, and make a person's edit if its moment has come."""
        super().written(process, units)
        self._was_revoked = self._was_revoked or bool(self._bench.read(authority.restrictions))
        if self._commits in self._edit_at:
            self._shop.edit(self._rng)

    # -- the invariants -------------------------------------------------------------------------------------------

    def _job_of(self, command_id: str) -> str:
        link = link_of(self._sagas[command_id].root)
        return link.group_id if link else command_id

    def _is_work_undo(self, command_id: str) -> bool:
        return is_work_undo(self._sagas[self._job_of(command_id)].root)

    def _is_blocked(self, command_id: str) -> bool:
        """Whether another job has written one of the same cells since, and has not been undone."""
        cells = self._standing[command_id].after.keys()
        order = list(self._standing)
        later = (each for each in order[order.index(command_id) :] if self._job_of(each) != self._job_of(command_id))
        return any(not cells.isdisjoint(self._standing[each].after) for each in later)

    def _standing_jobs(self) -> dict[str, dict[Cell, object]]:
        """Return what each job of the revoked agent wrote, unless that was undone."""
        jobs: dict[str, dict[Cell, object]] = {}
        for command_id, commit in self._standing.items():
            if self._sagas[command_id].root.principal == AGENT.principal:
                jobs.setdefault(self._job_of(command_id), {}).update(commit.after)
        return jobs

    def _on_send(self, ctx: AnyContext, digest: str) -> None:
        if self._job_of(ctx.command_id) in self._approved:
            self._approved.add(ctx.command_id)
        super()._on_send(ctx, digest)

    def _check_attempt(self, saga: SagaState, before: Mapping[str, SagaState]) -> None:
        root = saga.root
        if not self._was_revoked or root.principal != AGENT.principal:
            return
        link = link_of(root)
        is_rollback = link is not None and link.rollback
        is_allowed = is_rollback or self._job_of(root.command_id) in self._signed_ids
        self._check_invariant(Invariant.STOPS_HOLD, is_allowed, f"the revoked agent sent {root.command_type}")

    def _on_database_commit(self, commit: Commit) -> None:
        is_first = commit.command_id not in self._committed_ids
        self._committed_ids.add(commit.command_id)
        original_id = undoes(self._sagas[commit.command_id].root)
        if original_id is None:
            self._check_invariant(Invariant.NO_DUPLICATE, is_first, f"{commit.sql} ran twice")
            self._standing[commit.command_id] = commit
            return

        if original_id in self._standing and self._is_work_undo(commit.command_id):
            what = f"{commit.sql} was undone although a later change stays"
            self._check_invariant(Invariant.UNDO_KEEPS_CHANGES, not self._is_blocked(original_id), what)
        original = self._standing.pop(original_id, None)
        self._check_invariant(Invariant.NO_DUPLICATE, original is not None, f"{commit.sql} was undone twice")
        if original is None:
            return
        is_exact = commit.before == original.after and commit.after == original.before
        what = f"the undo of {commit.sql} changed {commit.before} to {commit.after}"
        self._check_invariant(Invariant.UNDO_KEEPS_CHANGES, is_exact, what)
        if self._job_of(commit.command_id) in self._signed_ids:
            author = self._sagas[original_id].root.principal
            self._check_invariant(Invariant.NO_LOST_UPDATE, author == AGENT.principal, f"{author} lost {commit.sql}")

    def _check_repair(self) -> None:
        """The revocation stopped no signed undo, and a job stays only if it is refused or a change is in its way."""
        for undo_id in sorted(self._signed_ids.intersection(self._sagas)):
            was_stopped = self._sagas[undo_id].root.ending == "revoked"
            self._check_invariant(Invariant.CONSISTENT, not was_stopped, "the revocation stopped a person's undo")
        cells = self._shop.cells()
        for job_id, written in self._standing_jobs().items():
            is_changed = any(cells.get(cell) != value for cell, value in written.items())
            calls = [each for each in self._standing if self._job_of(each) == job_id]
            is_refused = any(self._standing[each].sql in self._world.irreversible for each in calls)
            is_blocked = any(map(self._is_blocked, calls))
            may_stay = is_changed or is_refused or is_blocked or self._was_changed_between_calls(job_id)
            self._check_invariant(Invariant.CONSISTENT, may_stay, f"nobody touched {written}, but it was not undone")

    def _was_changed_between_calls(self, job_id: str) -> bool:
        """Whether a plan's second call found another value than its first had left."""
        left: dict[Cell, object] = {}
        for command_id, commit in self._standing.items():
            if self._job_of(command_id) != job_id:
                continue
            if any(left.get(cell, found) != found for cell, found in commit.before.items()):
                return True
            left.update(commit.after)
        return False
