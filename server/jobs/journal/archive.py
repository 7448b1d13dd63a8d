"""Moves old commands to archive files, and reads, restores, erases and verifies archived data.

Archives are SQLite files in one folder, one per year. The engine runs without them. Their contents are read on demand
while the files are in that folder. With PostgreSQL, each home writes files of its own, so sharing it is optional.
"""

import asyncio
import logging
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from _remit import platform
from _remit.error_codes import ErrorCode
from capabilities.keyfile import sync_to_disk
from execution.admin.erasure import erase
from execution.admin.operations import OperationRefused
from execution.admin.retention import archive_finished_commands
from execution.core.events import JournalEvent, canonical
from execution.store.commands import artifacts, journal
from execution.store.commands.artifacts import Artifact
from execution.store.commands.journal import JournalEntry
from execution.store.commands.leaves import MerkleLeaf
from execution.store.connection import Connection
from execution.store.drivers import history
from execution.store.errors import StoreError, StoreUnavailable, StoreUnusable
from execution.store.fleet import periodic_jobs
from execution.store.maintenance import archives
from execution.store.maintenance.diagnostics import truncate_wal
from execution.store.opening import open_store, read_without_migrating
from execution.text.timestamps import format_timestamp
from server.configuration.loader import Config
from server.jobs import schedule
from server.jobs.lease import while_leased
from server.runtime.installation import Installation

EVERY_MS: Final = 86_400_000
TURN_S: Final = 600.0
"""How often a worker checks whether it should archive."""
LEAVES_READ: Final = 2_000
EVENTS_MAX: Final = 100_000
"""The event limit per saga. Retry budgets keep real sagas far below it."""
LAST: Final = 2**62
"""Past every position."""

log = logging.getLogger("remit.archives")


def archive_folder(config: Config) -> Path:
    """Return the archive folder."""
    return config.path(config.settings.retention.folder)


@dataclass(frozen=True, slots=True, kw_only=True)
class ArchiveResult:
    """What was moved, and where."""

    commands: int
    file: Path


async def archive_old_commands(at: Installation, older_than_s: float) -> ArchiveResult:
    """Archive commands that ended long enough ago. Raises StoreError, with archiving_already if a run is active."""
    return await while_leased(at, "archiving", partial(_archive_under_lock, at, older_than_s))


async def _archive_under_lock(at: Installation, older_than_s: float) -> ArchiveResult:
    now_ms, place, guard = at.clock.now_ms(), archive_folder(at.config), history.GUARDS.get(at.store.engine)
    name = at.identity.incarnation[-8:]
    if guard is not None:
        name = f"{guard.incarnation[-8:]}-{guard.high_water.own().host[-8:]}"
    path = place / f"{format_timestamp(now_ms)[:4]}-{name}.db"
    with _exclusive_lock(place):
        kept = open_store(path, readers=False, extend=False)
        try:
            sync_to_disk(place)
            before_ms = now_ms - int(older_than_s * 1000)
            moved = await archive_finished_commands(at.store, kept, file=path.name, before_ms=before_ms)
        finally:
            await kept.close()
    return ArchiveResult(commands=moved, file=path)


