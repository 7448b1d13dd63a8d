"""Runs one generated saga and its undo, with an operator who pauses, stops and gives any answer that is not a lie.

The mock system also changes by itself: a pivot lands late, or someone reverses a step. That happens only at moments
after which Remit has to look, because no view can report what nothing has shown.
"""

import asyncio
import random
from contextlib import suppress
from dataclasses import dataclass, field

from sqlalchemy import select

from execution.core.decisions.recheck import failed_pivot
from execution.core.saga_outcome import command_outcome
from execution.core.stop_here import can_stop_here
from execution.store import schema
from execution.views.review_case import load_review_case
from remit.testing import IntakeRefused, OperationRefused
from server.operations.repair.review_answers import answers_of
from tests.simulation.sagas import invariants, views
from tests.simulation.sagas.author import RIVAL, System, write_intent
from tests.simulation.sagas.invariants import Promise, Violation, require
from tests.simulation.sagas.shapes import LoopShape, draw_shape, walk
from tests.support.intents.undoing_harness import UndoingHarness, look_up_review

RULINGS_MAX = 60
LOOKING_TAKES_S = 900
WATCHED_S = 600
"""Less than the hour for which Remit looks for a late pivot."""


@dataclass
class Report:
    seed: int
    log: list[str] = field(default_factory=list)
    seen: set[str] = field(default_factory=set)
    """The endings and answers that the run has reached."""
    violation: str = ""

    def __str__(self):
        return "\n".join((f"Seed {self.seed}: {self.violation or 'passed'}", *self.log))


def examine(seed):
    return asyncio.run(run_seed(seed))


async def run_seed(seed):
    run = _Run(seed)
    try:
        await run.run()
    except Violation as error:
        run.report.violation = error.args[0]
        run.report.log.append(f"Violated: {error.args[1]}")
    except AssertionError as error:
        run.report.violation = "the engine does not crash"
        run.report.log.append(repr(error))
    run.report.log.append(f"Requests: {run.system.requests}")
    return run.report


