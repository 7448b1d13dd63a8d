"""Detects a restored or copied journal, and stores the journal's identity and its clock high-water mark.

The installation ID is part of every marker. The incarnation ID names one unbroken history. A journal whose history may
have been rolled back or forked cannot trust its QUEUED and RUNNING states, so it gets a new incarnation and every
unfinished command is treated as having an unknown outcome.

On SQLite, the side file `<database>.incarnation` is replaced by a new file at every start, at every `record_tick`, and
before a write that cannot be looked up later (`record_position`). The history has changed if:

* the database has another inode or incarnation than the side file records (it was copied or replaced);
* the journal ends before the recorded position (a backup was written into the same file);
* the side file is not the file into which its content was first written (both files were restored);
* the side file is missing or unreadable.

Rolling back a whole volume cannot be detected; the operator deletes the side file. For PostgreSQL, see `history`.

The row is written first and the side file under the same write lock, so a crash between them shows as another change.
Expiry is judged by the later of now and the high-water mark, so setting the clock back revives nothing.
"""

import asyncio
import errno
import json
import os
from contextlib import suppress
from dataclasses import asdict, dataclass, fields, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from sqlalchemy import Connection, insert, select, update

from _remit import platform
from capabilities.keyfile import replacing
from execution.store import schema
from execution.store.commands.journal import last_position
from execution.store.connection import READING
from execution.store.drivers import history
from execution.store.drivers.engine import FILE_MODE, database_path
from execution.store.drivers.high_water import HighWaterFile, HighWaterRecord
from execution.store.errors import StoreUnavailable
from execution.store.sql.statements import CompiledQuery
from execution.store.writer import Store

SIDE_BYTES_MAX: Final = 4096
READS_MAX: Final = 100
WRITTEN_WITHIN_MS: Final = 60_000
"""How long a stalled machine may take to rename a new side file into place."""
BORN_WITHIN_MS: Final = 10
"""How far a new file's birth time and first modification time may differ: one tick of the kernel's clock."""
ROLL_CALL_POLL_S: Final = 0.5
LOCKS: Final = ("incarnation",)
M: Final = schema.STORE_META
_HIGH: Final = CompiledQuery(select(M.c.clock_high_ms))
_INSTALLATION: Final = CompiledQuery(select(M.c.installation))
_BEGAN: Final = CompiledQuery(select(M.c.created_at_ms, M.c.incarnated_at_ms))


@dataclass(frozen=True, slots=True, kw_only=True)
class JournalIdentity:
    """The store's identity.

    `created` marks a first start; `changed` means its history may have been rolled back or forked.
    """

    installation: str
    incarnation: str
    incarnated_at_ms: int
    created: bool
    changed: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class _SideFile:
    """The content of the side file. `written_ms` is by the file system's clock; older files have no `file_id`."""

    incarnation: str
    inode: int
    position: int
    written_ms: int = 0
    file_id: str = ""


async def establish_identity(store: Store, *, installation: str, incarnation: str, now_ms: int) -> JournalIdentity:
    """Return the journal's identity at start-up. The two fresh IDs are used if it is new or has changed."""
    guard = attach_home(store, None, incarnation)
    work = history.UnguardedWork(lambda conn: _establish_identity(conn, installation, incarnation, now_ms))
    found = await store.transact(work)
    if guard is not None:
        guard.enforced = True
    return found


def attach_home(store: Store, home: Path | None, new_host: str) -> history.HistoryGuard | None:
    """Name the home that keeps a PostgreSQL journal's high-water record, unless one was named before."""
    if store.engine.dialect.name != "postgresql":
        return None
    return history.GUARDS.setdefault(store.engine, history.HistoryGuard(HighWaterFile(home, new_host)))


async def has_changed(store: Store) -> bool:
    """Return whether `establish_identity` would report a change, so that the caller can suspend commands first."""
    if store.engine.dialect.name == "postgresql":  # a snapshot could be older than the high-water record
        return await store.transact(history.UnguardedWork(_has_changed), locks=())
    return await store.hot(_has_changed)


