"""After startup a large backlog is discovered at once, announced once and processed within rate limits.

`python -m tests.faults.soak recovery` runs the full size and measures time and memory.
"""

from dataclasses import replace
from functools import partial
from typing import Any, Final

import pytest

from execution.bus.memory import MemoryBus
from execution.core.command import DueSaga
from execution.settings import EngineSettings
from execution.store.writer import Store
from tests.stage.clones import clone
from tests.system.integration.world import World

OPEN: Final = 1_000


class NotedBus(MemoryBus):
    """Says nothing on: it keeps what was said, in order."""

    def __init__(self) -> None:
        super().__init__()
        self.said: list[str] = []

    def publish(self, due: DueSaga) -> None:
        self.said.append(due.root_id)


@pytest.fixture
def counted(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Every transaction and every read of the store, by the name of what asked."""
    asked: list[str] = []
    hot = Store.hot

    async def noted(self: Store, work: Any) -> Any:
        asked.append(getattr(work, "__name__", ""))
        return await hot(self, work)

    monkeypatch.setattr(Store, "hot", noted)
    return asked


async def test_first_sweep_finds_the_backlog_in_one_query_and_queues_it_once(world: World, counted: list[str]) -> None:
    original = await world.accepted()
    roots = await world.store.transact(partial(clone, root_id=original, count=OPEN))
    worker, bus = world.first.worker, NotedBus()
    worker._bus = bus
    counted.clear()
    await worker.sweep()
    assert sorted(worker._backlogs._queued) == sorted([original, *roots])
    assert len(counted) == 1  # one question, however many are open
    world.clock.move_on(world.settings.lease_s + 1)
    await worker.sweep()
    await worker.relay_outbox()
    assert (len(worker._backlogs), bus.said) == (OPEN + 1, [])


async def test_a_due_command_is_announced_again_only_when_the_bus_may_have_lost_it(world: World) -> None:
    command_id = await world.accepted()
    worker, bus = world.first.worker, NotedBus()
    worker._bus = bus
    worker._settings = EngineSettings(lease_s=600.0)
    await worker.sweep()
    await worker.sweep()
    assert bus.said == [command_id]
    world.clock.move_on(601)
    await worker.sweep()
    assert bus.said == [command_id, command_id]


async def test_frozen_command_is_not_enqueued_again_until_the_freeze_is_lifted(world: World) -> None:
    command_id = await world.accepted()
    settings = replace(world.settings, held_poll_s=EngineSettings().held_poll_s)
    worker, bus = world.first.worker, NotedBus()
    worker.env = replace(worker.env, settings=settings)
    worker._bus = bus
    await world.restrict("freeze:all")
    await worker.sweep()
    for _ in range(2):
        await world.turn(command_id)
    world.clock.move_on(0.9 * settings.held_poll_s)
    bus.said.clear()
    await worker.sweep()
    assert bus.said == []
    await world.lift("freeze:all")
    await worker.sweep()
    await worker.sweep()
    assert bus.said == [command_id]
    assert (await world.settle(command_id)).state == "AWAITING_APPROVAL"


async def test_resumed_command_continues_without_waiting_for_the_next_poll(world: World) -> None:
    env = world.first.worker.env
    world.first.worker.env = replace(env, settings=replace(env.settings, held_poll_s=EngineSettings().held_poll_s))
    command_id = await world.until_approval()
    await world.operations.hold(command_id, operator="operator:olivia", reason="wait")
    await world.approve(command_id)
    await world.turn(command_id)
    assert (await world.view(command_id)).state == "HELD"
    await world.operations.resume(command_id, operator="operator:olivia")
    await world.turn(command_id)
    assert (await world.view(command_id)).state == "SUCCESS"
