"""Decides whether no worker is running. Statuses, reads, the console, `remit doctor` and the metrics all ask here."""

from dataclasses import dataclass
from typing import Final

from sqlalchemy import Connection, func, select

from execution.store.fleet import periodic_jobs, workers
from execution.store.schema import COMMANDS

LASTING_MS: Final = 60_000
"""A shorter absence may be a restart, so nobody is asked to act yet."""
_EARLIEST_DUE: Final = select(func.min(COMMANDS.c.next_check_at_ms)).where(COMMANDS.c.parent_id.is_(None))


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkerAbsence:
    """No worker is running.

    Attributes:
        last_seen_ms: The last heartbeat, or None if no worker has ever run.
        is_lasting: It has lasted for longer than a restart takes, so a person has to start one.
    """

    last_seen_ms: int | None
    is_lasting: bool


def is_worker_running(conn: Connection, now_ms: int) -> bool:
    """Whether any worker is running. One that was killed counts until its last heartbeat has expired."""
    return bool(workers.live_workers(conn, now_ms))


def find_absence(conn: Connection, now_ms: int) -> WorkerAbsence | None:
    """Return None if a worker is running."""
    if is_worker_running(conn, now_ms):
        return None
    last_seen_ms = periodic_jobs.last_seen_ms(conn) or None
    # A home that has never had a worker lacks one only from the time when it first has work.
    since_ms = last_seen_ms or conn.execute(_EARLIEST_DUE).scalar()
    is_lasting = since_ms is not None and now_ms - since_ms > LASTING_MS
    return WorkerAbsence(last_seen_ms=last_seen_ms, is_lasting=is_lasting)
