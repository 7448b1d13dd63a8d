"""Writes a file's rows as SQL."""

from collections.abc import Sequence
from decimal import Decimal

from adapters.database.connection.session import Session
from adapters.database.file_tables import ColumnType
from adapters.database.files.cells import Value
from adapters.database.files.table import FileRows
from adapters.database.parts import Part
from adapters.database.settings import literal


class FileLiterals(Part):
    """A database's literals, as an agent would write them."""

    def __init__(self, session: Session) -> None:
        self.session = session

    @staticmethod
    def normalized(sql: str) -> str:
        """Return a statement in the form whose tokens are the server's, so that no row is put into a string."""
        return sql

    def values(self, table: FileRows) -> str:
        """Return a VALUES list of the rows."""
        types = list(table.types.values())
        rows = [list(map(self.value, row, types)) for row in table.rows]
        rows[0] = list(map(self.typed, rows[0], types))
        return f"VALUES {','.join(map(self.row, rows))}"

    def row(self, literals: Sequence[str]) -> str:
        """Return one row of that list."""
        return f"({','.join(literals)})"

    def typed(self, sql: str, column_type: ColumnType) -> str:
        """Return a literal of the first row, which gives its type to the column."""
        return sql

    def value(self, value: Value, column_type: ColumnType) -> str:
        """Return one literal."""
        match value:
            case None:
                return "NULL"
            case bool():
                return str(value).upper()
            case Decimal():
                return f"{value:f}"
            case _:
                return self.text(str(value))

    def text(self, value: str) -> str:
        """Return a string."""
        return literal(value)
