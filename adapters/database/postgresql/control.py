"""Finds and ends Remit's transactions on PostgreSQL.

Each transaction labels itself with shared advisory locks, which block nobody and end with it. A process ID would not
do, because a pooler gives the process to another client afterwards, and a restarted server uses the number again.
"""

# ruff: noqa: S608 (only numbers are inserted)

import math
import secrets
from collections.abc import Hashable
from typing import Any, Final, Self

import psycopg

from adapters.database.connection.control import Control
from adapters.database.connection.session import Row, Session
from adapters.database.postgresql.login import login_parameters
from adapters.database.postgresql.pipeline import Pipeline
from adapters.database.settings import Settings

# The first key of each label. The second is its value. Workers of different releases read each other's labels.
_IDENTITY: Final = 0x52454D54
_READ_LIMIT_S: Final = 0x52454D52
_WRITE_LIMIT_S: Final = 0x52454D57
_KEY_BITS: Final = 31
_OWN: Final = f"""
FROM pg_catalog.pg_stat_activity JOIN pg_catalog.pg_locks own USING (pid)
WHERE usename = session_user AND datname = pg_catalog.current_database()
  AND own.locktype = 'advisory' AND own.classid = {_IDENTITY} AND own.objsubid = 2
"""
# One address can lead to several standbys, so a transaction that this one lacks may be running on another.
_MAY_BE_WORKING: Final = f"""
SELECT coalesce(bool_or(wait_event_type IS DISTINCT FROM 'Client'), pg_catalog.pg_is_in_recovery()) {_OWN}
"""
_OVERDUE: Final = f"""
SELECT own.objid {_OWN} AND wait_event_type = 'Client' AND EXISTS (
  SELECT FROM pg_catalog.pg_locks l WHERE l.pid = own.pid AND l.locktype = 'advisory' AND l.objsubid = 2
    AND l.classid = CASE wait_event WHEN 'ClientRead' THEN {_READ_LIMIT_S} ELSE {_WRITE_LIMIT_S} END
    AND state_change < pg_catalog.clock_timestamp() - l.objid::bigint * interval '1 second')
"""


def new_identity() -> int:
    """Return the label of a new transaction."""
    return secrets.randbits(_KEY_BITS)


def labels(identity: int, *, idle_limit_s: float, statement_limit_s: float) -> list[str]:
    """Return the expressions that label a transaction, and say how long it may wait to receive and to send."""
    values = {_IDENTITY: identity, _READ_LIMIT_S: idle_limit_s, _WRITE_LIMIT_S: statement_limit_s}
    return [f"pg_catalog.pg_try_advisory_xact_lock_shared({key}, {math.ceil(each)})" for key, each in values.items()]


class PostgresqlControl(Control):
    """A login needs no right to see and end its own sessions."""

    # A backend that has received a part of a request counts as active, but runs no statement that could time out.
    needs_sweep = True

    def __init__(self, driver: psycopg.AsyncConnection[Row]) -> None:
        self._driver = driver
        self._pipeline = Pipeline(driver)  # after a timeout, psycopg's own cursor would wait for a cancellation

    @classmethod
    async def connect(cls, settings: Settings, *, is_writer: bool) -> Self:
        return cls(await psycopg.AsyncConnection.connect(**login_parameters(settings, is_writer=is_writer)))

    async def aclose(self) -> None:
        await self._driver.close()

    async def may_be_working(self, identity: Any) -> bool:
        return await self._rows(f"{_MAY_BE_WORKING} AND own.objid = {identity}") == [("t",)]

    async def end(self, identity: Any) -> bool:
        found = f"{_OWN} AND own.objid = {identity}"
        # A login that may not call the function can still learn that someone else has ended the session.
        if not await self._rows(f"SELECT pid {found}"):
            return True
        return not await self._rows(f"SELECT pg_catalog.pg_terminate_backend(pid) {found}")

    @staticmethod
    def ending_statement(identity: Any) -> str:
        return f"SELECT pg_terminate_backend(pid) FROM pg_locks WHERE classid = {_IDENTITY} AND objid = {identity};"

    @staticmethod
    async def overdue(session: Session) -> list[Hashable]:
        (found,) = await session.finish([_OVERDUE])
        return [int(identity) for (identity,) in found.rows]

    async def _rows(self, sql: str) -> list[Row]:
        self._pipeline.send([[sql]])
        result = await self._pipeline.result()
        await self._pipeline.end_group()
        return result.rows
