"""Logs a SQLite transaction's changes with temporary triggers, which only the writer's own connection has."""

# ruff: noqa: S608 (names are quoted)

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Final, Self

from adapters._database.connection.client import Database
from adapters._database.connection.session import Session
from adapters._database.rows.cascades import BLOCKING
from adapters._database.rows.catalog import Name, Table
from adapters._database.rows.changes import Row, RowChange, RowId, known, pick
from adapters._database.rows.dialect import column_list
from adapters._database.rows.source import RowSource
from adapters._database.side_effects.model import ROWS_MAX, Counts, TableEffect, excess
from adapters._database.side_effects.monitor import WHOLE_DATABASE, Counters, Monitor
from adapters._database.statement.clauses import Action
from adapters._database.statement.text import fold, tokenize

_NEW_VERSION: Final = "updated"
_ENTRIES: Final = {
    "insert": {"insert": "NEW"},
    "update": {"update": "OLD", _NEW_VERSION: "NEW"},
    "delete": {"delete": "OLD"},
}
"""The log's entries for each action, and the version of the row that each holds."""


@dataclass(frozen=True)
class _Log:
    """A temporary table with the entries of one table. `columns` is empty if they are only counted."""

    name: str
    table: Table
    columns: tuple[str, ...]


@dataclass(frozen=True)
class SqliteMonitor(Monitor):
    """Reads the logs of the tables that triggers can reach."""

    writer: RowSource
    logs: Sequence[_Log]

    @classmethod
    async def start(cls, writer: RowSource, database: Database, tables: Collection[Table], *, keeps_rows: bool) -> Self:
        """Start to log the tables that the triggers of these tables can reach."""
        logs = []
        for index, table in enumerate(await _reachable(writer, tables)):
            columns = tuple(table.columns) if keeps_rows and table.key else ()
            logs.append(_Log(f"remit_log_{index}", table, columns))
            await _create(writer, logs[-1])
        return cls(writer, logs)

    @staticmethod
    async def counters(session: Session) -> Counters:
        return {WHOLE_DATABASE: (0, (await session.run("SELECT total_changes()")).rows[0][0], 0)}

    async def read(self, listed: Sequence[RowChange], expected: Counts) -> list[TableEffect]:
        """Return the tables with more changes than expected."""
        effects = []
        for log in self.logs:
            query = f"SELECT entry, count(*) FROM {log.name} WHERE entry <> '{_NEW_VERSION}' GROUP BY entry"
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
        for entry, *values in (await self.writer.session.run(f"SELECT * FROM {log.name} ORDER BY rowid")).rows:
            row = self.writer.decode(log.columns, values)
            if not (key := known(pick(row, table.key))):
                return None
            before.setdefault(key, row if entry in ("update", "delete") else None)
            keys.append(row)
        after = await self.writer.by_key(table, keys)
        return [RowChange(table, key, row, after.get(key)) for key, row in before.items() if row or key in after]


async def _create(writer: RowSource, log: _Log) -> None:
    values = "".join(f", value{index}" for index in range(len(log.columns)))
    await writer.session.run(f"CREATE TEMP TABLE {log.name} (entry{values})")
    for action, entries in _ENTRIES.items():
        rows = [
            ", ".join(filter(None, [f"'{entry}'", column_list(log.columns, version)]))
            for entry, version in entries.items()
        ]
        await writer.session.run(
            f"CREATE TEMP TRIGGER {log.name}_{action} AFTER {action} ON {log.table.sql} "
            f"BEGIN INSERT INTO {log.name} VALUES ({'), ('.join(rows)}); END"
        )


async def _reachable(writer: RowSource, tables: Collection[Table]) -> list[Table]:
    """Return every table that a trigger names, at any depth, with its cascades. SQLite has no dynamic SQL."""
    found: dict[Name, Table] = {}
    pending = [name for table in tables for name in await _named_by_triggers(writer, table)]
    while pending:
        name = pending.pop()
        if name in found:
            continue
        table = found[name] = await writer.table(name)
        pending += await _named_by_triggers(writer, table)
        pending += [key.child for key in table.referenced_by if not {key.on_delete, key.on_update} <= set(BLOCKING)]
    return [found[name] for name in sorted(found) if found[name].kind == "table"]


async def _named_by_triggers(writer: RowSource, table: Table) -> list[Name]:
    tokens = (token for trigger in table.triggers for token in tokenize(trigger.code, "sqlite").tokens)
    resolved = await writer.catalog.resolve(writer.session, {("", fold(token.text)) for token in tokens})
    return list(resolved.values())
