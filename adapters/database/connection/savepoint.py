"""Runs a part of a transaction without keeping its changes."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from adapters.database.connection.session import Session
from remit import Rejected


@asynccontextmanager
async def rolled_back(session: Session) -> AsyncIterator[None]:
    """Roll the block back. The transaction can continue after a `Rejected`, which is raised again."""
    await session.defer("SAVEPOINT remit_trial")
    try:
        yield
    except Rejected:
        await _roll_back(session)
        raise
    await _roll_back(session)


async def _roll_back(session: Session) -> None:
    """Raises Rejected if the database has ended the whole transaction, as a trigger can make it do."""
    await session.run_all(["ROLLBACK TO SAVEPOINT remit_trial", "RELEASE SAVEPOINT remit_trial"])
