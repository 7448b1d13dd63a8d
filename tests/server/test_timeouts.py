"""Time limits hold in a task that was cancelled earlier."""

import asyncio
import signal
import sys
from asyncio.subprocess import PIPE
from contextlib import suppress

import pytest

from _remit.timeouts import Interruptible, timeout
from execution.core.outcomes import CannotTell
from execution.engine.performer import Performer
from server.runtime.children import subprocesses

IGNORES_SIGTERM = (
    "import signal, sys; signal.signal(signal.SIGTERM, signal.SIG_IGN); print(flush=True); sys.stdin.read()"
)


async def clean_up_after_cancel(cleanup):
    async def work():
        asyncio.current_task().cancel()
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        await cleanup()

    await asyncio.wait({task := asyncio.create_task(work())})
    return task


async def test_a_cancelled_task_still_kills_a_child_that_ignores_sigterm():
    child = await subprocesses.start([sys.executable, "-S", "-c", IGNORES_SIGTERM], {}, stdout=PIPE, stderr=None)
    try:
        await child.stdout.readline()
        await clean_up_after_cancel(lambda: subprocesses.terminate(child, 0.01))
    finally:
        await child.communicate(b"\n")
    assert child.returncode == -signal.SIGKILL


async def test_a_second_cancellation_is_not_taken_for_the_timeout():
    async def cleanup():
        async with timeout(0):
            asyncio.get_running_loop().call_soon(asyncio.current_task().cancel)
            await asyncio.Event().wait()

    assert (await clean_up_after_cancel(cleanup)).cancelled()


async def test_a_deadline_holds_after_an_adapters_task_group_has_failed():
    performer = Performer(ports=None, observe_deadline_s=60)

    async def fail():
        raise OSError

    async def check_links():
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(fail())

    async def run_saga():
        assert await performer.read(check_links()) == CannotTell(code="check_adapter_error")
        return await Performer(ports=None, observe_deadline_s=0).read(asyncio.Event().wait())

    await asyncio.wait({saga := asyncio.create_task(run_saga())})
    assert not saga.cancelled()
    assert saga.result() == CannotTell(code="check_deadline")


@pytest.mark.parametrize(
    ("outer_s", "inner_s", "expected"), [(60, 0.01, "inner"), (0.01, 60, "outer"), (0, 0, "outer")]
)
async def test_nested_limits_raise_from_the_outermost_one_that_expired(outer_s, inner_s, expected):
    expired = []
    try:
        async with timeout(outer_s):
            with suppress(TimeoutError):
                async with timeout(inner_s):
                    await asyncio.Event().wait()
            expired.append("inner")
    except TimeoutError:
        expired.append("outer")
    assert expired == [expected]
    assert asyncio.current_task().cancelling() == 0


async def test_a_block_raises_its_first_cause_and_ignores_later_ones():
    async def interrupted_twice():
        async with block:
            block.loop.call_soon(block.interrupt, KeyError())
            block.loop.call_soon(block.interrupt, ValueError())
            await asyncio.Event().wait()

    block = Interruptible()
    with pytest.raises(KeyError):
        await interrupted_twice()
    assert asyncio.current_task().cancelling() == 0


async def test_a_block_that_has_ended_no_longer_stops_its_task():
    async with timeout(0) as block:
        pass
    block.interrupt(KeyError())
    await asyncio.sleep(0.01)
    assert asyncio.current_task().cancelling() == 0
