"""Exports signed checkpoints of the journal to a file outside the database.

The file is append-only: signed notes, each followed by an empty line. It should be stored where users who can write the
database cannot rewrite it (a remote mount, `chattr +a`). If the journal contradicts any checkpoint, no new one is
signed, because that would endorse the altered journal.

With PostgreSQL, the workers that have the signing key elect one exporter. Their files need not be shared: each holds
valid checkpoints, and a signed restart note reaches the other hosts through the database.
"""

import asyncio
import errno
import logging
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from _remit import files, platform
from capabilities.errors import KeyFileError, NoteError
from capabilities.keyfile import PUBLIC_MODE, read_public_file, replace_file, sync_to_disk
from capabilities.keys import load_private_key, save_private_key
from capabilities.note import NOTE_BYTES_MAX, NoteKey, NotePublicKey, decode_note_key, generate_note_key
from execution.core.merkle import FullMerkleTree
from execution.integrity.checkpoint import (
    Checkpoint,
    CheckpointMismatch,
    JournalHasher,
    checkpoints_in_force,
    find_mismatches,
    open_checkpoint,
    origin_of,
)
from execution.integrity.inclusion import IncludedEvent, build_proof_document
from execution.policy.restrictions import freeze_everything
from execution.store.batches.idle_poll import IdlePoll
from execution.store.batches.jobs import PrefetchingWork
from execution.store.commands import journal
from execution.store.commands.leaves import MerkleLeaf
from execution.store.connection import Connection
from execution.store.errors import StoreError
from execution.store.incarnation import current_incarnation
from server.configuration.loader import CONFIG_NAME, Config, ConfigError
from server.jobs import lease, schedule
from server.jobs.idle import idle_poll
from server.jobs.journal.archive import load_saga_events, missing_archive_error
from server.jobs.journal.checkpoint_file import CheckpointFile
from server.runtime.installation import Installation

TAIL_BYTES: Final = 512
"""Normally enough to hold the newest note."""
EVENTS_MAX: Final = 256
"""This many new events, or a pivot, trigger an early export."""
LOOK_S: Final = 1.0
CONTRADICTED_S: Final = 60.0
"""The delay before rechecking a journal that contradicts its checkpoints."""
LOCK_POLL_S: Final = 0.05
LOCK_TRIES: Final = 1_200
RESTART: Final = "checkpoint_restart"

log = logging.getLogger("remit.checkpoints")


class JournalMismatch(Exception):
    """The journal does not match an earlier checkpoint."""

    code = "journal_contradicts"

    def __init__(self, found: CheckpointMismatch) -> None:
        super().__init__(f"{found.kind.value}: the checkpoint of {found.checkpoint.size} events")
        self.found = found


@dataclass(frozen=True, slots=True, kw_only=True)
class ExportedCheckpoints:
    """The export file's contents. `unreadable` covers notes that are malformed or not signed by the key."""

    checkpoints: tuple[Checkpoint, ...] = ()
    unreadable: int = 0


def public_key_file(config: Config) -> Path:
    """Return the path of the public checkpoint key."""
    return config.path(config.settings.checkpoints.public_file)


def make_key(private: Path, public: Path, installation: str) -> NoteKey:
    """A new key pair in two files. Raises KeyFileError."""
    key = generate_note_key(origin_of(installation))
    save_private_key(key, private)
    public.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    replace_file(public, key.public_key().encode().encode() + b"\n", mode=PUBLIC_MODE)
    return key


def signing_key(config: Config) -> NoteKey:
    """Load the checkpoint signing key, creating it on first use. Raises KeyFileError.

    If only the public key exists, the private key was lost and is not replaced.
    """
    path, installation = config.path(config.settings.checkpoints.key_file), config.settings.installation.id
    if not path.exists() and not public_key_file(config).exists():
        return make_key(path, public_key_file(config), installation)
    return NoteKey(name=origin_of(installation), private=load_private_key(path))


def load_public_key(config: Config) -> NotePublicKey:
    """Load the public checkpoint key. Raises KeyFileError, ConfigError."""
    return read_public_key(public_key_file(config))


