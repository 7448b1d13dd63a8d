"""The real engine with one law broken: each mutant is one small function, and names the laws that may catch it."""

import json
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any, Final

import pytest

from adapters.database import markers
from adapters.database.batches.job import Job
from adapters.database.write import repeats
from execution import worker
from execution.admin import operations
from execution.admission import insertion, intake, requests
from execution.articles.publishing import saga as publish_article
from execution.core import command, quiescence
from execution.core import unit_of_work as drafts
from execution.core.decisions import apply as core_apply
from execution.core.decisions import compensation, decide, progress, recheck
from execution.core.definition import StepDefinition
from execution.core.events import GENESIS, next_chained_event
from execution.core.identity import BusinessKey
from execution.core.next_action import Wait
from execution.core.outcomes import (
    Absent,
    FailureClass,
    Foreign,
    Landed,
    Lost,
    Present,
    Receipt,
    Refused,
    Unsent,
    WriteOutcome,
)
from execution.core.request import Prepared
from execution.core.states import AttemptSettlement, CommandKind, Phase, ResendPolicy, State, Verdict
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.engine import after_restore, gates, orchestrator, quiescence_timer, reconciliation, rulings
from execution.engine import attempts as attempting
from execution.engine import late_results as evidence
from execution.engine import leased_saga as drive
from execution.engine.approval import reauthorization
from execution.engine.performer import Performer
from execution.intents.connectors.calls import ConnectorBinding
from execution.plans import restored_state
from execution.policy import approvers
from execution.policy import fence as engine_authority
from execution.policy.fence import command_scopes, fence_for
from execution.store.access import authority
from execution.store.commands import units
from execution.store.commands.registry import load_saga, locks_of, newest_generation
from execution.store.errors import LocksHeld
from execution.views.status import build_status
from server.simulation.engine import actors, environment
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.intents.files import FileWorld
from server.simulation.engine.monitors.witness import Invariant
from server.simulation.engine.report import AnyWorld, run_schedule
from server.simulation.engine.scenario import WorldKind as World
from server.simulation.worlds.databases.batches import BatchWorld
from server.simulation.worlds.databases.requests import RequestWorld
from server.simulation.worlds.databases.schedule import RestoreWorld, RetryWorld
from server.simulation.worlds.handover import HandoverWorld

Patch = pytest.MonkeyPatch
SEEDS_MAX: Final = 2_000
"""Schedules within which every broken law must be noticed."""


@dataclass(frozen=True)
class Mutant:
    """`breaks` patches the engine, and one of `laws` must then be violated in `world`.

    `first` is a seed known to show the violation. If an engine change shifts the schedules, the search continues from
    there. `python -m tests.faults.soak mutants` prints how many schedules it took, so that `first` can be moved up.
    """

    breaks: Callable[[Patch], None]
    laws: frozenset[Invariant]
    world: AnyWorld = World.MIXED
    first: int = 0

    @property
    def seeds(self) -> range:
        """The schedules within which it must be noticed."""
        return range(self.first, self.first + SEEDS_MAX)

    def violated_laws(self, seed: int, bench: SimulationDatabase) -> set[Invariant]:
        """Run one schedule, and return those of `laws` that it violates."""
        return {violation.law for violation in run_schedule(bench, self.world, seed).violations} & self.laws


def answers(patch: Patch, change: Callable[[WriteOutcome], WriteOutcome]) -> None:
    """What an exchange proved is misread."""
    send = Performer.send

    async def misread(self: Performer, prepared: Prepared, deadline_s: float) -> WriteOutcome:
        return change(await send(self, prepared, deadline_s))

    patch.setattr(Performer, "send", misread)


def looks(patch: Patch, change: Callable[[Any], Any], *operations: str) -> None:
    """What a look shows before these operations is misread."""
    observe = Performer.observe

    async def misread(self: Performer, action: Any, context: Any) -> Any:
        seen = await observe(self, action, context)
        return change(seen) if action.operation in operations else seen

    patch.setattr(Performer, "observe", misread)


def undone(seen: Any) -> Any:
    """What is still to go is taken for gone."""
    return Present(receipt=seen.receipt or Receipt(resource_id="1")) if isinstance(seen, Absent) else seen


def expected(seen: Any) -> Any:
    """Whatever stands there is taken for what was expected."""
    return Absent(receipt=seen.receipt) if isinstance(seen, Foreign) else seen


def sends_before_the_commit(patch: Patch) -> None:
    connect, send = Performer.connect, Performer.send
    early: dict[int, WriteOutcome] = {}

    async def connect_and_send(self: Performer, prepared: Prepared, deadline_s: float) -> Unsent | Refused | None:
        refused = await connect(self, prepared, deadline_s)
        if refused is None:
            early[id(prepared)] = await send(self, prepared, deadline_s)
        return refused

    async def sent_already(self: Performer, prepared: Prepared, deadline_s: float) -> WriteOutcome:
        return early.pop(id(prepared))

    patch.setattr(Performer, "connect", connect_and_send)
    patch.setattr(Performer, "send", sent_already)


def takes_a_timeout_for_a_failure(patch: Patch) -> None:
    refused = Refused(failure=FailureClass.PERMANENT, code="timeout")
    answers(patch, lambda answer: refused if isinstance(answer, Lost) else answer)


