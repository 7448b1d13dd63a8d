"""Refuses a change that is too large to preview in time, and says how to split it."""

from __future__ import annotations

from asyncio import get_running_loop
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from remit import Rejected

TOO_LARGE: Final = "too_large_to_preview"
PREVIEW_S_MAX: Final = 13.0
"""Leaves time to describe the rows before Remit's own limit for a preview."""
_ROWS_PER_CHECK: Final = 1_000
_MEASURING_SHARE: Final = 0.1
_TOLERANCE: Final = 1.5
"""Reading can speed up, so a preview is given up only if it is far behind."""
_BATCH_SHARE: Final = 0.25
"""A suggested batch must also fit when the machine is busier."""
_SPLIT: Final = (
    "If it is one UPDATE or DELETE, propose it with `in_batches: true`. "
    "Otherwise split it by ranges of the primary key, and propose each range as a call of its own"
)


class TimeLimit:
    """The time that one preview has, counted from now."""

    def __init__(self, limit_s: float) -> None:
        self.limit_s = limit_s
        self._now_s = get_running_loop().time
        self._ends_at_s = self._now_s() + limit_s
        self._first_row_at_s = 0.0

    def require_pace(self, read: int, rows: int) -> None:
        """Call this for each row that is read. Raises Rejected once all `rows` clearly cannot be read in time."""
        if read == 1:
            self._first_row_at_s = self._now_s()
        if read % _ROWS_PER_CHECK:
            return
        now_s = self._now_s()
        measured_s = now_s - self._first_row_at_s
        if measured_s < self.limit_s * _MEASURING_SHARE:
            return
        rows_per_s = read / measured_s
        if rows - read > rows_per_s * (self._ends_at_s - now_s) * _TOLERANCE:
            batch = _rounded_down(min(rows_per_s * self.limit_s * _BATCH_SHARE, rows / 2))
            raise Rejected(
                TOO_LARGE,
                f"The change is too large: a preview cannot read {rows:,} rows within {self.limit_s:g} s. "
                f"{_SPLIT}, with at most about {batch:,} rows.",
            )


@contextmanager
def explaining_timeout(limit_s: float) -> Iterator[None]:
    """Turn the timeout of a preview's transaction into a refusal that says what to do."""
    try:
        yield
    except Rejected as error:
        if error.code != "timeout":
            raise
        raise Rejected(
            TOO_LARGE,
            f"The change is too large, or its rows take too long to find: the preview was stopped after {limit_s:g} s. "
            f"{_SPLIT}. If it changes few rows, select them by their keys or by indexed columns.",
        ) from None


def _rounded_down(number: float) -> int:
    """Keep only the first digit."""
    digits = str(max(int(number), 1))
    return int(digits[0].ljust(len(digits), "0"))
