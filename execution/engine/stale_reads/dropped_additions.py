"""Finds the writes in which one copy of a program would drop what another has added to a text.

Calls without a session share one history, so each copy's writes look like the other's own, and each copy's reads clear
the other's writes. Only the new text shows that it was made from an older one.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from typing import Any, Final

from execution.core.stale_reads.own_writes import has_digest, key_of
from execution.core.stale_reads.replacements import AgentRead, ReplacedValue
from execution.engine.stale_reads.history import AgentHistory

_WORD: Final = re.compile(r"\w+(?:[-.:/@]\w+)*")
"""A number, a date or a state such as `pending-review` is one word."""
_READS_MAX: Final = 500
"""Copies that run at the same time are a few reads apart."""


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


async def drops_addition(agent: AgentHistory, values: Collection[ReplacedValue]) -> ReplacedValue | None:
    """Return a value whose new text keeps one that the agent read, and drops words that it has added since."""
    rewrites = [] if agent.session else list(filter(None, map(_rewrite_of, values)))
    if not rewrites:
        return None
    count = 0
    async for read in agent.own().reads_of(None):
        texts = set(_texts_in(read.result))
        for rewrite in rewrites:
            for text in filter(rewrite.keeps, texts):
                if await _has_replaced(agent, read, replace(rewrite.value, before=text)):
                    return rewrite.value
        count += 1
        if count == _READS_MAX:
            break
    return None


def _rewrite_of(value: ReplacedValue) -> _Rewrite | None:
    if value.how != "sets" or not (isinstance(value.before, str) and isinstance(value.after, str)):
        return None
    present = Counter(_WORD.findall(value.before))
    kept = present & Counter(_WORD.findall(value.after))
    return _Rewrite(value, kept) if kept and kept != present else None


def _texts_in(document: Any) -> Iterator[str]:
    if isinstance(document, str):
        yield document
    elif isinstance(document, dict | list):
        for member in document.values() if isinstance(document, dict) else document:
            yield from _texts_in(member)


async def _has_replaced(agent: AgentHistory, read: AgentRead, shown: ReplacedValue) -> bool:
    """Whether a write of the agent since the read has found the value as that showed it."""
    key = key_of(shown.object, shown.field)
    async for writes in agent.writes_after(read):
        if any(key in write.changes and has_digest(shown, write.changes[key].before) for write in writes):
            return True
    return False
