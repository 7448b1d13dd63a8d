"""Decides before the approval whether the writer will be allowed to make a change, and to undo it.

PostgreSQL logs a harmless `permission denied` when the reader checks a write with EXPLAIN.
"""

from contextlib import AbstractAsyncContextManager, nullcontext

from adapters.database.connection.client import Database
from adapters.database.parts import Part
from adapters.database.preview.prediction import Effect
from adapters.database.preview.undo_policies import PolicyReads
from adapters.database.rows.catalog import Table
from adapters.database.rows.source import RowSource


class WriteChecks(Part):
    """Checks the statements of one call. Call its methods before `Effect.add_to`."""

    def __init__(self, database: Database, source: RowSource) -> None:
        self._database = database
        self._source = source

    def explaining_errors(self) -> AbstractAsyncContextManager[None]:
        """Return a block that corrects an error which wrongly blames the statement."""
        return nullcontext()

    async def require_allowed(self, effect: Effect) -> None:
        """Raises Rejected if the write is certain to be refused. What is uncertain goes into the effect's findings."""

    async def undo_obstacles(self, effect: Effect) -> dict[Table, str]:
        """Return why the writer could not reverse the changes to each table."""
        return {}

    async def policy_reads(self, condition: str) -> PolicyReads:
        """Return what a condition of row security reads besides its row."""
        return PolicyReads()
