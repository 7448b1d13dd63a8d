"""Compares the database's own counts of changed rows with the changes that Remit knows of."""

from collections import Counter
from collections.abc import Collection, Iterable

from adapters.database.rows.cascades import Cascade
from adapters.database.rows.catalog import Table
from adapters.database.rows.source import RowSource
from adapters.database.side_effects.monitor import WHOLE_DATABASE, Counters, Monitor


def _ancestors(tables: Iterable[Table]) -> dict[str, str]:
    """Return, for each table that inherits from one of these, the highest of them."""
    return {heir: table.root for table in sorted(tables, key=lambda each: len(each.heirs)) for heir in table.heirs}


async def _read(source: RowSource) -> Counters:
    return await Monitor.of(source.session.settings.kind).counters(source.session)


class RowCounter:
    """Counts from `start` on. The database's counters can include earlier transactions of the same session."""

    def __init__(self, source: RowSource, baseline: Counters) -> None:
        self._source = source
        self._baseline = baseline

    @classmethod
    async def start(cls, source: RowSource) -> RowCounter:
        """Read the baseline."""
        return cls(source, await _read(source))

    async def changed(self, parents: Iterable[Table] = ()) -> Counters:
        """Return the rows inserted, updated and deleted since the start. `parents` include their inheriting tables."""
        ancestors = _ancestors(parents)
        found: dict[str, tuple[int, int, int]] = {}
        for root, (inserted, updated, deleted) in (await _read(self._source)).items():
            before = self._baseline.get(root, (0, 0, 0))
            family = ancestors.get(root, root)
            total = found.get(family, (0, 0, 0))
            found[family] = (
                total[0] + inserted - before[0],
                total[1] + updated - before[1],
                total[2] + deleted - before[2],
            )
        return found

    async def unexplained(self, cascades: Collection[Cascade], *, only: Collection[str] | None = None) -> list[str]:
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
        tables = {change.table for cascade in cascades for change in cascade.changes.values()}
        for heir, ancestor in _ancestors(tables).items():
            new[ancestor] += new[heir]
            old[ancestor] += old[heir]
        return [
            root
            for root, (inserted, updated, deleted) in (await self.changed(tables)).items()
            if (only is None or root in only)
            and (updated + deleted > old[root] or (only is None and inserted > new[root]))
        ]
