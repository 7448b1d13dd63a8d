"""The real clock, IDs and randomness. Other code receives them as arguments, so simulations can replace them."""

import random
import secrets
import time
from typing import Final

from _remit.platform import seconds_since_boot

_ALPHABET: Final = "0123456789abcdefghjkmnpqrstvwxyz"


class SystemClock:
    """The machine's clocks."""

    def now_ms(self) -> int:
        return time.time_ns() // 1_000_000

    def awake_s(self) -> float:
        return time.monotonic()

    def boot_s(self) -> float:
        return seconds_since_boot()


class UlidGenerator:
    """Prefixed lower-case ULIDs: 48 bits of time, 80 of the system's randomness (github.com/ulid/spec)."""

    def __init__(self, clock: SystemClock | None = None) -> None:
        self._clock = clock or SystemClock()

    def new(self, prefix: str) -> str:
        number = self._clock.now_ms() << 80 | secrets.randbits(80)
        return f"{prefix}_{''.join(_ALPHABET[number >> shift & 31] for shift in range(125, -1, -5))}"


class SystemJitter:
    """Randomness for jitter; nothing secret depends on it."""

    def __init__(self) -> None:
        self._random = random.Random()  # noqa: S311 (jitter)

    def uniform(self) -> float:
        return self._random.random()


def new_nonce(size_bytes: int) -> bytes:
    """Return random bytes for one encryption."""
    return secrets.token_bytes(size_bytes)


def new_secret() -> str:
    """Generate a random, URL-safe secret."""
    return secrets.token_urlsafe(24)
