"""Reads the lag from the read replica's own status. A primary does not know how far its replicas are behind."""

from typing import Any

from adapters.database.connection.client import Database
from adapters.database.connection.replica_lag import ReplicaLag, probe
from adapters.database.mysql.session import MysqlSession


class MysqlReplicaLag(ReplicaLag):
    """The reader needs REPLICATION CLIENT on MySQL, and REPLICA MONITOR on MariaDB."""

    async def lags_s(self, client: Database) -> list[float]:
        """Return the lag of each channel that is running and has no configured delay."""
        channels = await probe(client.replica, replication_channels) or []
        lags = (seconds_behind(channel) for channel in channels if not int(channel["SQL_Delay"]))
        return [lag for lag in lags if lag is not None]


async def replication_channels(replica: Database) -> list[dict[str, Any]]:
    """Return the status of each source that the server copies. Raises Rejected if the reader may not see it."""
    async with replica.reading() as session:
        assert isinstance(session, MysqlSession)
        status = await session.run("SHOW ALL SLAVES STATUS" if session.is_mariadb else "SHOW REPLICA STATUS")
    return [dict(zip(status.columns, row, strict=True)) for row in status.rows]


def seconds_behind(channel: dict[str, Any]) -> float | None:
    """Return a channel's lag, or None if it has stopped."""
    seconds = channel.get("Seconds_Behind_Source", channel.get("Seconds_Behind_Master"))
    return None if seconds is None else float(seconds)
