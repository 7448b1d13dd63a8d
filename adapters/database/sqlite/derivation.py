"""Derives the rows of SQLite's statements."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from collections.abc import Sequence

from adapters.database.preview.derivation import Cell
from adapters.database.preview.inserts import Derivations, InsertDerivation, UpsertDerivation
from adapters.database.rows.catalog import Column
from adapters.database.rows.changes import Value


class _Insert(InsertDerivation):
    def _unnamed_columns(self) -> list[str]:
        return [name for name, column in self.table.columns.items() if not column.is_generated]

    def _typed(self, sql: str, column: Column) -> str:
        return f"+({sql})"  # the items of a VALUES list must have no affinity

    def _asks_for_number(self, value: Value) -> bool:
        return value is None

    def _values_bodies(self, rows: Sequence[Sequence[Cell]]) -> list[str]:
        listed = []
        for index, cells in enumerate(rows):
            items = [self._typed(cell.sql or "NULL", cell.column) for cell in cells]
            listed.append(f"({', '.join([*items, str(index)])})")
        items = [self.dialect.assigned(f"column{index + 1}", column) for index, column in enumerate(self._columns)]
        items.append(f"column{len(items) + 1}")
        selected = ", ".join(f"{item} AS remit_{index}" for index, item in enumerate(items))
        return [f"SELECT {selected} FROM (VALUES {', '.join(listed)}) AS v"]


class _Upsert(UpsertDerivation, _Insert):
    """SQLite's INSERT with ON CONFLICT."""


class SqliteDerivations(Derivations):
    """SQLite converts a value by its column's affinity."""

    insert = _Insert
    upsert = _Upsert
