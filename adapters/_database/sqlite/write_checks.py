"""What SQLite's writer may do."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from adapters._database.connection.client import Database
from adapters._database.connection.session import Session
from adapters._database.preview.write_checks import WriteChecks


class SqliteWriteChecks(WriteChecks):
    """SQLite has no privileges, so the writer may make every change."""

    @classmethod
    @asynccontextmanager
    async def as_writer(cls, database: Database) -> AsyncIterator[Session]:
        async with database.reading() as session:  # the writer would lock the file
            await session.driver.set_authorizer(None)
            yield session
