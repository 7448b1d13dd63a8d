"""Reads a PostgreSQL transaction's changes from its statistics and its row versions.

The writer's changes are not committed and their rows are locked, so the reader still sees the earlier versions.
"""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

import re
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from typing import Final, Self

from adapters.database.connection.client import Database
from adapters.database.connection.rounds import ask, both, together
from adapters.database.connection.session import Session
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Row, RowChange, by_table, known, pick
from adapters.database.rows.dialect import column_list
from adapters.database.rows.source import RowSource
from adapters.database.side_effects.counters import RowCounter
from adapters.database.side_effects.model import ROWS_MAX, Counts, TableEffect, excess
from adapters.database.side_effects.monitor import Counters, Monitor
from adapters.database.side_effects.related_rows import referenced_rows
from adapters.database.tools import Action
from remit import Rejected

SCANNED_BYTES_MAX: Final = 16 * 2**20
"""A larger table is searched only for the listed rows and the rows that they refer to."""
_COUNTERS: Final = """
SELECT '"' || replace(nspname, '"', '""') || '"."' || replace(relname, '"', '""') || '"', sum(i), sum(u), sum(d)
FROM (SELECT oid, pg_stat_get_xact_tuples_inserted(oid) AS i, pg_stat_get_xact_tuples_updated(oid) AS u,
             pg_stat_get_xact_tuples_deleted(oid) AS d
      FROM pg_class WHERE relkind = 'r' AND relnamespace <> 'pg_catalog'::regnamespace OFFSET 0) changed
JOIN pg_class root ON root.oid = coalesce(pg_partition_root(changed.oid)::oid, changed.oid)
JOIN pg_namespace n ON n.oid = relnamespace WHERE i + u + d > 0 GROUP BY 1
"""
_SIZE: Final = """
WITH RECURSIVE below(oid) AS (
  SELECT c.oid FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = $1 AND relname = $2
  UNION SELECT inhrelid FROM pg_inherits JOIN below ON inhparent = below.oid
) SELECT coalesce(sum(pg_relation_size(oid)), 0) FROM below
"""
_TRUNCATED: Final = """
SELECT nspname, relname FROM pg_locks JOIN pg_class c ON c.oid = relation JOIN pg_namespace n ON n.oid = relnamespace
WHERE pid = pg_backend_pid() AND mode = 'AccessExclusiveLock' AND relkind = 'r' AND relpersistence <> 't'
  AND age(c.xmin) <= 0
"""
# A visible row whose transaction is in progress is our own. This also finds the rows of exception blocks.
_IS_OWN_VERSION: Final = (
    "CASE WHEN age(xmin) <= 0 THEN txid_status(txid_current() - age(xmin)) = 'in progress' ELSE false END"
)


