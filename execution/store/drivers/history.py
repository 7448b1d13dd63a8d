"""Detects that a PostgreSQL journal may have lost commits, in a restore or a failover.

There are two kinds of evidence:

* The `ServerWitness` in `store_meta` describes the server that the journal last ran on. It travels with every backup,
  so even a host with an empty disk sees that the journal is now somewhere else.
* Each home's `high_water` record proves a loss that looks like a restart or a clean failover from inside the database.
  Only some homes may hold that proof, so after the server changed, sends wait for a roll call of the active workers.

A managed service may withhold parts of the first kind (`server_probes`). The rest is still compared, and if a restart
cannot be told from a failover or a recovery, every active worker must answer the roll call.

Every write transaction starts with `write_refusal` or `write_conditions`, because a pooler can switch servers without
the client reconnecting.

Untested expectations for managed services: an RDS Multi-AZ instance and Cloud SQL move the same disk, and Azure's
flexible server promotes its only, synchronous standby, so work continues. An RDS Multi-AZ cluster and a restart of
Aurora need the roll call. A logical replica, `pg_repack` of `host_marks`, and a promoted standby that restarts before
Remit has connected all look like a restore.
"""

import json
import re
import threading
from asyncio import Task
from collections.abc import Callable
from dataclasses import asdict, dataclass, field, fields, replace
from enum import Enum, StrEnum, auto
from typing import Any, Final
from weakref import WeakKeyDictionary

from sqlalchemy import Connection, Engine, func, select, update

from execution.store import schema
from execution.store.connection import Statement
from execution.store.drivers import server_probes as probes
from execution.store.drivers.high_water import HighWaterFile, HighWaterRecord
from execution.store.errors import StoreUnavailable
from execution.store.sql.statements import fetch, insert_new

ROLL_CALL_MS: Final = 30_000
"""How long sends wait for a worker that does not answer the roll call."""
ACTIVE_MS: Final = 60_000
"""A worker is called if its last heartbeat is this close to the newest one."""
ANCHOR: Final = "origin"
"""A row of `host_marks` that is never updated. Its transaction ID survives VACUUM FULL, but not being loaded again."""
MISSING_COMMITS: Final = "it lacks commits that a host has recorded"
_LOADED: Final = "it was loaded from a dump, copied or upgraded"
_RECOVERED: Final = "the server was recovered from a backup instead of being promoted as a streaming standby"
_BASE_BACKUP: Final = "a base backup was restored"
RESTORES: Final = (_LOADED, _RECOVERED, _BASE_BACKUP)
"""The reasons for a recovery that no failover can have."""
H: Final = schema.HOST_MARKS.c

_STARTED: Final = "(extract(epoch FROM pg_postmaster_start_time()) * 1000)::bigint"
_TABLES: Final = (
    "concat((SELECT oid FROM pg_database WHERE datname = current_database()), ':',"
    " (SELECT tableoid || ':' || xmin::text FROM host_marks WHERE host = 'origin'))"
)
_FINGERPRINT: Final = f"SELECT {_STARTED}, {_TABLES}, (SELECT witness FROM store_meta)"  # noqa: S608 (only constants)
_HAS_FINGERPRINT: Final = f"EXISTS ({_FINGERPRINT} INTERSECT SELECT %s::bigint, %s::text, %s::text)"
_SERVER: Final = f"""
    SELECT {_TABLES}, {_STARTED}, current_setting('synchronous_standby_names'),
        to_regclass(quote_ident(current_schema()) || '.host_marks') IS NOT NULL
"""
_NOW: Final = "(extract(epoch FROM clock_timestamp()) * 1000)::bigint"
_RAISE_MARK: Final = f"""
    INSERT INTO host_marks AS old VALUES (%s, 1, CASE WHEN %s THEN {_NOW} ELSE 0 END) ON CONFLICT (host)
    DO UPDATE SET serial = old.serial + %s, worked_ms = greatest(old.worked_ms, excluded.worked_ms) RETURNING serial
"""  # noqa: S608 (only constants)
_WITNESS: Final = "SELECT (SELECT witness FROM store_meta)"
_SERIAL: Final = "SELECT coalesce((SELECT serial FROM host_marks WHERE host = %s), 0)"
_MAY_STAT_FILES: Final = "SELECT has_function_privilege(to_regprocedure('pg_stat_file(text, boolean)'), 'execute')"
_PROGRESS: Final = "SELECT concat((SELECT max(position) FROM events), ':', (SELECT revision FROM authority))"


