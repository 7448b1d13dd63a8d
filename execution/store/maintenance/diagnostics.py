"""Inspects the journal's file, settings and backlog for `remit doctor`.

`examine_file` uses its own connection, so it works on a journal that cannot be opened normally. Its only side effect is
a passive WAL checkpoint.
"""

import sqlite3
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from sqlalchemy import Connection, Engine, func, select

from execution.core.states import ApprovalState, AttemptSettlement, State
from execution.store import schema
from execution.store.commands.registry import counts_by_state
from execution.store.drivers import checkpoints, history, logins, server_probes
from execution.store.drivers.engine import database_path
from execution.store.fleet import periodic_jobs
from execution.store.incarnation import clock_high_ms
from execution.store.sql.driver_errors import corruption_error, from_driver_error

SQLITE_VERSION: Final = sqlite3.sqlite_version
WAL_BYTES_MAX: Final = 64 * 1024 * 1024
"""A larger write-ahead log suggests that checkpointing has stalled."""
LOCK_WAIT_S: Final = 0.5
"""How long the write lock is waited for before it counts as held."""
CHECKED_BYTES_MAX: Final = 4 * 1024**3
"""The largest file that gets a full integrity check, which takes a few seconds."""
_SETTINGS: Final[Mapping[str, Mapping[str, str]]] = {
    "sqlite": {"journal_mode": "PRAGMA journal_mode", "synchronous": "PRAGMA synchronous"},
    "postgresql": {"synchronous_commit": "SHOW synchronous_commit", "fsync": "SHOW fsync"},
}


@dataclass(frozen=True, slots=True, kw_only=True)
class FileCondition:
    """The condition of a SQLite file.

    write_locked: the write lock was held for LOCK_WAIT_S.
    frames_kept: write-ahead log pages that a reader prevents from being checkpointed.
    free_bytes: allocated but unused space.
    """

    sqlite_version: str
    journal_mode: str
    bytes: int
    free_bytes: int
    wal_bytes: int
    frames_kept: int
    write_locked: bool


