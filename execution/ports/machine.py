"""The ports for time, unique ids and randomness, which the simulation replaces."""

from typing import Protocol


class Clock(Protocol):
    """Time. Wall time is compared across processes, awake time measures waits, boot time permission to send."""

    def now_ms(self) -> int:
        """Unix milliseconds."""
        ...

    def awake_s(self) -> float:
        """Seconds that this process's machine was awake (CLOCK_MONOTONIC)."""
        ...

    def boot_s(self) -> float:
        """Seconds since boot, suspends included (CLOCK_BOOTTIME)."""
        ...


class IdGenerator(Protocol):
    """Generates unique ids."""

    def new(self, prefix: str) -> str:
        """A prefixed lower-case ULID: cmd_01kb9zq3m4n5p6q7r8s9t0v1w2."""
        ...


class RandomSource(Protocol):
    """Randomness for jitter."""

    def uniform(self) -> float:
        """A number in [0, 1)."""
        ...