class SynchronousStandbys(StrEnum):
    """Which standbys have every acknowledged commit."""

    NONE = "none"
    SOME = "some"
    ALL = "all"


class DueUpkeep(Enum):
    """What a process has to do about its journal's history."""

    NOTHING = auto()
    MARK = auto()
    """The journal has advanced beyond the home's record."""
    CHECK_IN = auto()
    """The server or the witness has changed, a roll call is open, or commits may be missing."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerWitness:
    """The server that the journal runs on, and the state of the checks that follow a change of server.

    origin: identifies the cluster, the database and the original rows. The cluster's part is empty if it is withheld.
    timeline: rises with every promotion and archive recovery; 0 if it is withheld.
    backup_s: when the base backup that the server began as was written; 0 if none, -1 if the role cannot tell.
    generation: rises with every recovery.
    absent: the hosts that have yet to answer the roll call, which ends at `until_ms`.
    needs_all: the new server may be an asynchronous standby or a backup, so a missing answer counts as a loss.
    lost: why the journal needs recovery; empty if it does not.
    proven: a host has shown that commits were missing at the last recovery.
    """

    origin: str = ""
    timeline: int = 0
    started_ms: int = 0
    backup_s: int = -1
    synchronous: str = SynchronousStandbys.NONE
    generation: int = 0
    absent: tuple[str, ...] = ()
    until_ms: int = 0
    needs_all: bool = False
    lost: str = ""
    proven: bool = False


@dataclass(slots=True)
class HistoryGuard:
    """What one process knows about its journal's history.

    enforced: writes are checked. It is off for commands that inspect or confirm a restored journal.
    permit: names the server and generation on which requests may be sent; None while they may not.
    marking: a mark that has not reached the database yet, which further sends can share.
    checking: held by the one writer thread that examines a changed server.
    """

    high_water: HighWaterFile
    enforced: bool = False
    fingerprint: Any = None
    permit: tuple[int, int] | None = None
    marking: Task[None] | None = None
    incarnation: str = ""
    generation: int = 0
    checking: threading.Lock = field(default_factory=threading.Lock, compare=False, repr=False)


GUARDS: Final[WeakKeyDictionary[Engine, HistoryGuard]] = WeakKeyDictionary()


@dataclass(frozen=True, slots=True)
class UnguardedWork[T]:
    """A transaction that runs even on a journal that needs recovery."""

    work: Callable[[Connection], T]

    def __call__(self, conn: Connection) -> T:
        return self.work(conn)


def refusal_queries(conn: Connection) -> list[Statement]:
    """Return the queries that `write_refusal` normally makes."""
    guard = GUARDS.get(conn.engine)
    return [(_FINGERPRINT, ())] if guard is not None and guard.enforced else []


def write_conditions(conn: Connection) -> list[Statement]:
    """Return conditions that hold only on the server that `write_refusal` last accepted."""
    guard = GUARDS.get(conn.engine)
    if guard is None or not guard.enforced:
        return []
    fingerprint = guard.fingerprint  # another thread may clear it
    if fingerprint is None:
        return [("false", ())]
    return [(_HAS_FINGERPRINT, tuple(fingerprint[0]))]


def write_refusal(conn: Connection) -> StoreUnavailable | None:
    """Return the error for writes in this transaction, or None if they may proceed. Normally this takes one query."""
    guard = GUARDS.get(conn.engine)
    if guard is None or not guard.enforced or (fingerprint := fetch(conn, _FINGERPRINT)) == guard.fingerprint:
        return None
    with guard.checking:
        return None if fingerprint == guard.fingerprint else _check_changed_server(conn, guard, fingerprint)


def _check_changed_server(conn: Connection, guard: HistoryGuard, fingerprint: Any) -> StoreUnavailable | None:
    """The fingerprint is stored last, because other transactions skip the check as soon as they see it."""
    guard.permit = guard.fingerprint = None
    record = guard.high_water.read()
    known, server = stored_witness(conn), describe_server(conn)
    if reason := _loss_reason(conn, known, server, record):
        return needs_recovery_error(reason)
    guard.incarnation = conn.execute(select(schema.STORE_META.c.incarnation)).scalar_one()
    guard.generation = known.generation
    if known.started_ms == server.started_ms and not known.absent:
        guard.permit = (known.started_ms, known.generation)
    guard.fingerprint = fingerprint
    return None


def needs_recovery_error(reason: str) -> StoreUnavailable:
    """Return the error for a write to a journal that has yet to be recovered."""
    return StoreUnavailable(f"the journal may be out of date ({reason})", "run `remit doctor`")


def commit_loss_reason(conn: Connection, record: HighWaterRecord) -> str:
    """Return why commits may have been lost, or an empty string. Read `record` before the transaction's snapshot."""
    return _loss_reason(conn, stored_witness(conn), describe_server(conn), record)