def read_public_key(path: Path) -> NotePublicKey:
    """Read a public checkpoint key from a file. Raises KeyFileError, ConfigError."""
    try:
        return decode_note_key(files.decode(read_public_file(path, bytes_max=NOTE_BYTES_MAX), path).strip())
    except NoteError, files.FileError:
        fix = "Restore it from a backup, or from the copy that your auditor holds."
        raise ConfigError(str(path), "not a checkpoint public key", fix) from None


def export_file(config: Config) -> Path:
    """Where checkpoints go. Raises ConfigError."""
    named = config.settings.checkpoints.file
    if named is None:
        fix = "Set file in [checkpoints] to a path that users with write access to the database cannot change."
        raise ConfigError(f"{config.home / CONFIG_NAME}, checkpoints", "no checkpoint file is configured", fix)
    return config.path(named)


def read_exported(path: Path, key: NotePublicKey, *, tail_bytes: int | None = None) -> ExportedCheckpoints:
    """Verify all notes in order, or with `tail_bytes` only the newest ones. Raises KeyFileError.

    An incomplete last note is still being written.
    """
    if not path.exists():
        return ExportedCheckpoints()
    file = CheckpointFile(path, key)
    notes = file.verify_from(0) if tail_bytes is None else file.verify_tail(tail_bytes)
    valid = tuple(filter(None, notes))
    return ExportedCheckpoints(checkpoints=valid, unreadable=len(notes) - len(valid))


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckpointComparison(ExportedCheckpoints):
    """The exported checkpoints and those that contradict the journal, earliest first."""

    findings: tuple[CheckpointMismatch, ...] = ()

    @property
    def ok(self) -> bool:
        """Whether the journal passed the comparison."""
        return not self.findings and not self.unreadable

    @property
    def declared_rollbacks(self) -> tuple[Checkpoint, ...]:
        """The checkpoints at which an operator declared a deliberate rollback."""
        return tuple(each for each in self.checkpoints if each.restart)

    def document(self) -> dict[str, Any]:
        """Return the JSON representation."""
        return {
            "ok": self.ok,
            "count": len(self.checkpoints),
            "newest_size": self.checkpoints[-1].size if self.checkpoints else None,
            "unreadable": self.unreadable,
            "restarts": [each.at_ms for each in self.declared_rollbacks],
            "findings": [
                {"kind": f.kind.value, "size": f.checkpoint.size, "at_ms": f.checkpoint.at_ms, "events": f.events}
                for f in self.findings
            ],
        }


async def compare_checkpoints(at: Installation, exported: ExportedCheckpoints) -> CheckpointComparison:
    """Compare all exported checkpoints with the journal."""
    exported = await with_restart(at, exported)
    found = await _find_mismatches(JournalHasher(at.store), exported)
    return CheckpointComparison(checkpoints=exported.checkpoints, unreadable=exported.unreadable, findings=found)


async def with_restart(
    at: Installation, exported: ExportedCheckpoints, descriptor: int | None = None
) -> ExportedCheckpoints:
    """Add a newer restart that was signed on another host, and append it to the file if a descriptor is given."""
    if not at.config.uses_postgresql or not exported.checkpoints:
        return exported
    note = str((await at.store.read(partial(schedule.load_state, name=RESTART))).get("note", ""))
    try:
        found = open_checkpoint(note, load_public_key(at.config))
    except NoteError, KeyFileError:
        return exported
    if not found.restart or found.at_ms <= exported.checkpoints[-1].at_ms:
        return exported
    if descriptor is not None:
        _append_note(descriptor, note)
    return replace(exported, checkpoints=(*exported.checkpoints, found))


async def write_checkpoint(at: Installation, *, restart: bool = False) -> tuple[Checkpoint, str]:
    """Sign and export a checkpoint. Raises ConfigError, KeyFileError, JournalMismatch, OSError.

    With `restart`, the note declares that earlier checkpoints no longer apply.
    """
    path, key, ledger = export_file(at.config), signing_key(at.config), JournalHasher(at.store)
    file = CheckpointFile(path, key.public_key())
    async with _open_locked(path) as descriptor:
        await _read_newest(at, file, descriptor)
        if restart:
            await ledger.advance()
        elif found := await file.find_mismatch(at.store, ledger):
            raise JournalMismatch(found)
        checkpoint = _current_checkpoint(at, ledger, key, restart=restart)
        note = _append_note(descriptor, checkpoint.signed(key))
        if restart and at.config.uses_postgresql:
            await at.store.transact(lambda conn: schedule.save_state(conn, RESTART, {"note": note}, checkpoint.at_ms))
        return checkpoint, note


