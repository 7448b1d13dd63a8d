"""An idle process checks its journal in one round trip, and still notices everything that needs action."""

import pytest

from execution.engine.gates import check_approval_not_withdrawn
from execution.engine.orchestrator import claim, run_saga
from execution.store.drivers import history
from execution.store.errors import StoreUnavailable
from execution.views import status
from tests.support.engine.postgresql import dump, restore, url_of
from tests.system.integration.world import proposal
from tests.testbeds.delay_proxy import delay_proxy

pytestmark = [pytest.mark.services, pytest.mark.xdist_group("recovery")]


@pytest.fixture
async def counted(pg, hosts):
    """A host, and a function that returns the round trips of one of its actions."""
    with delay_proxy(pg.port, 0) as proxy:

        async def round_trips(action):
            """The least of several tries, because the clock's synchronization or a new connection can add some."""
            counts = []
            for _ in range(6):
                before = proxy.round_trips
                await action()
                counts.append(proxy.round_trips - before)
            return min(counts)

        await hosts.install(f"postgresql://app@127.0.0.1:{proxy.port}/journal")
        async with hosts.running("a") as host:
            yield host, round_trips


def recorded_serial(host):
    return history.GUARDS[host.at.store.engine].high_water.read().serial


async def test_an_idle_check_takes_one_round_trip_and_the_next_commit_is_still_recorded(counted):
    host, round_trips = counted
    before = recorded_serial(host)
    assert await round_trips(host.check) == 1
    assert recorded_serial(host) == before

    await host.world.accepted(proposal())
    await host.check()
    assert recorded_serial(host) == before + 1
    assert await round_trips(host.check) == 1


async def test_a_sweep_and_the_checks_of_an_approval_share_their_round_trips(counted, monkeypatch):
    host, round_trips = counted
    worker = host.world.first.worker
    assert await round_trips(worker.sweep) == 1

    command_id = await host.world.until_approval(proposal())
    waiting = await host.at.status.view(command_id)
    together = await round_trips(lambda: host.at.status.view(command_id))
    with monkeypatch.context() as patched:
        patched.setattr(status, "_prefetch_wait", lambda conn, root_id: None)
        assert await round_trips(lambda: host.at.status.view(command_id)) >= together + 4
        assert (await host.at.status.view(command_id)).approval == waiting.approval

    await host.world.approve(command_id)
    leased, _ = await claim(worker.env, command_id)
    pivot = next(row for row in leased.saga.members if row.effect_class == "PIVOT")
    assert await round_trips(lambda: check_approval_not_withdrawn(leased, pivot.command_id)) == 1


async def test_a_restored_journal_sends_nothing_although_no_check_has_run(pg, hosts):
    await hosts.install(url_of(pg))
    host = await hosts.start("a")
    command_id = await host.approved()
    dump(pg)
    await host.world.settle(command_id)
    await host.check()
    restore(pg)

    with pytest.raises(StoreUnavailable, match="out of date"):
        await run_saga(host.world.first.worker.env, command_id)
    assert hosts.sent() == (1, 1)


@pytest.mark.parametrize("loss", ["dump", "rolled back machine"])
async def test_an_idle_check_notices_a_restore_without_any_write(pg, hosts, loss):
    await hosts.install(url_of(pg))
    host = await hosts.start("a")
    command_id = await host.approved()
    await host.check()
    await host.check()
    assert not await host.is_frozen()
    if loss == "dump":
        dump(pg)
        restore(pg)
    else:  # a snapshot that includes the memory keeps the server's start time, so only the home's record shows it
        pg.sql("UPDATE host_marks SET serial = serial - 1 WHERE host <> 'origin'", "journal")

    await host.check()
    assert await host.is_frozen()
    await run_saga(host.world.first.worker.env, command_id)
    assert hosts.sent() == (0, 0)