def _loss_reason(conn: Connection, known: ServerWitness, server: ServerWitness, record: HighWaterRecord) -> str:
    if known.lost:
        return known.lost
    if not _is_same_origin(known.origin, server.origin):
        return _LOADED
    if _was_standby_promoted(conn, known, server):
        if known.synchronous == SynchronousStandbys.NONE:
            return "a standby was promoted without synchronous replication, or a base backup was restored"
        if probes.probe_value(conn, probes.WAS_STANDBY, server.started_ms) is False:
            return _RECOVERED
    elif known.started_ms != server.started_ms and _backup_label_s(conn, server) > known.backup_s >= 0:
        return _BASE_BACKUP
    return MISSING_COMMITS if record.generation >= known.generation and is_behind(conn, record) else ""


def _is_same_origin(known: str, found: str) -> bool:
    (known_cluster, _, known_tables), (cluster, _, tables) = known.partition(":"), found.partition(":")
    return known_tables == tables and (known_cluster == cluster or not known_cluster or not cluster)


def _was_standby_promoted(conn: Connection, known: ServerWitness, server: ServerWitness) -> bool:
    """Return whether the server is known to have left the timeline that the journal last ran on."""
    if known.timeline and server.timeline:
        return known.timeline != server.timeline
    return known.started_ms != server.started_ms and bool(
        probes.probe_value(conn, probes.WAS_STANDBY, server.started_ms)
    )


def _may_lack_commits(conn: Connection, known: ServerWitness, server: ServerWitness) -> bool:
    """Return whether a newly started server may be a backup or a standby that was not synchronous."""
    if not _was_standby_promoted(conn, known, server):
        return not (known.timeline and server.timeline)
    return known.synchronous != SynchronousStandbys.ALL or not probes.probe_value(
        conn, probes.WAS_STANDBY, server.started_ms
    )


def is_behind(conn: Connection, record: HighWaterRecord) -> bool:
    """Return whether the record proves that the database has lost a commit."""
    ((serial,),) = fetch(conn, _SERIAL, (record.host,))
    return serial < record.serial or stored_witness(conn).generation < record.generation


def check_in(conn: Connection, high_water: HighWaterFile, *, save: bool) -> tuple[ServerWitness, bool]:
    """Compare the journal with the server and this home's record, and answer the roll call.

    Return the resulting witness and whether it differs from the stored one.
    """
    record = high_water.read()
    known, server = stored_witness(conn), describe_server(conn)
    if reason := _loss_reason(conn, known, server, record):
        _require_complete(conn)
        found = replace(known, lost=reason, proven=known.proven and bool(known.lost))
    else:
        found = _answer_roll_call(conn, known, server, high_water.own().host)
    if not found.proven and (found.lost or record.generation < known.generation):
        found = replace(found, proven=is_behind(conn, record))
    if save and found != known:
        _save_witness(conn, found)
    return found, found != known


