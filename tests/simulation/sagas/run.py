"""Runs one generated saga and its undo, with an operator who gives any answer that is not a lie."""

import asyncio
import random
from contextlib import suppress
from dataclasses import dataclass, field

from sqlalchemy import select

from execution.store import schema
from execution.views.review_case import load_review_case
from remit.testing import IntakeRefused, OperationRefused
from server._repair.review_answers import answers_of
from tests.simulation.sagas import invariants
from tests.simulation.sagas.author import System, write_intent
from tests.simulation.sagas.invariants import Promise, Violation, require
from tests.simulation.sagas.shapes import draw_shape, walk
from tests.support.intents.undoing_harness import UndoingHarness

RULINGS_MAX = 60
LOOKING_TAKES_S = 900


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
        self.system = System()
        self.report = Report(seed, log=[str(self.shape)])
        self._rng = random.Random(f"operator {seed}")
        self._harness = UndoingHarness(
            write_intent(self.shape), client=self.system, on_wait=self._pause, seed=seed, print_tracebacks=False
        )
        self._command_id = ""
        self._is_undoing = False
        self._pauses = 0

    async def run(self):
        async with self._harness as harness:
            self._inject(self.shape.faults)
            self._command_id = await harness.propose(lines=list(range(1, self.shape.items + 1)))
            await harness.settle(self._command_id, within_s=0)
            await self._pause()
            view = await self._finish()
            if not self.system.standing or view.ending == "completed":
                findings = await harness.audit()
                is_kept = any(step.compensation_state == "FAILED" for step in view.steps)
                require("the audit finds nothing in a clean run", is_kept or not findings, findings)
            if view.state == "SUCCESS":
                await self._undo()
            harness.clear_faults()

    async def _undo(self):
        before = len(self.system.requests)
        standing = self.system.standing
        try:
            self._command_id = await self._harness.propose_undo(self._command_id)
        except IntakeRefused as error:
            has_undo = all(step.has_compensation or step.is_harmless for step in walk(self.shape.parts))
            has_work = any(self.shape.step_of(name).has_compensation for name in standing)
            is_plain = not self.shape.faults
            require("what has compensations can be undone", not (has_undo and has_work and is_plain), error.detail)
            return
        self._is_undoing = True
        self._inject(self.shape.undo_faults)
        await self._finish()
        undone = {write.removeprefix("undo_") for write in self.system.requests[before:]}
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
        harness, promises = self._harness, []
        if (await harness.settle(self._command_id)).state == "AWAITING_APPROVAL":
            await harness.approve(self._command_id)
        for _ in range(RULINGS_MAX):
            await self._pause()
            await harness.settle(self._command_id, within_s=7_200)
            view = await self._checked_status()
            self.report.log.append(f"{view.state}: {view.say_to_user}")
            if not view.reviews:
                break
            promises += await self._answer_review()
        require("every command ends", view.done, view.say_to_user)
        locks = await harness.store.read(lambda conn: conn.execute(select(schema.LOCKS)).all())
        require("an ended command holds no lock", not locks, locks)
        kept = {step.name.lower() for step in view.steps if step.compensation_state == "FAILED"}
        for promise in promises:
            invariants.check_promise(promise, self.system, view, kept=kept)
        if any(step.state == "SKIPPED" for step in view.steps):
            self.report.seen.add("skipped")
        self.report.seen.add(f"{'undo ' * self._is_undoing}{view.state}")
        return view

    async def _checked_status(self):
        view = await self._harness.status(self._command_id)
        if self._is_undoing:
            invariants.check_undo(self.shape, self.system, view)
        else:
            invariants.check_writes(self.shape, self.system)
            invariants.check_status(self.shape, self.system, view)
        return view

    async def _pause(self, _seconds=0):
        """The command is waiting, so its status can be read, and it can be cancelled."""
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
        review = next(each for each in (await harness.saga(self._command_id)).reviews if each.closed_at_ms is None)
        case = await load_review_case(harness.store, harness.catalog, harness.clock, review)
        write = case.row.command_type.lower()
        answer = self._rng.choice([each for each in answers_of(case) if self._may_say(each.label, write)])
        promise = Promise(f"{answer.label}. {answer.gist} {answer.would}", write, len(self.system.requests))
        await harness.rule(self._command_id, answer.verdict)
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
