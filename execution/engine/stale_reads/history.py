"""Loads the reads and the writes of an agent's sessions, for the search of one preview."""

import json
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection, Sequence
from contextlib import aclosing
from dataclasses import dataclass, field
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any, Final

from execution.core.command import Command
from execution.core.outcomes import Unprepared
from execution.core.principals import BOT_INFIX
from execution.core.stale_reads.comparison import is_already_written
from execution.core.stale_reads.digests import KnownValues
from execution.core.stale_reads.own_writes import OwnWrite, explains_difference, has_left
from execution.core.stale_reads.replacements import AgentRead, ReplacedValue, Replacements, erased_read
from execution.core.stale_reads.sessions import INHERITED_MS, counts_for_ms
from execution.ports.reads import ReadCaller, ReadFailed, ReadRequest
from execution.store.commands import given_files
from execution.store.connection import Connection
from execution.store.objects.own_writes import load_own_write, writers_since
from execution.store.reads.agent_reads import PAGE_READS, KeptRead, Reader, other_sessions, page_of_reads

if TYPE_CHECKING:
    from execution.engine.leased_saga import WorkerContext

READS_MAX: Final = 50_000
READ_CHARS_MAX: Final = 512 * 2**20
"""Both are far above an hour's default quota."""
ERASED_READS_MAX: Final = 5_000
"""Older ones do not count. Failing closed here would hold every write of a busy bot."""
SESSIONS_MAX: Final = 64
"""An agent with more sessions in twelve hours is a program that connects for each job, and is treated like a bot."""
OWN_WRITES_MAX: Final = 2_000
REPEATED_READS_MAX: Final = 4
_OWN_WRITES_AT_ONCE: Final = 32


