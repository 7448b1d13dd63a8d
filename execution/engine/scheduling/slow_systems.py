"""What a worker has learned about slow work. It is kept in memory, because losing it costs only one more try."""

from typing import Final

_COMMANDS_MAX: Final = 1_024
_PATIENCE_MAX: Final = 16


class Patience:
    """Gives a command twice as long after each time that its code was stopped for reporting no progress.

    Remit cannot see the requests that an intent sends through its own SDK. With a fixed limit, a slow check would
    start again for ever.
    """

    def __init__(self) -> None:
        self._factors: dict[str, int] = {}

    def factor(self, root_id: str | None) -> int:
        """Return the factor for the command's limit on time without progress."""
        return self._factors.get(root_id or "", 1)

    def double(self, root_id: str | None) -> None:
        """Record that the command's code ran out of time."""
        if root_id is None:
            return
        self._factors[root_id] = min(2 * self._factors.pop(root_id, 1), _PATIENCE_MAX)
        if len(self._factors) > _COMMANDS_MAX:
            del self._factors[next(iter(self._factors))]


class LookupTimes:
    """Decides whether the lookup before a write is still fresh at the fence.

    An old lookup is repeated, because a person may have changed the object since. On a slow system the repetition is
    just as old. So a lookup may exceed the limit by as much as the previous one took, if that one exceeded it too.
    """

    def __init__(self) -> None:
        self._slow_s: dict[tuple[str, str], float] = {}

    def accept(self, site: str, operation: str, age_s: float, limit_s: float) -> bool:
        """Record the time since a lookup began, and return whether its write may go on."""
        previous_s = self._slow_s.pop((site, operation), 0.0)
        if age_s > limit_s:
            self._slow_s[site, operation] = age_s
        return age_s <= limit_s + previous_s