async def prove_saga(at: Installation, root_id: str) -> dict[str, Any]:
    """Every event of a saga with its proof, under a fresh checkpoint.

    Raises what `write_checkpoint` does, and StoreUnusable when some are in a missing archive.
    """
    checkpoint, note = await write_checkpoint(at)
    told = await load_saga_events(at, root_id)
    if told.absent is not None:
        raise missing_archive_error(at.config, told.absent)

    def read_journal(conn: Connection) -> tuple[MerkleLeaf, ...]:
        return journal.leaf_hashes(conn, 0, checkpoint.size, journal.last_position(conn))

    leaves = await at.store.read(read_journal)
    tree = await asyncio.to_thread(FullMerkleTree, [leaf.digest for leaf in leaves])
    assert tree.root() == checkpoint.root, "the journal is append-only, so the signed prefix is unchanged"
    places = {leaf.position: place for place, leaf in enumerate(leaves)}
    included = [
        IncludedEvent(index=places[entry.position], event=entry.event, proof=tree.proof(places[entry.position]))
        for entry in told.entries
        if entry.position in places
    ]
    return build_proof_document(note, included)


class CheckpointExporter:
    """Exports as the journal grows: one pass over all of it when it starts, then only over what is new."""

    def __init__(self, at: Installation) -> None:
        self._at = at
        path = export_file(at.config)
        self._key = signing_key(at.config)
        self._file = CheckpointFile(path, self._key.public_key())
        self._ledger = JournalHasher(at.store)
        self._begun = False
        self._matched: Checkpoint | None = None
        self._incarnation = current_incarnation(at.store, "")

    @property
    def position(self) -> int:
        """The last journal position read."""
        return self._ledger.position

    async def export_new(self) -> Checkpoint | None:
        """Export what is new, if anything is. Raises JournalMismatch, KeyFileError, OSError, StoreError."""
        async with _open_locked(self._file.path) as descriptor:
            newest = await _read_newest(self._at, self._file, descriptor)
            found = await self._find_mismatch(newest)
            if (incarnation := current_incarnation(self._at.store, "")) != self._incarnation:
                # The journal was restored, so the events read so far may be gone.
                self._ledger, self._begun, self._incarnation = JournalHasher(self._at.store), False, incarnation
                return None
            if found:
                raise JournalMismatch(found)
            self._begun = True
            self._matched = newest
            if newest is not None and newest.size == self._ledger.size:
                return None
            checkpoint = _current_checkpoint(self._at, self._ledger, self._key, restart=False)
            _append_note(descriptor, checkpoint.signed(self._key))
            return checkpoint

    async def _find_mismatch(self, newest: Checkpoint | None) -> CheckpointMismatch | None:
        """After the first pass, only the newest note is compared, in case another process has written it."""
        if not self._begun:
            self._ledger = JournalHasher(self._at.store)  # an interrupted first pass has advanced the last one
            return await self._file.find_mismatch(self._at.store, self._ledger)
        # A note that has matched is not compared again, because the hasher has passed it if an export failed since.
        unchecked = () if newest is None or newest == self._matched else (newest,)
        found = await _find_mismatches(self._ledger, ExportedCheckpoints(checkpoints=unchecked))
        return found[0] if found else None


async def _read_newest(at: Installation, file: CheckpointFile, descriptor: int) -> Checkpoint | None:
    """Append any restart that another host has signed, and return the newest valid checkpoint."""
    tail = await asyncio.to_thread(read_exported, file.path, file.key, tail_bytes=TAIL_BYTES)
    tail = await with_restart(at, tail, descriptor)
    return tail.checkpoints[-1] if tail.checkpoints else None