def takes_an_error_after_the_body_for_a_refusal(patch: Patch) -> None:
    """Also removes the second defence, the read-back after an error response."""
    patch.setattr(command.SagaState, "refused_attempt", lambda self, command_id: None)
    refused = Refused(failure=FailureClass.TRANSIENT, code="server_error")
    answers(patch, lambda a: refused if isinstance(a, Lost) and a.code.startswith("undocumented") else a)


def takes_an_unreadable_answer_for_success(patch: Patch) -> None:
    landed = Landed(receipt=Receipt(resource_id="1"))
    answers(patch, lambda answer: landed if isinstance(answer, Lost) else answer)


def queues_what_is_unknown(patch: Patch) -> None:
    answers(patch, lambda answer: Unsent(code="unknown") if isinstance(answer, Lost) else answer)


def waits_for_no_quiescence(patch: Patch) -> None:
    patch.setattr(quiescence_timer.QuiescenceTimer, "remaining_s", lambda self, attempts: 0.0)


def forgets_the_way_to_the_server(patch: Patch) -> None:
    def by_run_time_alone(self: quiescence.Bounds) -> float | None:
        return None if self.max_run_s is None else self.max_run_s + self.stale_s

    patch.setattr(quiescence.Bounds, "quiescent_after_s", by_run_time_alone)


def remembers_the_last_attempt_only(patch: Patch) -> None:
    def last(self: command.SagaState, command_id: str) -> tuple[command.Attempt, ...]:
        made = self.attempts_of(command_id)[-1:]
        return tuple(attempt for attempt in made if attempt.settlement is AttemptSettlement.OPEN)

    patch.setattr(command.SagaState, "open_attempts", last)


def commits_under_any_epoch(patch: Patch) -> None:
    async def reload(self: drive.LeasedSaga) -> None:
        root_id = self.saga.root.command_id
        self.saga = await self.env.store.hot(lambda conn: load_saga(conn, root_id))

    patch.setattr(drive.LeasedSaga, "_reload", reload)


def queues_what_a_dead_owner_left(patch: Patch) -> None:
    judge = orchestrator._recover_step

    def judged(draft: Any, row: command.Command) -> None:
        if row.state is not State.RUNNING or row.kind is CommandKind.GATE:
            judge(draft, row)
            return
        for attempt in draft.saga.open_attempts(row.command_id):
            draft.put_attempt(replace(attempt, settlement=AttemptSettlement.UNSENT))
        draft.move(row.command_id, Trigger.NOT_APPLIED)

    patch.setattr(orchestrator, "_recover_step", judged)


def believes_the_wall_clock(patch: Patch) -> None:
    def seen_forever(**given: Any) -> quiescence.OpenAttempt:
        return quiescence.OpenAttempt(**{**given, "seen_awake_s": 1e9})

    patch.setattr(quiescence_timer, "OpenAttempt", seen_forever)


def trashes_without_looking(patch: Patch) -> None:
    whole = publish_article.SEO_ARTICLE_PUBLISH_V6
    draft = whole.part("CREATE_WORDPRESS_DRAFT")
    assert isinstance(draft, StepDefinition)
    assert draft.compensation is not None
    blind = replace(draft, compensation=replace(draft.compensation, looks_first=False))
    parts = tuple(blind if part is draft else part for part in whole.parts)
    patch.setattr(publish_article, "SEO_ARTICLE_PUBLISH_V6", replace(whole, parts=parts))


def gives_up_a_retry_without_a_read(patch: Patch) -> None:
    patch.setattr(compensation, "_effect_may_exist", lambda draft, row: False)


def rules_before_quiescence(patch: Patch) -> None:
    """Two guards: the engine waits, and where nobody but the person can look, their look must come after the wait."""
    evidence = rulings._lookup_for_ruling

    async def quiet(work: drive.LeasedSaga, review: command.Review) -> Any:
        sighting, _ = await evidence(work, review)
        return sighting, 0.0

    patch.setattr(rulings, "_lookup_for_ruling", quiet)
    patch.setattr(rulings, "_ruled_before_quiescence", lambda draft, review: False)


def sweeps_nothing(patch: Patch) -> None:
    async def nothing(self: worker.Worker) -> None:
        return

    patch.setattr(worker.Worker, "sweep", nothing)


def fails_and_unwinds_in_two_transactions(patch: Patch) -> None:
    begin, run = compensation.start_compensation, orchestrator.run_saga

    def fail_only(draft: Any, reason: str, at: Any) -> None:
        draft.move(draft.root.command_id, Trigger.REFUSED, {"reason": reason}, ending=draft.root.ending or reason)

    def unwind_later(draft: Any, reason: str, at: Any) -> None:
        move = draft.move
        root_id = draft.root.command_id
        draft.move = lambda cid, trigger, *more, **columns: (
            None if cid == root_id and trigger is Trigger.REFUSED else move(cid, trigger, *more, **columns)
        )
        begin(draft, reason, at)

    async def in_two_steps(env: drive.WorkerContext, root_id: str, **how: Any) -> int | None:
        due = await run(env, root_id, **how)
        saga = await env.store.hot(lambda conn: load_saga(conn, root_id))
        if saga.root.state is not State.FAILED or saga.root.phase is not Phase.PRE_PIVOT:
            return due
        definition = env.catalog.definition(saga.root.command_type, saga.root.definition_version)
        work = drive.LeasedSaga(env, saga, definition)
        draft = UnitOfWork(saga, actor=env.owner, now_ms=env.clock.now_ms())
        unwind_later(draft, saga.root.ending or "failed", work.decision_context(saga))
        draft.set(root_id, next_check_at_ms=draft.now_ms)
        await env.store.commit(draft.unit())
        return draft.now_ms

    patch.setattr(compensation, "start_compensation", fail_only)
    patch.setattr(worker, "run_saga", in_two_steps)


