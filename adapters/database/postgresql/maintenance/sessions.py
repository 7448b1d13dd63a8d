"""Reads the database's sessions and their locks. It touches no table, so it works while tables are locked."""

from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Final

from adapters.database.postgresql.maintenance.functions import SESSIONS, TABLE_LOCK, remits_logins
from adapters.database.postgresql.maintenance.server import Connection, Server, rows_of, value_of
from adapters.database.postgresql.maintenance.tables import IS_READABLE
from adapters.database.settings import quoted

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_DESCRIBED: Final = f"""
WITH locks AS MATERIALIZED (
  SELECT * FROM pg_locks WHERE database = (SELECT oid FROM pg_database WHERE datname = current_database()))
SELECT s.*, clock_timestamp() AS now,
  CASE WHEN coalesce(wait_event_type, 'Lock') = 'Lock' THEN pg_blocking_pids(s.pid) ELSE '{{}}' END AS blocked_by,
  ARRAY(SELECT DISTINCT nspname || '.' || relname FROM locks l JOIN pg_class c ON c.oid = relation
    JOIN pg_namespace n ON n.oid = relnamespace WHERE l.pid = s.pid AND {IS_READABLE} ORDER BY 1 LIMIT 10) AS tables,
  usename = ANY ($2::text[]) OR EXISTS (SELECT FROM locks l WHERE l.pid = s.pid AND locktype = 'advisory'
    AND classid = {TABLE_LOCK} AND objsubid = 2 AND granted) AS is_remits
FROM (SOURCE) s WHERE s.pid <> pg_backend_pid() AND backend_type IS DISTINCT FROM 'parallel worker'
"""  # noqa: S608 - only constants are inserted


@dataclass(frozen=True, kw_only=True)
class Session:
    """A session. `query` has its values, and must not leave the worker. `is_owners` says that the functions see it."""

    pid: int
    usename: str | None
    application_name: str | None
    state: str | None
    wait_event_type: str | None
    backend_type: str | None
    backend_start: datetime | None
    xact_start: datetime | None
    query_start: datetime | None
    has_written: bool
    query: str | None
    now: datetime
    blocked_by: list[int]
    tables: list[str]
    is_remits: bool | None
    is_owners: bool = True

    @property
    def is_hidden(self) -> bool:
        """Whether PostgreSQL withholds its state."""
        return self.backend_start is None

    @property
    def transaction(self) -> str | None:
        """The ID of its open transaction, which no later one of the process has."""
        if self.xact_start is None:
            return None
        return f"{self.pid}-{(self.xact_start - _EPOCH) // timedelta(microseconds=1)}"

    def seconds_since(self, moment: datetime | None) -> int | None:
        """Return the age of one of its times, by the server's clock."""
        return None if moment is None else max(int((self.now - moment).total_seconds()), 0)


async def read_sessions(server: Server, connection: Connection) -> list[Session]:
    """Return the other sessions of this database, as the owner or else as the login itself sees them."""
    settings = server.settings
    logins = remits_logins(settings.marker_schema, settings.reader, settings.writer)

    async def read(source: str) -> list[Session]:
        rows = await rows_of(connection, _DESCRIBED.replace("SOURCE", source), settings.reader, logins)
        return [Session(**row) for row in rows]

    await connection.execute("SELECT pg_stat_clear_snapshot()")
    sessions = await read(f"SELECT * FROM {server.function('remit_sessions')}()")  # noqa: S608 - the name is quoted
    hidden = {each.pid for each in sessions if each.is_hidden}
    if not hidden or not await value_of(connection, "SELECT pg_has_role('pg_read_all_stats', 'USAGE')"):
        return sessions
    others = [replace(each, is_owners=False) for each in await read(SESSIONS) if each.pid in hidden]
    return [each for each in sessions if not each.is_hidden] + others


def grant_advice(login: str) -> str:
    """Say how the login gets to see and end the sessions of other logins than the owner."""
    grant = f"GRANT pg_read_all_stats, pg_signal_backend TO {quoted(login)};"
    return f"For those of all logins, an administrator can run: {grant}"
