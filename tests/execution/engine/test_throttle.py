"""Throttle capacity, fairness, pauses and recovery, in virtual time."""

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from execution.core.outcomes import Absent, CannotTell, FailureClass, Landed, Lost, Receipt, Refused, Unsent
from execution.engine.scheduling.throttle import RETRY_AFTER_MAX_S, Pause, SystemPaused, Throttle, ThrottleRules

LANDED = Landed(receipt=Receipt(resource_id="1"))


class Clock:
    def __init__(self) -> None:
        self.s = 1_000.0

    def now_ms(self) -> int:
        return int(self.s * 1000)

    def awake_s(self) -> float:
        return self.s

    def boot_s(self) -> float:
        return self.s


def limited(retry_after_s: float | None) -> Refused:
    return Refused(failure=FailureClass.TRANSIENT, code="rate_limited", retry_after_s=retry_after_s)


@pytest.mark.parametrize(
    ("outcome", "is_paused"),
    [
        (Refused(failure=FailureClass.TRANSIENT, code="not_authorised"), False),
        (Lost(code="tool_error"), False),
        (Lost(code="error_in_response"), False),
        (Lost(code="http_423"), False),
        (Refused(failure=FailureClass.TRANSIENT, code="not_authenticated"), True),
        (Lost(code="http_408"), True),
        (Lost(code="http_502"), True),
    ],
)
async def test_writes_that_a_healthy_system_rejects_do_not_pause_it(outcome, is_paused):
    pace = Throttle(Clock())
    for _ in range(10):
        pace.record_result("cms", outcome)
    assert bool(pace.paused_systems()) == is_paused


async def waiting(pace: Throttle, names: list[str], name: str, *, tenant: str = "a", urgent: bool = False) -> None:
    await pace.wait("cms", tenant=tenant, urgent=urgent)
    names.append(name)


async def settled() -> None:
    for _ in range(5):
        await asyncio.sleep(0)


def test_concurrency_limit_is_enforced() -> None:
    pace = Throttle(Clock(), {"cms": ThrottleRules(concurrent=2)})
    assert [pace.try_acquire("cms") for _ in range(3)] == [True, True, False]
    pace.release("cms")
    assert pace.try_acquire("cms")


def on_one_host(clock: Clock, host: ThrottleRules) -> Throttle:
    return Throttle(clock, {"cms": ThrottleRules(within="host"), "tools": ThrottleRules(within="host"), "host": host})


async def test_systems_on_one_host_share_its_permits() -> None:
    pace, names = on_one_host(Clock(), ThrottleRules(concurrent=1)), list[str]()
    assert [pace.try_acquire("tools"), pace.try_acquire("cms")] == [True, False]
    cancelled, task = (asyncio.create_task(waiting(pace, names, name)) for name in ("cancelled", "next"))
    await settled()
    cancelled.cancel()
    await settled()
    assert (names, pace.load()) == ([], (1, True))
    pace.release("tools")
    await task
    assert (names, pace.try_acquire("tools")) == (["next"], False)
    pace.release("cms")
    assert pace.load() == (0, False)


def test_systems_on_one_host_share_its_rate() -> None:
    clock = Clock()
    pace = on_one_host(clock, ThrottleRules(per_minute=60.0))
    assert [pace.try_acquire("tools"), pace.try_acquire("cms")] == [True, False]
    clock.s += 1.0
    assert [pace.try_acquire("cms"), pace.try_acquire("tools")] == [True, False]


async def test_a_pause_stops_only_its_own_system_on_a_host() -> None:
    pace = on_one_host(Clock(), ThrottleRules(concurrent=1))
    assert pace.try_acquire("tools")
    task = asyncio.create_task(waiting(pace, [], "next"))
    await settled()
    pace.record_result("cms", limited(30.0))
    pace.release("tools")
    with pytest.raises(SystemPaused):
        await task
    assert pace.try_acquire("tools")


def test_system_limits_apply_to_each_site_separately() -> None:
    pace = Throttle(Clock(), {"cms": ThrottleRules(concurrent=1)})
    assert pace.try_acquire("cms/blog")
    assert not pace.try_acquire("cms/blog")
    assert pace.try_acquire("cms/shop")