def adopts_what_is_foreign(patch: Patch) -> None:
    observe = Performer.observe

    async def ours(self: Performer, action: Any, context: Any) -> Any:
        seen = await observe(self, action, context)
        if isinstance(seen, Foreign) and seen.receipt is not None:
            return Present(receipt=seen.receipt)
        return seen

    patch.setattr(Performer, "observe", ours)


def ignores_the_backoff(patch: Patch) -> None:
    patch.setattr(progress, "_wait_before_dispatch", lambda draft, definition, row, at: None)


def publishes_without_a_yes(patch: Patch) -> None:
    patch.setattr(progress, "_needs_approval", lambda saga: False)
    fence = fence_for
    patch.setattr(attempting, "fence_for", lambda *given: replace(fence(*given), approval_id=None))
    patch.setattr(attempting, "check_approval", lambda *given: None)
    gate = progress._await_approval

    def opens(draft: Any, command_id: str, at: Any) -> Any:
        if draft.row(command_id).kind is CommandKind.GATE:
            draft.move(command_id, Trigger.SUCCEEDED)
            return Wait(until_ms=at.now_ms)
        return gate(draft, command_id, at)

    patch.setattr(progress, "_await_approval", opens)


def takes_one_yes_for_enough(patch: Patch) -> None:
    for module in (approvers, gates):
        patch.setattr(module, "approvers_needed", lambda saga: 1)


def lets_one_person_be_two(patch: Patch) -> None:
    patch.setattr(approvers, "distinct_approvers", lambda names, approvers: tuple(names))


def keeps_a_yes_that_was_taken_back(patch: Patch) -> None:
    patch.setattr(operations, "withdraw_approval", lambda draft, approval, by: None)


def sends_while_frozen(patch: Patch) -> None:
    fence = fence_for
    patch.setattr(attempting, "fence_for", lambda *given: replace(fence(*given), scopes=()))


def settles_nothing_after_the_end(patch: Patch) -> None:
    patch.setattr(reconciliation, "_record_recheck", lambda *given: None)


def counts_nothing_before_the_end(patch: Patch) -> None:
    patch.setattr(progress, "recheck_waiting_saga", lambda draft, at: Wait(until_ms=None))


def claims_under_the_same_epoch(patch: Patch) -> None:
    take_over = orchestrator.take_over

    def same(draft: UnitOfWork, env: drive.WorkerContext) -> None:
        epoch = draft.root.lease_epoch
        take_over(draft, env)
        draft.set(draft.root.command_id, lease_epoch=epoch)

    patch.setattr(orchestrator, "take_over", same)


def looks_at_no_clock_before_the_write(patch: Patch) -> None:
    patch.setattr(attempting, "SEND_BUDGET_S", 1e9)


def counts_from_the_commits_answer(patch: Patch) -> None:
    commit, fresh = drive.LeasedSaga.commit, attempting.Timestamp.of
    late: list[attempting.Timestamp] = []

    def elapsed(self: attempting.Timestamp, clock: Any) -> float:
        since = late[-1] if late else self
        return max(float(clock.now_ms() - since.wall_ms) / 1000.0, float(clock.boot_s() - since.boot_s))

    async def commits(self: drive.LeasedSaga, change: Any, **options: Any) -> Any:
        following = await commit(self, change, **options)
        late.append(fresh(self.env.clock))
        return following

    patch.setattr(drive.LeasedSaga, "commit", commits)
    patch.setattr(attempting.Timestamp, "elapsed_s", elapsed)


def calls_a_lost_compensation_done(patch: Patch) -> None:
    decide_answer = decide.after_response

    def done(at: Any, answer: WriteOutcome, jitter: float) -> Any:
        landed = Landed(receipt=Receipt(resource_id="1"))
        if at.compensation and isinstance(answer, Lost):
            return decide_answer(replace(at, observable=False), landed, jitter)
        return decide_answer(at, answer, jitter)

    patch.setattr(decide, "after_response", done)


def asks_leave_to_find_out(patch: Patch) -> None:
    patch.setattr(orchestrator, "_needs_no_authority", lambda env, saga: False)


def keys_by_whoever_proposes(patch: Patch) -> None:
    plan = intake.Intake._plan

    async def per_principal(self: intake.Intake, known: Any, proposer: Any) -> Any:
        incoming = await plan(self, known, proposer)
        object_id = f"{known.proposal.object_id}-{proposer.principal[-6:]}"
        return replace(incoming, key=replace(incoming.key, object_id=object_id))

    patch.setattr(intake.Intake, "_plan", per_principal)


