"""Runs an intent author's functions without letting them block or crash the worker."""

import asyncio
import inspect
import logging
import threading
import traceback
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from contextvars import copy_context
from typing import Any, Final

from execution.core.outcomes import Unprepared

_LOG: Final = logging.getLogger("remit.intents")
_BUGS: Final = (
    TypeError,
    LookupError,
    AttributeError,
    NameError,
    ImportError,
    AssertionError,
    StopIteration,
    RecursionError,
)
FRAMES_MAX: Final = 6
"""How many frames are logged at each end of a traceback."""
PLANNING_TIMEOUT_S: Final = 10.0


class UserCodeError(Exception):
    """A function raised an undeclared exception. `is_bug` means that waiting for the system will not help.

    `original` is that exception, for tests. It is not chained, because its message must not reach a log.
    """

    def __init__(self, *, is_bug: bool, original: BaseException | None = None) -> None:
        super().__init__()
        self.original = original
        self.is_bug = is_bug


@contextmanager
def catch_user_errors(label: str) -> Iterator[None]:
    """Log an exception's type and location and raise UserCodeError. Its text is dropped: it may contain secrets."""
    try:
        yield
    except Unprepared, UserCodeError:
        raise
    except (Exception, SystemExit) as error:  # noqa: BLE001  # a vendor SDK can raise anything
        _LOG.warning("%s raised %s at %s", label, type(error).__name__, _location(error) or "its call")
        raise UserCodeError(is_bug=isinstance(error, _BUGS), original=error) from None


def _location(error: BaseException) -> str:
    """Return the calls from the author's function down to the line that raised."""
    frames = traceback.extract_tb(error.__traceback__)[2:]  # the first two are Remit's own
    lines = [f"{frame.filename}:{frame.lineno}" for frame in frames]
    if len(lines) > 2 * FRAMES_MAX:
        lines = [*lines[:FRAMES_MAX], "...", *lines[-FRAMES_MAX:]]
    return " > ".join(lines)


async def call_user_code(label: str, function: Callable[[], object], *, threads: bool) -> Any:
    """Call a sync or async function. Raises Unprepared or UserCodeError."""
    with catch_user_errors(label):
        inline = not threads or inspect.iscoroutinefunction(function)
        value = function() if inline else await _result_of(_run_in_new_thread(label, function))
        return await value if inspect.isawaitable(value) else value


def resolved(value: object) -> Any:
    """Return what a sync or async function has computed for a plan. Use it inside `catch_user_errors`.

    Planning is synchronous and may run on an event loop, so a coroutine gets a thread and a loop of its own.
    """
    if not inspect.isawaitable(value):
        return value
    future = _run_in_new_thread("planning", lambda: asyncio.run(_within_planning_time(value)))
    return future.result()


async def _within_planning_time(value: Awaitable[object]) -> object:
    async with asyncio.timeout(PLANNING_TIMEOUT_S):
        return await value


def is_running(label: str) -> bool:
    """Whether a sync call with that label is still running in this process. A timeout cannot stop a thread."""
    return any(thread.name == label for thread in threading.enumerate())


def _run_in_new_thread(label: str, function: Callable[[], object]) -> Future[object]:
    """Use a new daemon thread. A pool could start a write long after its fence, and a hung call would block exit."""
    future = Future[object]()
    future.set_running_or_notify_cancel()

    def thread_main() -> None:
        try:
            try:
                with catch_user_errors(label):
                    value = function()
            finally:
                threading.current_thread().name = "finished"  # before the caller resumes and asks `is_running`
        except (Unprepared, UserCodeError) as error:
            future.set_exception(error)
        else:
            future.set_result(value)

    threading.Thread(target=copy_context().run, args=(thread_main,), name=label, daemon=True).start()
    return future


async def _result_of(future: Future[object]) -> object:
    try:
        return await asyncio.wrap_future(future)
    except asyncio.CancelledError:
        future.add_done_callback(_close_coroutine)
        raise


def _close_coroutine(future: Future[object]) -> None:
    """A plain function can return a coroutine, which nobody awaits once its caller is cancelled."""
    if future.exception() is None and inspect.iscoroutine(value := future.result()):
        value.close()
