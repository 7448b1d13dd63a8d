"""Finds the workers that a migration would take the schema from."""

from sqlalchemy import Connection, inspect

from execution.store.fleet.workers import Heartbeat, live_workers
from execution.store.opening import HEAD, stored_version
from execution.store.schema import WORKERS


def workers_on_older_schema(conn: Connection, now_ms: int) -> tuple[Heartbeat, ...]:
    """Return the running workers if the journal needs a migration. The oldest schemas have no list of workers."""
    if not inspect(conn).has_table(WORKERS.name) or stored_version(conn) == HEAD:
        return ()
    return live_workers(conn, now_ms)