@dataclass(kw_only=True)
class AgentHistory:
    """What one agent has done on one system before a proposal of its `session`.

    arguments: those of the write.
    is_cut_short: a limit or a missing key has ended a search, so it may have missed a change.
    """

    env: WorkerContext
    root: Command
    session: str
    system: str
    place: str
    arguments: Any
    replacements: Replacements
    is_cut_short: bool = False
    _operations: dict[str, tuple[str, str]] = field(default_factory=dict)
    _writer_ids: dict[int, list[str]] = field(default_factory=dict)
    _writes: dict[str, OwnWrite | None] = field(default_factory=dict)
    _repeated: dict[tuple[str, str], Any] = field(default_factory=dict)

    def own(self) -> SessionHistory:
        """Return the history of the proposal's session."""
        return SessionHistory(self, self._reader(counts_for_ms(self.session)), {self.session})

    def named(self, reads: Sequence[KeptRead]) -> SessionHistory:
        """Return the reads of `based_on`. Workers that share a name cannot vouch for each other's writes."""
        return SessionHistory(self, [each for each in reads if (each.system, each.place) == self._where], ())

    async def inherited(self) -> list[SessionHistory]:
        """Return the other sessions, any of which the proposal's may continue after a restart.

        A bot's sessions are the runs of one program, so they form one history, in which all its writes are its own.
        """
        reader = self._reader(INHERITED_MS)
        find = partial(other_sessions, reader=reader, system=self.system, place=self.place)
        others = await self.env.store.read(find)
        if others and (BOT_INFIX in self.root.principal or len(others) > SESSIONS_MAX):
            return [SessionHistory(self, reader._replace(is_excluded=True), None)]
        return [SessionHistory(self, each, {each.session, self.session}) for each in others]

    @property
    def _where(self) -> tuple[str, str]:
        return self.system, self.place

    def _reader(self, period_ms: int) -> Reader:
        """A read that began after the proposal cannot have shaped it."""
        root = self.root
        return Reader(root.tenant, root.principal, root.created_at_ms - period_ms, root.created_at_ms, self.session)

    def tool_of(self, read: KeptRead) -> str:
        """Return the name by which the system's own code knows the read."""
        operation = self.env.catalog.reads.get((self.system, read.operation))
        return (operation.connector_name if operation else "") or read.operation

    def opened(self, read: KeptRead) -> AgentRead | None:
        """Return None if this worker lacks the key of an erased read."""
        self._operations[read.command_id] = (read.operation, read.scopes)
        tool = self.tool_of(read)
        if read.arguments is not None:
            return AgentRead(read.command_id, tool, read.arguments, read.result or "{}", read.created_at_ms)
        try:
            digests = self.env.opened_digests.of(read, self.env.performer.ports.cipher)
        except Unprepared:
            return None
        return erased_read(read.command_id, tool, read.created_at_ms, digests.knowing(self._present_values))

    @cached_property
    def _present_values(self) -> KnownValues:
        replacements = self.replacements
        listed = (*replacements.values, *replacements.noted, *replacements.tested)
        values = [(each.object, each.field, each.before) for each in listed]
        present = replacements.present() if callable(replacements.present) else replacements.present
        return KnownValues(values, present, self.arguments)

    async def repeated(self, read: AgentRead) -> AgentRead:
        """Restore more of an erased result from what the same read returns now. Raises Unprepared.

        If that fails, the placeholders stay and count as changes, which a new read of the agent settles.
        """
        name, scopes = self._operations[read.command_id]
        operation = self.env.catalog.reads.get((self.system, name))
        key = (name, read.arguments_json)
        if operation is not None and key not in self._repeated and len(self._repeated) < REPEATED_READS_MAX:
            arguments = json.loads(read.arguments_json)
            caller = ReadCaller(self.root.tenant, self.root.principal, read.at_ms)
            request = ReadRequest(
                place=self.place, arguments=arguments, scopes=frozenset(scopes.split()), caller=caller
            )
            try:
                self._repeated[key] = await operation.run(self.env.performer.ports, request)
            except ReadFailed:
                self._repeated[key] = None
        return read.restored(self._repeated.get(key))

    async def writes_after(self, read: AgentRead) -> AsyncGenerator[list[OwnWrite]]:
        """Yield the writes of all sessions, newest first. The list grows, because the latest few usually decide.

        The journal is read after the system, so it has every write that the preview has seen.
        """
        since_ms = read.at_ms
        if since_ms not in self._writer_ids:
            find = partial(writers_since, root=self.root, system=self.system, place=self.place, since_ms=since_ms)
            self._writer_ids[since_ms] = await self.env.store.read(find)
        command_ids = self._writer_ids[since_ms][:OWN_WRITES_MAX]
        writes: list[OwnWrite] = []
        for start in range(0, len(command_ids), _OWN_WRITES_AT_ONCE):
            part = command_ids[start : start + _OWN_WRITES_AT_ONCE]
            if missing := [each for each in part if each not in self._writes]:
                self._writes |= await self.env.store.read(partial(_load_writes, missing))
            writes += filter(None, map(self._writes.get, part))
            yield writes

    def has_unsearched_writes(self, read: AgentRead) -> bool:
        """Whether `writes_after` has left some out."""
        return len(self._writer_ids[read.at_ms]) > OWN_WRITES_MAX


