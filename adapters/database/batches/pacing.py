"""Sizes batches so that each holds its locks only briefly."""

from dataclasses import dataclass, replace
from typing import Final

FIRST_ROWS: Final = 16
ROWS_MAX: Final = 50_000
TARGET_S: Final = 0.3
LIMIT_S: Final = 0.7
"""A batch that takes longer is rolled back. That is below PostgreSQL's deadlock timeout, so it gives way in one."""
LAG_S_MAX: Final = 5.0
LAG_POLL_S: Final = 5.0
LAG_POLLS_MAX: Final = 12
"""A standby can be delayed on purpose, so a batch runs after this many waits anyway."""
_FIRST_ROUND_TRIPS: Final = 40
_GROWTH_MAX: Final = 32
_CAUTIOUS_GROWTH_MAX: Final = 2
_STRETCHED_ROWS_MIN: Final = 1_000
_STRETCH_MAX: Final = 1.4
_SHRINK_FACTOR: Final = 4
_BACKOFF_S: Final = 0.05
_BACKOFF_S_MAX: Final = 15.0
_SETBACKS_MAX: Final = 10


@dataclass(frozen=True)
class Pace:
    """What the batches so far have shown.

    Attributes:
        rows: The size of the next batch.
        overhead_s: What even a tiny batch takes, as on a distant server. No smaller size would save that.
        setbacks: How many batches in a row were rolled back.
        lag_polls: How often the next batch has been put off for a replica.
    """

    rows: int = FIRST_ROWS
    overhead_s: float = 0.0
    setbacks: int = 0
    lag_polls: int = 0

    @property
    def target_s(self) -> float:
        """How long a batch should take."""
        return max(TARGET_S, 1.5 * self.overhead_s)

    def share_of(self, remaining: int) -> int:
        """Return how many of the remaining rows a batch takes. A small rest is not worth a batch of its own."""
        if self.rows >= _STRETCHED_ROWS_MIN and not self.setbacks and remaining <= self.rows * _STRETCH_MAX:
            return remaining
        return min(self.rows, remaining)

    def limit_s(self, round_trip_s: float = 0.0) -> float | None:
        """Return how long it may take. A single row has only the database's own limits."""
        if self.rows == 1:
            return None
        if not self.overhead_s:  # no batch has shown yet what the distance costs
            return LIMIT_S + _FIRST_ROUND_TRIPS * round_trip_s
        return max(LIMIT_S, 2.5 * self.overhead_s)

    @property
    def backoff_s(self) -> float:
        """How long to wait after a setback."""
        return min(_BACKOFF_S * 2.0**self.setbacks, _BACKOFF_S_MAX)

    def after_batch(self, rows: int, elapsed_s: float, network_s: float = 0.0) -> Pace:
        """Return the pace after a batch that has committed. `rows` is below its size if it ran out of rows or time.

        `network_s` is the time of its round trips, which a larger batch would not add to.
        """
        is_tiny = self.rows <= FIRST_ROWS and not self.setbacks
        overhead_s = elapsed_s if is_tiny else min(self.overhead_s, elapsed_s)
        following = Pace(overhead_s=round(overhead_s, 3))
        growth_max = _CAUTIOUS_GROWTH_MAX if self.setbacks else _GROWTH_MAX
        fixed_s = min(network_s, overhead_s)
        growth = min((following.target_s - fixed_s) / max(elapsed_s - fixed_s, 0.001), growth_max)
        size = max(round(rows * growth), self.rows + 1) if growth > 1 else round(rows * growth)
        return replace(following, rows=min(max(size, 1), ROWS_MAX))

    def after_setback(self) -> Pace:
        """Return the pace after a batch that was too slow, too large or in someone's way."""
        setbacks = min(self.setbacks + 1, _SETBACKS_MAX)
        return replace(self, rows=max(self.rows // _SHRINK_FACTOR, 1), setbacks=setbacks)
