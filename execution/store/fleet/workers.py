"""The list of running workers. It is informational: leases decide who runs a command."""

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from hashlib import sha256
from typing import Final

from sqlalchemy import Connection, delete, func, insert, select

from execution.core.events import canonical
from execution.store.schema import WORKERS

LIVE_MS: Final = 30_000
"""A worker is listed for this long after its last heartbeat."""
STARTING_MS: Final = 5_000
LOCKS: Final = ("workers",)
_W: Final = WORKERS.c


@dataclass(frozen=True, slots=True, kw_only=True)
class Heartbeat:
    """`id` is the worker's name in leases and events. `configuration` holds a digest of each part, by name."""

    id: str
    host: str
    pid: int
    version: str
    running: int
    slots: int
    draining: bool
    configuration: Mapping[str, str]
    started_at_ms: int
    seen_at_ms: int

    @property
    def config_digest(self) -> str:
        """A digest of the whole configuration."""
        return short_digest(dict(self.configuration))


def short_digest(value: object) -> str:
    """Return a short digest of JSON data."""
    return sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:12]


def record(conn: Connection, heartbeat: Heartbeat) -> int:
    """Store the heartbeat, drop the expired ones, and return how many other workers accept work."""
    conn.execute(
        delete(WORKERS).where((_W.id == heartbeat.id) | (func.abs(_W.seen_at_ms - heartbeat.seen_at_ms) > LIVE_MS))
    )
    others = conn.execute(select(func.count()).where(~_W.draining)).scalar_one()
    conn.execute(insert(WORKERS), asdict(heartbeat) | {"configuration": canonical(heartbeat.configuration)})
    return others


def remove(conn: Connection, worker_id: str) -> None:
    """Remove a worker that has stopped."""
    conn.execute(delete(WORKERS).where(_W.id == worker_id))


def is_any_at_work(conn: Connection, now_ms: int) -> bool:
    """Whether a worker is taking commands, so that overdue ones are queued rather than stalled.

    A worker's first heartbeat precedes its first command, so one that has only just started counts too.
    """
    for worker in live_workers(conn, now_ms):
        is_starting = worker.seen_at_ms - worker.started_at_ms < STARTING_MS
        if not worker.draining and (worker.running or is_starting):
            return True
    return False


def live_workers(conn: Connection, now_ms: int) -> tuple[Heartbeat, ...]:
    """Return the workers with a recent heartbeat."""
    rows = conn.execute(select(WORKERS).where(func.abs(_W.seen_at_ms - now_ms) <= LIVE_MS).order_by(_W.id))
    return tuple(Heartbeat(**row._asdict() | {"configuration": json.loads(row.configuration)}) for row in rows)
