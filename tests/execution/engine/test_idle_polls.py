"""Polls pause while the journal does not change, and whatever is due without a write still starts on time."""

import asyncio
import os
from pathlib import Path

import pytest

from execution import worker as worker_module
from execution.engine.orchestrator import run_saga
from execution.engine.scheduling import sweep_range
from execution.store.batches.idle_poll import IDLE_MAX_MS, SETTLED_MS, IdlePoll
from tests.support.engine.proposals import at, scheduled
from tests.system.integration.passage import CREATE, PUBLISH


@pytest.fixture
def unchanged(tmp_path):
    """A file that was last written long ago."""
    file = tmp_path / "unchanged"
    file.touch()
    os.utime(file, (0, 0))
    return file


class IdleWorker:
    """Sweeps once per second of a clock that moves only when told to, and never notices a write."""

    def __init__(self, world, worker, unchanged, patch):
        self.now_ms = world.clock.now_ms()
        self.queries = 0
        self.woken = []
        self._worker = worker

        def counted(query):
            def counting(*arguments):
                self.queries += 1
                return query(*arguments)

            return counting

        patch.setattr(world.clock, "now_ms", lambda: self.now_ms)
        patch.setattr(worker_module, "due_roots", counted(worker_module.due_roots))
        patch.setattr(sweep_range, "due_page", counted(sweep_range.due_page))
        patch.setattr(worker._bus, "enqueue", lambda due: self.woken.append(due.root_id))
        worker.idle_sweep = IdlePoll([unchanged], world.clock.now_ms)

    async def until_woken(self, seconds_max):
        for _ in range(seconds_max):
            await self._worker.sweep()
            if self.woken:
                return
            self.now_ms += 1000


async def test_an_idle_worker_starts_a_scheduled_command_on_time(world, unchanged):
    command_id = await scheduled(world, at(world, 1000))
    due_ms = (await world.view(command_id)).publish_at_ms
    with pytest.MonkeyPatch.context() as patch:
        idle = IdleWorker(world, world.first.worker, unchanged, patch)
        await idle.until_woken(1100)
    assert idle.woken == [command_id]
    assert 0 <= idle.now_ms - due_ms <= 1000
    assert idle.queries < 200
    world.clock.move_on(1000)
    assert ((await world.settle(command_id)).state, world.passage.sent.count(PUBLISH)) == ("SUCCESS", 1)


async def test_an_idle_worker_takes_over_when_a_killed_worker_s_lease_ends(world, unchanged):
    command_id = await world.accepted()
    reached = asyncio.Event()

    async def hang():
        reached.set()
        await asyncio.Event().wait()

    world.passage.before_fence[CREATE] = hang
    killed = asyncio.create_task(run_saga(world.first.worker.env, command_id))
    await reached.wait()
    killed.cancel()
    await asyncio.wait([killed])
    world.passage.before_fence.pop(CREATE, None)
    lease_until_ms = (await world.saga(command_id)).root.lease_until_ms
    async with world.another() as second:
        with pytest.MonkeyPatch.context() as patch:
            idle = IdleWorker(world, second.worker, unchanged, patch)
            await idle.until_woken(1000)
        assert idle.woken == [command_id]
        assert 0 <= idle.now_ms - lease_until_ms <= 1000
        world.clock.move_on(world.settings.lease_s + 1)
        assert (await world.settle(command_id, second)).state == "AWAITING_APPROVAL"
    assert "TAKEN_OVER" in await world.facts(command_id)


async def test_a_commit_ends_the_pause(world):
    log = Path(f"{world.database}-wal")
    await world.accepted()
    os.utime(log, (0, 0))
    poll = IdlePoll([log], world.clock.now_ms)
    assert not poll.can_skip()
    poll.found_nothing()
    assert poll.can_skip()
    await world.restrict("freeze:all")
    assert not poll.can_skip()


@pytest.mark.parametrize(
    ("asked_ms", "later_ms", "skips"),
    [
        (SETTLED_MS, 1000, True),
        (SETTLED_MS - 1, 1000, False),  # the commit of that write may not have been visible
        (SETTLED_MS, IDLE_MAX_MS, False),
        (60_000, -1000, False),  # the clock was set back
    ],
)
def test_a_pause_is_limited(unchanged, asked_ms, later_ms, skips):
    poll = IdlePoll([unchanged], iter([asked_ms, asked_ms + later_ms]).__next__)
    assert not poll.can_skip()
    poll.found_nothing()
    assert poll.can_skip() is skips


def test_nothing_is_skipped_without_a_file_to_watch(tmp_path):
    for files in ([], [tmp_path / "missing"]):
        poll = IdlePoll(files, lambda: 60_000)
        poll.can_skip()
        poll.found_nothing()
        assert not poll.can_skip()
