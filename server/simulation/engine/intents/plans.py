"""Runs a plan, and sometimes its undo, through freezes, revocations, edits, a restore and an altered journal."""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final

from execution.admin.operations import OperationRefused, Operations
from execution.admission.groups import group_proposal
from execution.admission.intake import Intake
from execution.admission.withdrawals import Withdrawals
from execution.catalog import Catalog, ToolServer
from execution.core.calls.undo import undoes
from execution.core.command import Review, SagaState, parse_params
from execution.core.events import canonical
from execution.core.plans.groups import RESTORED, progress_of
from execution.core.root_kinds import Kind
from execution.core.states import ApprovalState, CommandKind, ReviewKind, State, Verdict
from execution.intents.calls import AnyContext
from execution.intents.clients import Clients
from execution.intents.undo.compiler import with_undo
from execution.intents.undo.requests import undo_request
from execution.proposal import GroupCall, IntakeRefused, Proposal, Proposer
from execution.store import schema
from execution.store.access import authority
from execution.store.writer import Store
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.environment import DEFAULT_SETTINGS
from server.simulation.engine.intents.files import FileWorld
from server.simulation.engine.intents.identities import AGENT, OPERATOR, SIM
from server.simulation.engine.intents.watched_schedule import WatchedSchedule
from server.simulation.engine.intents.world import FinishedProposal, IntentWorld
from server.simulation.engine.monitors.witness import Invariant

_FREEZE: Final = "freeze:all"
_REVOCATION: Final = f"revoked:agent:{AGENT.principal}"
_ALTERED: Final = "altered"
_EVENTS: Final = ("none", "none", "edit", "edit", "freeze", "revoke", "cancel", "restore", "alter")
_TICK_S: Final = 0.3
_IDLE_S: Final = 20.0


