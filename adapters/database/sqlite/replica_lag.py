"""SQLite has no replication of its own."""

from adapters.database.connection.client import Database
from adapters.database.connection.replica_lag import ReplicaLag


class SqliteReplicaLag(ReplicaLag):
    """A file does not know whether a program copies it."""

    async def lags_s(self, client: Database) -> list[float]:
        """Return no lags."""
        return []