def supersedes_nothing(patch: Patch) -> None:
    """Two guards keep versions of one article apart, and either would do: an earlier one gives way before its pivot and
    is waited for after it (`execution.admission.precedence`), and a lock on the article. Without the lock alone nothing
    shows; without both, expected versions keep anything from being written over, and the sagas are in each other's
    way."""
    patch.setattr(UnitOfWork, "take_locks", lambda self, resources: None)
    patch.setattr(insertion, "_supersede", lambda conn, pending, incoming, now: None)


def believes_every_receipt(patch: Patch) -> None:
    async def believed(self: Performer, action: Any, context: Any, receipt: Receipt) -> Any:
        return Present(receipt=receipt)

    patch.setattr(Performer, "verify", believed)
    takes_an_unreadable_answer_for_success(patch)


def forgets_the_link_to_the_event_before(patch: Patch) -> None:
    linked = next_chained_event
    patch.setattr(drafts, "next_chained_event", lambda **event: linked(**{**event, "prev_hash": GENESIS}))


def counts_no_use_of_a_token(patch: Patch) -> None:
    patch.setattr(authority, "use_token", lambda conn, **use: True)


def forgets_what_it_counted(patch: Patch) -> None:
    """Tries and claims are known only to the process that made them."""
    take_over = orchestrator.take_over

    def anew(draft: UnitOfWork, env: drive.WorkerContext) -> None:
        for row in draft.saga.members:
            draft.set(row.command_id, attempt_count=0, claim_count=0)
        take_over(draft, env)

    patch.setattr(orchestrator, "take_over", anew)


def holds_what_is_unknown(patch: Patch) -> None:
    """A freeze overwrites the doubt; what is released is sent again."""
    found_out = reconciliation.reconcile

    async def held(work: drive.LeasedSaga, command_id: str) -> Any:
        row, scopes = work.saga.member(command_id), command_scopes(work.saga.root, None)
        if not await work.env.store.hot(lambda conn: authority.restricted_scopes(conn, scopes)):
            return await found_out(work, command_id)

        def change(draft: UnitOfWork) -> None:
            for attempt in draft.saga.open_attempts(command_id):
                draft.put_attempt(replace(attempt, settlement=AttemptSettlement.UNSENT))
            if row.state is State.OUTCOME_UNKNOWN:
                draft.move(command_id, Trigger.PROBING)
            draft.move(command_id, Trigger.FOUND_ABSENT, next_retry_at_ms=draft.now_ms)

        return await work.commit(change)

    patch.setattr(orchestrator, "reconcile", held)


def takes_back_what_is_being_sent(patch: Patch) -> None:
    """The withdrawal of a yes overwrites a publication that runs."""
    reject = operations.Operations.reject

    async def overwrites(self: operations.Operations, command_id: str, *, operator: str, reason: str) -> None:
        try:
            await reject(self, command_id, operator=operator, reason=reason)
        except operations.OperationRefused as refused:
            too_late = refused

            def change(saga: command.SagaState, draft: UnitOfWork) -> None:
                pivot = saga.find_part("PUBLISH_WORDPRESS_POST")
                if pivot is None or pivot.state is not State.RUNNING:
                    raise too_late
                for attempt in saga.open_attempts(pivot.command_id):
                    draft.put_attempt(replace(attempt, settlement=AttemptSettlement.UNSENT))
                draft.move(pivot.command_id, Trigger.NOT_APPLIED)
                draft.phase(Phase.PRE_PIVOT)
                draft.set(saga.root.command_id, ending="rejected")

            await self._commit_change(command_id, operator, change)

    patch.setattr(operations.Operations, "reject", overwrites)


def repeats_unread_what_must_not_be(patch: Patch) -> None:
    """Every step is taken for one that may be sent again under the same key."""
    standing = core_apply.step_state
    patch.setattr(drive, "step_state", lambda *at, **more: replace(standing(*at, **more), repeat=ResendPolicy.NATURAL))


def gives_up_before_quiescence(patch: Patch) -> None:
    after = decide.after_lookup

    def hopeful(at: decide.StepState, seen: Any, jitter: float, *, second: bool = False) -> decide.StepDecision:
        return after(replace(at, quiet_in_s=0.0) if at.abandon else at, seen, jitter, second=second)

    patch.setattr(decide, "after_lookup", hopeful)


def files_no_lateness(patch: Patch) -> None:
    patch.setattr(attempting.SendBudget, "note", lambda self: None)


def says_live_from_the_fence_on(patch: Patch) -> None:
    view = build_status

    def hopeful(saga: command.SagaState) -> Any:
        return replace(view(saga), live=True) if saga.root.phase is Phase.POST_PIVOT else view(saga)

    patch.setattr(actors, "build_status", hopeful)


def says_done_too_soon(patch: Patch) -> None:
    view = build_status
    patch.setattr(actors, "build_status", lambda saga: replace(view(saga), done=True))


def believes_a_journal_that_went_back(patch: Patch) -> None:
    async def nothing(*given: Any) -> int:
        return 0

    patch.setattr(after_restore, "mark_all_outcomes_unknown", nothing)


def keys_without_the_site(patch: Patch) -> None:
    plan = intake.Intake._plan

    async def any_site(self: intake.Intake, known: Any, proposer: Any) -> Any:
        incoming = await plan(self, known, proposer)
        return replace(incoming, key=replace(incoming.key, site=""))

    patch.setattr(intake.Intake, "_plan", any_site)