@pytest.mark.parametrize("code", ["not_authorised", "not_permitted", "table_missing", "table_differs"])
def test_permission_and_schema_errors_do_not_open_the_breaker(code: str) -> None:
    pace = Throttle(Clock(), {"cms": ThrottleRules(silent=2)})
    for _ in range(5):
        pace.record_result("cms", CannotTell(code=code))
    assert pace.paused_systems() == {}
    for _ in range(2):
        pace.record_result("cms", CannotTell(code="no_answer_in_time"))
    assert list(pace.paused_systems()) == ["cms"]


async def test_urgent_work_goes_first_and_tenants_are_served_round_robin() -> None:
    pace, names = Throttle(Clock(), {"cms": ThrottleRules(concurrent=1)}), list[str]()
    assert pace.try_acquire("cms")
    tasks = [asyncio.create_task(waiting(pace, names, f"a{i}", tenant="a")) for i in range(3)]
    await settled()
    tasks.append(asyncio.create_task(waiting(pace, names, "b0", tenant="b")))
    tasks.append(asyncio.create_task(waiting(pace, names, "undo", urgent=True)))
    await settled()
    for _ in range(5):
        pace.release("cms")
        await settled()
    assert names == ["undo", "a0", "b0", "a1", "a2"]
    await asyncio.gather(*tasks)


async def test_cancelled_waiter_does_not_leak_a_slot() -> None:
    pace, names = Throttle(Clock(), {"cms": ThrottleRules(concurrent=1)}), list[str]()
    assert pace.try_acquire("cms")
    gone = asyncio.create_task(waiting(pace, names, "gone"))
    kept = asyncio.create_task(waiting(pace, names, "kept"))
    await settled()
    gone.cancel()
    pace.release("cms")
    await settled()
    assert names == ["kept"]
    assert kept.done()
    pace.release("cms")
    assert pace.try_acquire("cms")


async def test_waiter_cancelled_as_it_acquires_a_slot_releases_it() -> None:
    pace, names = Throttle(Clock(), {"cms": ThrottleRules(concurrent=1)}), list[str]()
    assert pace.try_acquire("cms")
    late = asyncio.create_task(waiting(pace, names, "late"))
    await settled()
    pace.release("cms")
    late.cancel()
    await settled()
    assert names == []
    assert pace.try_acquire("cms")


def test_rate_limit_response_pauses_only_that_system() -> None:
    clock = Clock()
    pace = Throttle(clock)
    pace.record_result("cms", limited(30.0))
    assert pace.paused_systems() == {"cms": clock.now_ms() + 30_000}
    assert not pace.try_acquire("cms")
    assert pace.try_acquire("mail")
    clock.s += 30.1
    assert pace.paused_systems() == {}
    assert pace.try_acquire("cms")


@pytest.mark.behaviour("incident.63")
@pytest.mark.parametrize("asked", [None, float("nan"), float("inf"), -5.0, 0.0])
def test_invalid_retry_after_falls_back_to_exponential_backoff(asked: float | None) -> None:
    clock = Clock()
    pace = Throttle(clock, {"cms": ThrottleRules(pause_s=5.0, pause_max_s=12.0)})
    waits = []
    for _ in range(3):
        pace.record_result("cms", limited(asked))
        waits.append(pace.paused_systems()["cms"] - clock.now_ms())
        clock.s += 60.0
    assert waits == [5_000, 10_000, 12_000]


@pytest.mark.behaviour("incident.63")
def test_excessive_retry_after_is_capped() -> None:
    clock = Clock()
    pace = Throttle(clock)
    pace.record_result("cms", limited(1e12))
    assert pace.paused_systems()["cms"] == clock.now_ms() + int(RETRY_AFTER_MAX_S * 1000)


@pytest.mark.parametrize(
    "silence", [Lost(code="no_answer_in_time"), Unsent(code="connect_failed"), CannotTell(code="x")]
)
def test_consecutive_failures_open_the_breaker_and_success_resets_the_count(
    silence: Lost | Unsent | CannotTell,
) -> None:
    pace = Throttle(Clock(), {"cms": ThrottleRules(silent=3)})
    for seen in (silence, silence, LANDED, silence, silence):
        pace.record_result("cms", seen)
    assert pace.paused_systems() == {}
    pace.record_result("cms", silence)
    assert "cms" in pace.paused_systems()


def test_local_and_authorization_failures_do_not_open_the_breaker() -> None:
    pace = Throttle(Clock(), {"cms": ThrottleRules(silent=1)})
    pace.record_result("cms", Unsent(code="send_budget"))
    pace.record_result("cms", None)
    pace.record_result("cms", CannotTell(code="not_authorised"))
    assert pace.paused_systems() == {}


