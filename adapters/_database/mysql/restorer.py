"""Writes the rows of an undo on MySQL and MariaDB, which check each foreign key after each row."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from graphlib import CycleError, TopologicalSorter
from itertools import groupby
from typing import Final, cast

from adapters._database.mysql.catalog import MysqlCatalog
from adapters._database.mysql.session import SQL_MODE, MysqlSession
from adapters._database.mysql.writing.new_rows import Inserter
from adapters._database.mysql.writing.row_writer import RowWriter, batches
from adapters._database.rows.cascades import BLOCKING, Cascade
from adapters._database.rows.catalog import Table
from adapters._database.rows.changes import CHANGED_SINCE, Row, RowChange, by_table, known, pick
from adapters._database.undo.restorer import Restorer
from remit import Rejected

_UNDO_MODE: Final = f"{SQL_MODE},ALLOW_INVALID_DATES"
"""An application in a lax mode can store dates such as February 30, which an undo must put back."""
_LAX_MODE: Final = _UNDO_MODE.replace("STRICT_ALL_TABLES,", "")


class MysqlRestorer(Restorer):
    """Orders the rows so that no foreign key is violated on the way."""

    async def require_safe(self, cascade: Cascade) -> None:
        for link in cascade.blind:  # no counter would show afterwards whether the cascade reached a row
            message = f"The undo could change rows of {link.child.label}, which Remit's writer may not read."
            raise Rejected("permission_denied", message)
        catalog = cast("MysqlCatalog", self.source.catalog)
        engines = (await catalog.inventory(self.source.session)).other_engines
        for table, action in {(change.table, change.action) for change in cascade.changes.values()}:
            reached = (catalog.reach[table.schema, trigger.name].tables for trigger in table.fired_by(action))
            for name in sorted({table.name, *(name for tables in reached for _, name in tables)} & engines.keys()):
                message = f"The undo may change {name}, which now uses {engines[name]} and so has no rollback."
                raise Rejected("unsupported_table", message)

    async def begin(self) -> None:
        await self._set_mode(_UNDO_MODE)

    async def finish(self) -> None:
        await self._set_mode(SQL_MODE)

    async def delete(self, table: Table, rows: Sequence[Row]) -> None:
        writer = RowWriter(self.source, table)
        for batch in batches(RowChange(table, (), row, None) for row in rows):
            await self._detach_from_themselves(table, [change.row for change in batch])
            await writer.delete([change.row for change in batch])

    async def update(self, table: Table, changes: Sequence[RowChange]) -> None:
        await self._write(changes)

    async def insert(self, table: Table, changes: Sequence[RowChange]) -> None:
        await self.insert_cycle({table: changes})

    async def insert_cycle(self, groups: Mapping[Table, Sequence[RowChange]]) -> bool:
        changes = [change for group in groups.values() for change in group]
        try:
            ordered = _parents_first(changes)
        except CycleError:
            await self._insert_unchecked(changes)
        else:
            await self._write(ordered)
        return True

    async def _detach_from_themselves(self, table: Table, rows: Sequence[Row]) -> None:
        """A row that refers to itself would block its own deletion."""
        for key in table.references:
            if key.parent == key.child and key.on_delete in BLOCKING:
                nulls = dict.fromkeys(name for name in key.columns if not table.columns[name].is_required)
                looped = [row for row in rows if nulls and pick(row, key.columns) == pick(row, key.parent_columns)]
                await self._write([RowChange(table, (), row, {**row, **nulls}, tuple(nulls)) for row in looped])

    async def _insert_unchecked(self, changes: Sequence[RowChange]) -> None:
        """Insert rows that refer to each other in a circle, and then check their foreign keys in the server's place."""
        await self.source.session.run("SET foreign_key_checks = 0")
        await self._write(changes)
        await self.source.session.run("SET foreign_key_checks = 1")
        for table, group in by_table(changes).items():
            for key in table.references:
                parent = await self.source.table(key.parent)
                wanted = {values for change in group if (values := known(pick(change.row, key.columns)))}
                found = await replace(self.source, locks=True).matching(parent, key.parent_columns, wanted)
                if wanted - {match.values for match in found}:
                    message = f"A row of {parent.label} that rows of {table.label} need was deleted after this command."
                    raise Rejected(CHANGED_SINCE, message)

    async def _write(self, changes: Sequence[RowChange]) -> None:
        for (_, columns), run in groupby(changes, lambda change: (change.table, _empty_enums(change))):
            if columns:
                for change in run:
                    await self._write_with_empty_enums(change, columns)
            else:
                for batch in batches(run):
                    await self._write_batch(batch)

    async def _write_batch(self, batch: Sequence[RowChange]) -> None:
        table = batch[0].table
        writer = RowWriter(self.source, table)
        if batch[0].action == "update":
            await writer.update(batch)
            return
        for wanted, inserted in zip(batch, await Inserter(self.source, table).insert(batch), strict=True):
            if pick(inserted.row, table.key) != pick(wanted.row, table.key):  # a trigger has replaced the key
                await writer.update([RowChange(table, (), inserted.row, wanted.row, table.key)])

    async def _write_with_empty_enums(self, change: RowChange, columns: Sequence[str]) -> None:
        """Only a lax mode stores an ENUM's error value. A warning about anything else still refuses the undo."""
        await self._set_mode(_LAX_MODE)
        writer = RowWriter(self.source, change.table)
        if change.action == "insert":
            await writer.insert(change.written, [change.row])
        else:
            await writer.update([change])
        expected = tuple(f"Data truncated for column '{name}'" for name in columns)
        warnings = await cast("MysqlSession", self.source.session).warnings()
        if not all(message.startswith(expected) for _, message in warnings):
            raise Rejected(CHANGED_SINCE, f"The earlier values no longer fit the columns of {change.table.label}.")
        await self._set_mode(_UNDO_MODE)

    async def _set_mode(self, mode: str) -> None:
        await self.source.session.run("SET SESSION sql_mode = $1", [mode])


def _empty_enums(change: RowChange) -> list[str]:
    return [name for name in change.written if change.row[name] == "" and change.table.columns[name].base == "enum"]


def _parents_first(changes: Sequence[RowChange]) -> list[RowChange]:
    """Put each row after those that it refers to. Raises CycleError."""
    positions = {}
    for index, change in enumerate(changes):
        for key in change.table.referenced_by:
            if values := known(pick(change.row, key.parent_columns)):
                positions[key, values] = index
    sorter = TopologicalSorter[int]()
    for index, change in enumerate(changes):
        references = ((key, known(pick(change.row, key.columns)) or ()) for key in change.table.references)
        parents = {positions.get(reference, index) for reference in references}
        sorter.add(index, *sorted(parents - {index}))
    return [changes[index] for index in sorter.static_order()]
