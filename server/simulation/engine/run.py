"""Runs one schedule until it is idle, then checks the invariants.

This is the simulation's composition root: it connects the real admission, worker, operations and store to fake systems,
virtual time and seeded randomness.
"""

import asyncio
import hashlib
import logging
from collections import Counter
from dataclasses import dataclass
from typing import Any, Final

from execution.core.command import Command
from execution.core.states import IN_DOUBT, Blocker, CommandKind
from execution.store.commands import journal
from execution.store.connection import Connection
from server.simulation.engine.actors import SimulatedActors
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.fleet import ProcessFleet, SimulatedDeployment
from server.simulation.engine.invariants.final_state import check_final_state
from server.simulation.engine.invariants.late_effects import LateEffectAudit
from server.simulation.engine.invariants.liveness import OVERDUE_MS
from server.simulation.engine.loop import Deadlock, TooManySteps
from server.simulation.engine.monitors.witness import Invariant, Violation
from server.simulation.engine.scenario import Scenario

LOOK_S: Final = 5.0
"""How often to check whether a schedule is idle."""
FAR_MS: Final = 1_000_000
STILL_S: Final = 30.0
"""A blocked command with no new events for this long counts as idle."""
POLLED: Final = frozenset({Blocker.HELD, Blocker.AWAITING_AUTHORIZATION, Blocker.LOCKED})
END_S: Final = 4_000.0


@dataclass(frozen=True, slots=True, kw_only=True)
class ScheduleResult:
    """The result of one schedule. `trace` hashes everything that was written and everything that took effect."""

    seed: str
    violations: tuple[Violation, ...]
    checked: Counter[Invariant]
    commits: int
    kills: int
    steps: int
    trace: str
    endings: tuple[str, ...]


class Schedule(SimulatedDeployment):
    """One run of one scenario."""

    actors: SimulatedActors
    hunt: LateEffectAudit

    def __init__(self, bench: SimulationDatabase, scenario: Scenario) -> None:
        super().__init__(bench, scenario)
        self.fleet = ProcessFleet(self)
        self.actors = SimulatedActors(self)
        self.hunt = LateEffectAudit(self)

    def run(self) -> ScheduleResult:
        """Run the schedule and check its invariants."""
        self.bench.empty()
        ended = self.loop.create_future()
        self.fleet.start()
        self.actors.start()
        watching = self.loop.create_task(self._run_until_idle(ended), context=self.loop.world.context)
        try:
            self.loop.run(ended)
        except (Deadlock, TooManySteps) as error:
            self.witness.record_violation(Invariant.CONVERGES, f"{type(error).__name__}: {error}")
        if watching.done() and not watching.cancelled() and watching.exception() is not None:
            raise watching.exception() or AssertionError
        try:
            return self._check_result()
        finally:
            self.loop.dispose()

    def _check_result(self) -> ScheduleResult:
        broken = (*self.loop.broken, *self.fleet.broken())
        self.witness.expect(Invariant.NOTHING_BREAKS, not broken, "; ".join(broken))
        self.actors.ask_status()
        endings = self.bench.read(lambda conn: check_final_state(conn, self))
        return ScheduleResult(
            seed=self.scenario.seed,
            violations=tuple(self.witness.violations),
            checked=self.witness.checked,
            commits=self.witness.commits,
            kills=self.fleet.kills,
            steps=self.loop.steps,
            trace=self._trace_hash(),
            endings=endings,
        )

    def _trace_hash(self) -> str:
        def read_leaves(conn: Connection) -> list[str]:
            return [leaf.hash for leaf in journal.leaf_hashes(conn, 0, 100_000, journal.last_position(conn))]

        leaves = self.bench.read(read_leaves)
        text = repr((leaves, self.world.log.effects, self.loop.steps, self.loop.time()))
        return hashlib.sha256(text.encode()).hexdigest()

    # -- the end ---------------------------------------------------------------------------------------------------

    async def _run_until_idle(self, ended: asyncio.Future[Any]) -> None:
        try:
            await asyncio.sleep(self.scenario.faults_until_s)
            self._stop_faults()
            end_s = END_S + (self.scenario.outage.seconds if self.scenario.outage else 0.0)
            while self.loop.time() < end_s:
                await asyncio.sleep(LOOK_S)
                if self._are_all_sagas_idle() and (
                    self.scenario.kind.respects_bounds or not await self.fleet.hunts(self.hunt)
                ):
                    break
        finally:
            if not ended.done():
                ended.set_result(None)

    def _stop_faults(self) -> None:
        """Stop the faults and let recovery finish."""
        self.world.stop_faults()
        self.disk_trouble.slow = self.disk_trouble.lost = self.disk_trouble.away = 0.0
        self.fleet.stop_faults()
        self.actors.stop_faults()
        self._grew_at_s, self._position = self.loop.time(), 0

    def _are_all_sagas_idle(self) -> bool:
        position = self.bench.read(journal.last_position)
        if position != self._position or any(one.process.paused for one in self.fleet.members.values()):
            self._position, self._grew_at_s = position, self.loop.time()
            return False
        if self.world.log.in_flight or not self.actors.idle:
            return False
        rows = self.witness.rows
        roots = [row for row in rows.values() if row.kind is CommandKind.SAGA]  # including unacknowledged ones
        return rows.keys() >= set(self.actors.roots) and all(self._is_saga_idle(root) for root in roots)

    def _is_saga_idle(self, root: Command) -> bool:
        """Whether the saga has no worker and no timer due soon, or is only polling a blocker."""
        if root.blocked_by & POLLED and self.loop.time() - self._grew_at_s >= STILL_S:
            return not self._has_lookup_scheduled(root)
        far = self.clock.now_ms() + FAR_MS
        return root.lease_owner is None and (root.next_check_at_ms is None or root.next_check_at_ms > far)

    def _has_lookup_scheduled(self, root: Command) -> bool:
        """Whether the saga has an unknown outcome whose lookup is scheduled or only just due."""
        since, rows = self.clock.now_ms() - OVERDUE_MS, self.witness.rows.values()
        mine = (row for row in rows if row.root_id == root.command_id and row.state in IN_DOUBT)
        return any((row.next_check_at_ms or 0) > since for row in mine)


def run_scenario(scenario: Scenario, bench: SimulationDatabase | None = None) -> ScheduleResult:
    """Run one scenario, without the log lines of the faults in it."""
    log = logging.getLogger("remit")
    level = log.level
    log.setLevel(logging.CRITICAL)
    try:
        return Schedule(bench or SimulationDatabase(), scenario).run()
    finally:
        log.setLevel(level)
