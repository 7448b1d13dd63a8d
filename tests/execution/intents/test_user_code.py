"""Calls of an author's functions that are cancelled."""

import asyncio
import inspect
import threading

from execution.intents.user_code import call_user_code


async def test_a_coroutine_that_is_returned_after_the_cancellation_is_closed():
    started = threading.Event()
    cancelled = threading.Event()
    coroutine = asyncio.Event().wait()
    threads = []

    def check():
        threads.append(threading.current_thread())
        started.set()
        cancelled.wait()
        return coroutine

    call = asyncio.create_task(call_user_code("check", check, threads=True))
    await asyncio.to_thread(started.wait)
    call.cancel()
    await asyncio.wait([call])
    cancelled.set()
    await asyncio.to_thread(threads[0].join)
    assert inspect.getcoroutinestate(coroutine) == inspect.CORO_CLOSED
