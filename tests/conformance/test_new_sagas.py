"""A worker claims a saga that its own process has admitted without loading it, and misses no change made in between."""

import asyncio
from dataclasses import replace

import pytest

from execution.admin.operations import Operations
from execution.admission.intake import Intake
from execution.catalog import Catalog, Plan
from execution.core.states import State
from execution.engine import orchestrator
from execution.engine.orchestrator import claim, run_saga
from execution.settings import EngineSettings
from execution.store._commands.new_sagas import CHARS_MAX, SAGAS_MAX
from execution.store.opening import open_store
from server.machine import UlidGenerator
from tests.benchmarks.engine import INTENT, Clock, Numbers, new_worker, proposal, proposer
from tests.execution.store.building import WAIT_S, stored


@pytest.fixture(params=["sqlite", pytest.param("postgresql", marks=pytest.mark.services)])
def location(request, tmp_path):
    return tmp_path / "remit.db" if request.param == "sqlite" else request.getfixturevalue("journal_url")


@pytest.fixture
async def store(location):
    found = await asyncio.to_thread(open_store, location)
    yield found
    await found.close()


def worker_of(store):
    return new_worker(store, Catalog([INTENT]), Numbers(), concurrency=1)


async def admit(store, number=1, *, wake=lambda due: None, title="x", resources=(), erasable=False):
    plan = Plan(params={"title": title, "arguments": {}, "key_label": "key"}, resources=resources, erasable=erasable)
    catalog = Catalog([replace(INTENT, plan=lambda *_: plan)])
    intake = Intake(store, catalog, Clock(), UlidGenerator(), EngineSettings(), wake=wake)
    return (await intake.propose(proposal(number), proposer(number))).command_id


@pytest.mark.parametrize("erasable", [False, True])
async def test_the_kept_saga_equals_the_stored_one(store, erasable):
    with store.new_sagas.keeping():
        root_id = await admit(store, title="é\0\ufdd0", erasable=erasable)
        kept = store.new_sagas.take(root_id)
        assert store.new_sagas.take(root_id) is None
    loaded = await stored(store, root_id)
    assert (repr(kept), kept.sealed) == (repr(loaded), loaded.sealed)
    assert bool(kept.sealed) == erasable


async def test_a_running_worker_does_not_load_it(store, monkeypatch):
    worker, stop = worker_of(store), asyncio.Event()
    monkeypatch.delattr(orchestrator, "load_saga_if")
    worker.sweep = worker.relay_outbox = stop.wait  # either could find the saga before it is kept
    working = asyncio.create_task(worker.run(stop))
    try:
        root_id = await admit(store, wake=worker.wake)
        worker.ends = {root_id: asyncio.get_running_loop().create_future()}
        await asyncio.wait_for(worker.ends[root_id], WAIT_S)
    finally:
        stop.set()
        await working
    assert (await stored(store, root_id)).root.state is State.SUCCESS


async def test_a_saga_that_was_cancelled_meanwhile_ends_at_once_and_sends_nothing(store):
    with store.new_sagas.keeping():
        root_id = await admit(store)
        await Operations(store, Clock()).cancel(root_id, operator="operator:test", reason="not needed")
        await run_saga(worker_of(store).env, root_id)
    saga = await stored(store, root_id)
    assert (saga.root.is_terminal, saga.root.ending, saga.attempts) == (True, "cancelled", ())


@pytest.mark.parametrize("rival_work", [claim, run_saga])
async def test_a_saga_that_another_process_has_taken_is_left_alone(store, location, rival_work):
    other = await asyncio.to_thread(open_store, location)
    with store.new_sagas.keeping():
        root_id = await admit(store)
        await rival_work(replace(worker_of(other).env, owner="worker-2"), root_id)
        await other.close()
        before = await stored(store, root_id)
        assert await claim(worker_of(store).env, root_id) is None
    assert await stored(store, root_id) == before


async def test_only_the_newest_small_sagas_that_can_start_are_kept_and_only_for_a_worker(store):
    assert store.new_sagas.take(await admit(store, 1000)) is None
    with store.new_sagas.keeping():
        oldest = await admit(store, 1001, resources=("article",))
        newest = [await admit(store, number) for number in range(SAGAS_MAX)]
        large = await admit(store, 1002, title="x" * CHARS_MAX, erasable=True)
        locked = await admit(store, 1003, resources=("article",))
        assert list(filter(store.new_sagas.take, [oldest, *newest, large, locked])) == newest
