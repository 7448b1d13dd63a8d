"""Sends an agent's reads to the read replica. They never fall back to the primary, which it is meant to protect."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final
from weakref import WeakKeyDictionary

from adapters.database.connection.client import Database
from adapters.database.reads.reader import Reader
from adapters.database.reads.results import Result, with_notes
from adapters.database.settings import Settings
from adapters.database.setup.doctor import Doctor
from remit import Rejected, Unavailable

_MAY_LAG: Final = "This comes from a read replica, which may lag behind the primary and lack the latest changes."
_UNAVAILABLE: Final = "The read replica cannot be reached, is busy, or stopped the query to apply changes. Try again."
_STILL_WORKS: Final = "Previews and changes use the primary. An operator can check the replica with `remit doctor`."
_RIGHTS_VALID_S: Final = 60.0
_RIGHTS_VALID_UNTIL: Final = WeakKeyDictionary[Database, float]()
_CHECKED_SETTINGS: Final = WeakKeyDictionary[Database, Settings]()
"""Following a migration replaces a client's settings."""


@asynccontextmanager
async def query_reader(primary: Reader) -> AsyncIterator[Reader]:
    """Yield the replica's reader, or the primary's if there is no replica. Raises Rejected."""
    replica = primary.database.replica
    if replica is None:
        yield primary
        return
    try:
        await _require_limited_reader(replica)
        yield type(primary)(replica, is_export=primary.is_export)
    except Unavailable as error:  # the agent would be told that the whole database is unavailable
        problem = f"The read replica cannot be used. {error.cause}" if error.cause else _UNAVAILABLE
        raise Rejected("replica_unavailable", f"{problem} {_STILL_WORKS}") from None


def with_lag_note(result: Result, primary: Reader) -> Result:
    """Say that a result of `query_reader` may be out of date, if it is a replica's."""
    return with_notes(result, [_MAY_LAG]) if primary.database.replica else result


async def _require_limited_reader(replica: Database) -> None:
    """Grants hide the left-out columns, and a late or filtered replica still has the grants of an earlier setup."""
    now = asyncio.get_running_loop().time()
    settings = replica.settings
    if now < _RIGHTS_VALID_UNTIL.get(replica, 0) and _CHECKED_SETTINGS.get(replica) is settings:
        return
    if await Doctor.of(replica.settings.kind)().reader_problem(replica):
        problem = "Remit's reader has too many rights on the read replica, which may not have the latest grants yet."
        raise Rejected("replica_unusable", f"{problem} {_STILL_WORKS}")
    _RIGHTS_VALID_UNTIL[replica] = now + _RIGHTS_VALID_S
    _CHECKED_SETTINGS[replica] = settings
