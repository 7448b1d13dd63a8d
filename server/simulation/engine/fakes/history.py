"""Keeps the earlier states of a fake system, so that a read can return stale data."""

from bisect import bisect_right

from server.simulation.engine.loop import VirtualLoop


class StateHistory[T]:
    """A history of immutable states. `now` is the current one."""

    def __init__(self, loop: VirtualLoop, first: T) -> None:
        self._loop = loop
        self._times = [0.0]
        self._states = [first]

    @property
    def now(self) -> T:
        return self._states[-1]

    def record_state(self, state: T) -> None:
        """Record a new state at the current time."""
        self._times.append(self._loop.time())
        self._states.append(state)

    def at(self, at_s: float) -> T:
        """Return the state at the given time."""
        return self._states[max(0, bisect_right(self._times, at_s) - 1)]
