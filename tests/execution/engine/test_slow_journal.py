"""A journal that is slow or briefly unavailable while the external systems are healthy."""

import asyncio
from dataclasses import replace
from itertools import count

import pytest

from execution.engine.orchestrator import claim, run_saga
from execution.engine.performer import Performer
from execution.settings import EngineSettings
from execution.store.errors import StoreUnavailable, UnknownCommit
from server.jobs.alerts.outages import outage_alerts
from tests.system.integration.world import world_at


@pytest.fixture
async def world(tmp_path):
    async with world_at(tmp_path, settings=EngineSettings()) as made:
        yield made


async def test_slow_fences_are_not_reported_as_an_outage_of_the_site(world, monkeypatch):
    command_id, env, commit = await world.accepted(), world.first.worker.env, world.store.commit
    named = set()

    async def slow(unit):
        await commit(unit)
        if unit.fence is not None:
            world.clock.move_on(3)
        named.add((await world.view(command_id)).waiting_for.system)

    with monkeypatch.context() as patch:
        patch.setattr(world.store, "commit", slow)
        for _ in range(2):
            await run_saga(env, command_id)
            world.clock.move_on(120)
    assert named == {None, "journal"}
    (alert,) = await outage_alerts(world.store, env.catalog, world.clock.now_ms())
    assert alert.summary.startswith("journal has been too slow since")
    assert not world.reality().posts
    view = await world.settle(command_id)
    assert (view.state, view.waiting_for.system, len(world.reality().posts)) == ("AWAITING_APPROVAL", None, 1)


async def test_a_site_that_keeps_getting_slower_is_not_reported_as_a_slow_journal(world, monkeypatch):
    command_id, connect = await world.accepted(), Performer.connect
    delays_s = count(6, 6)

    def slow(*arguments):
        world.clock.move_on(next(delays_s))
        return connect(*arguments)

    monkeypatch.setattr(Performer, "connect", slow)
    await run_saga(world.first.worker.env, command_id)
    assert (await world.view(command_id)).waiting_for.system == "wordpress/blog"


async def test_lease_renewal_continues_after_store_errors(world, monkeypatch):
    env = replace(world.first.worker.env, settings=EngineSettings(renew_s=0.01))
    command_id, commit, renewed = await world.accepted(), world.store.commit, asyncio.Event()
    leased, _ = await claim(env, command_id)
    until_ms, errors = leased.saga.root.lease_until_ms, [UnknownCommit, StoreUnavailable]

    async def restarting(unit):
        if StoreUnavailable not in errors:
            await commit(unit)
        if errors:
            world.clock.move_on(5)
            raise errors.pop()
        renewed.set()

    monkeypatch.setattr(world.store, "commit", restarting)
    await leased.with_heartbeat(asyncio.wait_for(renewed.wait(), 120))
    assert (await world.saga(command_id)).root.lease_until_ms >= until_ms + 10_000
