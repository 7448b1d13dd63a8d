"""Compares the database's own counts of changed rows with the changes that Remit knows of."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable

from adapters._database._cascades import Cascade
from adapters._database._dialect import WHOLE_DATABASE, Counters
from adapters._database._row_source import RowSource


class RowCounter:
    """Counts from `start` on. PostgreSQL's counters can include earlier transactions of the same session."""

    def __init__(self, source: RowSource, baseline: Counters) -> None:
        self._source = source
        self._baseline = baseline

    @classmethod
    async def start(cls, source: RowSource) -> RowCounter:
        """Read the baseline."""
        return cls(source, await source.dialect.counters(source.session))

    async def changed(self) -> Counters:
        """Return the rows inserted, updated and deleted since the start."""
        found = {}
        for root, (inserted, updated, deleted) in (await self._source.dialect.counters(self._source.session)).items():
            before = self._baseline.get(root, (0, 0, 0))
            found[root] = (inserted - before[0], updated - before[1], deleted - before[2])
        return found

    async def unexplained(self, cascades: Iterable[Cascade], *, only: Collection[str] | None = None) -> list[str]:
        """Return the tables with more changes than these. With `only`, those tables' updates and deletions count."""
        new: Counter[str] = Counter()
        old: Counter[str] = Counter()
        for cascade in cascades:
            old += cascade.repeats
            for change in cascade.changes.values():
                # A row that moves to another partition is counted as deleted and inserted.
                new[change.table.root] += change.after is not None
                old[change.table.root] += change.before is not None
                old[WHOLE_DATABASE] += 1
            old[WHOLE_DATABASE] += cascade.repeats.total()
        return [
            root
            for root, (inserted, updated, deleted) in (await self.changed()).items()
            if (only is None or root in only)
            and (updated + deleted > old[root] or (only is None and inserted > new[root]))
        ]