async def export_periodically(at: Installation) -> None:
    """Export checkpoints whenever this worker is the elected exporter, until cancelled."""
    while True:
        if not at.config.uses_postgresql or at.config.path(at.config.settings.checkpoints.key_file).exists():
            with suppress(StoreError):
                await lease.while_leased(at, "exporting checkpoints", partial(_export_until_cancelled, at))
        await asyncio.sleep(lease.RENEW_S)


async def _export_until_cancelled(at: Installation) -> None:
    """Export checkpoints until cancelled, logging and retrying each failure.

    A journal that contradicts a checkpoint may have lost records of sent requests, so everything is frozen, once,
    for an operator to investigate.
    """
    every_s, exporter, frozen = at.config.settings.checkpoints.every_s, CheckpointExporter(at), False
    idle = idle_poll(at)
    while True:
        try:
            await exporter.export_new()
        except JournalMismatch as error:
            log.error("the journal does not match a checkpoint (%s). Writes are frozen; run `remit verify`", error)
            frozen = frozen or await _freeze_everything(at)
            exporter = CheckpointExporter(at)
            await asyncio.sleep(CONTRADICTED_S)
        except (StoreError, KeyFileError, OSError) as error:
            if not at.store.outage.explains(error):
                log.warning("no checkpoint could be exported: %s", getattr(error, "code", None) or error)
            await asyncio.sleep(every_s)
        else:
            await _wait_until_due(at, exporter.position, every_s, idle)


async def _wait_until_due(at: Installation, position: int, every_s: float, idle: IdlePoll) -> None:
    """Wait for the interval, or until many or important events are unexported."""
    until_s = at.clock.awake_s() + every_s
    while (left_s := until_s - at.clock.awake_s()) > 0:
        await asyncio.sleep(min(LOOK_S, left_s))
        if idle.can_skip():
            continue
        with suppress(StoreError):  # the next export reports it
            events, pivot = await at.store.read(PrefetchingWork(partial(journal.activity_since, after=position)))
            if pivot or events >= EVENTS_MAX:
                return
            idle.found_nothing()


async def _freeze_everything(at: Installation) -> bool:
    """Freeze everything, and return whether the freeze was stored."""
    reason, now_ms = "the journal does not match a signed checkpoint", at.clock.now_ms()
    try:
        await at.store.transact(lambda conn: freeze_everything(conn, at.ids.new("act"), reason=reason, now_ms=now_ms))
    except StoreError as error:
        log.warning("the freeze could not be recorded: %s", error.code)
        return False
    return True


async def _find_mismatches(ledger: JournalHasher, exported: ExportedCheckpoints) -> tuple[CheckpointMismatch, ...]:
    held = checkpoints_in_force(exported.checkpoints)
    roots = await ledger.advance(frozenset(each.size for each in held))
    return tuple(find_mismatches(held, roots, ledger.size))


def _current_checkpoint(at: Installation, ledger: JournalHasher, key: NoteKey, *, restart: bool) -> Checkpoint:
    now_ms = at.clock.now_ms()
    return Checkpoint(origin=key.name, size=ledger.size, root=ledger.root, at_ms=now_ms, restart=restart)


def _append_note(descriptor: int, note: str) -> str:
    """Append atomically and durably, first terminating any torn earlier write."""
    size = os.fstat(descriptor).st_size
    ended = size == 0 or os.pread(descriptor, 2, size - 2) == b"\n\n"
    written = (note if ended else f"\n\n{note}").encode() + b"\n"
    if os.write(descriptor, written) != len(written):
        os.ftruncate(descriptor, size)
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
    platform.full_sync(descriptor)
    return note


@asynccontextmanager
async def _open_locked(path: Path) -> AsyncIterator[int]:
    """Open the file for appending under an exclusive flock(2), which is released if the process dies."""
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    flags = os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW
    descriptor = os.open(path, flags, PUBLIC_MODE)
    try:
        sync_to_disk(path.parent)
        for _ in range(LOCK_TRIES):
            try:
                platform.lock_file(descriptor, wait=False)
            except BlockingIOError:
                await asyncio.sleep(LOCK_POLL_S)
            else:
                break
        else:
            raise OSError(errno.EAGAIN, os.strerror(errno.EAGAIN), str(path))
        yield descriptor
    finally:
        os.close(descriptor)
