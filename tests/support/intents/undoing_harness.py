"""A `Harness` that can also undo a command, and whose waits repeat exactly."""

import random

from execution.admission.intake import Intake
from execution.engine.observer import Observer
from execution.intents.undo.compiler import with_undo
from execution.intents.undo.requests import undo_request
from execution.views.review_case import load_review_case
from remit.testing import Harness
from server.setup.authoring.harness import _AGENT, _OPERATOR

START_MS = 1_800_000_000_000


class _StoppedClock:
    def __init__(self):
        self._skipped_s = 0.0

    def skip(self, seconds):
        self._skipped_s += seconds

    def now_ms(self):
        return START_MS + round(self._skipped_s * 1000)

    def awake_s(self):
        return self._skipped_s

    boot_s = awake_s


class _SeededJitter:
    def __init__(self, seed):
        self.uniform = random.Random(seed).random


class UndoingHarness(Harness):
    def __init__(self, intent, *, seed=0, **options):
        super().__init__(intent, **options)
        self.clock = _StoppedClock()
        self._jitter = _SeededJitter(seed)
        self._limit_s = None

    @property
    def catalog(self):
        return self._env.catalog

    async def propose_undo(self, command_id):
        """Return the ID of the undo. Raises IntakeRefused."""

        def build(conn):
            return undo_request(conn, self.catalog, command_id).as_proposal(conn, [_AGENT])

        intake = Intake(self.store, self.catalog, self.clock, self._ids, self._env.settings)
        return (await intake.propose(*await self.store.read(build))).command_id

    async def request_cancellation(self, command_id):
        """Unlike `cancel`, this lets no time pass."""
        await self._operations.cancel(command_id, operator=_OPERATOR, reason="test")

    async def approve(self, command_id, *, within_s=None):
        """`within_s` limits the time that passes after the approval."""
        return await self._within(within_s, super().approve(command_id))

    async def rule(self, command_id, verdict, *, within_s=None):
        """`within_s` limits the time that passes after the ruling."""
        return await self._within(within_s, super().rule(command_id, verdict))

    async def settle(self, command_id, *, within_s=3_600.0):
        limit_s = within_s if self._limit_s is None else min(within_s, self._limit_s)
        return await super().settle(command_id, within_s=limit_s)

    async def _within(self, limit_s, work):
        self._limit_s = limit_s
        try:
            return await work
        finally:
            self._limit_s = None

    def _compile(self, intent):
        return with_undo(super()._compile(intent), intent, self._faults)

    def _queue_fault_for_step(self, step, fault):
        self._faults.pending[step].append(fault)  # the pivot's compensation runs only in an undo


async def look_up_review(harness, review):
    """Return the review's case with fresh lookups, as `remit review show --look` does."""
    env = harness._env
    observer = Observer(performer=env.performer, clock=harness.clock, pace=env.pace, installation=env.installation)
    return await load_review_case(harness.store, env.catalog, harness.clock, review, observer)
