"""A seeded event loop on virtual time that runs, pauses and kills several simulated processes.

It has no selector and no threads. When no callback is ready, time jumps to the next timer. Each callback belongs to the
`SimulatedProcess` in whose context it was created. Callbacks of one process run in FIFO order, as in asyncio, and the
seed decides the order between processes. A paused process runs no callbacks until it resumes. A killed process never
runs again, not even `finally` blocks, as after `kill -9`.
"""

import asyncio
import heapq
import warnings
from collections import deque
from collections.abc import Callable, Coroutine
from contextvars import Context, ContextVar, copy_context
from random import Random
from typing import Any, Final

STEPS_MAX: Final = 200_000
"""The callback limit per schedule. Exceeding it indicates a livelock."""


CLOSES_MAX: Final = 20
"""How many times a discarded coroutine may await during cleanup."""


class Deadlock(AssertionError):
    """Nothing is ready and no timer is set, and the schedule has not ended."""


class TooManySteps(AssertionError):
    """The schedule exceeded its callback limit."""


class SimulatedProcess:
    """One operating-system process: its callbacks, its pauses, its death.

    asleep_s: for how long its machine was suspended; its awake clock does not count that.
    """

    def __init__(self, name: str) -> None:
        self.name = name
        self.alive = True
        self.paused = False
        self.asleep_s = 0.0
        self.steps = 0
        self.ready: deque[asyncio.Handle] = deque()
        self.context: Context = copy_context()
        self.context.run(_PROCESS.set, self)


_PROCESS: ContextVar[SimulatedProcess | None] = ContextVar("process", default=None)


def current_process() -> SimulatedProcess | None:
    """The process whose callback runs."""
    return _PROCESS.get()


