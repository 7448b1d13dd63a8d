"""Finds the writes in which one copy of a program would drop what another has added to a text.

Calls without a session share one history, so each copy's writes look like the other's own, and each copy's reads clear
the other's writes. Only the new text shows that it was made from an older one.

Every text keeps an empty one, so that case needs other signs to tell it from a job that sets a status twice: both texts
are sentences, and two reads have shown the value before it was filled.
"""

import re
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from execution.core.stale_reads.own_writes import ValueChange, has_digest, key_of
from execution.core.stale_reads.replacements import AgentRead, ReadVerdict, ReplacedValue
from execution.engine.stale_reads.history import AgentHistory, SessionHistory

_WORD: Final = re.compile(r"\w+(?:[-.:/@]\w+)*")
"""A number, a date or a state such as `pending-review` is one word."""
_SENTENCE_ENDS: Final = (".", "!", "?", "\N{IDEOGRAPHIC FULL STOP}", "\n")
_SENTENCE_WORDS_MIN: Final = 3
_EMPTY: Final = (None, "", "\n")

Compare = Callable[[SessionHistory, Sequence[ReplacedValue]], Awaitable[ReadVerdict]]


@dataclass(frozen=True)
class _Rewrite:
    """A text that loses some of its words. `kept` has those that stay."""

    value: ReplacedValue
    kept: Counter[str]

    def keeps(self, text: str) -> bool:
        """Whether both the present text and the new one have all the words of another."""
        first = _WORD.search(text)
        if first is None or first[0] not in self.kept or len(text) >= len(self.value.before):
            return False
        return Counter(_WORD.findall(text)) <= self.kept


class _ChosenReads(SessionHistory):
    """Some reads and no own writes, so a value counts as changed if the first read that shows it shows another."""

    def __init__(self, agent: AgentHistory, reads: Sequence[AgentRead]) -> None:
        super().__init__(agent, [], ())
        self._reads = reads

    async def reads_of(self, tools: Collection[str] | None) -> AsyncIterator[AgentRead]:
        for read in self._reads:
            if tools is None or read.tool in tools:
                yield read


async def drops_addition(
    agent: AgentHistory, values: Collection[ReplacedValue], compare: Compare
) -> ReplacedValue | None:
    """Return a value whose new text keeps one that the agent read, and drops words that it has added since."""
    rewrites = [] if agent.session else list(filter(None, map(_rewrite_of, values)))
    if not rewrites:
        return None
    reads = [read async for read in agent.own().reads_of(None)]
    search = _Search(agent, compare)
    return await search.older_text(reads, rewrites) or await search.empty_text(reads, rewrites)


@dataclass(frozen=True)
class _Search:
    """Its methods take the reads newest first."""

    agent: AgentHistory
    compare: Compare

    async def older_text(self, reads: Sequence[AgentRead], rewrites: Sequence[_Rewrite]) -> ReplacedValue | None:
        by_value = {each.value: each for each in rewrites if each.kept}
        reads = [
            read
            for read in reads
            if any(each.keeps(text) for each in by_value.values() for text in _texts_in(read.result))
        ]
        async for read, value in self._outdated(reads, by_value):
            for text in filter(by_value[value].keeps, set(_texts_in(read.result))):
                async for change in self._changes(value, read):
                    if has_digest(replace(value, before=text), change.before):
                        return value
        return None

    async def empty_text(self, reads: Sequence[AgentRead], rewrites: Sequence[_Rewrite]) -> ReplacedValue | None:
        values = {each.value for each in rewrites if _is_sentence(each.value.before) and _is_sentence(each.value.after)}
        filled = set()
        async for read, value in self._outdated(reads, values):
            if value in filled:
                return value
            changes = [each async for each in self._changes(value, read)]
            if len(changes) == 1 and any(has_digest(replace(value, before=each), changes[0].before) for each in _EMPTY):
                filled.add(value)
            else:
                values.remove(value)
        return None

    async def _outdated(
        self, reads: Sequence[AgentRead], values: Collection[ReplacedValue]
    ) -> AsyncIterator[tuple[AgentRead, ReplacedValue]]:
        """Yield each read that showed one of the values as it no longer is. The caller may remove values meanwhile.

        A comparison does not say which read decided, so the reads are halved. The oldest goes first, and so decides.
        """
        pending = [(reads, list(values))]
        while pending:
            part, suspects = pending.pop()
            suspects = [each for each in suspects if each in values]
            if not (part and suspects):
                continue
            verdict = await self.compare(_ChosenReads(self.agent, part[::-1]), suspects)
            if not verdict.doubt:
                changed = set(verdict.changed)
                suspects = [each for each in suspects if each in changed]
            if len(part) > 1:
                middle = len(part) // 2
                pending += [(part[middle:], suspects), (part[:middle], suspects)]
                continue
            for value in suspects:
                yield part[0], value

    async def _changes(self, value: ReplacedValue, read: AgentRead) -> AsyncIterator[ValueChange]:
        """Yield what the agent's writes have done to the value since the read."""
        key = key_of(value.object, value.field)
        count = 0
        async for writes in self.agent.writes_after(read):
            for write in writes[count:]:
                if key in write.changes:
                    yield write.changes[key]
            count = len(writes)
        self.agent.is_cut_short |= self.agent.has_unsearched_writes(read)


def _rewrite_of(value: ReplacedValue) -> _Rewrite | None:
    if value.how != "sets" or not (isinstance(value.before, str) and isinstance(value.after, str)):
        return None
    present = Counter(_WORD.findall(value.before))
    kept = present & Counter(_WORD.findall(value.after))
    can_keep_text = bool(kept) or (_is_sentence(value.before) and _is_sentence(value.after))
    return _Rewrite(value, kept) if can_keep_text and kept != present else None


def _is_sentence(text: str) -> bool:
    words = [word for word in _WORD.findall(text) if word.isalpha()]
    return len(words) >= _SENTENCE_WORDS_MIN or text.rstrip(" ").endswith(_SENTENCE_ENDS)


def _texts_in(document: Any) -> Iterator[str]:
    if isinstance(document, str):
        yield document
    elif isinstance(document, dict | list):
        for member in document.values() if isinstance(document, dict) else document:
            yield from _texts_in(member)
