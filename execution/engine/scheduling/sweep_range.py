"""Chooses which due sagas a sweep reads, so that a backlog is not read again every second.

Without a backlog, each sweep reads everything that is due. With one, it reads what has become due since the last sweep.
The older sagas are then read once in a while, a page in each sweep, in case one was missed.
"""

from collections.abc import Collection
from typing import Final

from execution.store.commands.due_work import START, DueWork, Position, due_page
from execution.store.connection import Connection

OVERLAP_MS: Final = 5_000
"""A saga appears later than its due time if its commit was slow, or if another host's clock is behind."""
REREAD_MAX: Final = 1_000
"""The size of a page when a known backlog is read again. On SQLite, commits wait for that query."""


class SweepRange:
    """One worker's progress through the due sagas. A pass reads them all, and may take several sweeps."""

    def __init__(self) -> None:
        self._resume_after: Position | None = None
        self._swept_ms = 0
        self._pass_ended_ms = 0
        self._is_rereading = False

    def next_page(self, now_ms: int, *, has_backlog: bool, pass_every_ms: int) -> Position | None:
        """Return where this sweep's page of the pass begins, or None if it only reads what is new."""
        if self._resume_after is not None:
            return self._resume_after
        self._is_rereading = has_backlog
        if has_backlog and 0 <= now_ms - self._pass_ended_ms < pass_every_ms:
            return None
        return START

    def read(
        self,
        conn: Connection,
        page_after: Position | None,
        now_ms: int,
        limit: int,
        definitions: Collection[tuple[str, int]],
    ) -> tuple[list[DueWork], Position | None]:
        """Return the due sagas, and where the pass continues if its page was full."""
        page: list[DueWork] = []
        if page_after is not None:
            size = min(limit, REREAD_MAX) if self._is_rereading else limit
            page = due_page(conn, page_after, now_ms, size, definitions)
            if len(page) < size:
                return page, None
        recent = Position(min(self._swept_ms or now_ms, now_ms) - OVERLAP_MS)
        if not page:
            return due_page(conn, recent, now_ms, limit, definitions), None
        # New work must not wait until the pass has reached it.
        page_end = Position(page[-1].due_ms, page[-1].root_id)
        return page + due_page(conn, max(recent, page_end), now_ms, limit, definitions), page_end

    def advance(self, now_ms: int, page_after: Position | None, resume_after: Position | None) -> None:
        """Record a sweep whose sagas have been queued."""
        self._swept_ms = now_ms
        self._resume_after = resume_after
        if page_after is not None and resume_after is None:
            self._pass_ended_ms = now_ms