class PlanSchedule(WatchedSchedule):
    """One seed of `FileWorld`. One kind of event happens while the plan runs."""

    _world: FileWorld

    def __init__(self, bench: SimulationDatabase, world: type[IntentWorld], seed: int) -> None:
        super().__init__(bench, world, seed)
        entry = with_undo(replace(self._intent, ports=None), self._world.intent, self._network)
        server = ToolServer(grant=entry.grant, systems=(), intents=(entry,), reads=(), tools={}, ports=Clients)
        self._catalog = Catalog([], [server])
        self._event = self._rng.choice(_EVENTS)
        self._is_stopped_by_agent = seed % 2 == 1
        self._stop = ""
        """The freeze or revocation that is in force."""
        self._is_restored = False
        self._writes_at_consent: int | None = None

    async def _operate(self, store: Store) -> list[FinishedProposal]:
        tool = self._intent.tool
        assert tool is not None
        proposals = (tool.proposal(SIM, tool.arguments(**arguments)) for arguments in self._world.proposals)
        plan = group_proposal("Job", [GroupCall(proposal=each, proposer=AGENT) for each in proposals])
        event = asyncio.create_task(self._cause_event(store))
        plan_id = await self._run_to_end(store, *plan, event)
        self._check_plan(self._sagas[plan_id])
        if self._event in ("none", "edit", "cancel") and self._rng.random() < 0.7:
            await self._undo_plan(store, plan_id)
        for write in (write for write in self._world.writes if write.is_undo):
            what = f"the undo of {write.text} overwrote {write.replaced}"
            self._check_invariant(Invariant.UNDO_KEEPS_CHANGES, write.replaced == write.text, what)
        plans = (saga for saga in self._sagas.values() if saga.kind is Kind.PLAN)
        return [FinishedProposal({}, saga.root.state.value, saga) for saga in plans]

    async def _run_to_end(
        self, store: Store, proposal: Proposal, proposer: Proposer, event: asyncio.Task[None] | None = None
    ) -> str:
        """Propose, then approve whatever asks and was not altered, and rule truthfully."""
        intake = Intake(store, self._catalog, self._clock, self._ids, DEFAULT_SETTINGS)
        operations, command_id = Operations(store, self._clock), (await intake.propose(proposal, proposer)).command_id
        while not (self._is_finished() and (event is None or event.done())):
            await asyncio.sleep(self._rng.random() * _IDLE_S)
            for saga in tuple(self._sagas.values()):
                with suppress(OperationRefused):
                    if _ALTERED in saga.root.params and not saga.root.is_terminal:
                        await operations.cancel(saga.root.command_id, operator=OPERATOR, reason=SIM)
                    else:
                        await self._approve_if_pending(operations, saga)
            await self._rule_on_reviews(operations)
        if event is not None:
            event.result()
        return command_id

    async def _undo_plan(self, store: Store, plan_id: str) -> None:
        if self._rng.random() < 0.3:
            self._edit_file()
        try:
            request = await store.read(partial(undo_request, catalog=self._catalog, root_id=plan_id))
        except IntakeRefused:  # nothing is left to undo
            return
        undo = await store.read(partial(request.as_proposal, proposers=[AGENT] * len(request.calls)))
        undo_id = await self._run_to_end(store, *undo)
        is_kept = all(text.startswith(("old", "unseen")) for text in self._world.files.values())
        is_true = self._sagas[undo_id].root.ending != "completed" or is_kept
        self._check_invariant(Invariant.PLAN_IS_TRUE, is_true, f"the plan was undone, but left {self._world.files}")

    async def _cause_event(self, store: Store) -> None:
        position = self._rng.randint(1, len(self._world.proposals))
        await self._until(partial(self._has_reached, position))
        if self._event != "alter":
            await asyncio.sleep(self._rng.random() * _TICK_S)
        plan_id = next(root_id for root_id, saga in self._sagas.items() if saga.kind is Kind.PLAN)
        match self._event:
            case "edit":
                await self._until(lambda: not self._is_between_read_and_write())
                self._edit_file()
            case "freeze" | "revoke":
                await self._restrict(store, _FREEZE if self._event == "freeze" else _REVOCATION)
            case "cancel" if self._is_stopped_by_agent:
                with suppress(IntakeRefused):
                    await Withdrawals(store, self._clock).withdraw(plan_id, AGENT.principal)
            case "cancel":
                with suppress(OperationRefused):
                    await Operations(store, self._clock).cancel(plan_id, operator=OPERATOR, reason=SIM)
            case "restore":
                await self._restore_journal(store)
            case "alter":
                await self._alter_newest_row(store, plan_id)
            case _:
                pass

    def _has_reached(self, position: int) -> bool:
        admitted = sum(saga.root.role.is_in_plan for saga in self._sagas.values())
        return admitted >= position or (bool(self._sagas) and self._is_finished())

    def _is_between_read_and_write(self) -> bool:
        """Without conditional writes, an edit at such a moment can be lost."""
        sagas = self._sagas.values()
        steps = ((saga, row) for saga in sagas for row in saga.members if row.kind is not CommandKind.GATE)
        return any(
            row.state in (State.DISPATCHING, State.RUNNING) or s.open_attempts(row.command_id) for s, row in steps
        )

    def _edit_file(self) -> None:
        self._world.files[self._rng.choice("abc")] = f"unseen edit {len(self._world.writes)}"

    async def _restrict(self, store: Store, scope: str) -> None:
        now_ms = self._clock.now_ms()
        await store.transact(lambda conn: authority.restrict(conn, scope, reason=SIM, by=OPERATOR, now_ms=now_ms))
        self._stop = scope
        if scope == _FREEZE:
            await asyncio.sleep(self._rng.random() * 100)
            self._stop = ""
            await store.transact(lambda conn: authority.lift(conn, scope))

    async def _restore_journal(self, store: Store) -> None:
        backup = self._bench.backup()
        await asyncio.sleep(self._rng.random() * _IDLE_S * 3)
        await self._stop_workers()
        self._load_backup(backup)
        self._is_restored = True
        await self._start_after_restore(store)

    async def _alter_newest_row(self, store: Store, plan_id: str) -> None:
        """Change the arguments of the call that was just admitted, or the order of the plan's calls."""
        self._is_journal_altered = True
        saga = self._sagas[plan_id if self._rng.random() < 0.3 else next(iter(self._sagas))]
        if saga.attempts or saga.root.is_terminal or saga.root.is_undo:
            return
        params, columns = parse_params(saga.root.params), schema.COMMANDS.c
        if saga.kind is Kind.PLAN:
            changed = {"calls": params["plan"]["calls"][::-1]}
        else:
            changed = {"arguments": {**params["plan"]["arguments"], "text": _ALTERED}}
        values = {
            "params": canonical({**params, "plan": {**params["plan"], **changed}}),
            "version": columns.version + 1,
        }
        update = schema.COMMANDS.update().where(columns.command_id == saga.root.command_id).values(values)
        await store.transact(lambda conn: conn.execute(update).close())

    async def _approve_if_pending(self, operations: Operations, saga: SagaState, after: str | None = None) -> None:
        if saga.kind is Kind.PLAN and any(each.state is ApprovalState.PENDING for each in saga.approvals):
            self._note_consent()
        await super()._approve_if_pending(operations, saga, after)

    def _note_consent(self) -> None:
        """Record that a person has let the plan run after the restore."""
        if self._is_restored and self._writes_at_consent is None:
            self._writes_at_consent = len(self._world.writes)

    def _choose_review_verdict(self, saga: SagaState, review: Review) -> Verdict:
        """Rule on what stands in the folder. Nobody can see a call that was rolled back."""
        if review.cause == RESTORED:
            remaining = self._world.proposals[len(progress_of(saga).calls) :]
            if any(self._world.has_effect(each, "call") for each in remaining):
                return Verdict.ABANDON
            self._note_consent()
            verdict = Verdict.CONTINUE
        elif review.kind is ReviewKind.OUTCOME_UNKNOWN:
            call = self._sagas[undoes(saga.root) or saga.root.command_id]
            step = saga.member(review.command_id).command_type.lower()
            found = self._world.has_effect(parse_params(call.root.params)["plan"]["arguments"], step)
            verdict = Verdict.PRESENT if found else Verdict.ABSENT
        else:
            return Verdict.ABANDON if Verdict.ABANDON in review.verdicts else Verdict.CONTINUE
        return Verdict.ABANDON if self._is_restored and self._was_refused(review, verdict) else verdict

    def _check_attempt(self, saga: SagaState, before: Mapping[str, SagaState]) -> None:
        if saga.attempts[-1].request_digest:  # a restore adds attempts that send nothing
            is_stopped = self._stop == _FREEZE or (bool(self._stop) and not saga.root.is_undo)
            self._check_invariant(Invariant.STOPS_HOLD, not is_stopped, f"a call was sent despite {self._stop}")

    def _on_send(self, ctx: AnyContext, digest: str) -> None:
        is_signed = bool(self._approved) and ctx.args.model_dump() in self._world.proposals
        self._check_invariant(Invariant.PLAN_IS_SIGNED, is_signed, f"{ctx.args} was sent, which nobody signed")
        self._approved.add(ctx.command_id)
        super()._on_send(ctx, digest)

    def _check_plan(self, plan: SagaState) -> None:
        """Each write is the next call, or undoes the last one that stands.

        No call follows an undo, except when a person has let the plan run again after a restore.
        """
        texts = [each["text"] for each in self._world.proposals]
        effects = [(write.text, write.is_undo) for write in self._world.writes]
        standing, is_rolling_back, is_ordered = 0, False, True
        for index, (text, is_undo) in enumerate(effects):
            is_rolling_back = is_undo or (is_rolling_back and index != self._writes_at_consent)
            position = texts.index(text) if text in texts else None
            if is_undo:
                standing -= 1
                is_ordered &= position == standing
            else:
                is_ordered &= position == standing and not is_rolling_back
                standing += 1
        self._check_invariant(Invariant.PLAN_IN_ORDER, is_ordered, f"the writes were {effects}")
        if plan.root.state is not State.SUCCESS:
            self._check_invariant(Invariant.PLAN_IS_TRUE, standing == 0, f"the plan failed, but left {effects}")
        elif plan.root.ending == "completed":
            is_true = standing == len(texts)
            self._check_invariant(Invariant.PLAN_IS_TRUE, is_true, f"the plan completed with only {effects}")