@pytest.mark.behaviour("incident.89")
def test_concurrency_restarts_at_one_after_a_pause_and_doubles_per_response() -> None:
    clock = Clock()
    pace = Throttle(clock, {"cms": ThrottleRules(concurrent=8)})
    pace.record_result("cms", limited(1.0))
    clock.s += 1.1
    room = []
    for _ in range(4):
        taken = 0
        while pace.try_acquire("cms"):
            taken += 1
        room.append(taken)
        for _ in range(taken):
            pace.release("cms")
        pace.record_result("cms", Absent())
    assert room == [1, 2, 4, 8]


def test_failed_probe_doubles_the_pause() -> None:
    clock = Clock()
    pace = Throttle(clock, {"cms": ThrottleRules(silent=2, pause_s=5.0)})
    for _ in range(2):
        pace.record_result("cms", Lost(code="x"))
    clock.s += 5.1
    pace.record_result("cms", Lost(code="x"))
    assert pace.paused_systems()["cms"] == clock.now_ms() + 10_000


async def test_per_minute_limit_is_a_refilling_token_bucket() -> None:
    clock = Clock()
    pace, names = Throttle(clock, {"cms": ThrottleRules(per_minute=60.0, burst=2, concurrent=9)}), list[str]()
    assert [pace.try_acquire("cms") for _ in range(3)] == [True, True, False]
    task = asyncio.create_task(waiting(pace, names, "next"))
    await settled()
    assert names == []
    clock.s += 1.0
    pace.release("cms")
    await settled()
    assert names == ["next"]
    await task


async def test_rate_limited_waiters_share_one_timer(monkeypatch: pytest.MonkeyPatch) -> None:
    """A backlog that lasts for days must not set more and more timers."""
    loop, timers = asyncio.get_running_loop(), list[asyncio.TimerHandle]()

    def noted(delay: float, callback: Callable[..., object], *args: Any) -> asyncio.TimerHandle:
        timers.append(plain(delay, callback, *args))
        return timers[-1]

    plain = loop.call_later
    monkeypatch.setattr(loop, "call_later", noted)
    clock, names = Clock(), list[str]()
    pace = Throttle(clock, {"cms": ThrottleRules(per_minute=60.0, concurrent=9)})
    assert pace.try_acquire("cms")
    tasks = [asyncio.create_task(waiting(pace, names, str(number))) for number in range(20)]
    await settled()
    for _ in range(10):
        clock.s += 1.0
        pace.release("cms")
        await settled()
    assert len(names) == 10
    assert len([timer for timer in timers if not timer.cancelled()]) == 1
    for task in tasks:
        task.cancel()
    await settled()


async def test_full_wait_queue_is_reported_per_tenant() -> None:
    pace, names = Throttle(Clock(), {"cms": ThrottleRules(concurrent=1, waiting=2)}), list[str]()
    assert pace.try_acquire("cms")
    tasks = [asyncio.create_task(waiting(pace, names, str(i))) for i in range(2)]
    await settled()
    assert set(pace.full_systems("a", urgent=False)) == {"cms"}
    assert pace.full_systems("b", urgent=False) == {}, "it has its share, whatever others have"
    pace.release("cms")
    await settled()
    assert pace.full_systems("a", urgent=False) == {}
    pace.release("cms")
    await asyncio.gather(*tasks)


def test_pause_is_shared_with_other_processes_once() -> None:
    clock = Clock()
    one, other = Throttle(clock), Throttle(clock)
    one.record_result("cms", limited(30.0))
    news = one.take_new_pauses()
    assert one.take_new_pauses() == {}
    other.adopt_pauses(news)
    other.adopt_pauses({"cms": Pause(until_ms=clock.now_ms() + 1, code="older")})
    assert other.paused_systems() == one.paused_systems()
    assert not other.try_acquire("cms")


@pytest.mark.parametrize("wrong", [{"concurrent": 0}, {"burst": 0}, {"per_minute": 0.0}, {"per_minute": float("inf")}])
def test_invalid_throttle_rules_are_rejected(wrong: dict[str, float]) -> None:
    with pytest.raises(ValueError, match="pace"):
        ThrottleRules(**wrong)  # type: ignore[arg-type]  # some count, some measure