def due_upkeep(conn: Connection, guard: HistoryGuard) -> DueUpkeep:
    """Make the comparisons of `write_refusal`, `check_in` and `raise_mark` without acting on them.

    A snapshot can be older than the home's record, and then looks like a loss. That only makes a check-in due, whose
    own transaction decides.
    """
    if fetch(conn, _FINGERPRINT) != guard.fingerprint:
        return DueUpkeep.CHECK_IN
    found, is_new = check_in(conn, guard.high_water, save=False)
    if is_new or found.lost or found.absent:
        return DueUpkeep.CHECK_IN
    if _is_unmarked(guard, _fetch_value(conn, _PROGRESS)):
        return DueUpkeep.MARK
    return DueUpkeep.NOTHING


def upkeep_queries(guard: HistoryGuard) -> list[Statement]:
    """Return the queries that `due_upkeep` makes on an unchanged server, except the count of synchronous standbys."""
    constant = (_FINGERPRINT, _WITNESS, _SERVER, _MAY_STAT_FILES, _PROGRESS)
    return [*((query, ()) for query in constant), (_SERIAL, (guard.high_water.read().host,))]


def _answer_roll_call(conn: Connection, known: ServerWitness, server: ServerWitness, host: str) -> ServerWitness:
    absent, until_ms, needs_all = set(known.absent), known.until_ms, known.needs_all
    if known.started_ms != server.started_ms:
        since_ms = (conn.execute(select(func.max(H.worked_ms))).scalar() or 0) - ACTIVE_MS
        absent.update(conn.execute(select(H.host).where(H.worked_ms > max(0, since_ms))).scalars())
        until_ms = _now_ms(conn) + ROLL_CALL_MS
        needs_all |= _may_lack_commits(conn, known, server)
    absent.discard(host)
    is_unread = known.backup_s < 0 or known.started_ms != server.started_ms
    backup_s = _backup_label_s(conn, server) if is_unread else known.backup_s
    found = replace(server, backup_s=backup_s, generation=known.generation, proven=known.proven)
    # What the server withholds now is kept, to be compared if it tells again.
    origin = known.origin if server.origin.startswith(":") else server.origin
    found = replace(found, origin=origin, timeline=server.timeline or known.timeline)
    if absent and _now_ms(conn) < until_ms:
        return replace(found, absent=tuple(sorted(absent)), until_ms=until_ms, needs_all=needs_all)
    if absent and needs_all:
        reason = "the server may be an asynchronous standby or a backup, and a worker that could tell did not answer"
        return replace(found, lost=reason, proven=False)
    return found


def raise_mark(conn: Connection, guard: HistoryGuard, *, worker: bool, force: bool) -> HighWaterRecord | None:
    """Raise this home's counter if the journal has advanced. Return the record to save after the commit, if any."""
    if force:
        guard.marking = None
    own, progress, is_raised = guard.high_water.own(), "", force
    if not force:
        progress = _fetch_value(conn, _PROGRESS)
        is_raised = _is_unmarked(guard, progress)
    if not is_raised and not worker:
        return None
    # A heartbeat before the roll call would make the other workers look inactive.
    ((serial,),) = fetch(conn, _RAISE_MARK, (own.host, worker and guard.permit is not None, int(is_raised)))
    return replace(own, generation=guard.generation, serial=serial, progress=progress) if is_raised else None


def _is_unmarked(guard: HistoryGuard, progress: str) -> bool:
    last = guard.high_water.read()
    return (last.progress, last.generation) != (progress, guard.generation)


def accept_server(conn: Connection, *, generation: int = 0, proven: bool = False) -> None:
    """Record the current server as the one that the journal belongs on."""
    _require_complete(conn)
    insert_new(conn, schema.HOST_MARKS, {"host": ANCHOR, "serial": 0, "worked_ms": 0})
    server = describe_server(conn)
    _save_witness(conn, replace(server, backup_s=_backup_label_s(conn, server), generation=generation, proven=proven))


def forget_server(conn: Connection) -> None:
    """Make the next check treat the journal as loaded from a dump, whichever server it is on."""
    _save_witness(conn, ServerWitness(generation=stored_witness(conn).generation))


def accept_move(conn: Connection) -> None:
    """Accept the server on an operator's word. A home that can prove a loss still freezes the journal."""
    accept_server(conn, generation=stored_witness(conn).generation)


