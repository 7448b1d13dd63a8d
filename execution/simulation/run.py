"""Runs one schedule until it is idle, then checks the invariants.

This is the simulation's composition root: it connects the real admission, worker, operations and store to fake systems,
virtual time and seeded randomness.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
from collections import Counter
from dataclasses import dataclass
from typing import Any, Final

from execution.core.command import Command
from execution.core.states import IN_DOUBT, Blocker, Kind
from execution.simulation.actors import Actors
from execution.simulation.bench import Bench as Bench
from execution.simulation.environment import QUOTAS as QUOTAS
from execution.simulation.environment import SETTINGS as SETTINGS
from execution.simulation.environment import SHOP_IDS as SHOP_IDS
from execution.simulation.fleet import Deployment, Fleet
from execution.simulation.invariants.final_state import judge
from execution.simulation.invariants.late_effects import Hunt
from execution.simulation.invariants.liveness import OVERDUE_MS
from execution.simulation.loop import Deadlock, TooManySteps
from execution.simulation.monitors.witness import Law, Violation
from execution.simulation.scenario import Scenario
from execution.store import journal
from execution.store.connection import Connection

LOOK_S: Final = 5.0
"""How often to check whether a schedule is idle."""
FAR_MS: Final = 1_000_000
STILL_S: Final = 30.0
"""A blocked command with no new events for this long counts as idle."""
POLLED: Final = frozenset({Blocker.HELD, Blocker.AWAITING_AUTHORIZATION, Blocker.LOCKED})
END_S: Final = 4_000.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    """The result of one schedule. `trace` hashes everything that was written and everything that took effect."""

    seed: str
    violations: tuple[Violation, ...]
    checked: Counter[Law]
    commits: int
    kills: int
    steps: int
    ended_at_s: float
    trace: str
    endings: tuple[str, ...]


class Schedule(Deployment):
    """One run of one scenario."""

    actors: Actors
    hunt: Hunt

    def __init__(self, bench: Bench, scenario: Scenario) -> None:
        super().__init__(bench, scenario)
        self.fleet = Fleet(self)
        self.actors = Actors(self)
        self.hunt = Hunt(self)

    def run(self) -> Result:
        """Run the schedule and check its invariants."""
        self.bench.empty()
        ended = self.loop.create_future()
        self.fleet.start()
        self.actors.start()
        watching = self.loop.create_task(self._until_quiet(ended), context=self.loop.world.context)
        try:
            self.loop.run(ended)
        except (Deadlock, TooManySteps) as error:
            self.witness.broken(Law.CONVERGES, f"{type(error).__name__}: {error}")
        if watching.done() and not watching.cancelled() and watching.exception() is not None:
            raise watching.exception() or AssertionError
        try:
            return self._judged()
        finally:
            self.loop.dispose()

    def _judged(self) -> Result:
        broken = (*self.loop.broken, *self.fleet.broken())
        self.witness.expect(Law.NOTHING_BREAKS, not broken, "; ".join(broken))
        self.actors.ask_status()
        endings = self.bench.read(lambda conn: judge(conn, self))
        return Result(
            seed=self.scenario.seed,
            violations=tuple(self.witness.violations),
            checked=self.witness.checked,
            commits=self.witness.commits,
            kills=self.fleet.kills,
            steps=self.loop.steps,
            ended_at_s=self.loop.time(),
            trace=self._trace(),
            endings=endings,
        )

    def _trace(self) -> str:
        def read(conn: Connection) -> list[str]:
            return [leaf.hash for leaf in journal.hashes(conn, 0, 100_000, journal.last_position(conn))]

        leaves = self.bench.read(read)
        text = repr((leaves, self.world.log.effects, self.loop.steps, self.loop.time()))
        return hashlib.sha256(text.encode()).hexdigest()

    # -- the end ---------------------------------------------------------------------------------------------------

    async def _until_quiet(self, ended: asyncio.Future[Any]) -> None:
        try:
            await asyncio.sleep(self.scenario.faults_until_s)
            self._calm()
            end_s = END_S + (self.scenario.outage.seconds if self.scenario.outage else 0.0)
            while self.loop.time() < end_s:
                await asyncio.sleep(LOOK_S)
                if self._quiet() and (self.scenario.kind.honest or not await self.fleet.hunts(self.hunt)):
                    break
        finally:
            if not ended.done():
                ended.set_result(None)

    def _calm(self) -> None:
        """Stop the faults and let recovery finish."""
        self.world.calm()
        self.disk_trouble.slow = self.disk_trouble.lost = self.disk_trouble.away = 0.0
        self.fleet.calm()
        self.actors.calm()
        self._grew_at_s, self._position = self.loop.time(), 0

    def _quiet(self) -> bool:
        position = self.bench.read(journal.last_position)
        if position != self._position or any(one.process.paused for one in self.fleet.members.values()):
            self._position, self._grew_at_s = position, self.loop.time()
            return False
        if self.world.log.in_flight or not self.actors.idle:
            return False
        rows = self.witness.rows
        roots = [row for row in rows.values() if row.kind is Kind.SAGA]  # including unacknowledged ones
        return rows.keys() >= set(self.actors.roots) and all(self._rests(root) for root in roots)

    def _rests(self, root: Command) -> bool:
        """Whether the saga has no worker and no timer due soon, or is only polling a blocker."""
        if root.blocked_by & POLLED and self.loop.time() - self._grew_at_s >= STILL_S:
            return not self._is_looked_for(root)
        far = self.clock.now_ms() + FAR_MS
        return root.lease_owner is None and (root.next_check_at_ms is None or root.next_check_at_ms > far)

    def _is_looked_for(self, root: Command) -> bool:
        """Whether the saga has an unknown outcome whose lookup is scheduled or only just due."""
        since, rows = self.clock.now_ms() - OVERDUE_MS, self.witness.rows.values()
        mine = (row for row in rows if row.root_id == root.command_id and row.state in IN_DOUBT)
        return any((row.next_check_at_ms or 0) > since for row in mine)


def run(scenario: Scenario, bench: Bench | None = None) -> Result:
    """Run one scenario, without the log lines of the faults in it."""
    log = logging.getLogger("remit")
    level = log.level
    log.setLevel(logging.CRITICAL)
    try:
        return Schedule(bench or Bench(), scenario).run()
    finally:
        log.setLevel(level)
