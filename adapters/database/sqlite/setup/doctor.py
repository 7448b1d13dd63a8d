"""What `remit doctor` checks on SQLite."""

from adapters.database.connection.client import Database
from adapters.database.setup.doctor import Doctor
from remit import Rejected


class SqliteDoctor(Doctor):
    """A file has no grants that could change, so the shared checks cover it."""

    async def reader_problem(self, client: Database) -> Rejected | None:
        """Return None, because Remit itself limits the reader."""
        return None

    async def warnings(self, client: Database) -> list[Rejected]:
        """Return no further warnings."""
        return []