def examine_file(path: Path) -> FileCondition:
    """Raises StoreUnusable, StoreUnavailable, and OSError when there is no such file."""
    size = path.stat().st_size
    try:
        with _open_sqlite(path) as conn:
            conn.isolation_level = None
            mode = str(_fetch_one(conn, "PRAGMA journal_mode")[0])
            locked, free = _is_database_locked(conn), _free_bytes(conn)
            kept = _wal_frames_kept(conn, path)
            sound = str(_fetch_one(conn, "PRAGMA quick_check(1)")[0]) if size <= CHECKED_BYTES_MAX else "ok"
    except UnicodeDecodeError:
        raise corruption_error(path.name, "its schema is not valid UTF-8") from None
    except sqlite3.Error as error:
        raise from_driver_error(error, path.name) from None
    if sound != "ok":
        raise corruption_error(path.name, " ".join(sound.split()))
    return FileCondition(
        sqlite_version=SQLITE_VERSION,
        journal_mode=mode,
        bytes=size,
        free_bytes=free,
        wal_bytes=_file_size(path.with_name(path.name + "-wal")),
        frames_kept=kept,
        write_locked=locked,
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerCondition:
    """The condition of a PostgreSQL server, as far as an ordinary role can see it.

    withheld: the functions and views for detecting restores that the server refuses.
    """

    version: str
    bytes: int
    fsync: bool
    full_page_writes: bool
    autovacuum: bool
    standbys: int
    connections: int
    connections_max: int
    oldest_transaction_s: int
    withheld: tuple[str, ...] = ()


def examine_server(conn: Connection) -> ServerCondition:
    """Read the settings and load of a PostgreSQL server."""
    query = """
        SELECT split_part(current_setting('server_version'), ' ', 1) AS version,
            pg_database_size(current_database()) AS bytes, current_setting('fsync')::bool AS fsync,
            current_setting('full_page_writes')::bool AS full_page_writes,
            current_setting('autovacuum')::bool AS autovacuum,
            count(datid) AS connections, current_setting('max_connections')::int AS connections_max,
            coalesce(extract(epoch FROM now() - min(xact_start) FILTER (WHERE datname = current_database())), 0)::int
                AS oldest_transaction_s
        FROM pg_stat_activity
    """
    started_ms = history.describe_server(conn).started_ms
    found = {probe: server_probes.probe_value(conn, probe, started_ms) for probe in server_probes.EXPECTED}
    return ServerCondition(
        **conn.exec_driver_sql(query).one()._mapping,
        standbys=found[server_probes.STANDBYS] or 0,
        withheld=tuple(probe.name for probe, value in found.items() if value is None),
    )


def used_bytes(conn: Connection) -> int:
    """Return the size of the journal's tables and indexes."""
    if conn.dialect.name == "sqlite":
        query = """
            SELECT (page_count - freelist_count) * page_size
            FROM pragma_page_count, pragma_freelist_count, pragma_page_size
        """
    else:
        query = """
            SELECT sum(pg_total_relation_size(oid)) FROM pg_class
            WHERE relkind = 'r' AND relnamespace = (SELECT relnamespace FROM pg_class WHERE oid = 'commands'::regclass)
        """
    return int(conn.exec_driver_sql(query).scalar_one())


def vacuum(engine: Engine, *tables: str) -> int:
    """Rewrite PostgreSQL tables, which blocks access to them, and return the bytes freed. Raises StoreError."""
    import psycopg

    from execution.store.drivers.postgresql import connection_parameters

    size = "SELECT pg_database_size(current_database())"
    try:
        with logins.connect(
            engine.url, lambda: psycopg.connect(**connection_parameters(engine.url), autocommit=True)
        ) as conn:
            ((before,),) = conn.execute(size)
            conn.execute(f"VACUUM FULL {', '.join(tables)}")
            ((after,),) = conn.execute(size)
    except psycopg.Error as error:
        raise from_driver_error(error, "the database") from None
    return max(0, int(before - after))


def truncate_wal(path: Path) -> bool:
    """Checkpoint and truncate the write-ahead log. Return False if a reader prevents it."""
    with _open_sqlite(path) as conn:
        if checkpoints.has_wal_reset_bug():
            return checkpoints.empty_log(conn, path, LOCK_WAIT_S)
        busy, _, _ = _fetch_one(conn, "PRAGMA wal_checkpoint(TRUNCATE)")
        return not busy


def vacuum_file(path: Path) -> int:
    """Vacuum the file and return the bytes freed.

    This blocks other writers and temporarily doubles disk use. Raises StoreUnavailable.
    """
    before = path.stat().st_size
    try:
        with _open_sqlite(path, timeout_s=5.0) as conn:
            conn.isolation_level = None
            conn.execute("VACUUM").close()
    except sqlite3.Error as error:
        raise from_driver_error(error, path.name) from None
    truncate_wal(path)
    return before - path.stat().st_size


@contextmanager
def _open_sqlite(path: Path, timeout_s: float = LOCK_WAIT_S) -> Iterator[sqlite3.Connection]:
    with closing(sqlite3.connect(f"{path.absolute().as_uri()}?mode=rw", uri=True, timeout=timeout_s)) as conn:
        conn.execute(checkpoints.FULL_SYNC).close()
        if checkpoints.has_wal_reset_bug():
            checkpoints.stop_automatic_checkpoints(conn)
        yield conn


def _free_bytes(conn: sqlite3.Connection) -> int:
    return int(_fetch_one(conn, "PRAGMA freelist_count")[0]) * int(_fetch_one(conn, "PRAGMA page_size")[0])


def _wal_frames_kept(conn: sqlite3.Connection, path: Path) -> int:
    if checkpoints.has_wal_reset_bug():
        with suppress(sqlite3.OperationalError):  # a held lock is reported separately
            return checkpoints.checkpoint_under_lock(conn, path)
        return 0
    _, logged, moved = _fetch_one(conn, "PRAGMA wal_checkpoint(PASSIVE)")
    return max(0, int(logged) - int(moved))


def _fetch_one(conn: sqlite3.Connection, statement: str) -> tuple[Any, ...]:
    row: tuple[Any, ...] = conn.execute(statement).fetchone()
    return row


def _is_database_locked(conn: sqlite3.Connection) -> bool:
    try:
        conn.execute("BEGIN IMMEDIATE").close()
        conn.execute("ROLLBACK").close()
    except sqlite3.OperationalError as error:
        if error.sqlite_errorcode & 0xFF != sqlite3.SQLITE_BUSY:
            raise
        return True
    return False


def _file_size(path: Path) -> int:
    try:
        return path.stat().st_size
    except FileNotFoundError:
        return 0


def wal_bytes(engine: Engine) -> int:
    """Size of the write-ahead log; 0 on PostgreSQL."""
    path = database_path(engine.url)
    return 0 if path is None else _file_size(path.with_name(path.name + "-wal"))


def held_back_bytes(engine: Engine) -> int:
    """How much of the write-ahead log a reader holds back; 0 on PostgreSQL. Raises StoreError."""
    path = database_path(engine.url)
    if path is None:
        return 0
    try:
        with _open_sqlite(path) as conn:
            return _wal_frames_kept(conn, path) * int(_fetch_one(conn, "PRAGMA page_size")[0])
    except sqlite3.Error as error:  # the checkpoint writes, so it fails on a full disk
        raise from_driver_error(error, str(path)) from error


def durability_settings(conn: Connection) -> Mapping[str, str]:
    """Return the connection's durability settings."""
    asked = _SETTINGS[conn.dialect.name]
    return {name: str(conn.exec_driver_sql(statement).scalar()) for name, statement in asked.items()}


@dataclass(frozen=True, slots=True, kw_only=True)
class Backlog:
    """Pending work and how long it has waited (Unix ms; None if there is none).

    clock_high_ms: the clock's high-water mark.
    seen_ms: the last worker heartbeat.
    overdue: sagas that were due before `overdue_before_ms`.
    watched: unsettled attempts.
    """

    clock_high_ms: int
    seen_ms: int
    states: Mapping[State, int]
    unsent: int
    overdue: int
    overdue_since_ms: int | None
    reviews: int
    oldest_review_ms: int | None
    approvals: int
    oldest_approval_ms: int | None
    next_expiry_ms: int | None
    watched: int


def backlog(conn: Connection, tenant: str, overdue_before_ms: int) -> Backlog:
    """Count pending work in one snapshot."""
    c, r, a = schema.COMMANDS.c, schema.REVIEWS.c, schema.APPROVALS.c
    due = c.parent_id.is_(None) & (c.next_check_at_ms < overdue_before_ms)
    overdue, overdue_since = _count_and_minimum(conn, c.next_check_at_ms, due)
    asked = [_count_and_minimum(conn, t.opened_at_ms, t.closed_at_ms.is_(None)) for t in (r, schema.ORPHANS.c)]
    pending = a.state == ApprovalState.PENDING.value
    approvals, oldest_approval = _count_and_minimum(conn, a.requested_at_ms, pending)
    return Backlog(
        clock_high_ms=clock_high_ms(conn),
        seen_ms=periodic_jobs.last_seen_ms(conn),
        states=counts_by_state(conn, tenant),
        unsent=_count_and_minimum(conn, schema.OUTBOX.c.outbox_id, schema.OUTBOX.c.sent_at_ms.is_(None))[0],
        overdue=overdue,
        overdue_since_ms=overdue_since,
        reviews=sum(count for count, _ in asked),
        oldest_review_ms=min((oldest_ms for _, oldest_ms in asked if oldest_ms is not None), default=None),
        approvals=approvals,
        oldest_approval_ms=oldest_approval,
        next_expiry_ms=_count_and_minimum(conn, a.expires_at_ms, pending)[1],
        watched=_count_and_minimum(
            conn, schema.ATTEMPTS.c.number, schema.ATTEMPTS.c.settlement == AttemptSettlement.OPEN.value
        )[0],
    )


def _count_and_minimum(conn: Connection, least: Any, where: Any) -> tuple[int, int | None]:
    count, minimum = conn.execute(select(func.count(), func.min(least)).where(where)).one()
    return count, minimum
