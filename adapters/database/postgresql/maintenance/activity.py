"""The reports of the read tool. Each has its own transaction, so one that waits for a lock withholds no other."""

# ruff: noqa: S608 (only constants and quoted names are inserted)

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Any, Final

import psycopg

from adapters.database.postgresql.maintenance.functions import STATEMENTS, STATEMENTS_SCHEMA, remits_logins
from adapters.database.postgresql.maintenance.redaction import without_values
from adapters.database.postgresql.maintenance.sequences import Position, read_positions
from adapters.database.postgresql.maintenance.server import Connection, Row, Server, rows_of
from adapters.database.postgresql.maintenance.sessions import Session, grant_advice, read_sessions
from adapters.database.postgresql.maintenance.tables import IS_READABLE, find_table
from adapters.database.postgresql.maintenance.tools import Activity, Report
from remit import Call, Rejected, Unavailable

_REPORT_S: Final = 6.0
_ROWS_MAX: Final = 25
_NEARLY_USED_PERCENT: Final = 70
# A size function would wait behind an exclusive lock, or behind a request for one.
_IS_FREE: Final = "c.oid NOT IN (SELECT relation FROM pg_locks WHERE mode = 'AccessExclusiveLock' AND relation > 0)"
_CHOSEN: Final = f"{IS_READABLE} AND ($2::int8 IS NULL OR c.oid = $2::int8::oid)"
_TABLES: Final = f"""
SELECT nspname || '.' || c.relname AS table, n_live_tup AS live_rows, n_dead_tup AS dead_rows,
  CASE WHEN {_IS_FREE} THEN pg_total_relation_size(c.oid) END AS bytes,
  CASE WHEN {_IS_FREE} THEN pg_indexes_size(c.oid) END AS index_bytes,
  seq_scan AS full_scans, idx_scan AS index_scans, n_mod_since_analyze AS changes_since_analyze,
  date_trunc('second', greatest(last_vacuum, last_autovacuum))::text AS vacuumed_at,
  date_trunc('second', greatest(last_analyze, last_autoanalyze))::text AS analyzed_at
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_stat_user_tables ON relid = c.oid
WHERE {_CHOSEN} ORDER BY bytes DESC, 1
"""
_INDEXES: Final = f"""
SELECT i.relname AS index, nspname || '.' || c.relname AS table, pg_stat_get_numscans(i.oid) AS scans,
  CASE WHEN {_IS_FREE} AND {_IS_FREE.replace("c.oid", "i.oid")} THEN pg_relation_size(i.oid) END AS bytes,
  nullif(indisunique, false) AS is_unique, nullif(NOT indisvalid, false) AS is_invalid
FROM pg_index JOIN pg_class i ON i.oid = indexrelid JOIN pg_class c ON c.oid = indrelid
JOIN pg_namespace n ON n.oid = c.relnamespace WHERE {_CHOSEN} ORDER BY indisvalid, bytes DESC, 1
"""
_DATABASE: Final = """
SELECT current_setting('server_version') AS version, pg_database_size(d.oid) AS bytes, numbackends AS connections,
  (SELECT sum(numbackends)::int FROM pg_stat_database) AS server_connections,
  current_setting('max_connections')::int AS max_connections, deadlocks, temp_bytes,
  round(100.0 * blks_hit / nullif(blks_hit + blks_read, 0), 1)::float8 AS cache_hit_percent,
  age(datfrozenxid) AS transaction_id_age, date_trunc('second', stats_reset)::text AS counted_since
FROM pg_database d JOIN pg_stat_database ON datid = d.oid WHERE d.datname = current_database()
"""
_STATEMENT_RIGHTS: Final = f"""
SELECT schema, pg_has_role(proowner, 'pg_read_all_stats', 'USAGE') AS owner_sees_all,
  pg_has_role('pg_read_all_stats', 'USAGE') AND has_schema_privilege(schema::regnamespace, 'USAGE') AS login_sees_all
FROM pg_proc, (SELECT ({STATEMENTS_SCHEMA})) extension (schema) WHERE oid = $1::text::regproc
"""
_NO_STATEMENTS: Final = (
    "Finished statements are not recorded, so only `sessions` shows slow ones while they run. An administrator can "
    "install the extension pg_stat_statements."
)


@dataclass(frozen=True)
class _Request:
    server: Server
    table_oid: int | None
    notes: list[str] = field(default_factory=list)

    def first(self, rows: list[Any], what: str) -> list[Any]:
        if len(rows) > _ROWS_MAX:
            self.notes.append(f"Only {_ROWS_MAX} of {len(rows):,} {what} are listed.")
        return rows[:_ROWS_MAX]


async def read_activity(call: Call[Activity, Server]) -> dict[str, Any]:
    """Return the chosen reports, and notes on what they lack. Raises Rejected or Unavailable if none can be read."""
    server = call.client
    table_oid = None
    if call.args.table is not None:
        async with server.transaction() as connection:
            table_oid = (await find_table(connection, server.settings, call.args.table)).oid
    request = _Request(server, table_oid)
    result: dict[str, Any] = {}
    failures = []
    for name in dict.fromkeys(call.args.reports or _REPORTS):
        try:
            async with server.transaction(_REPORT_S) as connection:
                result[name] = await _REPORTS[name](request, connection)
        except (Rejected, Unavailable) as error:
            if isinstance(error, Unavailable) and error.condition != "slow":
                raise
            failures.append(error)
            request.notes.append(f"The report `{name}` could not be read. {error.message}")
    if not result:
        raise failures[0]
    return result | ({"notes": request.notes} if request.notes else {})


