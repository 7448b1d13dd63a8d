"""Attempt limits and exponential backoff with full jitter. Outages are limited by time instead: see `outage`."""

import math
from dataclasses import dataclass
from typing import Final

RETRY_AFTER_MAX_S: Final = 900.0
"""A longer Retry-After is capped, so that a bad header cannot park a command for days."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RetryPolicy:
    """Backoff, and the limit on attempts (including the first) that fail for reasons other than an outage."""

    attempts_max: int = 3
    base_s: float = 1.0
    cap_s: float = 60.0

    def __post_init__(self) -> None:
        if not (1 <= self.attempts_max <= 1000 and 0 < self.base_s <= self.cap_s <= 3600):
            raise ValueError("retry policy out of range")

    def allows(self, attempts_made: int) -> bool:
        """Whether another attempt is allowed after this many."""
        return attempts_made < self.attempts_max

    def delay_s(self, attempts_made: int, jitter: float, asked_s: float | None = None) -> float:
        """Seconds to wait after the n-th attempt (n ≥ 1); `jitter` in [0, 1); never shorter than Retry-After."""
        exponent = min(max(attempts_made, 1) - 1, 32)
        own = min(self.base_s * 2.0**exponent, self.cap_s) * jitter
        return max(own, bounded_retry_after_s(asked_s))


def bounded_retry_after_s(asked_s: float | None) -> float:
    """Sanitize Retry-After: missing, NaN, infinite and past values become 0, and large ones are capped."""
    if asked_s is None or math.isnan(asked_s) or asked_s <= 0:
        return 0.0
    return min(asked_s, RETRY_AFTER_MAX_S)
