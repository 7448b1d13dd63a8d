"""Measures how far replicas are behind, so that a long change can wait for them."""

import asyncio
from abc import abstractmethod
from collections.abc import Callable, Coroutine
from typing import Any, Final
from weakref import WeakKeyDictionary

from adapters.database.connection.client import Database
from adapters.database.parts import Part
from remit import Rejected, Unavailable

_PROBE_TIMEOUT_S: Final = 3.0
_CANCEL_INTERVAL_S: Final = 0.2
_PAUSE_AFTER_TIMEOUT_S: Final = 30.0
_NEXT_PROBE_AT: Final = WeakKeyDictionary[Database, float]()


class ReplicaLag(Part):
    """What one kind of database reports about its replicas."""

    @abstractmethod
    async def lags_s(self, client: Database) -> list[float]:
        """Return the lags that Remit's logins can see. Each server must be asked through `probe`."""


async def replica_lag_s(client: Database) -> float | None:
    """Return the largest lag of a replica, or None if none can be seen. Call it outside a transaction.

    A replica does not count if it is unreachable, disconnected from the primary or known to be delayed on purpose,
    because waiting would not help it.
    """
    return max(await ReplicaLag.of(client.settings.kind)().lags_s(client), default=None)


async def probe[Found](server: Database | None, read: Callable[[Database], Coroutine[Any, Any, Found]]) -> Found | None:
    """Return what `read` finds, or None if it fails. A server that does not respond is left alone for a while."""
    clock = asyncio.get_running_loop().time
    if server is None or clock() < _NEXT_PROBE_AT.get(server, 0):
        return None
    task = asyncio.create_task(read(server))
    try:
        await asyncio.wait([task], timeout=_PROBE_TIMEOUT_S)
    finally:
        while task.cancel():  # after a single cancellation, a driver still waits for the server to confirm it
            _NEXT_PROBE_AT[server] = clock() + _PAUSE_AFTER_TIMEOUT_S
            await asyncio.wait([task], timeout=_CANCEL_INTERVAL_S)
    if task.cancelled() or isinstance(task.exception(), Rejected | Unavailable):
        return None
    return task.result()
