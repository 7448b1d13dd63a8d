"""Rate limits, probes and alerts count once for all processes, on both databases."""

import asyncio
from contextlib import AsyncExitStack
from functools import partial
from types import SimpleNamespace

import pytest

from execution.core.decisions.outage import Pause
from execution.core.outcomes import Unsent
from execution.engine.scheduling.throttle import SystemPaused, Throttle, ThrottleRules
from execution.store import rate_limits
from execution.store.opening import open_store
from execution.store.rate_limits import Rate, SharedRates
from execution.views.waits.conditions import Condition
from server.jobs import schedule
from server.jobs.alerts import outages
from server.rate_limit import RateLimiter
from server.setup.installing import upgrade

NOW_MS = 1_800_000_000_000
CLOCK = SimpleNamespace(now_ms=lambda: NOW_MS, awake_s=lambda: 0.0)


@pytest.fixture(params=["sqlite", pytest.param("postgresql", marks=pytest.mark.services)])
def journal(request, tmp_path):
    return tmp_path / "remit.db" if request.param == "sqlite" else request.getfixturevalue("journal_url")


@pytest.fixture
async def stores(journal, monkeypatch):
    monkeypatch.setattr(rate_limits, "WAIT_MAX_S", 120)
    async with AsyncExitStack() as stack:
        opened = [open_store(journal) for _ in range(3)]
        for store in opened:
            stack.push_async_callback(store.close)
        yield opened


async def test_a_token_has_one_budget_on_all_gateways(stores):
    gateways = [RateLimiter(CLOCK, SharedRates(store, CLOCK.now_ms)) for store in stores]
    waits = await asyncio.gather(*(each.take_shared("token", 10) for each in gateways * 10))
    assert sorted(waits) == [0] * 10 + [90] * 20
    assert await gateways[0].take_shared("another", 10) == 0
    later = SharedRates(stores[0], lambda: NOW_MS + 90_000)
    assert [await later.take("token", Rate(interval_s=90, burst=10)) for _ in range(2)] == [0, 90]


class CountedRates(SharedRates):
    commits = 0

    async def take(self, name, rate):
        self.commits += 1
        return await super().take(name, rate)


async def test_simultaneous_callers_share_blocks_and_get_the_whole_budget(stores):
    rates = CountedRates(stores[0], CLOCK.now_ms)
    busy = RateLimiter(CLOCK, rates)
    for _ in range(15):
        assert await asyncio.gather(*(busy.take_shared("token", 500) for _ in range(32))) == [0] * 32
    assert rates.commits <= 65
    other = RateLimiter(CLOCK, SharedRates(stores[1], CLOCK.now_ms))
    waits = [await each.take_shared("token", 500) for each in (other, busy) for _ in range(30)]
    assert waits.count(0) == 500 - 15 * 32


async def test_processes_that_make_few_requests_take_none_in_advance(stores):
    waits = []
    for _ in range(26):
        gateway = RateLimiter(CLOCK, SharedRates(stores[0], CLOCK.now_ms))
        waits += [await gateway.take_shared("token", 100) for _ in range(4)]
    assert waits == [0] * 100 + [9] * 4


async def test_reservations_are_spaced_even_after_the_clock_is_set_back(stores):
    rate = Rate(interval_s=10, burst=2, reserve=True)
    waits = await asyncio.gather(*(SharedRates(store, CLOCK.now_ms).take("api", rate) for store in stores * 2))
    assert sorted(waits) == [0, 0, 10, 20, 30, 40]
    assert await SharedRates(stores[0], lambda: 0).take("api", rate) == 50
    assert await SharedRates(stores[0], lambda: 60_000).take("api", rate) == 0


@pytest.mark.parametrize("probe", [False, True])
async def test_only_one_worker_gets_the_next_request(stores, probe):
    rules, asked = ThrottleRules(pause_s=3600, per_minute=None if probe else 0.01), asyncio.Semaphore(0)

    class Observed(SharedRates):
        async def take(self, name, rate):
            wait_s = await super().take(name, rate)
            asked.release()
            return wait_s

    throttles = [Throttle(CLOCK, common=rules, shared=Observed(store, CLOCK.now_ms)) for store in stores]
    for each in throttles:
        each.adopt_pauses({"api": Pause(until_ms=NOW_MS, code="no_answer")} if probe else {})
        assert not each.try_acquire("api")
    waiting = {each: asyncio.create_task(each.wait("api", tenant="acme", urgent=False)) for each in throttles}
    for _ in throttles:
        await asked.acquire()
    (winner,) = [each for each, task in waiting.items() if task.done()]
    await waiting.pop(winner)
    winner.record_result("api", Unsent(code="connection_refused"))
    news = winner.take_new_pauses()
    for each, task in waiting.items():
        each.adopt_pauses(news) if probe else each.stop()
        with pytest.raises(SystemPaused):
            await task
        assert each.load() == (0, False)


async def test_periodic_jobs_and_alerts_are_claimed_once(stores):
    for claim in (
        partial(schedule.claim_job, name="page_checks", now_ms=NOW_MS, every_ms=60_000),
        partial(schedule.claim_job, name="page_checks", now_ms=NOW_MS + 60_000, every_ms=60_000),
        partial(
            outages._claim_outage_alert,
            Condition.from_code("api", "http_503", NOW_MS - 600_000),
            NOW_MS,
        ),
        partial(upgrade._record_missing_definitions, {("REFUND", 1): ("cmd_a",)}, NOW_MS),
    ):
        assert sum(await asyncio.gather(*(store.transact(claim) for store in stores))) == 1


@pytest.mark.parametrize("journal", ["sqlite"], indirect=True)
async def test_rate_limit_holds_when_its_state_file_is_corrupt_or_unwritable(stores, journal):
    file, shared = journal.with_suffix(".db.rates"), SharedRates(stores[0], CLOCK.now_ms)
    for content in (b"\0\xff", b"[]", b'{"a": [1]}'):
        file.write_bytes(content)
        assert [await shared.take("a", Rate(interval_s=5)) for _ in range(2)] == [0, 5]
    file.unlink()
    file.mkdir()
    gateway = RateLimiter(CLOCK, shared)
    assert [await gateway.take_shared("a", 1) for _ in range(2)] == [0, 900]
