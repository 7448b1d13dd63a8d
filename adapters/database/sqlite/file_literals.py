"""Writes a file's rows for SQLite."""

from adapters.database.file_tables import ColumnType
from adapters.database.files.cells import Value
from adapters.database.files.literals import FileLiterals


class SqliteFileLiterals(FileLiterals):
    """Each value has its own type."""

    def value(self, value: Value, column_type: ColumnType) -> str:
        """A price of 19 must not be divided as an integer."""
        sql = super().value(value, column_type)
        return f"{sql}.0" if column_type == "number" and value is not None and "." not in sql else sql
