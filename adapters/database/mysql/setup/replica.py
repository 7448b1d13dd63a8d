"""Checks that a read replica is another server, which has copied what setup created on the primary."""

from dataclasses import replace
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.connection.session import Row
from adapters.database.mysql.address import parse_address
from adapters.database.mysql.inspection.inventory import describe
from adapters.database.mysql.names import database_name
from adapters.database.mysql.replica_lag import replication_channels, seconds_behind
from adapters.database.mysql.setup.protection import with_protection
from adapters.database.mysql.setup.scripts import quoted_account
from adapters.database.mysql.setup.url import parse_owner_url, with_inherited_tls
from adapters.database.settings import Settings
from adapters.database.setup.replica import NOT_A_REPLICA, ReplicaSetup, stopped_replication
from remit import ErrorCode, Rejected

_SERVER: Final = "SELECT @@server_id, @@hostname, @@port"
# Members of a cluster, and replicas that share the primary's storage, have no replication status.
_CLUSTER: Final = """
SHOW GLOBAL VARIABLES
WHERE variable_name IN ('wsrep_on', 'group_replication_group_name', 'innodb_read_only') AND value NOT IN ('', 'OFF')
"""


class MysqlReplicaSetup(ReplicaSetup):
    """The marker table and the catalog procedure have random names, so no unrelated server has them."""

    def stored_url(self, text: str, primary: Settings) -> str:
        """Return a pasted URL without its login. Without TLS options it gets the primary's. Raises SetupError."""
        own = parse_address(primary.url)
        given = replace(parse_owner_url(text, default_user=primary.reader).address, scheme=own.scheme)
        if primary.read_url and parse_address(primary.read_url).host == given.host:
            given = with_inherited_tls(given, primary.read_url)
        if own.ssl_pin:  # a server that generates its own authority shares it with no other
            return given.url
        return with_inherited_tls(given, primary.url).url

    def protected_url(self, settings: Settings) -> str:
        """Return `read_url` with the strongest protection that works, unless it names one. Raises SetupError."""
        return with_protection(parse_address(settings.read_url), trusts=lambda question: True).url

    async def examine(self, primary: Database, replica: Database) -> list[Rejected]:
        """Return warnings. Raise Rejected or Unavailable unless it is a replica of the primary's database."""
        if database_name(replica.settings) != database_name(primary.settings):
            raise Rejected(NOT_A_REPLICA, f"The primary's database is {database_name(primary.settings)}.")
        if await _rows(replica, _SERVER) == await _rows(primary, _SERVER):
            raise Rejected(NOT_A_REPLICA, "It is the primary itself.")
        async with replica.reading() as session:
            columns, *_ = await describe(session, *primary.settings.location.marker)
        if not columns:
            raise Rejected("marker_missing", "It lacks the table that Remit created on the primary.")
        return [] if await _rows(replica, _CLUSTER) else await _replication_warnings(replica)


async def _replication_warnings(replica: Database) -> list[Rejected]:
    try:
        channels = await replication_channels(replica)
    except Rejected as error:
        return [await _hidden_status(replica, error)]
    if not channels:
        raise Rejected(NOT_A_REPLICA, "It has a copy of the database, but replicates from no server.")
    return [stopped_replication()] if None in map(seconds_behind, channels) else []


async def _hidden_status(replica: Database, error: Rejected) -> Rejected:
    ((account, version),) = await _rows(replica, "SELECT CURRENT_USER(), VERSION()")
    privilege = "REPLICA MONITOR" if "MariaDB" in version else "REPLICATION CLIENT"
    problem = "Remit cannot see whether the read replica keeps up, so changes in batches do not wait for it."
    fix = f"On the primary, run: GRANT {privilege} ON *.* TO {quoted_account(account)};"
    return Rejected(
        "replica_status_hidden", f"{problem} {fix if error.code == ErrorCode.PERMISSION_DENIED else error.message}"
    )


async def _rows(server: Database, sql: str) -> list[Row]:
    async with server.reading() as session:
        return (await session.run(sql)).rows
