"""Where a SQLite file is, and how the things in it are named."""

from pathlib import Path
from typing import Final

from adapters.database.settings import MARKER_TABLE, Location

SQLITE_SCHEMA: Final = "main"


class SqliteLocation(Location):
    """A SQLite file."""

    ignores_case = True
    has_schemas = False

    @property
    def product(self) -> str:
        """The database system's name."""
        return "SQLite"

    @property
    def marker(self) -> tuple[str, str]:
        """The marker table's schema and name."""
        return SQLITE_SCHEMA, MARKER_TABLE

    def validate(self) -> None:
        """Raise ValueError unless the path is absolute."""
        if not Path(self.settings.path).is_absolute():
            raise ValueError("path must be absolute")

    def describe(self) -> str:
        """Name the database for approvers."""
        return f"SQLite database {self.settings.path}"

    def is_remits(self, name: tuple[str, ...]) -> bool:
        """Return whether this is the marker table or one of its columns."""
        return tuple(map(str.lower, name[:2])) == self.marker
