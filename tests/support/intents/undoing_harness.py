"""A `Harness` that can also undo a command, and whose waits repeat exactly."""

import random

from execution.admission.intake import Intake
from execution.api._undo.compiler import with_undo
from execution.api._undo.requests import undo_request
from remit.testing import Harness
from server.authoring._harness import _AGENT, _OPERATOR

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

    def _compile(self, intent):
        return with_undo(super()._compile(intent), intent, self._faults)

    def _queue_fault_for_step(self, step, fault):
        self._faults.pending[step].append(fault)  # the pivot's compensation runs only in an undo