def locks_each_step_against_its_own_saga(patch: Patch) -> None:
    fence, take = attempting._journal_attempt, units._take_locks

    def nested(work: drive.LeasedSaga, draft: UnitOfWork, attempt: command.Attempt, look: Any, **options: Any) -> None:
        fence(work, draft, attempt, look, **options)
        draft.take_locks(tuple(json.loads(draft.root.params)["resources"]))

    def jealous(conn: Any, wave: Any, refusals: list[Any]) -> Any:
        for number, unit in enumerate(wave):
            held = unit.locks_take and locks_of(conn, unit.root_id)
            if held and refusals[number] is None:
                refusals[number] = LocksHeld(unit.root_id, held[0].resource)
        return take(conn, wave, refusals)

    patch.setattr(attempting, "_journal_attempt", nested)
    patch.setattr(units, "_take_locks", jealous)


def numbers_repetitions_by_count(patch: Patch) -> None:
    propose = intake.Intake.propose

    async def after_the_newest(self: intake.Intake, proposal: Any, proposer: Any) -> Any:
        if proposal.repeat_of is not None:
            key = BusinessKey(
                tenant=proposer.tenant,
                system="remit",
                operation=self._catalog.intents[proposal.intent].operation,
                site=proposal.site,
                object_id=proposal.object_id,
                version=proposal.version,
            )
            newest = await self._store.hot(lambda conn: newest_generation(conn, proposer.tenant, key.shown()))
            proposal = replace(proposal, repeat_of=newest.command_id if newest is not None else None)
        return await propose(self, proposal, proposer)

    patch.setattr(intake.Intake, "propose", after_the_newest)


def sends_a_message_again_for_want_of_an_answer(patch: Patch) -> None:
    look = attempting._lookup_before_send

    def again(
        at: decide.StepState, code: str, *, hopeless: bool, asked: float | None, jitter: float
    ) -> decide.StepDecision:
        return decide._retry_decision(Trigger.REPEATABLE, at, code, jitter)

    async def unasked(drive: Any, command_id: str, action: Any) -> tuple[decide.StepDecision, Any]:
        decision, seen = await look(drive, command_id, action)
        return (decide.StepDecision(proceed=True) if seen is None else decision), seen

    patch.setattr(decide, "_lookup_failed", again)
    patch.setattr(attempting, "_lookup_before_send", unasked)


def forgets_that_it_passed_the_pivot(patch: Patch) -> None:
    phase = UnitOfWork.phase
    patch.setattr(UnitOfWork, "phase", lambda self, to: None if to is Phase.POST_PIVOT else phase(self, to))


def chokes_on_an_answer(patch: Patch) -> None:
    def learn(self: drive.LeasedSaga, command_id: str, seen: Any) -> None:
        raise KeyError(command_id)

    patch.setattr(drive.LeasedSaga, "report_to_throttle", learn)


def goes_on_by_the_newest_definition(patch: Patch) -> None:
    begin = drive.LeasedSaga.__init__

    def newest(
        self: drive.LeasedSaga, env: drive.WorkerContext, saga: command.SagaState, definition: Any, *more: Any
    ) -> None:
        begin(self, env, saga, env.catalog.intents[definition.intent].definition, *more)

    patch.setattr(drive.LeasedSaga, "__init__", newest)


def claims_what_it_has_no_definition_for(patch: Patch) -> None:
    ours = orchestrator._is_claimable
    patch.setattr(
        orchestrator,
        "_is_claimable",
        lambda root, now_ms, known: ours(root, now_ms, {(root.command_type, root.definition_version)}),
    )


def takes_a_word_for_every_step(patch: Patch) -> None:
    terms = reauthorization._authorization_terms

    def of_any(root: command.Command, step: str, **what: Any) -> dict[str, Any]:
        return {name: value for name, value in terms(root, step, **what).items() if name != "step"}

    patch.setattr(reauthorization, "_authorization_terms", of_any)


def sends_into_a_window_that_begins(patch: Patch) -> None:
    patch.setattr(attempting, "_check_schedule_and_freeze", lambda drive, draft, attempt, word: None)


def leaves_a_question_without_an_answer(patch: Patch) -> None:
    """A person who is asked about a step that had failed, and is done by now, can say nothing that is accepted."""
    patch.setattr(rulings, "_completes_step", lambda review, row, sighting: review.verdict == Verdict.PRESENT)


def takes_down_whatever_stands_there(patch: Patch) -> None:
    """Nothing keeps a later version and a withdrawal apart, and the withdrawal asks nobody what it takes down."""
    patch.setattr(intake, "superseded_commands", lambda *given: ())
    patch.setattr(UnitOfWork, "take_locks", lambda self, resources: None)
    looks(patch, expected, "unpublish")


def takes_for_gone_what_is_to_go(patch: Patch) -> None:
    """Nothing beside the site is undone."""
    looks(patch, undone, "delete_branch", "close_pull_request")


def takes_for_trashed_what_stands(patch: Patch) -> None:
    """No draft goes into the trash."""
    looks(patch, undone, "trash_draft")


def writes_over_what_a_person_wrote(patch: Patch) -> None:
    looks(patch, expected, "publish")


def stops_every_tenant_at_once(patch: Patch) -> None:
    """What holds up one tenant is taken for everybody's."""
    scopes = engine_authority.restriction_scopes
    for module in (engine_authority, intake):
        patch.setattr(module, "restriction_scopes", lambda **of: scopes(**{**of, "tenant": "acme"}))


