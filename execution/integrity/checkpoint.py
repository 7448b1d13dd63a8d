"""Checkpoints: signed statements of the journal's event count and Merkle root.

Hash chains alone cannot reveal a journal that was consistently rewritten, truncated, reordered or restored. A
checkpoint stored elsewhere can. The format is C2SP tlog-checkpoint, with the time as an extension.

A `restart` checkpoint records that an operator rolled the history back on purpose. Earlier checkpoints then no longer
apply.
"""

import asyncio
import base64
import binascii
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from capabilities.errors import NoteCode, NoteError
from capabilities.note import NoteKey, NotePublicKey, open_note, sign_note
from execution.core.merkle import HASH_BYTES, MerkleTree
from execution.store.commands import journal
from execution.store.errors import StoreUnavailable
from execution.store.writer import Store

ORIGIN: Final = "remit-journal/"
LEAVES_READ: Final = 2_000
WRITER_POLL_S: Final = 0.05
WRITER_POLLS_MAX: Final = 1_200
_TIME: Final = "time "
_RESTART: Final = "restart"
_NUMBER: Final = re.compile("[0-9]{1,15}")


@dataclass(frozen=True, slots=True, kw_only=True)
class Checkpoint:
    """The state of an installation's journal at `at_ms` (Unix ms, by the signer's clock)."""

    origin: str
    size: int
    root: bytes
    at_ms: int
    restart: bool = False

    def encode(self) -> str:
        """The text that is signed."""
        root = base64.b64encode(self.root).decode()
        restart = f"{_RESTART}\n" if self.restart else ""
        return f"{self.origin}\n{self.size}\n{root}\n{_TIME}{self.at_ms}\n{restart}"

    def signed(self, key: NoteKey) -> str:
        """Return the checkpoint as a signed note."""
        return sign_note(key, self.encode())


def origin_of(installation: str) -> str:
    """Return the origin name of an installation's journal and checkpoint key."""
    return ORIGIN + installation


def open_checkpoint(note: str, key: NotePublicKey) -> Checkpoint:
    """Verify the note and return its checkpoint. Raises NoteError."""
    text = open_note(key, note)
    lines = text.splitlines()
    if len(lines) not in (4, 5) or lines[0] != key.name:
        raise NoteError(NoteCode.MALFORMED_NOTE)
    at = lines[3].removeprefix(_TIME)
    found = Checkpoint(
        origin=lines[0],
        size=int(lines[1]) if _NUMBER.fullmatch(lines[1]) else -1,
        root=_decode_root_hash(lines[2]),
        at_ms=int(at) if _NUMBER.fullmatch(at) else -1,
        restart=lines[4:] == [_RESTART],
    )
    if found.encode() != text:
        raise NoteError(NoteCode.MALFORMED_NOTE)
    return found


def _decode_root_hash(text: str) -> bytes:
    try:
        raw = base64.b64decode(text, validate=True)
    except binascii.Error, ValueError:
        raw = b""
    if len(raw) != HASH_BYTES:
        raise NoteError(NoteCode.MALFORMED_NOTE)
    return raw


class MismatchKind(StrEnum):
    """How a journal contradicts a checkpoint.

    JOURNAL_SHORTER: it was truncated or restored from an older copy.
    HISTORY_DIFFERS: covered events were changed, swapped or rewritten.
    """

    JOURNAL_SHORTER = "JOURNAL_SHORTER"
    HISTORY_DIFFERS = "HISTORY_DIFFERS"


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckpointMismatch:
    """A checkpoint that does not match the journal."""

    checkpoint: Checkpoint
    kind: MismatchKind
    events: int


class JournalHasher:
    """Maintains the Merkle root of the journal events read so far."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self.position = 0
        self._tree = MerkleTree()

    @property
    def size(self) -> int:
        """How many events were read."""
        return self._tree.size

    @property
    def root(self) -> bytes:
        """The Merkle root of the events read."""
        return self._tree.root()

    async def advance(self, sizes: frozenset[int] = frozenset(), *, size_max: int | None = None) -> dict[int, bytes]:
        """Read to the journal's end or `size_max` events, and return the root at each of `sizes` passed on the way."""
        roots = {self.size: self.root} if self.size in sizes else {}
        until = await self._settled_position()
        while self.position < until:
            after = self.position
            limit = LEAVES_READ if size_max is None else min(LEAVES_READ, size_max - self.size)
            if limit <= 0:
                break
            leaves = await self._store.read(
                lambda conn, after=after, limit=limit: journal.leaf_hashes(conn, after, limit, until)  # type: ignore[misc]  # a default argument binds the loop's value
            )
            for leaf in leaves:
                self._tree.append(leaf.digest)
                if self.size in sizes:
                    roots[self.size] = self.root
            self.position = leaves[-1].position if leaves else until
        return roots

    async def _settled_position(self) -> int:
        """Return a position before which no event can still be committed."""
        position = await self._store.transact(journal.last_position, locks=())
        writers = await self._store.hot(journal.active_writers)
        for _ in range(WRITER_POLLS_MAX):
            if not writers:
                return position
            await asyncio.sleep(WRITER_POLL_S)
            writers &= await self._store.hot(journal.active_writers)
        raise StoreUnavailable("a transaction that writes events has been open for a minute")


def checkpoints_in_force(checkpoints: Sequence[Checkpoint]) -> Sequence[Checkpoint]:
    """Return the checkpoints to verify: the last restart and all later ones.

    A copy of an earlier restart does not count, because appending one needs no key.
    """
    first_places: dict[Checkpoint, int] = {}
    for place, each in enumerate(checkpoints):
        if each.restart:
            first_places.setdefault(each, place)
    last = max(first_places.values(), default=0)
    return checkpoints[last:]


def find_mismatches(
    checkpoints: Sequence[Checkpoint], roots: Mapping[int, bytes], size: int
) -> Iterator[CheckpointMismatch]:
    """Yield the checkpoints that do not match the journal's size and roots."""
    for each in checkpoints:
        if each.size > size:
            yield CheckpointMismatch(checkpoint=each, kind=MismatchKind.JOURNAL_SHORTER, events=size)
        elif roots.get(each.size) != each.root:
            yield CheckpointMismatch(checkpoint=each, kind=MismatchKind.HISTORY_DIFFERS, events=size)
