"""Reads the checkpoint file in batches, because it grows without a limit. Every reader raises KeyFileError."""

import asyncio
import base64
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from capabilities.errors import NoteError
from capabilities.keyfile import open_public_file
from capabilities.note import NOTE_BYTES_MAX, NotePublicKey
from execution.integrity.checkpoint import (
    ORIGIN,
    Checkpoint,
    CheckpointMismatch,
    JournalHasher,
    find_mismatches,
    open_checkpoint,
)
from execution.store.writer import Store

BATCH_BYTES: Final = 1024 * 1024
_NOTE_START: Final = ORIGIN.encode()
_BETWEEN_NOTES: Final = b"\n" + _NOTE_START
_SIZE_AND_ROOT: Final = re.compile(rb".*\n([0-9]{1,15})\n([A-Za-z0-9+/]{43}=)\n")


@dataclass(frozen=True, slots=True)
class CheckpointFile:
    """A file of notes, and the key that must have signed them."""

    path: Path
    key: NotePublicKey

    def verify_from(self, offset: int) -> list[Checkpoint | None]:
        """Verify the notes that begin after the offset, or all for 0. None stands for an unreadable one."""
        found: list[Checkpoint | None] = []
        for batch in self._batches(offset):
            found.extend(map(self._verify, batch))
        return found

    def verify_tail(self, tail_bytes: int) -> list[Checkpoint | None]:
        """Verify the notes at the end of the file, and go further back until one of them is valid."""
        size = self.path.stat().st_size
        while True:
            found = self.verify_from(max(0, size - tail_bytes))
            if any(found) or tail_bytes >= size:
                return found
            tail_bytes *= 4

    async def find_mismatch(self, store: Store, hasher: JournalHasher) -> CheckpointMismatch | None:
        """Compare every note in force with the journal, and advance the hasher to the journal's end if all match.

        The newest note is not enough, because whoever can append to the file could repeat an older one. But a note that
        agrees with the journal is harmless even if it is forged, so only the others' signatures are verified.
        """
        out_of_order: dict[tuple[int, bytes], Checkpoint] = {}
        to_skip = await self._count_before_restart()
        for batch in self._batches():
            claims = _unverified_claims(batch[to_skip:])
            to_skip = max(0, to_skip - len(batch))
            sizes = frozenset(size for size, _ in claims.values())
            hashed_before = hasher.size
            roots = await hasher.advance(sizes, size_max=max(sizes, default=0))
            for note, (size, root) in claims.items():
                if roots.get(size) == root or (size, root) in out_of_order:
                    continue
                await asyncio.sleep(0)  # a file full of another key's notes must not stall the worker
                checkpoint = self._verify(note)
                if checkpoint is None:
                    continue
                if size >= hashed_before:
                    return next(find_mismatches([checkpoint], roots, hasher.size))
                out_of_order[size, root] = checkpoint
        await hasher.advance()
        return await _compare_from_start(store, list(out_of_order.values()))

    async def _count_before_restart(self) -> int:
        """Return how many notes are no longer in force, by the rule of `checkpoints_in_force`."""
        first_places: dict[Checkpoint, int] = {}
        count = 0
        for batch in self._batches():
            for place, note in enumerate(batch, start=count):
                checkpoint = self._verify(note) if b"\nrestart\n" in note else None
                if checkpoint is not None and checkpoint.restart:
                    first_places.setdefault(checkpoint, place)
            count += len(batch)
            await asyncio.sleep(0)
        return max(first_places.values(), default=0)

    def _verify(self, note: bytes) -> Checkpoint | None:
        try:
            return open_checkpoint(note.decode("utf-8", "replace").removesuffix("\n"), self.key)
        except NoteError:
            return None

    def _batches(self, offset: int = 0) -> Iterator[list[bytes]]:
        """Yield the notes in order. Other text at the start of the file counts as a note, which is unreadable."""
        is_cut = offset > 0
        last = b""
        with open_public_file(self.path) as file:
            file.seek(offset)
            while chunk := file.read(BATCH_BYTES):
                *notes, last = _split_notes(last + chunk)
                if notes and is_cut:
                    del notes[0]
                    is_cut = False
                if len(last) > 2 * NOTE_BYTES_MAX:  # this is too long for a note, but the next may begin at its end
                    last = last[:NOTE_BYTES_MAX] + last[-NOTE_BYTES_MAX:]
                yield [note for note in notes if not note.isspace()]
        is_being_written = last.startswith(_NOTE_START) and not last.endswith(b"\n\n")
        if last.strip() and not is_cut and not is_being_written:
            yield [last]


def _split_notes(text: bytes) -> Iterator[bytes]:
    """Split before each line that names an origin."""
    start = 0
    while (newline := text.find(_BETWEEN_NOTES, start)) >= 0:
        yield text[start : newline + 1]
        start = newline + 1
    yield text[start:]


def _unverified_claims(notes: list[bytes]) -> dict[bytes, tuple[int, bytes]]:
    """Return the number of events and the root that each note states."""
    claims = {}
    for note in notes:
        if stated := _SIZE_AND_ROOT.match(note):
            claims[note] = (int(stated[1]), base64.b64decode(stated[2]))
    return claims


async def _compare_from_start(store: Store, checkpoints: list[Checkpoint]) -> CheckpointMismatch | None:
    """A hasher cannot go back, so checkpoints that it had already passed need a new one."""
    if not checkpoints:
        return None
    hasher = JournalHasher(store)
    roots = await hasher.advance(frozenset(each.size for each in checkpoints))
    return next(find_mismatches(checkpoints, roots, hasher.size), None)
