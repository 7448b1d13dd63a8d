"""Searches an agent's reads for the values that a write replaces, and finds those that have changed since."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Collection, Sequence
from contextlib import aclosing
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from execution.catalog import Catalog
from execution.core.command import Command
from execution.core.stale_reads.comparison import Likeness, compare_with_read, is_already_written
from execution.core.stale_reads.own_writes import OwnWrite, explains_difference
from execution.core.stale_reads.replacements import AgentRead, ReplacedValue, Replacements, options_of
from execution.store.connection import Connection
from execution.store.objects.own_writes import load_own_write, writers_since
from execution.store.reads.agent_reads import PAGE_READS, KeptRead, Reader, page_of_reads

if TYPE_CHECKING:
    from execution.store.writer import Store

READS_MAX: Final = 50_000
READ_CHARS_MAX: Final = 512 * 2**20
"""Both are far above an hour's default quota."""
OWN_WRITES_MAX: Final = 512
_OWN_WRITES_AT_ONCE: Final = 32


class Shown(NamedTuple):
    """What a read showed for a value."""

    value: Any
    read: KeptRead


@dataclass
class Findings:
    """changed: the values that someone else has changed. unseen: those that no read shows.

    is_cut_short: a limit ended the search, so there may be more changed ones.
    """

    changed: dict[ReplacedValue, Shown] = field(default_factory=dict)
    unseen: dict[ReplacedValue, None] = field(default_factory=dict)
    is_cut_short: bool = False


@dataclass(frozen=True, kw_only=True)
class ReadSearch:
    """One search. `named` has the reads of the proposal's `based_on`, which replace all others."""

    store: Store
    catalog: Catalog
    root: Command
    reader: Reader
    system: str
    place: str
    replacements: Replacements
    named: Sequence[KeptRead] | None

    async def run(self, values: Collection[ReplacedValue]) -> Findings:
        """The steps go from the cheapest to the only one that contacts the system. Raises Unprepared."""
        found = Findings(unseen=dict.fromkeys(values))
        await self._compare_with_exact_reads(found)
        for value, shown in list(found.changed.items()):
            if is_already_written(value, shown.value):
                del found.changed[value]
        await self._clear_by_vague_reads(found)
        if self.named is None:  # workers that share a name cannot vouch for each other's writes
            await self._clear_by_own_writes(found)
        await self._clear_by_spelling(found)
        return found

    async def _reads(self, found: Findings) -> AsyncGenerator[KeptRead, None]:
        """Yield the reads that count, newest first."""
        if self.named is not None:
            for read in self.named:
                if (read.system, read.place) == (self.system, self.place):
                    yield read
            return
        last = None
        count = 0
        chars = 0
        while count < READS_MAX and chars < READ_CHARS_MAX:
            load = partial(page_of_reads, reader=self.reader, system=self.system, place=self.place, after=last)
            page = await self.store.read(load)
            for read in page:
                yield read
            if len(page) < PAGE_READS:
                return
            last = page[-1]
            count += len(page)
            chars += sum(len(read.result) for read in page)
        found.is_cut_short = True

    async def _compare_with_exact_reads(self, found: Findings) -> None:
        """The newest read that shows a value decides."""
        replacements = self.replacements
        async with aclosing(self._reads(found)) as reads:
            async for read in reads:
                if self._tool_of(read) not in replacements.reads:
                    continue
                for value, shown in replacements.shown_by(self._as_agent_read(read)).items():
                    if value in found.unseen:
                        self._compare(found, value, Shown(shown, read))
                if not found.unseen:
                    return

    def _compare(self, found: Findings, value: ReplacedValue, shown: Shown) -> None:
        likeness = compare_with_read(shown.value, value.before, self.replacements.cut_mark)
        if likeness is Likeness.UNCLEAR or (likeness is Likeness.PARTLY_SAME and self.named is not None):
            return
        del found.unseen[value]
        if likeness is Likeness.DIFFERENT:
            found.changed[value] = shown

    async def _clear_by_vague_reads(self, found: Findings) -> None:
        """A newer read that seems to show the present value clears it."""
        suspects = dict.fromkeys(found.changed)
        if self.named is not None:
            suspects |= found.unseen
        if not suspects:
            return
        by_read: dict[str, list[ReplacedValue]] = {}
        for value, shown in found.changed.items():
            by_read.setdefault(shown.read.command_id, []).append(value)
        async with aclosing(self._reads(found)) as reads:
            async for read in reads:
                for value in by_read.get(read.command_id, ()):
                    suspects.pop(value, None)
                if not suspects:
                    return
                for value in list(self.replacements.hinted_by(self._as_agent_read(read), suspects)):
                    suspects.pop(value, None)
                    found.changed.pop(value, None)
                    found.unseen.pop(value, None)

    async def _clear_by_own_writes(self, found: Findings) -> None:
        """The journal is read after the system, so it has every write that the preview has seen."""
        if not found.changed:
            return
        since_ms = min(shown.read.created_at_ms for shown in found.changed.values())
        find = partial(writers_since, root=self.root, system=self.system, place=self.place, since_ms=since_ms)
        command_ids = await self.store.read(find)
        undecided = dict(found.changed)
        async for writes in self._own_writes(command_ids[:OWN_WRITES_MAX]):
            for value, shown in list(undecided.items()):
                later = [each for each in writes if not each.ended_before(shown.read.created_at_ms)]
                is_explained = explains_difference(value, shown.value, later)
                if is_explained is not None:
                    del undecided[value]
                if is_explained:
                    del found.changed[value]
            if not undecided:
                return
        if len(command_ids) > OWN_WRITES_MAX:
            found.is_cut_short = True
            for value in undecided:
                del found.changed[value]

    async def _own_writes(self, command_ids: Sequence[str]) -> AsyncIterator[list[OwnWrite]]:
        """Yield a growing list, because the latest few writes usually decide."""
        writes: list[OwnWrite] = []
        for start in range(0, len(command_ids), _OWN_WRITES_AT_ONCE):
            writes += await self.store.read(partial(_load_writes, command_ids[start : start + _OWN_WRITES_AT_ONCE]))
            yield writes

    async def _clear_by_spelling(self, found: Findings) -> None:
        if not found.changed or self.replacements.read_again is None:
            return
        for value, present in (await self.replacements.read_again(list(found.changed))).items():
            if present in options_of(found.changed[value].value):
                del found.changed[value]

    def _tool_of(self, read: KeptRead) -> str:
        operation = self.catalog.reads.get((self.system, read.operation))
        return (operation.connector_name if operation else "") or read.operation

    def _as_agent_read(self, read: KeptRead) -> AgentRead:
        return AgentRead(read.command_id, self._tool_of(read), read.arguments, read.result)


def _load_writes(command_ids: Sequence[str], conn: Connection) -> list[OwnWrite]:
    return list(filter(None, (load_own_write(conn, each) for each in command_ids)))
