"""What each database can tell about the changes of an open transaction."""

from abc import abstractmethod
from collections.abc import Collection, Mapping, Sequence
from typing import Final, Self

from adapters.database.connection.client import Database
from adapters.database.connection.session import Session
from adapters.database.parts import Part
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import RowChange
from adapters.database.rows.source import RowSource
from adapters.database.side_effects.model import Counts, TableEffect

Counters = Mapping[str, tuple[int, int, int]]
"""The rows inserted, updated and deleted so far, by table."""
WHOLE_DATABASE: Final = "the database"


class Monitor(Part):
    """Watches one transaction of the writer."""

    @classmethod
    @abstractmethod
    async def start(cls, writer: RowSource, database: Database, tables: Collection[Table], *, keeps_rows: bool) -> Self:
        """Start before the first statement. `tables` are those that the statements and their cascades change."""

    @abstractmethod
    async def restarted(self) -> Self:
        """Return a monitor that counts from now on. Its rows may still start with the transaction."""

    @abstractmethod
    async def read(self, listed: Sequence[RowChange], expected: Counts) -> list[TableEffect]:
        """Return the tables with more changes than expected. Their counts are the excess, but `rows` has all rows."""

    @staticmethod
    async def counters(session: Session) -> Counters:
        """Return the database's own counts of changed rows, if it has any that include cascades and triggers."""
        return {}