class VirtualLoop(asyncio.BaseEventLoop):
    """A deterministic event loop with virtual time.

    `at_step` is called before each callback with the number of those that ran.
    """

    def __init__(self, rng: Random, *, steps_max: int = STEPS_MAX) -> None:
        self.steps = 0
        self.at_step: Callable[[int], None] | None = None
        self.broken: list[str] = []
        self.world = SimulatedProcess("world")
        self.last: SimulatedProcess = self.world
        self._rng = rng
        self._steps_max = steps_max
        self._now = 0.0
        self._timers: list[tuple[float, float, int, asyncio.TimerHandle, SimulatedProcess]] = []
        self._made = 0
        self._processes: list[SimulatedProcess] = [self.world]
        self._tasks: list[asyncio.Task[Any]] = []
        self._runs = False
        self._ended = False
        super().__init__()

    # The asyncio loop interface

    def time(self) -> float:
        """Seconds of virtual time."""
        return self._now

    def call_soon[*Ts](
        self, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> asyncio.Handle:
        """Run the callback in the process that its context belongs to."""
        context = copy_context() if context is None else context
        handle = asyncio.Handle(callback, args, self, context)
        self._process_of_context(context).ready.append(handle)
        return handle

    def call_later[*Ts](
        self, delay: float, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> asyncio.TimerHandle:
        """Run the callback after that many virtual seconds."""
        return self.call_at(self._now + max(0.0, delay), callback, *args, context=context)

    def call_at[*Ts](
        self, when: float, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> asyncio.TimerHandle:
        """Run the callback at that virtual time; timers of the same instant come in the seed's order."""
        context = copy_context() if context is None else context
        timer = asyncio.TimerHandle(when, callback, args, self, context)
        self._made += 1
        heapq.heappush(self._timers, (when, self._rng.random(), self._made, timer, self._process_of_context(context)))
        return timer

    def create_future(self) -> asyncio.Future[Any]:
        return asyncio.Future(loop=self)

    def create_task(self, coro: Any, *, name: object = None, **options: Any) -> asyncio.Task[Any]:
        """Create a task and keep it until `dispose`, so that garbage collection never runs a killed process's code."""
        task = asyncio.Task(coro, loop=self, name=None if name is None else str(name), **options)
        self._tasks.append(task)
        return task

    def run_in_executor[T, *Ts](self, executor: Any, func: Callable[[*Ts], T], *args: *Ts) -> asyncio.Future[T]:
        """Run the function at once, because a thread would not be deterministic."""
        future = self.create_future()
        future.set_result(func(*args))
        return future

    def _timer_handle_cancelled(self, handle: asyncio.TimerHandle) -> None:
        """Cancelled timers are skipped when their time comes."""

    def get_debug(self) -> bool:
        return False

    def is_running(self) -> bool:
        """Whether `run` is in progress."""
        return self._runs

    def is_closed(self) -> bool:
        """Whether `dispose` was called."""
        return self._ended

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Record an unhandled exception for the invariant checks."""
        error = context.get("exception")
        self.broken.append(f"{context.get('message')}: {type(error).__name__}: {error}")

    # -- processes -------------------------------------------------------------------------------------------------

    def process(self, name: str) -> SimulatedProcess:
        made = SimulatedProcess(name)
        self._processes.append(made)
        return made

    def spawn[T](self, process: SimulatedProcess, coro: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Run the coroutine as that process."""
        return self.create_task(coro, context=process.context)

    def schedule_external[*Ts](
        self, delay: float, callback: Callable[[*Ts], object], *args: *Ts
    ) -> asyncio.TimerHandle:
        """Schedule an external event, outside all simulated processes."""
        return self.call_later(delay, callback, *args, context=self.world.context)

    def kill(self, process: SimulatedProcess) -> None:
        """Kill the process between two of its callbacks."""
        process.alive = False
        process.ready.clear()
        if process in self._processes:
            self._processes.remove(process)

    def pause(self, process: SimulatedProcess, seconds: float) -> None:
        """Stop running the process for a while."""
        process.paused = True
        self.schedule_external(seconds, self._resume_process, process)

    def _resume_process(self, process: SimulatedProcess) -> None:
        process.paused = False

    def _process_of_context(self, context: Context) -> SimulatedProcess:
        return context.get(_PROCESS) or self.world

    # -- running ---------------------------------------------------------------------------------------------------

    def run[T](self, finished: asyncio.Future[T]) -> T:
        """Run until the future is done. Raises Deadlock or TooManySteps."""
        self._runs = True
        asyncio._set_running_loop(self)
        try:
            while not finished.done():
                self._run_next_callback()
        finally:
            asyncio._set_running_loop(None)
            self._runs = False
        return finished.result()

    def _run_next_callback(self) -> None:
        process = self._next_process()
        if process is None:
            self._advance_to_next_timer()
            return
        self.steps += 1
        if self.steps > self._steps_max:
            raise TooManySteps(f"more than {self._steps_max} callbacks")
        process.steps += 1
        self.last = process
        handle = process.ready.popleft()
        if not handle.cancelled():
            handle._run()
            if self.at_step is not None:
                self.at_step(self.steps)

    def _next_process(self) -> SimulatedProcess | None:
        ready = [process for process in self._processes if process.ready and not process.paused]
        if len(ready) > 1:
            return ready[int(self._rng.random() * len(ready))]
        return ready[0] if ready else None

    def _advance_to_next_timer(self) -> None:
        """Let time pass until something is due."""
        timers = self._timers
        while timers and (timers[0][3].cancelled() or not timers[0][4].alive):
            heapq.heappop(timers)
        if not timers:
            raise Deadlock(f"the simulation stalled at {self._now:.3f} s")
        self._now = max(self._now, timers[0][0])
        while timers and timers[0][0] <= self._now:
            _, _, _, timer, process = heapq.heappop(timers)
            if process.alive and not timer.cancelled():
                process.ready.append(timer)

    def dispose(self) -> None:
        """Close the remaining tasks without advancing time, so that garbage collection emits no warnings."""
        self._ended = True
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", RuntimeWarning)  # asynchronous cleanup is never awaited
            self._close_remaining_tasks()

    def _close_remaining_tasks(self) -> None:
        for task in self._tasks:
            if task.done():
                if not task.cancelled():
                    task.exception()
                continue
            task._log_destroy_pending = False  # type: ignore[attr-defined]  # asyncio's own way to silence it
            _close_coroutine(task.get_coro())
        self._tasks.clear()


def _close_coroutine(coro: Any) -> None:
    """Close a coroutine, interrupting each await in its cleanup."""
    for _ in range(CLOSES_MAX):
        try:
            coro.close()
        except RuntimeError:
            continue
        return