class _Run:
    def __init__(self, seed):
        self.shape = draw_shape(seed)
        self.system = System(on_write=self._after_write)
        self._rival_system = System()
        self.report = Report(seed, log=[str(self.shape)])
        self._rng = random.Random(f"operator {seed}")
        self._harness = UndoingHarness(
            write_intent(self.shape),
            client={"o1": self.system, RIVAL: self._rival_system},
            on_wait=self._pause,
            seed=seed,
            print_tracebacks=False,
        )
        self._command_id = ""
        self._rival_id = None
        self._original_id = None
        self._is_undoing = False
        self._writes_before_undo = 0
        self._requests_before_undo = 0
        self._status_before_undo = None
        self._requests_at_stop = None
        self._overruled_before = 0
        """Promises with a lower index came before a stop or a late pivot."""
        self._promises = []
        self._pauses = 0
        self._has_landed_late = False
        self._is_watching = True

    async def run(self):
        async with self._harness as harness:
            self._inject(self.shape.faults)
            self._command_id = await self._propose("o1")
            await harness.settle(self._command_id, within_s=0)
            await self._pause()
            view = await self._finish()
            await self._check_other_views(view)
            if not self.system.standing or view.ending == "completed":
                findings = await harness.audit()
                if "gone" in invariants.step_outcomes(view).values():
                    findings = [code for code in findings if code != "effect_vanished"]  # that finding is true
                is_kept = any(step.compensation_state == "FAILED" for step in view.steps)
                require("the audit finds nothing in a clean run", is_kept or not findings, findings)
            if self._rival_id is not None:
                await self._run_rival()
            elif view.state in ("SUCCESS", "PARTLY_DONE"):
                await self._undo()
            harness.clear_faults()

    async def _propose(self, order_id):
        return await self._harness.propose(order_id=order_id, lines=list(range(1, self.shape.items + 1)))

    async def _check_other_views(self, view):
        invariants.check_event(self.shape, self.system, view, await views.load_event(self._harness, view))
        invariants.check_history(self.shape, self.system, view, await views.load_listing(self._harness, view))
        outcome = await self._harness.settle(self._command_id, within_s=0)
        invariants.check_outcomes(self.shape, self.system, outcome.step_outcomes, "the harness", has_ended=True)
        require("the harness agrees with the status", outcome.extent == view.extent, outcome)
        runs_once = not all(step.is_harmless for step in walk(self.shape.parts))
        if runs_once and self.shape.pivot.name in self.system.standing and view.answers.executed != "unknown":
            with suppress(IntakeRefused):
                await self._harness.propose(revision=2, lines=[1])
                require("a command whose pivot stands keeps its key", False, view.say_to_user)
        reached = {
            "late pivot": any(step.outcome == "standing" for step in view.steps) and self._has_landed_late,
            "left unknown": view.answers.executed == "unknown",
            "gone step": "gone" in invariants.step_outcomes(view).values(),
            "nested failure": view.extent == "partial" and "part failed" in view.say_to_user,
            "loop of steps": any(isinstance(part, LoopShape) for part in self.shape.parts) and self.shape.items > 1,
        }
        self.report.seen.update(name for name, holds in reached.items() if holds)

    async def _compete(self):
        """Approve another command on the same target while this one is under way."""
        if not self.shape.is_exclusive or self._is_undoing or not self.system.requests:
            return
        if (await self._harness.saga(self._command_id)).root.is_terminal:
            return
        if self._rival_id is None:
            self._rival_id = await self._propose(RIVAL)
            await self._harness.settle(self._rival_id, within_s=0)
            await self._harness.approve(self._rival_id, within_s=0)
        await self._harness.settle(self._rival_id, within_s=0)
        require("an exclusive target has one command at a time", not self._rival_system.requests)

    async def _run_rival(self):
        self._harness.clear_faults()
        self._is_watching = False
        outcome = await self._harness.settle(self._rival_id)
        require("a command gets its target once that is free", outcome.extent == "whole", outcome)
        self.report.seen.add("waited for its target")

    async def _undo(self):
        self._requests_before_undo = len(self.system.requests)
        standing = self.system.standing
        self._original_id, self._writes_before_undo = self._command_id, len(self.system.applied)
        self._status_before_undo = await self._harness.status(self._command_id)
        try:
            self._command_id = await self._harness.propose_undo(self._command_id)
        except IntakeRefused as error:
            has_undo = all(step.has_compensation or step.is_harmless for step in walk(self.shape.parts))
            has_work = any(self.shape.step_of(name).has_compensation for name in standing)
            is_plain = not self.shape.faults and self._requests_at_stop is None
            require("what has compensations can be undone", not (has_undo and has_work and is_plain), error.detail)
            return
        self._is_undoing = True
        self._inject(self.shape.undo_faults)
        await self._finish()
        undone = {write.removeprefix("undo_") for write in self.system.requests[self._requests_before_undo :]}
        require("an undo reverses only what stands", undone <= standing, undone)

    def _inject(self, faults):
        for fault in faults:
            if fault.kind == "refuse":
                self.system.refusals[fault.write] += fault.times
            elif fault.kind == "busy":
                self.system.busy[fault.write] += fault.times
            else:
                getattr(self._harness, fault.kind)(fault.write)

    async def _finish(self):
        """Approve the command, answer its reviews, and return its last status."""
        harness, self._promises = self._harness, []
        if (await harness.settle(self._command_id)).state == "AWAITING_APPROVAL":
            if self._is_undoing:
                original, earlier = await harness.status(self._original_id), self._status_before_undo
                badges = views.badge_of(original), views.badge_of(earlier)
                invariants.check_waiting_undo(original, badges[0], self._command_id, earlier, badges[1])
                require("a waiting undo sends nothing", len(self.system.applied) == self._writes_before_undo)
            await harness.approve(self._command_id)
        for _ in range(RULINGS_MAX):
            await self._pause()
            await self._settle()
            view = await self._checked_status()
            self.report.log.append(f"{view.state}: {view.say_to_user}")
            await self._compete()
            if await self._maybe_stop():
                continue
            if view.reviews:
                self._promises += await self._answer_review()
            elif "HELD" in view.blockers:
                await harness.resume(self._command_id)
            elif await self._may_land_after_the_end():
                await self._land_pivot()
            else:
                break
        require("every command ends", view.done, view.say_to_user)
        locks = await harness.store.read(lambda conn: conn.execute(select(schema.LOCKS)).all())
        locks = [lock for lock in locks if self._rival_id not in lock]
        require("an ended command holds no lock", not locks, locks)
        kept = {step.name.lower() for step in view.steps if step.compensation_state == "FAILED"}
        for index, promise in enumerate(self._promises):
            is_overruled = index < self._overruled_before
            invariants.check_promise(promise, self.system, view, kept=kept, is_overruled=is_overruled)
        require("a late pivot is found", not any(record.is_unseen for record in self.system.records), view.say_to_user)
        if any(step.state == "SKIPPED" for step in view.steps):
            self.report.seen.add("skipped")
        self.report.seen.add(f"{'undo ' * self._is_undoing}{view.state}")
        return view

    async def _settle(self):
        outcome = await self._harness.settle(self._command_id, within_s=WATCHED_S)
        if outcome.extent == "open" or not await self._may_land_after_the_end():
            await self._harness.settle(self._command_id, within_s=7_200)

    async def _checked_status(self):
        view = await self._harness.status(self._command_id)
        if self._is_undoing:
            original = await self._harness.status(self._original_id)
            invariants.check_undo(self.shape, self.system, view, original)
            has_begun = len(self.system.applied) > self._writes_before_undo
            invariants.check_undone(self.shape, self.system, original, views.badge_of(original), has_begun=has_begun)
            attempts = await views.load_attempts(self._harness, view)
            invariants.check_timeline(
                self.system, attempts, view.say_to_user, self._promises, since=self._requests_before_undo
            )
            if original.is_partly_undone:
                self.report.seen.add("half undo")
        else:
            invariants.check_writes(self.shape, self.system)
            invariants.check_status(self.shape, self.system, view)
            invariants.check_endings(self.shape, self.system, view, await views.load_endings(self._harness, view))
            attempts = await views.load_attempts(self._harness, view)
            invariants.check_timeline(self.system, attempts, view.say_to_user, self._promises)
            if self._requests_at_stop is not None:
                later = self.system.requests[self._requests_at_stop :]
                require("nothing is sent after a stop", not later, later)
        return view

    async def _after_write(self, write):
        if self._is_undoing:
            return
        if write == self.shape.hold_at:
            with suppress(OperationRefused):
                await self._harness.hold(self._command_id)
        if self.shape.pivot_lands == "rollback" and write.startswith("undo_"):
            outcome = command_outcome(await self._harness.saga(self._command_id))
            earlier = [row for row in outcome.steps_that_are("standing") if row.compensation_state == "PENDING"]
            if earlier:  # its compensation is preceded by a lookup
                await self._land_pivot()

    async def _land_pivot(self):
        """Let the pivot take effect if Remit has given it up after a request. Return whether it has."""
        pivot = failed_pivot(await self._harness.saga(self._command_id))
        if pivot is None or self._has_landed_late or self._is_undoing:
            return False
        self.system.land_late(self.shape.pivot.name)
        self._has_landed_late = True
        self._overruled_before = len(self._promises) + 1
        self.report.log.append("The pivot lands late.")
        return True

    async def _may_land_after_the_end(self):
        """Remit keeps looking for an hour if a request of the pivot had no response."""
        if self.shape.pivot_lands != "ended" or self._is_undoing or self._has_landed_late:
            return False
        saga = await self._harness.saga(self._command_id)
        pivot = failed_pivot(saga)
        return saga.root.is_terminal and pivot is not None and pivot.next_check_at_ms is not None

    async def _maybe_stop(self):
        saga = await self._harness.saga(self._command_id)
        if not can_stop_here(saga) or self._rng.random() >= self.shape.stop_chance:
            return False
        self._requests_at_stop = len(self.system.requests)
        self._overruled_before = len(self._promises)
        self.report.log.append("Stop here.")
        self.report.seen.add("Stop here")
        await self._harness.cancel(self._command_id, keep_done=True)
        return True

    async def _change_during_review(self, saga):
        """Change the system behind Remit's back. Return what the review must then say first."""
        if self._is_undoing or saga.root.is_terminal:
            return None
        if self.shape.pivot_lands == "ruling" and saga.root.phase == "UNWINDING" and await self._land_pivot():
            return self.shape.pivot.name
        if not self.shape.reverses_step or saga.root.state != "RUNNING" or self.system.cancelled:
            return None
        for row in command_outcome(saga).steps_that_are("standing"):
            step = self.shape.step_of(row.command_type.lower())
            # With a wrong ID, the compensation's lookup cannot tell whether a record that is still found is cancelled.
            is_visible = step.lookup and (not step.finds_cancelled or row.external_resource_id.startswith("r"))
            if row.effect_class == "COMPENSABLE" and is_visible:
                self.system.reverse_by_hand(step.name)
                self.report.log.append(f"Someone reverses {step.name}.")
                return step.name
        return None

    def _check_table(self, case):
        if self._is_undoing:
            return
        steps = {tried.step for tried in case.tried if not tried.undoes}
        outcomes = {record.step.lower(): record.outcome for record in case.records if record.step in steps}
        invariants.check_outcomes(self.shape, self.system, outcomes, "the review", has_ended=False)

    async def _pause(self, _seconds=0):
        """The command is waiting, so its status can be read, and it can be cancelled."""
        if not self._is_watching:
            return
        self._pauses += 1
        if self._pauses <= 4:
            await self._checked_status()
        if self._pauses - 1 != self.shape.cancel_at or self._is_undoing:
            return
        with suppress(OperationRefused):
            await self._harness.request_cancellation(self._command_id)
            view = await self._checked_status()
            self.report.log.append(f"Cancelled: {view.say_to_user}")
            self.report.seen.add("cancelled")
            if any(step.state in ("RUNNING", "OUTCOME_UNKNOWN") and step.kind == "STEP" for step in view.steps):
                require("a cancellation that waits is reported", "cancelled" in view.say_to_user, view.say_to_user)

    async def _answer_review(self):
        """Return the answer's promise, unless the ruling was refused."""
        harness = self._harness
        harness.clock.skip(LOOKING_TAKES_S)
        saga = await harness.saga(self._command_id)
        review = next(each for each in saga.reviews if each.closed_at_ms is None)
        self._check_table(await load_review_case(harness.store, harness.catalog, harness.clock, review))
        changed = await self._change_during_review(saga)
        case = await look_up_review(harness, review)
        self._check_table(case)
        if changed is not None:
            require("a review first says what has changed", changed in invariants.steps_named(case.warning), changed)
        write = case.row.command_type.lower()
        answer = self._rng.choice([each for each in answers_of(case) if self._may_say(each.label, write)])
        promise = Promise(f"{answer.label}. {answer.gist} {answer.would}", write, len(self.system.requests))
        if answer.label == "It did not happen: roll back":
            self._requests_at_stop = None  # this later ruling explicitly asks for the compensations
        await harness.rule(self._command_id, answer.verdict, within_s=WATCHED_S)
        ruled = (await harness.saga(self._command_id)).review(review.review_id)
        self.report.log.append(f"{review.kind} ({review.cause}) of {write}: {promise.text} [{ruled.reason}]")
        if ruled.closed_at_ms is None:
            return []
        self.report.seen.add(answer.label)
        return [promise]

    def _may_say(self, label, write):
        """The operator may be wrong only where a lookup can contradict them."""
        step = self.shape.step_of(write)
        stands = step.name in self.system.standing
        is_undo = write.startswith("undo_")
        if step.has_undo_lookup if is_undo else step.lookup:
            return True
        has_happened = not stands if is_undo else stands
        if label == "It is already rolled back":
            return not stands
        if label == "It happened":
            return has_happened
        return not (label.startswith("It did not happen") and has_happened)
