"""Checks that a read replica is a physical standby. A logical subscriber has neither Remit's logins nor its grants."""

from contextlib import suppress
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.connection.session import Row
from adapters.database.postgresql.setup.protection import with_protection
from adapters.database.postgresql.setup.url import connection_parameters, stored_url, with_inherited_tls
from adapters.database.settings import Settings
from adapters.database.setup.replica import NOT_A_REPLICA, ReplicaSetup, stopped_replication
from remit import Rejected

# The schema's name is random, and only a physical copy keeps OIDs. Providers may withhold the system identifier.
_IDENTITY: Final = """
SELECT oid, (SELECT oid FROM pg_namespace WHERE nspname = $1::name) FROM pg_database WHERE datname = current_database()
"""


class PostgresqlReplicaSetup(ReplicaSetup):
    """A standby has the primary's whole catalog."""

    def stored_url(self, text: str, primary: Settings) -> str:
        """Return a pasted URL without its login. Without TLS options it gets the primary's. Raises SetupError."""
        given = connection_parameters(text)
        given.setdefault("dbname", connection_parameters(primary.url).get("dbname", ""))
        if primary.read_url and connection_parameters(primary.read_url).get("host") == given.get("host"):
            given = with_inherited_tls(given, primary.read_url)
        return stored_url(with_inherited_tls(given, primary.url))

    def protected_url(self, settings: Settings) -> str:
        """Return `read_url` with the strongest protection that works, unless it names one. Raises SetupError."""
        login = {"user": settings.reader + settings.login_suffix}
        return stored_url(with_protection(connection_parameters(settings.read_url) | login))

    async def examine(self, primary: Database, replica: Database) -> list[Rejected]:
        """Return warnings. Raise Rejected or Unavailable unless it is a standby with the primary's database."""
        if await _row(replica, "SELECT pg_is_in_recovery()") != ("t",):
            raise Rejected(NOT_A_REPLICA, "It accepts writes, so it is not a standby.")
        database, schema = await _row(replica, _IDENTITY, primary.settings.marker_schema)
        own_database, own_schema = await _row(primary, _IDENTITY, primary.settings.marker_schema)
        if database != own_database:
            raise Rejected(NOT_A_REPLICA, "It is a copy of another database.")
        if schema != own_schema:
            raise Rejected("marker_missing", "It lacks the schema that Remit created on the primary.")
        with suppress(Rejected):  # a replica that shares the primary's storage may not have this view
            if await _row(replica, "SELECT count(*) FROM pg_stat_wal_receiver") == ("0",):
                return [stopped_replication()]
        return []


async def _row(server: Database, sql: str, *parameters: str) -> Row:
    async with server.reading() as session:
        return (await session.run(sql, parameters)).rows[0]
