"""Writes a file's rows for PostgreSQL."""

from typing import Final

from adapters.database.file_tables import ColumnType
from adapters.database.files.literals import FileLiterals
from adapters.database.postgresql.clock import SPECIAL_INPUT
from adapters.database.settings import literal

_TYPES: Final = {"integer": "bigint", "number": "numeric"}


class PostgresqlFileLiterals(FileLiterals):
    """A column has the type of its first value."""

    def typed(self, sql: str, column_type: ColumnType) -> str:
        return f"CAST({sql} AS {_TYPES.get(column_type, column_type)})"

    def text(self, value: str) -> str:
        """A preview would take the string `'today'` for a read of the clock, and show none of the file's values."""
        if SPECIAL_INPUT.fullmatch(value):
            return f"{literal(value[:1])}||{literal(value[1:])}"
        return literal(value)
