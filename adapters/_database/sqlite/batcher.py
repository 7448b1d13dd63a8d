"""Changes in batches on SQLite."""

from __future__ import annotations

from adapters._database.batches.batcher import Batcher


class SqliteBatcher(Batcher):
    """Writers do not queue for the lock. One that waits tries again every 0.1 s, so the pause must be longer."""

    pause_s = 0.12
