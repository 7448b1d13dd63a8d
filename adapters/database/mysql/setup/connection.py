"""The connections of setup. Each lasts for one step, so none is idle while the operator reads the plan."""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Final

from adapters.database.connection.session import Row, Session
from adapters.database.mysql.address import Address
from adapters.database.mysql.connecting import Server
from adapters.database.mysql.session import PINNED, SQL_MODE
from adapters.database.setup.plan import LOCK_TIMEOUT_S

Query = Callable[[str], Awaitable[list[Row]]]
"""Runs a statement and returns its rows."""

# A procedure or a view keeps the mode and the character set of the session that created it.
SESSION_STATEMENTS: Final = (
    "SET NAMES utf8mb4",
    f"SET SESSION sql_mode = '{SQL_MODE}', autocommit = 1, lock_wait_timeout = {LOCK_TIMEOUT_S}",
)


@asynccontextmanager
async def connected(address: Address, user: str, password: str) -> AsyncIterator[Query]:
    """Log in. This and the queries raise the driver's errors."""
    async with await Server(address).connect(user, password) as connection:

        async def query(sql: str) -> list[Row]:
            async with connection.cursor() as cursor:
                await cursor.execute(sql)
                return list(await cursor.fetchall())

        await query("; ".join([*SESSION_STATEMENTS, f"SET sql_select_limit = {PINNED['sql_select_limit']}"]))
        yield query


def queries_in(session: Session) -> Query:
    """Return a function that runs setup's queries in one of a worker's transactions."""

    async def query(sql: str) -> list[Row]:
        return (await session.run(sql)).rows

    return query
