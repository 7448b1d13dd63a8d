"""Decides which worker runs a periodic job, and keeps a job's state between runs.

A clock that was ahead leaves a start time in the future. It is treated as long past; otherwise alerts and audits would
stop until that time.
"""

import json
from collections.abc import Mapping
from typing import Any, Final

from execution.core.events import canonical
from execution.store.connection import Connection
from execution.store.fleet import periodic_jobs

APART_MS: Final = 10_000
"""The tolerated clock skew between workers."""
LOCKS: Final = ("periodic jobs",)
"""Enough for a transaction that only claims a job or stores its state, since nothing else writes those rows."""


def last_start_ms(conn: Connection, name: str, now_ms: int) -> int:
    """Return when the job last started, or 0 if it never did or that time is in the future."""
    last = periodic_jobs.last_run(conn, name)
    return 0 if last is None or last.began_ms > now_ms + APART_MS else last.began_ms


def claim_job(conn: Connection, name: str, *, now_ms: int, every_ms: int) -> bool:
    """Claim the job unless another worker started it within `every_ms`."""
    if not last_start_ms(conn, name, now_ms):
        periodic_jobs.record_running(conn, name, now_ms=0)
    return periodic_jobs.claim_run(conn, name, now_ms=now_ms, every_ms=every_ms)


def load_state(conn: Connection, name: str) -> dict[str, Any]:
    """Return what `save_state` last stored under this name, or an empty dictionary."""
    last = periodic_jobs.last_run(conn, name)
    return {} if last is None else dict(json.loads(last.result))


def save_state(conn: Connection, name: str, state: Mapping[str, Any], now_ms: int) -> None:
    """Store a job's state for its next run. Use another name than for `claim_job`, which clears it."""
    periodic_jobs.record_running(conn, name, now_ms=now_ms)
    periodic_jobs.finish_run(conn, name, now_ms=now_ms, result=canonical(state))