def keeps_what_came_late_to_itself(patch: Patch) -> None:
    """Whoever lost its lease while it waited for an answer says that it was late, and not what it heard."""
    file = evidence.record_late_result

    async def unheard(
        env: drive.WorkerContext, attempt: command.Attempt, answer: WriteOutcome, late_s: float | None
    ) -> None:
        await file(env, attempt, Lost(code="no_answer_in_time"), late_s)

    patch.setattr(attempting, "record_late_result", unheard)


def takes_what_is_shared_for_its_own(patch: Patch) -> None:
    """What another command writes under the same key is let go while an earlier request may still write over it."""
    patch.setattr(
        progress,
        "recheck_finished_saga",
        lambda draft, at: recheck.recheck_finished_saga(draft, replace(at, shared=lambda step: False)),
    )


def gives_up_after_a_few_tries(patch: Patch) -> None:
    """Without a retry window, only the steps' attempt limits apply."""
    patch.setattr(environment, "DEFAULT_SETTINGS", replace(environment.DEFAULT_SETTINGS, retry_window_s=0.0))


def trusts_any_marker(patch: Patch) -> None:
    """The marker of a command that a restore has lost counts as the new command's success."""
    patch.setattr(markers.Record, "belongs_to", lambda record, call: True)


def leaves_the_marker_of_an_undone_write(patch: Patch) -> None:
    """An undo does not mark its write as undone."""

    async def unmarked(marker: object, record: object) -> None:
        return None

    patch.setattr(markers.Marker, "mark_undone", unmarked)


def takes_a_reworded_retry_for_a_correction(patch: Patch) -> None:
    """A request gets a second command, although its first has had an effect."""
    patch.setattr(requests, "may_have_effect", lambda conn, root: False)


def merges_requests_with_the_same_values(patch: Patch) -> None:
    """The request ID is no part of the key."""
    patch.setattr(requests, "is_keyed_by_values", lambda catalog, proposal: False)


def repeats_an_update_on_other_rows(patch: Patch) -> None:
    """A retry that sets the same values is a new proposal, whichever rows it reaches."""
    patch.setattr(repeats, "digest", lambda forecast: "the same")


def completes_with_the_whole_write(patch: Patch) -> None:
    """The request that needs no approval is the write itself."""

    async def prepare(binding: Any, name: str, operation: Any, ports: Any, context: Any) -> Any:
        return await binding.prepare(name, operation, (), ports, replace(context, unproven=1))

    patch.setattr(ConnectorBinding, "_prepare_completion", prepare)


def continues_after_a_reversed_call(patch: Patch) -> None:
    """A restored plan continues although a call that the journal lists as done was reversed."""

    async def stands(env: object, call: object) -> bool:
        return False

    patch.setattr(restored_state, "_was_reversed", stands)
    patch.setattr(restored_state, "_is_as_before", lambda *_: False)


def runs_a_rolled_back_plan_again(patch: Patch) -> None:
    """An approved plan continues after a restore without a ruling, if its objects look unchanged."""
    patch.setattr(restored_state, "_needs_ruling", lambda saga: False)


def makes_a_batch_for_every_request(patch: Patch) -> None:
    """A delayed request makes the next batch, although its own has been made."""
    patch.setattr(Job, "_is_made", lambda job: job.tally.is_finished)


def fails_after_some_batches(patch: Patch) -> None:
    """A write that is stopped between batches ends like one that has sent nothing."""
    patch.setattr(compensation, "end_after_some_batches", lambda draft, at: None)


def overlooks_a_batch_without_a_response(patch: Patch) -> None:
    """A lookup that finds an unfinished write counts only as absent."""
    patch.setattr(reconciliation, "record_found_batch", lambda *_: False)


def _of(breaks: Callable[[Patch], None], *laws: Invariant, world: AnyWorld = World.MIXED, first: int = 0) -> Mutant:
    return Mutant(breaks, frozenset(laws), world, first)


