"""A waiter misses no signal that follows its mark, and is woken by no other."""

import asyncio

from execution.bus.signals import Signals


async def test_a_signal_between_the_mark_and_the_wait_counts_once():
    signals = Signals()
    mark = signals.mark()
    signals.send("cmd_a")
    assert await signals.wait("cmd_a", mark, 3600)
    assert not await signals.wait("cmd_a", signals.mark(), 0)
    assert not await signals.wait("cmd_b", mark, 0)


async def test_a_signal_wakes_all_waiters_of_its_topic_and_stop_ends_the_others():
    signals, stop = Signals(), asyncio.Event()
    waits = [asyncio.create_task(signals.wait(topic, 0, 3600, stop)) for topic in ("cmd_a", "cmd_a", "cmd_b")]
    await asyncio.sleep(0)
    signals.send("cmd_a")
    stop.set()
    assert await asyncio.gather(*waits) == [True, True, False]
    assert not signals._waiting
