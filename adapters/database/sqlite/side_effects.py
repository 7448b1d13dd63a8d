"""Logs a SQLite transaction's changes with temporary triggers, which only the writer's own connection has."""

# ruff: noqa: S608 (names are quoted)

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Final, Self

from adapters.database.connection.client import Database
from adapters.database.connection.session import Session
from adapters.database.rows.cascades import BLOCKING
from adapters.database.rows.catalog import Name, Table
from adapters.database.rows.changes import Row, RowChange, RowId, known, pick
from adapters.database.rows.dialect import column_list
from adapters.database.rows.source import RowSource
from adapters.database.side_effects.model import ROWS_MAX, Counts, TableEffect, excess
from adapters.database.side_effects.monitor import WHOLE_DATABASE, Counters, Monitor
from adapters.database.sqlite.conflicts import Conflicts, conflicts_of
from adapters.database.statement.code_writes import UnknownWrites
from adapters.database.statement.text import fold, tokenize
from adapters.database.tools import Action

_NEW_VERSION: Final = "updated"
_CONFLICT: Final = "conflict"
"""The entry for a stored row that has a unique value of a row which is about to be written."""
_ENTRIES: Final = {
    "insert": {"insert": "NEW"},
    "update": {"update": "OLD", _NEW_VERSION: "NEW"},
    "delete": {"delete": "OLD"},
}
"""The log's entries for each action, and the version of the row that each holds."""


@dataclass(frozen=True)
class _Log:
    """A temporary table with the entries of one table.

    Attributes:
        columns: Empty if the entries are only counted.
        conflicts: Empty if no trigger can replace a row of the table.
    """

    name: str
    table: Table
    columns: tuple[str, ...]
    conflicts: Conflicts

    @property
    def values(self) -> list[str]:
        """The log's columns for `columns`."""
        return [f"value{index}" for index in range(len(self.columns))]

    @property
    def identity(self) -> list[str]:
        """The log's columns for the identity of a row."""
        return [f"identity{index}" for index in range(len(self.conflicts.identity))]

    @property
    def entries(self) -> str:
        """A query for the entries with their `position`, in which a replaced row is a deleted one.

        A conflicting row was replaced if another has taken its identity, or if it is gone without a further entry.
        """
        logged = ", ".join(["rowid AS position", "entry", *self.values])
        query = f"SELECT {logged} FROM {self.name} WHERE entry <> '{_CONFLICT}'"
        if not self.identity:
            return query
        deleted = ", ".join(["position", "'delete'", *self.values])
        following = f"lead(entry) OVER (PARTITION BY {', '.join(self.identity)} ORDER BY rowid)"
        stored = column_list(self.conflicts.identity, "stored")
        own = ", ".join(f"logged.{name}" for name in self.identity)
        exact = ", ".join(f"logged.{name} COLLATE BINARY" for name in self.identity)
        # The first comparison can search the key, and the second tells apart keys that its collation equates.
        same_row = f"SELECT 1 FROM {self.table.sql} AS stored WHERE ({stored}) = ({own}) AND ({stored}) = ({exact})"
        return f"""
            {query} UNION ALL SELECT {deleted}
            FROM (SELECT rowid AS position, *, {following} AS next_entry FROM {self.name}) AS logged
            WHERE entry = '{_CONFLICT}'
              AND (next_entry IN ('insert', '{_NEW_VERSION}') OR (next_entry IS NULL AND NOT EXISTS ({same_row})))
        """


