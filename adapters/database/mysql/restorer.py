"""Writes the rows of an undo on MySQL and MariaDB, which check each foreign key after each row."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from graphlib import CycleError, TopologicalSorter
from itertools import groupby
from typing import Final, cast

from adapters.database.connection.session import Rows
from adapters.database.mysql.catalog import MysqlCatalog
from adapters.database.mysql.session import SQL_MODE
from adapters.database.mysql.writing.change_writer import ChangeWriter
from adapters.database.mysql.writing.row_writer import RowWriter
from adapters.database.rows.cascades import BLOCKING, Cascade
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import CHANGED_SINCE, Row, RowChange, by_table, known, pick
from adapters.database.undo.restorer import Restorer
from remit import ErrorCode, Rejected

_UNDO_MODE: Final = f"{SQL_MODE},ALLOW_INVALID_DATES"
"""An application in a lax mode can store dates such as February 30, which an undo must put back."""
_LAX_MODE: Final = _UNDO_MODE.replace("STRICT_ALL_TABLES,", "")


class MysqlRestorer(Restorer):
    """Orders the rows so that no foreign key is violated on the way."""

    async def require_safe(self, cascade: Cascade) -> None:
        for link in cascade.blind:  # no counter would show afterwards whether the cascade reached a row
            message = f"The undo could change rows of {link.child.label}, which Remit's writer may not read."
            raise Rejected(ErrorCode.PERMISSION_DENIED, message)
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
        await self._detach_from_themselves(table, rows)
        await ChangeWriter(self.source, table).write([RowChange(table, (), row, None) for row in rows])

    async def update_all(self, table: Table, batches: Sequence[Sequence[RowChange]]) -> None:
        # The writer keeps the order of rows whose unique values change.
        await self.update(table, [change for batch in batches for change in batch])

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
        await self.source.session.defer("SET foreign_key_checks = 0")
        await self._write(changes)
        await self.source.session.defer("SET foreign_key_checks = 1")
        for table, group in by_table(changes).items():
            for key in table.references:
                parent = await self.source.table(key.parent)
                wanted = {values for change in group if (values := known(pick(change.row, key.columns)))}
                found = await replace(self.source, locks=True).matching(parent, key.parent_columns, wanted)
                if wanted - {match.values for match in found}:
                    message = f"A row of {parent.label} that rows of {table.label} need was deleted after this command."
                    raise Rejected(CHANGED_SINCE, message)

    async def _write(self, changes: Sequence[RowChange]) -> None:
        for (table, is_lax), run in groupby(changes, lambda change: (change.table, bool(_empty_enums(change)))):
            if is_lax:
                await self._write_with_empty_enums(table, list(run))
            else:
                await self._write_with_keys(table, list(run))

    async def _write_with_keys(self, table: Table, changes: Sequence[RowChange]) -> None:
        """Write the rows, and put back each key that a trigger replaces."""
        writer = ChangeWriter(self.source, table)
        pairs = zip(changes, await writer.write(changes), strict=True)
        replaced = [
            RowChange(table, (), written.row, wanted.row, table.key)
            for wanted, written in pairs
            if wanted.action == "insert" and pick(written.row, table.key) != pick(wanted.row, table.key)
        ]
        await writer.write(replaced)

    async def _write_with_empty_enums(self, table: Table, changes: Sequence[RowChange]) -> None:
        """Only a lax mode stores an ENUM's error value. A warning about anything else still refuses the undo."""
        writer = await RowWriter.of(self.source, table, changes)
        await self._set_mode(_LAX_MODE)
        for change in changes:
            if change.action == "insert":
                await writer.insert(change.written, [change.row])
            else:
                await writer.update([change])
            await writer.add("SHOW WARNINGS", partial(_require_only_enum_warnings, change))
        await writer.flush()
        await self._set_mode(_UNDO_MODE)

    async def _set_mode(self, mode: str) -> None:
        await self.source.session.defer(("SET SESSION sql_mode = $1", [mode]))


def _require_only_enum_warnings(change: RowChange, warnings: Rows) -> None:
    expected = tuple(f"Data truncated for column '{name}'" for name in _empty_enums(change))
    if not all(message.startswith(expected) for *_, message in warnings.rows):
        raise Rejected(CHANGED_SINCE, f"The earlier values no longer fit the columns of {change.table.label}.")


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