@contextmanager
def _exclusive_lock(place: Path) -> Iterator[None]:
    """Hold an exclusive flock(2), which is released if the process dies."""
    place.mkdir(mode=0o700, parents=True, exist_ok=True)
    descriptor = os.open(place, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        platform.lock_file(descriptor, wait=False)
        yield
    except BlockingIOError:
        raise StoreUnavailable("another process is archiving", "wait for it to finish, then try again") from None
    finally:
        os.close(descriptor)


async def archive_periodically(at: Installation, older_than_days: float) -> None:
    """Archive once a day, on one worker, until cancelled.

    With PostgreSQL, a worker's disk may be temporary, so it takes part only if the folder was created for it.
    """
    while True:
        try:
            now_ms = at.clock.now_ms()
            mine = partial(schedule.claim_job, name=periodic_jobs.RETENTION, now_ms=now_ms, every_ms=EVERY_MS)
            may_archive = not at.config.uses_postgresql or archive_folder(at.config).is_dir()
            if may_archive and await at.store.transact(mine, locks=schedule.LOCKS):
                done = await archive_old_commands(at, older_than_days * 86_400)
                result, ended_ms = canonical({"commands": done.commands}), at.clock.now_ms()
                await at.store.transact(
                    partial(periodic_jobs.finish_run, name=periodic_jobs.RETENTION, now_ms=ended_ms, result=result),
                    locks=schedule.LOCKS,
                )
                log.info("%d commands moved to the archive %s", done.commands, done.file.name)
        except (StoreError, OSError) as error:
            if not at.store.outage.explains(error):
                log.warning("archiving was interrupted: %s", error)
        await asyncio.sleep(TURN_S)


@dataclass(frozen=True, slots=True, kw_only=True)
class SagaEvents:
    """A saga's events in order. `absent` names a missing or unreadable archive that holds the first ones."""

    entries: tuple[JournalEntry, ...]
    absent: str | None

    @property
    def events(self) -> tuple[JournalEvent, ...]:
        """The events without their positions."""
        return tuple(entry.event for entry in self.entries)


async def archive_of_saga(at: Installation, root_id: str) -> str | None:
    """The archive that a saga's journal was moved to; None when it is here."""
    return await at.store.read(partial(archives.archive_file_of, root_id=root_id))


async def load_saga_events(at: Installation, root_id: str) -> SagaEvents:
    """Read a saga's events from the journal and its archive."""
    read = partial(journal.entries, after=0, limit=EVENTS_MAX, root_id=root_id)
    # One snapshot: events that were archived between two reads would be missed in both places.
    file, later = await at.store.read(lambda conn: (archives.archive_file_of(conn, root_id=root_id), read(conn)))
    earlier = () if file is None else await _read_from_archive(archive_folder(at.config) / file, read)
    return SagaEvents(entries=(*(earlier or ()), *later), absent=file if earlier is None else None)


async def load_content(at: Installation, sha256: str) -> Artifact | None:
    """Read an artifact from the journal or its archive."""
    found = await at.store.read(partial(artifacts.get, sha256=sha256))
    erased = await at.store.read(partial(artifacts.erased_at_ms, sha256=sha256))
    if found is None or found.content is not None or erased is not None:
        return found
    for path in _list_archives(at.config):
        kept = await _read_from_archive(path, partial(artifacts.get, sha256=sha256))
        if kept is not None and kept.content is not None:
            return kept
    return found


async def _read_from_archive[T](archive: Path, work: Callable[[Connection], T]) -> T | None:
    """Read from an archive. Return None if it is missing or unreadable, so that the rest can still be shown."""
    try:
        return await read_without_migrating(archive, work)
    except StoreError as error:
        log.warning("the archive %s cannot be read: %s", archive.name, error)
        return None


def _list_archives(config: Config) -> list[Path]:
    """List all archives in the folder. After a journal or command is restored, the journal may reference fewer."""
    return sorted(archive_folder(config).glob("*.db"))


@dataclass(frozen=True, slots=True, kw_only=True)
class ErasureResult:
    """The commands that record an erasure, and the missing or corrupt archives that may still hold the content."""

    commands: tuple[str, ...]
    absent: tuple[str, ...]


async def erase_everywhere(at: Installation, sha256: str, *, operator: str, reason: str) -> ErasureResult:
    """Erase content from the journal and from each archive that took it along; once more for those that were absent.
    Raises what `execution.admin.erasure.erase` raises."""
    known_gone: OperationRefused | None = None
    commands: tuple[str, ...] = ()
    try:
        commands = await erase(at.store, at.clock, sha256, operator=operator, reason=reason)
    except OperationRefused as error:
        if error.code != ErrorCode.ARTIFACT_ERASED:
            raise
        known_gone = error
    reached, closed = await erase_in_archives(at.config, sha256, at.clock.now_ms())
    if known_gone is not None and not reached and not closed:
        raise known_gone
    named = [archive_folder(at.config) / file for file in await at.store.read(archives.event_counts_by_file)]
    absent = [path for path in named if not path.exists()]
    return ErasureResult(commands=commands, absent=tuple(map(str, (*absent, *closed))))


async def erase_in_archives(config: Config, sha256: str, now_ms: int) -> tuple[int, tuple[Path, ...]]:
    """Erase content from archives. Return how many held it, and those that could not be written."""
    reached, closed = 0, []
    for path in _list_archives(config):
        try:
            kept = open_store(path, readers=False, extend=False)
            try:
                reached += await kept.transact(partial(artifacts.erase, sha256=sha256, now_ms=now_ms))
            finally:
                await kept.close()
            truncate_wal(path)
        except StoreError as error:
            log.warning("the archive %s could not be updated: %s", path.name, error)
            closed.append(path)
    return reached, tuple(closed)


async def restore_from_archive(at: Installation, root_id: str) -> bool:
    """Bring a saga's events and contents back; False when all of it is here. Raises StoreUnusable."""
    file = await archive_of_saga(at, root_id)
    if file is None:
        return False
    documents = await at.store.read(partial(archives.attached_documents, root_id=root_id))
    read = partial(archives.read_saga, root_id=root_id, documents=documents)
    whole = await read_without_migrating(archive_folder(at.config) / file, read)
    if whole is None:
        raise missing_archive_error(at.config, file)
    return await at.store.transact(partial(archives.restore_saga, whole=whole, now_ms=at.clock.now_ms()))


def missing_archive_error(config: Config, file: str) -> StoreUnusable:
    """Return the error for a missing archive."""
    fix = f"restore it from a backup to {archive_folder(config)}"
    if config.uses_postgresql:
        fix = f"run this command on the host that wrote it, or {fix}"
    return StoreUnusable(f"the archive {file} is missing or damaged", fix)


@dataclass(frozen=True, slots=True, kw_only=True)
class ArchiveCheck:
    """The result of verifying an archive against the journal.

    `events` is the number archived. `ok` is None if the file is missing, and False if it differs or is unreadable.
    """

    file: str
    events: int
    ok: bool | None


async def verify_archives(at: Installation) -> tuple[ArchiveCheck, ...]:
    """Whether each archive holds what was moved there, byte for byte, and its chains are whole."""
    files = await at.store.read(archives.event_counts_by_file)
    found = []
    for file, events in files.items():
        try:
            found.append(await _verify_archive(at, file, events))
        except StoreError as error:
            log.warning("the archive %s cannot be read: %s", file, error)
            found.append(ArchiveCheck(file=file, events=events, ok=False))
    return tuple(found)


async def _verify_archive(at: Installation, file: str, events: int) -> ArchiveCheck:
    path, found, after = archive_folder(at.config) / file, 0, 0
    chains = await read_without_migrating(
        path, lambda conn: all(not batch.findings for batch in journal.verify_all(conn))
    )
    while chains:
        leaves: tuple[MerkleLeaf, ...] | None = await read_without_migrating(
            path, partial(journal.leaf_hashes, after=after, limit=LEAVES_READ, until=LAST)
        )
        if not leaves:
            break
        found += await at.store.read(partial(archives.count_verified_events, events=leaves))
        after = leaves[-1].position
    return ArchiveCheck(file=file, events=events, ok=None if chains is None else chains and found == events)
