"""Logs an outage of the journal once for each process, however many of its loops and requests fail."""

import logging
from collections.abc import Hashable
from typing import Final

from execution.store.errors import StoreError

REMINDER_S: Final = 300.0

log = logging.getLogger("remit.store")


class OutageLog:
    """One process's record of an outage.

    Loops that use the journal every few seconds call `failed` and `succeeded`. The outage ends when all of them work
    again, because on a full disk those that only read never fail. Other code asks `explains` before it logs an error.
    """

    def __init__(self) -> None:
        self._failing: set[Hashable] = set()
        self._causes: set[tuple[str, str]] = set()
        self._logged_s = 0.0

    def failed(self, loop: Hashable, error: StoreError, now_s: float) -> None:
        """Log the error if its cause is new or a reminder is due."""
        if not self.explains(error) or now_s - self._logged_s >= REMINDER_S:
            state = "still unavailable" if self.explains(error) else "unavailable"
            log.warning("the journal is %s: %s", state, error, extra={"code": error.code})
            self._logged_s = now_s
        self._failing.add(loop)
        self._causes.add(_cause(error))

    def succeeded(self, loop: Hashable) -> None:
        """Log the end of the outage if this was the last loop that failed."""
        self._failing.discard(loop)
        if self._causes and not self._failing:
            self._causes.clear()
            log.warning("the journal is available again")  # a warning, so that it appears wherever the outage did

    def explains(self, error: Exception) -> bool:
        """Return whether the error belongs to an outage that was logged and has not ended."""
        return isinstance(error, StoreError) and _cause(error) in self._causes


def _cause(error: StoreError) -> tuple[str, str]:
    """The server's own text changes during one outage, as from "shutting down" to "refused". The advice does not."""
    return error.code, error.fix
