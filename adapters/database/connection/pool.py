"""Lends connections, and replaces those that died while they were idle, as after sleep or a change of network."""

import statistics
from collections import deque
from typing import Any, Final

from sqlalchemy.ext.asyncio import AsyncConnection

PREVIEWS_MAX: Final = 8
"""Fewer than a pool has connections, so that long previews leave some for reads and writes."""
POOL_OPTIONS: Final[dict[str, Any]] = {
    "pool_size": 4,
    "max_overflow": 8,
    "pool_timeout": 15.0,
    "pool_reset_on_return": None,  # a session ends its own transaction
}
_MEASUREMENTS: Final = 3


class Network:
    """What the connections to one server have shown about the network.

    Attributes:
        generation: Grows when a connection is found dead. Older ones are then closed without being tried.
    """

    def __init__(self) -> None:
        self.generation = 0
        self._round_trips_s = deque[float](maxlen=_MEASUREMENTS)

    @property
    def round_trip_s(self) -> float:
        """The recent time of a request that costs the server no work."""
        return statistics.median_low(self._round_trips_s or [0.0])

    def record_round_trip(self, elapsed_s: float) -> None:
        """Add a measurement."""
        self._round_trips_s.append(elapsed_s)


class PooledConnection:
    """One transaction's connection.

    Attributes:
        driver: The driver's own connection.
        state: What a session keeps for the next one that uses `driver`.
        is_reused: The connection has been idle in the pool, so it may be dead.
    """

    driver: Any
    state: dict[str, Any]
    is_reused = False

    def __init__(self, connection: AsyncConnection, network: Network) -> None:
        self._connection = connection
        self.network = network

    async def acquire(self) -> None:
        """Take a connection of the current generation. Raises the driver's errors."""
        while True:
            raw = await self._connection.get_raw_connection()
            self.driver = raw.driver_connection
            self.state = raw.info
            self.is_reused = "generation" in self.state
            if self.state.setdefault("generation", self.network.generation) == self.network.generation:
                return
            await self._connection.invalidate()

    async def replace(self) -> None:
        """Give up a dead connection, and all that are as old, for a new one. Raises the driver's errors."""
        if self.state["generation"] == self.network.generation:
            self.network.generation += 1
        while self.is_reused:
            await self._connection.invalidate()
            await self.acquire()

    async def release(self, *, is_reusable: bool) -> None:
        """Return the connection to the pool, or close it."""
        if not is_reusable:
            await self._connection.invalidate()
        await self._connection.close()
