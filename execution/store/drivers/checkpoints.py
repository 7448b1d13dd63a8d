"""Checkpoints the journal's write-ahead log on a SQLite that has the WAL-reset bug.

There, a checkpoint can lose a commit that restarts the log while the checkpoint begins. Using one connection for all
checkpoints would not prevent that, because other processes commit. So automatic checkpoints are off, and each
checkpoint runs while a second connection holds the write lock.
"""

import os
import sqlite3
import time
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

FULL_SYNC: Final = "PRAGMA fullfsync=ON"
"""Makes macOS flush the drive's cache. Every connection needs it, because any of them may run a WAL checkpoint."""
LOG_BYTES_MAX: Final = 4 * 1024 * 1024
"""About the size at which SQLite would checkpoint."""
_HEADERS_BYTES: Final = 32 + 24
"""The headers of a log and of one frame."""
_PAUSE_S: Final = 0.02


def has_wal_reset_bug() -> bool:
    """Return whether this SQLite can lose commits when a checkpoint races with another connection's write."""
    number = sqlite3.sqlite_version_info
    return not (number >= (3, 51, 3) or (3, 50, 7) <= number < (3, 51) or (3, 44, 6) <= number < (3, 45))


def stop_automatic_checkpoints(conn: sqlite3.Connection, log_bytes_max: int = LOG_BYTES_MAX) -> None:
    """The size limit shrinks the file when the log restarts, so that its size says when a checkpoint is due."""
    conn.execute("PRAGMA wal_autocheckpoint=0").close()
    conn.execute(f"PRAGMA journal_size_limit={log_bytes_max}").close()


def checkpoint_if_due(conn: sqlite3.Connection, path: Path) -> None:
    """Call this between transactions. As with SQLite's own checkpoints, a failure only leaves the log longer."""
    if _log_bytes(path) > LOG_BYTES_MAX:
        with suppress(sqlite3.OperationalError):
            checkpoint_under_lock(conn, path)


def checkpoint_under_lock(conn: sqlite3.Connection, path: Path) -> int:
    """Return how many frames readers keep in the log. `conn` holds the lock, so it cannot run the checkpoint itself."""
    conn.execute("BEGIN IMMEDIATE").close()
    try:
        with closing(sqlite3.connect(f"{path.absolute().as_uri()}?mode=rw", uri=True, timeout=0)) as other:
            other.execute(FULL_SYNC).close()
            _, logged, moved = other.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
    finally:
        conn.execute("ROLLBACK").close()
    return max(0, int(logged) - int(moved))


def empty_log(conn: sqlite3.Connection, path: Path, timeout_s: float) -> bool:
    """Cut the log down to one page without content. Return False if another connection prevents it.

    A TRUNCATE checkpoint would go on without the write lock if it could not get it.
    """
    stop_automatic_checkpoints(conn, 0)
    ((page_bytes,),) = conn.execute("PRAGMA page_size")
    ((version,),) = conn.execute("PRAGMA user_version")
    with suppress(sqlite3.OperationalError):  # another writer holds the lock
        for _ in range(round(timeout_s / _PAUSE_S)):
            if not checkpoint_under_lock(conn, path):
                conn.execute(f"PRAGMA user_version={version}").close()  # only a write restarts the log
                if _log_bytes(path) <= _HEADERS_BYTES + page_bytes:
                    return True
            time.sleep(_PAUSE_S)
    return False


def _log_bytes(path: Path) -> int:
    try:
        return os.stat(f"{os.path.realpath(path)}-wal").st_size
    except OSError:
        return 0