LATE: Final = (Invariant.NO_DUPLICATE, Invariant.GHOSTS_KNOWN, Invariant.UNWOUND_IS_TRUE, Invariant.STOPS_HOLD)
"""What a write that comes too late may break."""
MUTANTS: Final[dict[str, Mutant]] = {
    "sends_before_the_commit": _of(sends_before_the_commit, Invariant.WRITE_AHEAD),
    "takes_a_timeout_for_a_failure": _of(
        takes_a_timeout_for_a_failure,
        Invariant.GHOSTS_KNOWN,
        Invariant.UNWOUND_IS_TRUE,
        Invariant.NO_DUPLICATE,
        first=9,
    ),
    "takes_an_error_after_the_body_for_a_refusal": _of(
        takes_an_error_after_the_body_for_a_refusal, Invariant.NO_DUPLICATE, world=World.FOCUS, first=214
    ),
    "takes_an_unreadable_answer_for_success": _of(
        takes_an_unreadable_answer_for_success, Invariant.SUCCESS_IS_TRUE, world=World.FOCUS, first=15
    ),
    "queues_what_is_unknown": _of(queues_what_is_unknown, Invariant.MAIL_ONCE, first=9),
    "waits_for_no_quiescence": _of(
        waits_for_no_quiescence, Invariant.NO_DUPLICATE, Invariant.UNWOUND_IS_TRUE, Invariant.STATUS_IS_TRUE, first=62
    ),
    "forgets_the_way_to_the_server": _of(
        forgets_the_way_to_the_server,
        Invariant.NO_DUPLICATE,
        Invariant.UNWOUND_IS_TRUE,
        Invariant.STATUS_IS_TRUE,
        world=World.FOCUS,
        first=26,
    ),
    "remembers_the_last_attempt_only": _of(
        remembers_the_last_attempt_only,
        Invariant.NO_DUPLICATE,
        Invariant.UNWOUND_IS_TRUE,
        Invariant.CONVERGES,
        first=19,
    ),
    "commits_under_any_epoch": _of(commits_under_any_epoch, Invariant.EPOCHS_RISE, world=World.STALLED),
    "queues_what_a_dead_owner_left": _of(
        queues_what_a_dead_owner_left, Invariant.GHOSTS_KNOWN, world=World.UPGRADED, first=8
    ),
    "believes_the_wall_clock": _of(
        believes_the_wall_clock, *LATE, Invariant.STATUS_IS_TRUE, world=World.CLOCKS, first=12
    ),
    "trashes_without_looking": _of(trashes_without_looking, Invariant.NO_LIVE_TRASHED, first=11),
    "believes_a_journal_that_went_back": _of(
        believes_a_journal_that_went_back, Invariant.MAIL_ONCE, Invariant.NO_DUPLICATE, world=World.RESTORED, first=10
    ),
    "gives_up_a_retry_without_a_read": _of(
        gives_up_a_retry_without_a_read,
        Invariant.UNWOUND_IS_TRUE,
        Invariant.STATUS_IS_TRUE,
        world=World.FOCUS,
        first=94,
    ),
    "rules_before_quiescence": _of(
        rules_before_quiescence, Invariant.MAIL_ONCE, Invariant.NO_DUPLICATE, world=World.FOCUS, first=64
    ),
    "sweeps_nothing": _of(sweeps_nothing, Invariant.CONVERGES, first=2),
    "fails_and_unwinds_in_two_transactions": _of(
        fails_and_unwinds_in_two_transactions, Invariant.UNWOUND_IS_TRUE, world=World.TWINS, first=2
    ),
    "adopts_what_is_foreign": _of(
        adopts_what_is_foreign, Invariant.SUCCESS_IS_TRUE, Invariant.NO_LOST_UPDATE, Invariant.UNWOUND_IS_TRUE, first=3
    ),
    "ignores_the_backoff": _of(ignores_the_backoff, Invariant.NO_EARLY_RETRY),
    "claims_under_the_same_epoch": _of(claims_under_the_same_epoch, Invariant.EPOCHS_RISE, first=1),
    "looks_at_no_clock_before_the_write": _of(
        looks_at_no_clock_before_the_write,
        Invariant.NO_DUPLICATE,
        Invariant.GHOSTS_KNOWN,
        Invariant.UNWOUND_IS_TRUE,
        Invariant.STOPS_HOLD,
        world=World.STALLED,
        first=134,
    ),
    "counts_from_the_commits_answer": _of(counts_from_the_commits_answer, *LATE, world=World.STALLED, first=134),
    "calls_a_lost_compensation_done": _of(calls_a_lost_compensation_done, Invariant.UNWOUND_IS_TRUE, first=901),
    "asks_leave_to_find_out": _of(asks_leave_to_find_out, Invariant.CONVERGES, world=World.FOCUS, first=114),
    "keys_without_the_site": _of(keys_without_the_site, Invariant.NOTHING_LOST, world=World.TWINS, first=6),
    "keys_by_whoever_proposes": _of(keys_by_whoever_proposes, Invariant.NO_DUPLICATE, Invariant.ONE_COMMAND, first=2),
    "supersedes_nothing": _of(
        supersedes_nothing, Invariant.STATUS_IS_TRUE, Invariant.NO_LOST_UPDATE, world=World.FOCUS, first=160
    ),
    "locks_each_step_against_its_own_saga": _of(
        locks_each_step_against_its_own_saga, Invariant.CONVERGES, Invariant.QUARANTINE
    ),
    "numbers_repetitions_by_count": _of(
        numbers_repetitions_by_count, Invariant.ONE_COMMAND, world=World.TWINS, first=1
    ),
    "three_tries": _of(gives_up_after_a_few_tries, Invariant.OUTAGES_HEAL, world=World.OUTAGE, first=1),
    "unverified": _of(believes_every_receipt, Invariant.SUCCESS_IS_TRUE, first=4),
    "unlinked": _of(forgets_the_link_to_the_event_before, Invariant.JOURNAL_VERIFIES),
    "uncounted": _of(counts_no_use_of_a_token, Invariant.TOKEN_USES),
    "hopeful": _of(says_live_from_the_fence_on, Invariant.STATUS_IS_TRUE, first=62),
    "newest": _of(goes_on_by_the_newest_definition, Invariant.ONE_DEFINITION, world=World.UPGRADED, first=2),
    "greedy": _of(claims_what_it_has_no_definition_for, Invariant.NOTHING_BREAKS, world=World.UPGRADED, first=5),
    "hasty": _of(says_done_too_soon, Invariant.STATUS_IS_TRUE),
    "holds_what_is_unknown": _of(
        holds_what_is_unknown,
        Invariant.NO_DUPLICATE,
        Invariant.GHOSTS_KNOWN,
        Invariant.MAIL_ONCE,
        world=World.FOCUS,
        first=153,
    ),
    "takes_back_what_is_being_sent": _of(
        takes_back_what_is_being_sent,
        Invariant.UNWOUND_IS_TRUE,
        Invariant.STATUS_IS_TRUE,
        Invariant.GHOSTS_KNOWN,
        world=World.STALLED,
        first=80,
    ),
    "repeats_unread_what_must_not_be": _of(
        repeats_unread_what_must_not_be, Invariant.NO_DUPLICATE, Invariant.UNWOUND_IS_TRUE, first=49
    ),
    "impatient": _of(
        gives_up_before_quiescence, Invariant.UNWOUND_IS_TRUE, Invariant.STATUS_IS_TRUE, world=World.FOCUS, first=171
    ),
    "tireless": _of(forgets_what_it_counted, Invariant.BUDGETS_HOLD, world=World.FOCUS, first=5),
    "undeterred": _of(forgets_what_it_counted, Invariant.QUARANTINE, world=World.DEADLY),
    "unfiled": _of(files_no_lateness, Invariant.LATE_IS_FILED, world=World.STALLED, first=1),
    "unapproved": _of(publishes_without_a_yes, Invariant.APPROVED_BYTES),
    "lonely": _of(takes_one_yes_for_enough, Invariant.APPROVED_BYTES, first=13),
    "twofold": _of(lets_one_person_be_two, Invariant.APPROVED_BYTES, first=53),
    "firm": _of(keeps_a_yes_that_was_taken_back, Invariant.APPROVED_BYTES, first=22),
    "generous": _of(takes_a_word_for_every_step, Invariant.AUTHORIZED_ONCE, first=118),
    "unfenced": _of(sends_while_frozen, Invariant.STOPS_HOLD),
    "insistent": _of(sends_a_message_again_for_want_of_an_answer, Invariant.DOUBT_NOT_RESENT, first=9),
    "regretful": _of(forgets_that_it_passed_the_pivot, Invariant.FORWARD_ONLY, first=1),
    "tiresome": _of(leaves_a_question_without_an_answer, Invariant.CONVERGES, world=World.RESTORED, first=422),
    "trusting": _of(believes_every_receipt, Invariant.SUCCESS_IS_TRUE, world=World.EDGE, first=20),
    "wasteful": _of(takes_for_gone_what_is_to_go, Invariant.UNWOUND_IS_TRUE, world=World.WHOLE, first=2),
    "untidy": _of(takes_for_trashed_what_stands, Invariant.ONE_IS_LEFT, world=World.FRONT, first=13),
    "careless": _of(writes_over_what_a_person_wrote, Invariant.NO_LOST_UPDATE, first=301),
    "contagious": _of(stops_every_tenant_at_once, Invariant.TENANTS_APART, world=World.TENANTS, first=1),
    "sweeping": _of(takes_down_whatever_stands_there, Invariant.WITHDRAWN_ALONE, world=World.WITHDRAWN, first=183),
    "unsuspecting": _of(counts_nothing_before_the_end, Invariant.FOUND_WAITING, world=World.LYING, first=13),
    "fragile": _of(chokes_on_an_answer, Invariant.NOTHING_BREAKS),
    "secretive": _of(keeps_what_came_late_to_itself, Invariant.RECEIPTS_KEPT, world=World.TWINS, first=86),
    "possessive": _of(takes_what_is_shared_for_its_own, Invariant.SUCCESS_IS_TRUE, world=World.EDGE, first=40),
    "untimely": _of(sends_into_a_window_that_begins, Invariant.WINDOWS_HOLD, world=World.WINDOWS, first=90),
    "credulous": _of(trusts_any_marker, Invariant.SUCCESS_IS_TRUE, world=RestoreWorld, first=2),
    "unmarked": _of(leaves_the_marker_of_an_undone_write, Invariant.PLAN_IS_TRUE, world=RestoreWorld, first=274),
    "literal": _of(takes_a_reworded_retry_for_a_correction, Invariant.ONE_PER_REQUEST, world=RequestWorld),
    "lumping": _of(merges_requests_with_the_same_values, Invariant.ONE_PER_REQUEST, world=RequestWorld),
    "lavish": _of(repeats_an_update_on_other_rows, Invariant.ONE_COMMAND, world=RetryWorld, first=1),
    "overzealous": _of(completes_with_the_whole_write, Invariant.STOPS_HOLD, world=HandoverWorld, first=57),
    "halfway": _of(continues_after_a_reversed_call, Invariant.PLAN_IS_TRUE, world=RestoreWorld, first=114),
    "unasked": _of(runs_a_rolled_back_plan_again, Invariant.PLAN_IN_ORDER, world=FileWorld, first=4110),
    "eager": _of(makes_a_batch_for_every_request, Invariant.GHOSTS_KNOWN, world=BatchWorld, first=129),
    "dismissive": _of(fails_after_some_batches, Invariant.UNWOUND_IS_TRUE, world=BatchWorld),
    "miscounting": _of(overlooks_a_batch_without_a_response, Invariant.SUCCESS_IS_TRUE, world=BatchWorld, first=251),
}
