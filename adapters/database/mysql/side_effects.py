"""Finds what triggers have done in a MySQL or MariaDB transaction.

Triggers have no dynamic SQL, so their code names every table that they can write. Those tables are compared with their
committed state. The session's counters have no table names, but tell whether an update or a deletion was missed.
"""

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from typing import Self, cast

from adapters.database.connection.client import Database
from adapters.database.connection.session import Session
from adapters.database.mysql.catalog import MysqlCatalog
from adapters.database.mysql.writing.table_comparison import TableComparison
from adapters.database.mysql.writing.trigger_writes import TriggerWrites, trigger_writes
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import RowChange
from adapters.database.rows.source import RowSource
from adapters.database.side_effects.model import ROWS_MAX, Counts, TableEffect, excess
from adapters.database.side_effects.monitor import Monitor
from adapters.database.statement.clauses import ACTIONS
from adapters.database.tools import Action


@dataclass
class MysqlMonitor(Monitor):
    """Compares the tables that the fired triggers can reach.

    Attributes:
        found: The most changes that a comparison has found. The counters keep them when an undo reverses them.
    """

    writer: RowSource
    database: Database
    tables: Collection[Table]
    baseline: Counter[Action]
    found: Counts = field(default_factory=Counts)

    @classmethod
    async def start(cls, writer: RowSource, database: Database, tables: Collection[Table], *, keeps_rows: bool) -> Self:
        return cls(writer, database, tables, await _handler_counts(writer.session))

    async def restarted(self) -> Self:
        return replace(self, baseline=await _handler_counts(self.writer.session), found=Counts())

    async def read(self, listed: Sequence[RowChange], expected: Counts) -> list[TableEffect]:
        unlisted = expected - Counter((change.table.root, change.action) for change in listed)
        events = {(change.table, change.action) for change in listed}
        events |= {(table, action) for table in self.tables for action in ACTIONS if unlisted[table.root, action]}
        reach = await trigger_writes(self.writer, events)
        if not reach.tables:
            return []
        counts_cascades = cast("MysqlCatalog", self.writer.catalog).cascades.is_in_server
        counted = [change for change in listed if counts_cascades or not change.cause]
        missed = await _handler_counts(self.writer.session) - self.baseline - _own_counts(counted)
        effects, has_all_new_rows = await self._compare(reach, listed, {root for root, _ in unlisted})
        effects = [replace(each, counts=excess(each.table, each.counts, expected)) for each in effects]
        if not unlisted:  # of other rows, it is not known how many the counters include
            for each in (each for each in effects if counts_cascades or each.table not in reach.cascaded):
                self.found |= Counts({(each.table.root, action): count for action, count in each.counts.items()})
            for (_, action), count in self.found.items():
                missed[action] -= count
            effects = [_settled(each, reach, +missed, each.table in has_all_new_rows) for each in effects]
            effects = _with_unseen_deletions(effects, reach, missed["delete"])
        return [_bounded(each) for each in effects]

    async def _compare(
        self, reach: TriggerWrites, listed: Sequence[RowChange], skipped: Collection[str]
    ) -> tuple[list[TableEffect], set[Table]]:
        """Return each table's changes, and the tables in which no new row can have been missed."""
        effects = []
        has_all_new_rows = set()
        async with self.database.with_own_connections().reading_hidden() as session:
            committed = RowSource(session, self.writer.catalog, sees_hidden=True)
            for table, actions in reach.tables.items():
                if "select" not in table.rights or table.root in skipped:
                    effects.append(TableEffect(table, Counter(), may_have_more=True))
                    continue
                comparison = TableComparison(self.writer, committed, table)
                effects.append(await comparison.changes(listed, frozenset(actions)))
                if comparison.has_all_new_rows:
                    has_all_new_rows.add(table)
        return effects, has_all_new_rows


async def _handler_counts(session: Session) -> Counter[Action]:
    """Return the session's updated and deleted rows. Its count of inserted rows includes the work of queries."""
    values: dict[str, str] = dict((await session.run("SHOW SESSION STATUS LIKE 'Handler%'")).rows)
    return Counter[Action]({"update": int(values["Handler_update"]), "delete": int(values["Handler_delete"])})


def _own_counts(listed: Sequence[RowChange]) -> Counter[Action]:
    """The counters leave out updates that change nothing."""
    return Counter(change.action for change in listed if change.alters(change.written))


def _settled(effect: TableEffect, reach: TriggerWrites, missed: Counter[Action], has_all_new_rows: bool) -> TableEffect:
    """Clear `may_have_more` if the counters show that the uncompared part of the table is unchanged."""
    actions = reach.tables[effect.table]
    may_have_new_rows = "insert" in actions and not has_all_new_rows
    if may_have_new_rows or effect.table in reach.cascaded or any(missed[action] for action in actions):
        return effect
    return replace(effect, may_have_more=False)


def _with_unseen_deletions(effects: list[TableEffect], reach: TriggerWrites, count: int) -> list[TableEffect]:
    """Charge deletions that no comparison has found to the first table in which they can be."""
    for index, effect in enumerate(effects):
        if count > 0 and effect.may_have_more and "delete" in reach.tables[effect.table]:
            charged = replace(effect, counts=effect.counts + Counter[Action]({"delete": count}))
            return [*effects[:index], charged, *effects[index + 1 :]]
    return effects


def _bounded(effect: TableEffect) -> TableEffect:
    """Keep the rows only if they are few, and say whether they are all."""
    if effect.counts.total() > ROWS_MAX:
        return replace(effect, rows=())
    return replace(effect, is_complete=bool(effect.table.key) and not effect.may_have_more)