async def check_in(store: Store) -> history.ServerWitness:
    """Run `history.check_in` on a PostgreSQL journal. Raises StoreError."""
    work = partial(history.check_in, high_water=history.GUARDS[store.engine].high_water)
    found, is_new = await store.transact(history.UnguardedWork(partial(work, save=False)), locks=())
    if is_new:
        found, _ = await store.transact(history.UnguardedWork(partial(work, save=True)), locks=LOCKS)
    return found


def send_permit(store: Store) -> tuple[int, int] | None:
    """Return a value that changes with the database server and the incarnation, or None if nothing may be sent."""
    guard = history.GUARDS.get(store.engine)
    return guard.permit if guard is not None and guard.enforced else (0, 0)


async def wait_for_permit(store: Store) -> None:
    """Wait for the end of a roll call. Raises StoreError, also if the journal needs recovery."""
    while send_permit(store) is None:
        found = await check_in(store)
        if found.lost:
            raise history.needs_recovery_error(found.lost)
        await asyncio.sleep(ROLL_CALL_POLL_S if found.absent else 0)


def current_incarnation(store: Store, at_start: str) -> str:
    """Return the incarnation. On PostgreSQL it can change while a process runs."""
    guard = history.GUARDS.get(store.engine)
    return guard.incarnation if guard is not None and guard.incarnation else at_start


async def record_tick(store: Store, *, now_ms: int, vouched_ms: int) -> int:
    """Record a worker's heartbeat and the journal's position. Raise the clock high-water mark and return it."""
    high_ms = await store.transact(lambda conn: _record_tick(conn, now_ms, vouched_ms), locks=LOCKS)
    await raise_high_water(store, worker=True)
    return high_ms


async def raise_high_water(store: Store, *, worker: bool = False, force: bool = False) -> None:
    """Record a PostgreSQL journal's progress in the home. Raises StoreError."""
    guard = history.GUARDS.get(store.engine)
    if guard is not None and guard.enforced:
        record = await store.transact(partial(history.raise_mark, guard=guard, worker=worker, force=force), locks=())
        if record is not None:
            await asyncio.to_thread(guard.high_water.save, record)


async def accept_move(store: Store) -> None:
    """Accept a copied journal as the original, without a new incarnation."""
    if store.engine.dialect.name == "postgresql":
        await store.transact(history.accept_move)
    else:
        await record_position(store)


async def record_position(store: Store) -> None:
    """Record the journal's position outside the database. Raises StoreUnavailable.

    This precedes every write that cannot be looked up, which a journal restored to an earlier point would resend.
    """
    if database_path(store.engine.url) is not None:
        await store.transact(_record_position)
    elif (guard := history.GUARDS.get(store.engine)) is not None:
        task = guard.marking
        if task is None or task.done():
            task = guard.marking = asyncio.create_task(raise_high_water(store, worker=True, force=True))
        await asyncio.shield(task)


def clock_high_ms(conn: Connection) -> int:
    """Return the clock's high-water mark as recorded by workers, in Unix milliseconds."""
    row = _HIGH.first(conn)
    return 0 if row is None else int(row[0])


def installation_of(conn: Connection) -> str:
    """Return the ID of the installation that owns the journal."""
    return str((_INSTALLATION.first(conn) or (None,))[0])


def expiry_clock_ms(conn: Connection, now_ms: int) -> int:
    """Return the time by which expiry is judged."""
    return max(now_ms, clock_high_ms(conn))


def lower_clock_high_water(conn: Connection, now_ms: int) -> None:
    """Lower the high-water mark after an operator confirms that the clock was wrong before and is right now."""
    conn.execute(update(M).where(M.c.id == 1, M.c.clock_high_ms > now_ms).values(clock_high_ms=now_ms))


def last_restore_ms(conn: Connection) -> int:
    """Return when the last restore was detected, or 0 if there was none."""
    created_ms, incarnated_ms = _BEGAN.first(conn) or (0, 0)
    return int(incarnated_ms) if incarnated_ms > created_ms else 0


def backdate(conn: Connection, since_ms: int) -> None:
    """Record that the history has been unbroken since `since_ms`, or since its creation if that is later."""
    created_ms = conn.execute(select(M.c.created_at_ms)).scalar_one()
    conn.execute(update(M).where(M.c.id == 1).values(incarnated_at_ms=max(since_ms, created_ms)))