def begin_generation(conn: Connection, record: HighWaterRecord) -> None:
    """Accept the server after a recovery, and invalidate every saga that a running worker holds in memory.

    Such a saga has a version from the lost history, which new commits could reach again. Adding the generation, a
    timestamp, puts the stored version beyond it, so that the worker's fence fails.
    """
    known, commands = stored_witness(conn), schema.COMMANDS.c
    generation = max(_now_ms(conn), known.generation + 1, record.generation + 1)
    runnable = update(schema.COMMANDS).where(commands.parent_id.is_(None), commands.next_check_at_ms.is_not(None))
    conn.execute(runnable.values(version=commands.version + generation, lease_owner=None, lease_until_ms=None))
    accept_server(conn, generation=generation, proven=known.proven)


def stored_witness(conn: Connection) -> ServerWitness:
    """Return the stored witness. A missing or unreadable one matches no server."""
    text = _fetch_value(conn, _WITNESS)
    try:
        data = json.loads(text)
        found = ServerWitness(**{each.name: data[each.name] for each in fields(ServerWitness) if each.name in data})
    except ValueError, TypeError:
        server = describe_server(conn)  # the first release stored "system identifier:timeline"
        any_number = r"\d+"
        pattern = f"{server.origin.partition(':')[0] or any_number}:{server.timeline or any_number}"
        is_same = re.fullmatch(pattern, text or "") is not None
        return replace(server, until_ms=1) if is_same else ServerWitness()  # `check_in` resets the field and saves
    return replace(found, absent=tuple(found.absent))


def describe_server(conn: Connection) -> ServerWitness:
    """Describe the server of this transaction, as far as it tells an ordinary role."""
    ((tables, started_ms, names, is_own),) = fetch(conn, _SERVER)
    if not is_own:  # the names resolved to a later schema of the search path
        raise _partly_restored()
    cluster, timeline = (probes.probe_value(conn, probe, started_ms) for probe in (probes.CLUSTER_ID, probes.TIMELINE))
    return ServerWitness(
        origin=f"{cluster or ''}:{tables}",
        timeline=int(timeline or "0", 16),
        started_ms=started_ms,
        synchronous=_synchronous_standbys(conn, names, started_ms),
    )


def _synchronous_standbys(conn: Connection, names: str, started_ms: int) -> SynchronousStandbys:
    if not names.strip():
        return SynchronousStandbys.NONE
    count = re.match(r"\s*(?:first|any)?\s*(\d+)\s*\(", names, re.IGNORECASE)
    standbys = probes.probe_value(conn, probes.STANDBYS, started_ms)
    return (
        SynchronousStandbys.ALL
        if standbys is not None and standbys <= (int(count[1]) if count else 1)
        else SynchronousStandbys.SOME
    )


def _backup_label_s(conn: Connection, server: ServerWitness) -> int:
    if not _fetch_value(conn, _MAY_STAT_FILES):
        return -1
    written_s = probes.probe_value(conn, probes.BACKUP_LABEL_S, server.started_ms)
    return -1 if written_s is None else int(written_s)


def _require_complete(conn: Connection) -> None:
    """Refuse to recover while a dump is being loaded. pg_restore adds keys after the data."""
    tables = schema.METADATA.tables
    keys = "SELECT count(*) FROM pg_constraint WHERE contype IN ('p', 'f') AND conrelid = ANY(%s::regclass[])"
    ((found,),) = fetch(conn, keys, ("{" + ",".join(tables) + "}",))
    is_complete = found >= sum(1 + len(table.foreign_keys) for table in tables.values())
    if not is_complete or not _fetch_value(conn, "SELECT count(*) FROM store_meta"):
        raise _partly_restored()


def _partly_restored() -> StoreUnavailable:
    return StoreUnavailable("the journal is only partly restored", "wait for the restore to finish, or repeat it")


def _save_witness(conn: Connection, witness: ServerWitness) -> None:
    conn.execute(update(schema.STORE_META).values(witness=json.dumps(asdict(witness))))


def _now_ms(conn: Connection) -> int:
    return int(_fetch_value(conn, f"SELECT {_NOW}"))


def _fetch_value(conn: Connection, query: str) -> Any:
    return fetch(conn, query)[0][0]
