"""Keeps the digests of erased reads in memory, because each of an agent's writes goes through the same ones."""

from functools import partial
from typing import TYPE_CHECKING, Final

from execution.core.stale_reads.digests import ResultDigests
from execution.ports.journal import JournalCipher
from execution.store.reads.agent_reads import KeptRead, reads_without_digests

if TYPE_CHECKING:
    from execution.store.writer import Store

_KEPT_CHARS_MAX: Final = 2_000_000
"""Of the packed digests, which take about twenty times as much memory once opened."""
_READ_CHARS_MAX: Final = 16_384


class OpenedDigests:
    """Only a read that the journal still has is looked up here, so nothing that was deleted is used again."""

    def __init__(self) -> None:
        self._opened: dict[tuple[str, str], ResultDigests] = {}
        self._chars = 0

    def of(self, read: KeptRead, cipher: JournalCipher | None) -> ResultDigests:
        """Raises Unprepared if the key is missing."""
        packed = read.digests or ""
        if found := self._opened.get((read.command_id, packed)):
            return found
        digests = ResultDigests.unpack(cipher.decrypt(packed, read.command_id) if cipher else packed)
        if len(packed) <= _READ_CHARS_MAX:
            if self._chars > _KEPT_CHARS_MAX:
                self._opened.clear()
                self._chars = 0
            self._opened[read.command_id, packed] = digests
            self._chars += len(packed)
        return digests

    async def drop_deleted(self, store: Store) -> None:
        """Forget the digests that the journal no longer has. Any process may have erased them."""
        if not self._opened:
            return
        command_ids = [command_id for command_id, _ in self._opened]
        deleted = await store.read(partial(reads_without_digests, command_ids=command_ids))
        self._opened = {key: digests for key, digests in self._opened.items() if key[0] not in deleted}
        self._chars = sum(len(packed) for _, packed in self._opened)