def has_lost_events(conn: Connection) -> bool:
    """Return whether the side file proves that the journal once had more events than it has now."""
    if conn.dialect.name == "postgresql":
        known, record = history.stored_witness(conn), _high_water_record(conn)
        is_current = record.generation >= known.generation
        return (known.proven and bool(known.lost)) or (is_current and history.is_behind(conn, record))
    path = database_path(conn.engine.url)
    read = None if path is None else _read_side_file(path)
    return read is not None and read[0].position > _committed_position(conn)


def stored_identity(conn: Connection) -> JournalIdentity | None:
    """The identity as it is stored, None before the first `establish_identity`."""
    row = conn.execute(select(M.c.installation, M.c.incarnation, M.c.incarnated_at_ms)).first()
    if row is None:
        return None
    installation, incarnation, since = tuple(row)
    return JournalIdentity(
        installation=installation, incarnation=incarnation, incarnated_at_ms=since, created=False, changed=False
    )


def _establish_identity(conn: Connection, installation: str, incarnation: str, now_ms: int) -> JournalIdentity:
    found = stored_identity(conn)
    if found is not None and _matches_side_file(conn, found):
        _refresh_side_file(conn)
        return found
    if found is not None:
        begin_incarnation(conn, incarnation, now_ms)
        installation = found.installation
    else:
        row = {"installation": installation, "incarnation": incarnation, "witness": ""}
        times = {"incarnated_at_ms": now_ms, "created_at_ms": now_ms, "clock_high_ms": now_ms}
        conn.execute(insert(M).values(id=1, **row, **times))
        if conn.dialect.name == "postgresql":
            history.accept_server(conn)
        _update_side_file(conn, incarnation)
    return JournalIdentity(
        installation=installation,
        incarnation=incarnation,
        incarnated_at_ms=now_ms,
        created=found is None,
        changed=found is not None,
    )


def _refresh_side_file(conn: Connection) -> None:
    """Move the side file's content into a new file, which makes every earlier backup recognizable."""
    path = database_path(conn.engine.url)
    if path is not None and (read := _read_side_file(path)) is not None:
        with suppress(OSError):  # a full disk must not prevent opening the journal
            _write_side_file(path, read[0])


def _has_changed(conn: Connection) -> bool:
    found = stored_identity(conn)
    return found is not None and not _matches_side_file(conn, found)


def begin_incarnation(conn: Connection, incarnation: str, now_ms: int) -> None:
    """Begin a new incarnation. Unfinished commands must have been suspended first."""
    conn.execute(update(M).where(M.c.id == 1).values(incarnation=incarnation, incarnated_at_ms=now_ms))
    if conn.dialect.name == "postgresql":
        history.begin_generation(conn, _high_water_record(conn))
    _update_side_file(conn, incarnation)


def _record_tick(conn: Connection, now_ms: int, vouched_ms: int) -> int:
    from execution.store.fleet import periodic_jobs  # only workers tick

    conn.execute(update(M).where(M.c.id == 1, M.c.clock_high_ms < vouched_ms).values(clock_high_ms=vouched_ms))
    periodic_jobs.record_running(conn, periodic_jobs.WORKER, now_ms=now_ms)
    _record_position(conn)
    return clock_high_ms(conn)


def _record_position(conn: Connection) -> None:
    """Runs under the write lock, so the recorded position never decreases."""
    _update_side_file(conn, conn.execute(select(M.c.incarnation)).scalar_one())


def _matches_side_file(conn: Connection, found: JournalIdentity) -> bool:
    if conn.dialect.name == "postgresql":
        return not history.commit_loss_reason(conn, _high_water_record(conn))
    path = database_path(conn.engine.url)
    if path is None:
        return True
    read = _read_side_file(path)
    now = _current_side_file(conn, path, found.incarnation)
    if read is None:
        return False
    side, is_original = read
    return (
        (side.incarnation, side.inode) == (now.incarnation, now.inode) and side.position <= now.position and is_original
    )


