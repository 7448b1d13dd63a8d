"""Reads the lag of standbys from the primary's statistics, and from the read replica itself."""

import asyncio
from functools import partial
from typing import Final, NamedTuple

from adapters.database.connection.client import Database
from adapters.database.connection.replica_lag import ReplicaLag, probe

_REPLAY_GRACE_S: Final = 0.1
_PRIMARY: Final = "SELECT pg_current_wal_flush_lsn() - '0/0', extract(epoch FROM clock_timestamp())"
# Positions are NULL without pg_read_all_stats. A logical consumer confirms its position only now and then.
_SENDERS: Final = """
SELECT replay_lsn - '0/0', coalesce(extract(epoch FROM replay_lag), 0) FROM pg_stat_replication
WHERE replay_lsn IS NOT NULL
  AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE active_pid = pid AND slot_type = 'logical')
"""
_STANDBY: Final = """
SELECT pg_last_wal_replay_lsn() - '0/0',
  extract(epoch FROM coalesce(pg_last_xact_replay_timestamp(), pg_postmaster_start_time())),
  current_setting('recovery_min_apply_delay') <> '0'
FROM pg_stat_wal_receiver
"""


class _Standby(NamedTuple):
    """`position` is the number of bytes of the log that it has replayed."""

    position: int
    lag_s: float
    is_delayed: bool = False


class _Primary(NamedTuple):
    position: int
    time_s: float
    standbys: list[_Standby]


class PostgresqlReplicaLag(ReplicaLag):
    """The read replica needs no privilege. For other standbys, the writer needs pg_read_all_stats."""

    async def lags_s(self, client: Database) -> list[float]:
        """Return the lag of each streaming standby. Only the read replica can say that it is delayed on purpose."""
        primary = await probe(client, _read_primary)
        if primary is None:
            return []
        standbys = list(primary.standbys)
        replica = await probe(client.replica, partial(_read_replica, primary))
        if replica and not replica.is_delayed:
            standbys.append(replica)
        elif replica and standbys:  # names and addresses do not identify it among the primary's standbys
            standbys.remove(min(standbys, key=lambda each: abs(each.position - replica.position)))
        return [0.0 if each.position >= primary.position else each.lag_s for each in standbys]


async def _read_primary(client: Database) -> _Primary:
    async with client.describing_writer() as session:
        ((position, time_s),) = (await session.run(_PRIMARY)).rows
        senders = (await session.run(_SENDERS)).rows
    return _Primary(int(position), float(time_s), [_Standby(int(replayed), float(lag)) for replayed, lag in senders])


async def _read_replica(primary: _Primary, replica: Database) -> _Standby | None:
    """The age of the last replayed commit includes the time for which the primary was idle, so ask twice."""
    found = await _read_standby(primary, replica)
    if found is None or found.is_delayed or found.position >= primary.position or found.lag_s < 1:
        return found
    await asyncio.sleep(_REPLAY_GRACE_S)
    return await _read_standby(primary, replica)


async def _read_standby(primary: _Primary, replica: Database) -> _Standby | None:
    async with replica.reading() as session:
        rows = (await session.run(_STANDBY)).rows
    if not rows:
        return None
    ((position, committed_at_s, is_delayed),) = rows
    return _Standby(int(position), max(0.0, primary.time_s - float(committed_at_s)), is_delayed == "t")
