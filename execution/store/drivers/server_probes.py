"""Asks a PostgreSQL server for facts that a managed service may withhold.

A service can revoke the privilege, remove the function or make it raise an error, so each probe runs in a savepoint.
Constant results are remembered until the server restarts, and so are refusals, which would fill the server's log.

What each refusal hides:

* `TIMELINE`: point-in-time recovery.
* `WAS_STANDBY`: point-in-time recovery of a server with a synchronous standby. Without `TIMELINE` too, every recovery
  or promotion looks like a restart.
* `STANDBYS`: whether the promoted standby was a synchronous one.
* `CLUSTER_ID`: a dump loaded into another cluster that gives it the same object and transaction IDs.
"""

from dataclasses import dataclass
from typing import Any, Final
from weakref import WeakKeyDictionary

from sqlalchemy import Connection, Engine
from sqlalchemy.exc import DBAPIError

from execution.store.sql.driver_errors import sqlstate
from execution.store.sql.statements import fetch

_TRANSIENT: Final = ("08", "25", "40", "53", "55P03", "57", "58")
"""SQLSTATEs that describe the connection, the transaction or the server's load, rather than the function."""


@dataclass(frozen=True, slots=True)
class ServerProbe:
    """A query for one value. Unless `is_constant`, the value can change while the server runs."""

    name: str
    query: str
    is_constant: bool = True


CLUSTER_ID: Final = ServerProbe("pg_control_system()", "SELECT system_identifier FROM pg_control_system()")
TIMELINE: Final = ServerProbe(
    "pg_walfile_name(pg_current_wal_lsn())", "SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)"
)
WAS_STANDBY: Final = ServerProbe("pg_last_wal_receive_lsn()", "SELECT pg_last_wal_receive_lsn() IS NOT NULL")
STANDBYS: Final = ServerProbe(
    "pg_stat_replication",
    "SELECT count(*) FROM pg_stat_replication r JOIN pg_stat_activity a USING (pid)"
    " WHERE a.datid IS NULL AND r.application_name NOT IN ('pg_basebackup', 'pg_receivewal')",
    is_constant=False,
)
BACKUP_LABEL_S: Final = ServerProbe(
    "pg_stat_file()",
    "SELECT coalesce(extract(epoch FROM (pg_stat_file('backup_label.old', true)).modification), 0)::bigint",
)
EXPECTED: Final = (CLUSTER_ID, TIMELINE, WAS_STANDBY, STANDBYS)
"""The probes that an unmodified server allows every role."""


@dataclass(frozen=True, slots=True)
class _CachedProbeResult:
    value: Any
    started_ms: int


_RESULTS: Final[WeakKeyDictionary[Engine, dict[ServerProbe, _CachedProbeResult]]] = WeakKeyDictionary()


def probe_value(conn: Connection, probe: ServerProbe, started_ms: int) -> Any:
    """Return the probe's value on the server that started at `started_ms`, or None if that server refuses it."""
    results = _RESULTS.setdefault(conn.engine, {})
    known = results.get(probe)
    if known is not None and known.started_ms == started_ms:
        return known.value
    value = _run_probe_query(conn, probe.query)
    if value is None or probe.is_constant:
        results[probe] = _CachedProbeResult(value, started_ms)
    return value


def _run_probe_query(conn: Connection, query: str) -> Any:
    try:
        with conn.begin_nested():
            return fetch(conn, query)[0][0]
    except DBAPIError as error:
        state = sqlstate(error)
        # A standby refuses some functions only until it is promoted.
        if not state or state.startswith(_TRANSIENT) or fetch(conn, "SELECT pg_is_in_recovery()")[0][0]:
            raise
        return None