def _is_original_side_file(side: _SideFile, descriptor: int, folder: Path) -> bool:
    """Return whether the open side file is the one that Remit wrote, rather than a restored copy of its content.

    A restore changes the file's ctime, but so do `chown`, `chmod` and a new hard link. Only a restore puts the content
    into a file that was created later. Where the file system has no birth times, every late ctime counts as a restore.
    """
    born_ns = platform.birth_time_ns(descriptor)
    born_after_ms = None if born_ns is None else born_ns // 1_000_000 - side.written_ms
    if born_after_ms is not None and born_after_ms > BORN_WITHIN_MS:
        return False
    if abs(os.fstat(descriptor).st_ctime_ns // 1_000_000 - side.written_ms) <= WRITTEN_WITHIN_MS:
        return True
    same_birth = born_after_ms is not None and born_after_ms >= -BORN_WITHIN_MS
    return same_birth and side.file_id in ("", _file_id(descriptor, folder))


def _file_id(descriptor: int, folder: Path) -> str:
    """Identify a file by its inode, because macOS copies birth times, and by its directory, because of hard links."""
    directory = os.open(folder, os.O_RDONLY)
    try:
        return f"{os.fstat(descriptor).st_ino}:{platform.birth_time_ns(directory)}"
    finally:
        os.close(directory)


def _high_water_record(conn: Connection) -> HighWaterRecord:
    guard = history.GUARDS.get(conn.engine)
    return HighWaterRecord() if guard is None else guard.high_water.read()


def is_lost(database: Path) -> bool:
    """Return whether the database is missing or empty although its side file records events."""
    read = _read_side_file(database)
    return read is not None and read[0].position > 0 and not (database.exists() and database.stat().st_size)


def _side_path(database: Path) -> Path:
    return database.with_name(database.name + ".incarnation")


def _current_side_file(conn: Connection, path: Path, incarnation: str) -> _SideFile:
    return _SideFile(incarnation=incarnation, inode=path.stat().st_ino, position=_committed_position(conn))


def _committed_position(conn: Connection) -> int:
    """Return the last position without this transaction's events, which could still be rolled back."""
    with conn.engine.connect() as beside:
        return last_position(beside.execution_options(**{READING: True}))


def _update_side_file(conn: Connection, incarnation: str) -> None:
    path = database_path(conn.engine.url)
    if path is None:
        return
    try:
        _write_side_file(path, _current_side_file(conn, path, incarnation))
    except OSError as error:
        raise StoreUnavailable(
            f"cannot write {_side_path(path).name} ({errno.errorcode.get(error.errno or 0, 'EIO')})"
        ) from None


def _read_side_file(database: Path) -> tuple[_SideFile, bool] | None:
    """Return the side file's content and whether it is the original. Retry if another process replaces it."""
    path = _side_path(database)
    try:
        for _ in range(READS_MAX):
            with path.open("rb") as file:
                held = _parse_side_file(json.loads(file.read(SIDE_BYTES_MAX)))
                is_original = _is_original_side_file(held, file.fileno(), path.parent)
                if os.path.samestat(os.fstat(file.fileno()), path.stat()):
                    return held, is_original
    except OSError, ValueError, TypeError:
        return None
    return None


def _parse_side_file(said: dict[str, Any]) -> _SideFile:
    """Parse the side file, ignoring fields that another release added."""
    return _SideFile(**{field.name: said[field.name] for field in fields(_SideFile) if field.name in said})


def _write_side_file(database: Path, side: _SideFile) -> None:
    """Replace the side file atomically and durably."""
    path = _side_path(database)
    with replacing(path, mode=FILE_MODE) as file:
        descriptor = file.fileno()
        begun = replace(
            side, written_ms=os.fstat(descriptor).st_mtime_ns // 1_000_000, file_id=_file_id(descriptor, path.parent)
        )
        if os.geteuid() == 0:  # after `sudo remit ...`, the journal's owner must still be able to read the file
            owner = database.stat()
            with suppress(PermissionError):
                os.fchown(descriptor, owner.st_uid, owner.st_gid)
        file.write(json.dumps(asdict(begun)).encode())
