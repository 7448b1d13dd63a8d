"""Makes the changes of one approved statement."""

from abc import abstractmethod

from adapters.database.parts import Part
from adapters.database.preview.prediction import (
    Effect,
    Mode,
)
from adapters.database.rows.changes import (
    RowChange,
)
from adapters.database.rows.source import RowSource
from adapters.database.write.verification import (
    lock_counted,
)


class StatementRunner(Part):
    """Runs statements in the writer's transaction. Raises Rejected after any outcome but the approved one."""

    def __init__(self, source: RowSource) -> None:
        self.source = source

    async def prepare(self, effect: Effect) -> None:
        """Read what `run` will need for the next statement. It can share a round trip with a listed one before it."""

    async def run(self, effect: Effect) -> list[RowChange]:
        """Make a statement's changes. Return them with their stored values if they are listed."""
        if effect.mode is Mode.LISTED:
            return await self._run_listed(effect)
        if effect.mode is Mode.COUNTED:
            await lock_counted(self.source, effect)
            await self._run_counted(effect)
        else:
            await self._run_unknown(effect)
        return []

    async def check_constraints(self) -> None:
        """Run the checks and triggers that the database has deferred, if it can do that before the commit."""

    @abstractmethod
    async def _run_listed(self, effect: Effect) -> list[RowChange]:
        """Change exactly the rows of `effect.changes`."""

    @abstractmethod
    async def _run_counted(self, effect: Effect) -> None:
        """Change rows that are already locked. Their new values must have the digest `effect.outcome`."""

    @abstractmethod
    async def _run_unknown(self, effect: Effect) -> None:
        """Change rows of which only the number was approved."""
