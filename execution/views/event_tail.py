"""Tails the journal by position, without missing events that commit late.

Positions are assigned before commit, so with several writers a lower position can appear after a higher one. A follower
therefore rereads skipped positions until they appear or time out (a rollback leaves a permanent gap). Within one saga
this cannot happen, because its commits are serialized by the root's version.
"""

from collections.abc import Iterable
from typing import Final

from execution.ports import Clock
from execution.store.commands import journal
from execution.store.commands.journal import JournalEntry
from execution.store.writer import Store

BATCH: Final = 500
"""How many entries are taken at once; a follower that is behind catches up batch by batch."""
LATE_S: Final = 30.0
"""An upper bound on how long a Remit transaction stays open."""
MISSING_MAX: Final = 1_000


class JournalFollower:
    """Follows the whole journal, or one saga, from the position `after` (0 is the beginning)."""

    def __init__(self, store: Store, clock: Clock, *, root_id: str | None = None, after: int = 0) -> None:
        self._store = store
        self._clock = clock
        self._root_id = root_id
        self._after = after
        self._missing: dict[int, float] = {}

    async def next_entries(self) -> tuple[JournalEntry, ...]:
        """Return the next batch of entries, which may be empty."""
        after, also = self._after, tuple(self._missing)
        found = await self._store.read(
            lambda conn: journal.entries(conn, after, BATCH, root_id=self._root_id, also=also)
        )
        self._track_gaps([entry.position for entry in found])
        return found

    def _track_gaps(self, positions: Iterable[int]) -> None:
        """Track skipped positions, and drop those that have since appeared or timed out."""
        seen = set(positions)
        highest = max(seen, default=self._after)
        if self._root_id is None:
            now_s = self._clock.awake_s()
            for position in range(max(self._after + 1, highest - MISSING_MAX), highest):
                self._missing.setdefault(position, now_s)
            self._missing = {p: since for p, since in self._missing.items() if p not in seen and now_s - since < LATE_S}
        self._after = max(self._after, highest)