@dataclass(frozen=True)
class PostgresqlMonitor(Monitor):
    """Compares the writer's view with the reader's."""

    writer: RowSource
    database: Database
    counter: RowCounter

    @classmethod
    async def start(cls, writer: RowSource, database: Database, tables: Collection[Table], *, keeps_rows: bool) -> Self:
        return cls(writer, database, await RowCounter.start(writer))

    async def restarted(self) -> Self:
        return replace(self, counter=await RowCounter.start(self.writer))

    @staticmethod
    async def counters(session: Session) -> Counters:
        rows = (await ask(session, _COUNTERS)).rows
        return {row[0]: (int(row[1]), int(row[2]), int(row[3])) for row in rows}

    async def read(self, listed: Sequence[RowChange], expected: Counts) -> list[TableEffect]:
        """Return the tables with more changes than expected."""
        effects = {}
        session = self.writer.session
        changed, truncated = await both(session, self.counter.changed(by_table(listed)), ask(session, _TRUNCATED))
        for root, (inserted, updated, deleted) in changed.items():
            schema, name = (part.replace('""', '"') for part in re.findall(r'"((?:[^"]|"")+)"', root))
            if schema.startswith("pg_temp_") or not (inserted or updated or deleted):
                continue
            # A row that moves to another partition is counted as deleted and inserted.
            moved = max(min(expected[root, "update"] - updated, inserted, deleted), 0)
            counts = Counter[Action]({"insert": inserted - moved, "update": updated, "delete": deleted - moved})
            table = await self.writer.table((schema, name))
            if more := excess(table, counts, expected):
                effects[root] = TableEffect(table, more)
        for schema, name in truncated.rows:
            table = await self.writer.table((schema, name))
            effects[table.root] = TableEffect(table, Counter(), is_truncated=True)
        if listed and (readable := [each for each in effects.values() if _has_readable_rows(each)]):
            effects |= {each.table.root: each for each in await self._with_rows(readable, listed, expected)}
        return list(effects.values())

    async def _with_rows(
        self, effects: list[TableEffect], listed: Sequence[RowChange], expected: Counts
    ) -> list[TableEffect]:
        """Add the rows where both logins can read them. A failed query must not abort the write."""

        async def compare(reader: RowSource, effect: TableEffect) -> TableEffect:
            try:
                return await self._compare(reader, effect, listed, expected)
            except Rejected:
                return effect

        try:
            async with self.database.reading() as session:
                comparisons = [compare(RowSource(session, self.writer.catalog), each) for each in effects]
                as_writer = together(self.writer.session, comparisons, is_isolated=True)
                return (await together(session, [as_writer], is_isolated=True))[0]
        except Rejected:
            return effects

    async def _compare(
        self, reader: RowSource, effect: TableEffect, listed: Sequence[RowChange], expected: Counts
    ) -> TableEffect:
        table = effect.table
        own = [row for each in listed if each.table.root == table.root for row in (each.before, each.after) if row]
        limit = len(own) + ROWS_MAX
        size = int((await ask(self.writer.session, _SIZE, [table.schema, table.name])).rows[0][0])
        is_scanned = size <= SCANNED_BYTES_MAX
        if is_scanned:
            keys = await _keys(self.writer, table, _IS_OWN_VERSION, limit + 1)
        else:
            keys = await self._changed_parents(table, listed, limit + 1)
        if is_scanned and effect.counts["delete"] and not table.hidden:  # xmax needs the right to read all columns
            keys += await self._deleted(reader, table, limit + 1)
        if len(keys) > limit:
            return effect
        before = await reader.by_key(table, [*keys, *own])
        after = await self.writer.by_key(table, [*keys, *own])
        rows = [RowChange(table, key, before.get(key), after.get(key)) for key in dict.fromkeys([*before, *after])]
        # Row security can hide rows from either login, so the rows must add up to the database's counts.
        growth = effect.counts["insert"] - effect.counts["delete"]
        growth += expected[table.root, "insert"] - expected[table.root, "delete"]
        adds_up = len(after) - len(before) == growth
        is_deletion_unseen = bool(effect.counts["delete"] and table.hidden)
        return replace(effect, rows=rows, is_complete=is_scanned and adds_up and not is_deletion_unseen)

    async def _deleted(self, reader: RowSource, table: Table, limit: int) -> list[Row]:
        """Return the keys that the writer has deleted. `xmax` is also set by updates, locks and other transactions."""
        marked = await _keys(reader, table, "CAST(xmax AS text) <> '0'", None)
        present = await self.writer.by_key(table, marked)
        return [key for key in marked if pick(key, table.key) not in present][:limit]

    async def _changed_parents(self, table: Table, listed: Sequence[RowChange], limit: int) -> list[Row]:
        """Return the keys of changed rows that the listed rows refer to. Triggers usually keep totals in those."""
        found = await referenced_rows(self.writer, table, listed)
        wanted = [values for row in found if (values := known(pick(row, table.key)))]
        if not wanted:
            return []
        keys = self.writer.dialect.values([table.columns[name] for name in table.key], wanted)
        return await _keys(self.writer, table, f"({column_list(table.key)}) IN ({keys}) AND {_IS_OWN_VERSION}", limit)


def _has_readable_rows(effect: TableEffect) -> bool:
    return bool(effect.table.visible_key) and "select" in effect.table.rights and not effect.is_truncated


async def _keys(source: RowSource, table: Table, condition: str, limit: int | None) -> list[Row]:
    columns = ", ".join(source.select_list(table, table.key))
    query = f"SELECT {columns} FROM {table.sql} WHERE {condition} LIMIT {limit or 'ALL'}"
    return [source.decode(table.key, row) for row in (await ask(source.session, query)).rows]