class SessionHistory:
    """Implements `ReadHistory`. `writers` are the sessions whose writes count as its own, or None for all."""

    def __init__(self, agent: AgentHistory, source: Reader | list[KeptRead], writers: Collection[str] | None) -> None:
        self._agent = agent
        self._reader = source if isinstance(source, Reader) else None
        self._first_page = None if isinstance(source, Reader) else source
        self._writers = writers
        self.is_named = self._reader is None

    def reads(self) -> AsyncIterator[AgentRead]:
        """Yield the reads that the system's comparison understands, newest first."""
        return self.reads_of(self._agent.replacements.reads)

    async def reads_of(self, tools: Collection[str] | None) -> AsyncIterator[AgentRead]:
        """Yield the reads of these tools, or of all, newest first."""
        erased = 0
        async for kept in self._kept_reads():
            if tools is not None and self._agent.tool_of(kept) not in tools:
                continue
            erased += kept.arguments is None
            if erased > ERASED_READS_MAX:
                return
            read = self._agent.opened(kept)
            if read is None:
                self._agent.is_cut_short = True
                return
            yield read

    async def _kept_reads(self) -> AsyncIterator[KeptRead]:
        if self._first_page is None:
            self._first_page = await self._page(None)
        page = self._first_page
        count = 0
        chars = 0
        while True:
            for read in page:
                yield read
            if self.is_named or len(page) < PAGE_READS:
                return
            count += len(page)
            chars += sum(len(read.digests or read.result or "") for read in page)
            if count >= READS_MAX or chars >= READ_CHARS_MAX:
                self._agent.is_cut_short = True
                return
            page = await self._page(page[-1])

    async def _page(self, after: KeptRead | None) -> list[KeptRead]:
        agent = self._agent
        assert self._reader is not None
        load = partial(page_of_reads, reader=self._reader, system=agent.system, place=agent.place, after=after)
        return await agent.env.store.read(load)

    async def file(self, read: AgentRead, ref: str) -> bytes | None:
        """Return a file that the agent had at the time of the read."""
        root = self._agent.root

        def load(conn: Connection) -> bytes | None:
            found = given_files.load(conn, given_files.current(conn, root.tenant, read.at_ms, root.principal), ref)
            return found[1] if found else None

        return await self._agent.env.store.read(load)

    def is_already_written(self, value: ReplacedValue, read: AgentRead, shown: Any) -> bool:
        """A placeholder does not tell whether the change was that of a number."""
        return not read.has_placeholders and is_already_written(value, shown)

    async def is_own_change(self, value: ReplacedValue, read: AgentRead, shown: Any = ReplacedValue.UNKNOWN) -> bool:
        """Whether the session's writes since the read account for the present value."""
        return await self._ask_writes(read, partial(explains_difference, value, shown))

    async def was_written(self, value: ReplacedValue, read: AgentRead) -> bool:
        """Whether the session's last write of the value since the read has left it as it is."""
        return await self._ask_writes(read, partial(has_left, value))

    async def was_overwritten(self, value: ReplacedValue, read: AgentRead) -> bool:
        """Whether one of the session's latest writes since the read has left another value, and was not undone.

        This is asked of every value that looks unchanged, so a job that works through a list must not load all of them.
        """
        if self.is_named:
            return False
        async with aclosing(self._agent.writes_after(read)) as batches:
            latest: Sequence[OwnWrite] = await anext(batches, [])
        return has_left(value, [each for each in latest if self._is_own(each) and not each.is_undone]) is False

    async def records_after(self, read: AgentRead) -> Sequence[tuple[Any, bool]]:
        """Return the `record` of each write of the session since the read, newest first, and whether it undoes that."""
        if self.is_named:
            return []
        writes: Sequence[OwnWrite] = []
        async for found in self._agent.writes_after(read):
            writes = found
        landed = (each for each in writes if each.has_landed and self._is_own(each))
        return [(json.loads(each.record), each.is_undo) for each in landed if each.record]

    def _is_own(self, write: OwnWrite) -> bool:
        return self._writers is None or write.session in self._writers

    async def _ask_writes(self, read: AgentRead, ask: Callable[[Sequence[OwnWrite]], bool | None]) -> bool:
        """If there are too many writes to tell, a person decides, so the change is not held against the agent."""
        if self.is_named:
            return False
        async for writes in self._agent.writes_after(read):
            answer = ask([each for each in writes if self._is_own(each)])
            if answer is not None:
                return answer
        if not self._agent.has_unsearched_writes(read):
            return False
        self._agent.is_cut_short = True
        return True


def _load_writes(command_ids: Sequence[str], conn: Connection) -> dict[str, OwnWrite | None]:
    return {each: load_own_write(conn, each) for each in command_ids}