async def _sessions(request: _Request, connection: Connection) -> list[Row]:
    """List who blocks or waits, and then the other open transactions from the oldest."""
    sessions = await read_sessions(request.server, connection)
    involved = {pid for each in sessions if each.blocked_by for pid in (each.pid, *each.blocked_by)}
    listed = [each for each in sessions if each.pid in involved or (each.xact_start and not each.is_remits)]
    listed.sort(key=lambda each: (each.pid not in involved, bool(each.blocked_by), each.xact_start or each.now))
    listed = request.first(listed, "sessions, with blockers and the oldest transactions first,")
    if hidden := sorted({each.usename for each in sessions if each.is_hidden and each.usename and not each.is_remits}):
        advice = grant_advice(request.server.settings.login)
        request.notes.append(f"Remit may neither see nor end the transactions of {', '.join(hidden)}. {advice}")
    # Remit's own statements are those of other agents.
    texts = ["" if each.is_remits or each.is_hidden else each.query or "" for each in listed]
    statements = await without_values(connection, texts)
    return [_session_row(each, statement, sessions) for each, statement in zip(listed, statements, strict=True)]


def _session_row(session: Session, statement: str, sessions: list[Session]) -> Row:
    row = {
        "pid": session.pid,
        "transaction": session.transaction,
        "login": session.usename or session.backend_type,
        "application": session.application_name,
        "state": session.state,
        "transaction_age_s": session.seconds_since(session.xact_start),
        "statement_age_s": session.seconds_since(session.query_start),
        "statement": statement,
        "tables": session.tables,
        "has_written": session.has_written,
        "blocked_by": session.blocked_by[:_ROWS_MAX],
        "blocks": [each.pid for each in sessions if session.pid in each.blocked_by][:_ROWS_MAX],
    }
    return _without_empty(row)


async def _statements(request: _Request, connection: Connection) -> list[Row]:
    try:
        async with connection.transaction():
            rows = await _slowest_statements(request, connection)
    except psycopg.errors.ObjectNotInPrerequisiteState:
        request.notes.append(_NO_STATEMENTS)
        return []
    statements = await without_values(connection, [row["statement"] or "" for row in rows])
    return [
        {
            "statement": statement,
            "calls": row["runs"],
            "total_ms": round(row["total_ms"]),
            "mean_ms": round(row["total_ms"] / max(row["runs"], 1), 1),
            "longest_ms": round(row["longest_ms"], 1),
            "rows": row["row_count"],
        }
        for row, statement in zip(rows, statements, strict=True)
    ]


async def _slowest_statements(request: _Request, connection: Connection) -> list[Row]:
    """Read them as the login if it sees those of all logins, and otherwise as the owner."""
    server = request.server
    settings = server.settings
    function = server.function("remit_statements")
    (rights,) = await rows_of(connection, _STATEMENT_RIGHTS, function)
    if rights["schema"] and rights["login_sees_all"]:
        logins = remits_logins(settings.marker_schema, settings.reader, settings.writer)
        return await rows_of(connection, STATEMENTS % rights["schema"], logins)
    if rights["schema"] and not rights["owner_sees_all"]:
        request.notes.append(f"Only the owner's statements are listed. {grant_advice(settings.login)}")
    return await rows_of(connection, f"SELECT * FROM {function}()")


async def _tables(request: _Request, connection: Connection) -> list[Row]:
    rows = await rows_of(connection, _TABLES, request.server.settings.reader, request.table_oid)
    if any(row["bytes"] is None for row in rows):
        request.notes.append("A table without `bytes` is locked.")
    most_dead = sorted((row for row in rows if row["dead_rows"]), key=lambda row: -row["dead_rows"])[:5]
    chosen = {row["table"] for row in most_dead}
    rows.sort(key=lambda row: row["table"] not in chosen)
    return list(map(_without_empty, request.first(rows, "tables, with the most dead rows and then the largest,")))


async def _indexes(request: _Request, connection: Connection) -> list[Row]:
    rows = await rows_of(connection, _INDEXES, request.server.settings.reader, request.table_oid)
    return list(map(_without_empty, request.first(rows, "indexes, with invalid ones and then the largest,")))


async def _sequences(request: _Request, connection: Connection) -> list[Row]:
    oids = None if request.table_oid is None else [request.table_oid]
    positions = await read_positions(request.server, connection, oids)
    listed = [
        each for each in positions if oids or each.is_lagging or each.problem or _used(each) >= _NEARLY_USED_PERCENT
    ]
    if len(listed) < len(positions):
        request.notes.append("Sequences that are neither lagging nor nearly used up are not listed.")
    rows = [
        {
            "sequence": each.name,
            "columns": each.columns,
            "next_value": None if each.next_value is None else str(each.next_value),
            "highest_stored": None if each.highest is None else str(each.highest),
            "is_lagging": None if each.problem else each.is_lagging,
            "used_percent": None if each.problem else _used(each),
            "unread_because": each.problem,
        }
        for each in listed
    ]
    return list(map(_without_empty, request.first(rows, "sequences that need attention")))


def _used(position: Position) -> int:
    if position.step < 0 or position.last_possible <= 0:
        return 0
    return int(100 * max(position.next_value or 0, position.highest or 0) / position.last_possible)


async def _database(request: _Request, connection: Connection) -> Row:
    return _without_empty((await rows_of(connection, _DATABASE))[0])


def _without_empty(row: Row) -> Row:
    return {name: value for name, value in row.items() if value not in (None, "", [])}


_REPORTS: Final[dict[Report, Callable[[_Request, Connection], Awaitable[Any]]]] = {
    "sessions": _sessions,
    "statements": _statements,
    "tables": _tables,
    "indexes": _indexes,
    "sequences": _sequences,
    "database": _database,
}