@dataclass(frozen=True)
class SqliteMonitor(Monitor):
    """Reads the logs of the tables that triggers can reach."""

    writer: RowSource
    logs: Sequence[_Log]

    @classmethod
    async def start(cls, writer: RowSource, database: Database, tables: Collection[Table], *, keeps_rows: bool) -> Self:
        """Start to log the tables that the triggers of these tables can reach."""
        logs = []
        reached = await _reachable(writer, tables)
        replaceable = await _replaceable(writer, reached)
        for index, table in enumerate(each for each in reached if each.kind == "table"):
            columns = tuple(table.columns) if keeps_rows and table.key else ()
            conflicts = await conflicts_of(writer.session, table) if table.root in replaceable else Conflicts()
            logs.append(_Log(f"remit_log_{index}", table, columns, conflicts))
            await _create(writer, logs[-1])
        return cls(writer, logs)

    async def restarted(self) -> Self:
        for log in self.logs:
            await self.writer.session.run(f"DELETE FROM {log.name}")
        return self

    @staticmethod
    async def counters(session: Session) -> Counters:
        return {WHOLE_DATABASE: (0, (await session.run("SELECT total_changes()")).rows[0][0], 0)}

    async def read(self, listed: Sequence[RowChange], expected: Counts) -> list[TableEffect]:
        """Return the tables with more changes than expected."""
        effects = []
        for log in self.logs:
            query = f"SELECT entry, count(*) FROM ({log.entries}) WHERE entry <> '{_NEW_VERSION}' GROUP BY entry"
            counts = Counter[Action](dict((await self.writer.session.run(query)).rows))
            if more := excess(log.table, counts, expected):
                rows = await self._rows(log) if log.columns and more.total() <= ROWS_MAX else None
                effects.append(TableEffect(log.table, more, rows or (), is_complete=rows is not None))
        return effects

    async def _rows(self, log: _Log) -> list[RowChange] | None:
        """Return each row's first and present version, or None if a row has a null key."""
        table = log.table
        before: dict[RowId, Row | None] = {}
        keys = []
        for _, entry, *values in (await self.writer.session.run(f"{log.entries} ORDER BY position")).rows:
            row = self.writer.decode(log.columns, values)
            if not (key := known(pick(row, table.key))):
                return None
            before.setdefault(key, row if entry in ("update", "delete") else None)
            keys.append(row)
        after = await self.writer.by_key(table, keys)
        return [RowChange(table, key, row, after.get(key)) for key, row in before.items() if row or key in after]


async def _create(writer: RowSource, log: _Log) -> None:
    await writer.session.run(f"CREATE TEMP TABLE {log.name} ({', '.join(['entry', *log.values, *log.identity])})")
    columns = (*log.columns, *log.conflicts.identity)
    for action, entries in _ENTRIES.items():
        rows = [
            ", ".join(filter(None, [f"'{entry}'", column_list(columns, version)])) for entry, version in entries.items()
        ]
        await writer.session.run(
            f"CREATE TEMP TRIGGER {log.name}_{action} AFTER {action} ON {log.table.sql} "
            f"BEGIN INSERT INTO {log.name} VALUES ({'), ('.join(rows)}); END"
        )
    searches = " ".join(
        f"INSERT INTO {log.name} SELECT '{_CONFLICT}', {column_list(columns)} FROM {log.table.sql} WHERE {condition};"
        for condition in log.conflicts.conditions
    )
    for action in ("insert", "update") if searches else ():
        await writer.session.run(
            f"CREATE TEMP TRIGGER {log.name}_before_{action} BEFORE {action} ON {log.table.sql} BEGIN {searches} END"
        )


async def _replaceable(writer: RowSource, tables: Collection[Table]) -> set[str]:
    """Return the tables in which these tables' triggers can replace rows. REPLACE holds for nested triggers too."""
    targets = []
    for table in tables:
        for trigger in table.triggers:
            try:
                writes = await writer.catalog.written_by(writer.session, table, trigger)
            except UnknownWrites:
                return {each.root for each in tables}
            targets += [await writer.table(write.table) for write in writes if write.replaces]
    nested = await _reachable(writer, targets)
    declared = [table for table in tables if table.replaces_rows]
    return {table.root for table in (*targets, *nested, *declared)}


async def _reachable(writer: RowSource, tables: Collection[Table]) -> list[Table]:
    """Return each table or view that a trigger names, at any depth, with its cascades. SQLite has no dynamic SQL."""
    found: dict[Name, Table] = {}
    pending = [name for table in tables for name in await _named_by_triggers(writer, table)]
    while pending:
        name = pending.pop()
        if name in found:
            continue
        table = found[name] = await writer.table(name)
        pending += await _named_by_triggers(writer, table)
        pending += [key.child for key in table.referenced_by if not {key.on_delete, key.on_update} <= set(BLOCKING)]
    return [found[name] for name in sorted(found)]


async def _named_by_triggers(writer: RowSource, table: Table) -> list[Name]:
    tokens = (token for trigger in table.triggers for token in tokenize(trigger.code, "sqlite").tokens)
    resolved = await writer.catalog.resolve(writer.session, {("", fold(token.text)) for token in tokens})
    return list(resolved.values())
