"""A fresh worker recovers thousands of commands with unanswered writes.

Measures discovery time and memory, and checks that nothing is sent before its lookup or while those writes could
still land.
"""

import asyncio
import resource
import tempfile
import time
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

import sqlalchemy as sa

from execution.bus.memory import MemoryBus
from execution.core.quiescence import Bounds
from execution.core.states import State
from execution.engine.scheduling.throttle import ThrottleRules
from execution.settings import EngineSettings
from execution.store import schema
from execution.store.commands.due_work import DueWork
from execution.store.connection import Connection
from execution.worker import Worker
from server.simulation.sandbox.faults import FaultKind
from tests.stage.clones import clone
from tests.system.integration.world import World, world_at

KNOWN_MAX_S: Final = 5.0
"""Within this of a start every open command is known."""
LOOKED_S: Final = 20.0
"""For so long the worker is watched: shorter than the declared time in which the writes may take effect."""
SAGA_KIB: Final = 32.0
"""What a saga takes in memory; all would be too many."""
OPEN_KIB: Final = 1.0
"""Each open command beyond: its name, and when it is due."""
FIRST_WORK_MIB: Final = 16.0
"""What an interpreter keeps once it has begun to work."""
UNHEARD: Final = Bounds(max_run_s=120.0, max_run_source="longer than it is watched", incomplete_s=None)


@dataclass(frozen=True, slots=True, kw_only=True)
class Recovered:
    """known_s: from the start until all were announced. grew_mib: the process's peak beyond what it was before."""

    commands: int
    known: int
    known_s: float
    looked_at: int
    sent: int
    grew_mib: float

    @property
    def grew_max_mib(self) -> float:
        """What it may grow by: sagas are worked on, wait for one system or just find that enough do so."""
        slots, pace = EngineSettings().slots, ThrottleRules()
        sagas = slots + pace.concurrent + pace.waiting + slots
        return FIRST_WORK_MIB + (sagas * SAGA_KIB + self.commands * OPEN_KIB) / 1024

    @property
    def right(self) -> bool:
        all_known = self.known == self.commands and self.known_s <= KNOWN_MAX_S
        return all_known and self.sent == 0 and self.looked_at > 0 and self.grew_mib <= self.grew_max_mib

    @property
    def text(self) -> str:
        return (
            f"{self.commands} open commands in doubt: {self.known} known after {self.known_s:.2f} s, "
            f"{self.looked_at} looked at within {LOOKED_S:.0f} s, {self.sent} sent again, "
            f"memory grew by {self.grew_mib:.0f} MiB of at most {self.grew_max_mib:.0f}"
        )


def _note_sweeps(worker: Worker) -> dict[str, float]:
    """Return a dictionary that gets the time at which a sweep first finds each saga."""
    first_s: dict[str, float] = {}
    queue = worker._queue_due_sagas

    def noting(found: list[DueWork]) -> None:
        queue(found)
        for each in found:
            first_s.setdefault(each.root_id, time.monotonic())

    worker._queue_due_sagas = noting
    return first_s


async def recover(commands: int) -> Recovered:
    """Leave that many open, start a worker, and watch."""
    with tempfile.TemporaryDirectory(prefix="remit-recovery-") as folder:
        async with world_at(Path(folder), bounds=UNHEARD) as world:
            original = await _in_doubt(world)
            roots = {original, *await world.store.transact(partial(clone, root_id=original, count=commands - 1))}
            return await _watched(world, roots)


async def _in_doubt(world: World) -> str:
    """A draft whose answer was lost, and which never came."""
    world.arm("POST /wp-json/wp/v2/posts", FaultKind.DROP_BEFORE)
    command_id = await world.accepted()
    await world.turn(command_id)
    row = await world.step(command_id, "CREATE_WORDPRESS_DRAFT")
    assert row.state in (State.OUTCOME_UNKNOWN, State.RECONCILING), row.state
    world.sandbox.faults.clear()
    world.passage.sent.clear()
    return command_id


async def _watched(world: World, roots: set[str]) -> Recovered:
    await world.store.transact(partial(_due_now, now_ms=world.clock.now_ms()))
    worker, stop = world.first.worker, asyncio.Event()
    first_s = _note_sweeps(worker)
    worker._bus, before, began = MemoryBus(), _peak_mib(), time.monotonic()
    worker._settings = EngineSettings()
    running = asyncio.create_task(worker.run(stop))
    await asyncio.sleep(LOOKED_S)
    stop.set()
    await running
    known = {root_id: at for root_id, at in first_s.items() if root_id in roots}
    return Recovered(
        commands=len(roots),
        known=len(known),
        known_s=max(known.values(), default=began + LOOKED_S) - began,
        looked_at=await world.store.read(_looked_at),
        sent=len(world.passage.sent),
        grew_mib=_peak_mib() - before,
    )


def _due_now(conn: Connection, *, now_ms: int) -> None:
    conn.execute(
        schema.COMMANDS.update()
        .where(schema.COMMANDS.c.parent_id.is_(None))
        .values(next_check_at_ms=now_ms, lease_owner=None, lease_until_ms=None)
    )


def _looked_at(conn: Connection) -> int:
    """Steps that have been looked for since."""
    events = schema.EVENTS.c
    seen = sa.select(sa.func.count(sa.distinct(events.command_id))).where(events.type == "OBSERVED")
    return int(conn.execute(seen).scalar_one())


def _peak_mib() -> float:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024
