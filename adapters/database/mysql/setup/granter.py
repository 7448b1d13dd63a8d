"""Follows migrations on MySQL and MariaDB, where only the owner's procedure sees a table that is not granted."""

import asyncio
import hashlib
from collections import defaultdict
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Final

from asyncmy.errors import MySQLError

from adapters.database.connection.client import Database
from adapters.database.connection.session import Row
from adapters.database.following.granter import REVISION, Granter, ReaderChange, Snapshot
from adapters.database.mysql.address import parse_address
from adapters.database.mysql.connecting import login_of
from adapters.database.mysql.errors import error_number
from adapters.database.mysql.inspection.privileges import Privileges
from adapters.database.mysql.names import database_name, grant_procedure_name, literal
from adapters.database.mysql.setup.connection import Query, connected
from adapters.database.mysql.setup.grant_procedure import NOT_ALLOWED
from adapters.database.mysql.setup.sampling import sample_as
from adapters.database.mysql.setup.scripts import writer_grants
from adapters.database.mysql.setup.survey import Survey, owner_queries, survey
from adapters.database.settings import Settings
from adapters.database.setup.followed_state import generation
from adapters.database.setup.sampling import Sampling
from adapters.database.setup.survey import Relation
from remit import Unavailable

_QUERY_TIMEOUT_S: Final = 60.0
_RACES: Final = (1054, 1146, 1147)
"""The column, the table or the grant is gone."""
_WRITER_ACTIONS: Final = {
    ("SELECT",): "watch",
    ("SELECT", "INSERT"): "count",
    ("SELECT", "INSERT", "UPDATE", "DELETE"): "write",
}


class MysqlGranter(Granter):
    """Each grant commits by itself."""

    _survey: Survey
    _known_to_writer: set[str]

    async def fingerprint(self, client: Database) -> str:
        """Digest the catalog on the server."""
        async with self._as_granter() as query:
            return str(await query(self._call("fingerprint")))

    async def has_outdated_procedure(self) -> bool:
        """Only the owner can read the procedure's code, but an older one refuses the name of this revision."""
        try:
            async with self._as_granter() as query:
                await query(self._call(REVISION))
        except MySQLError as error:  # following reports any other failure
            return NOT_ALLOWED in str(error)
        return False

    def snapshot(self, earlier: Settings) -> Snapshot:
        """Read the catalog as setup does."""
        return asyncio.run(self._snapshot())

    async def _snapshot(self) -> Snapshot:
        settings = self.configured
        database = database_name(settings)
        actions = {sql: action for action, sql in owner_queries(database).items()}
        async with self._as_granter() as granter, _logged_in(settings, database, is_writer=True) as writer:

            async def query(sql: str) -> list[Row]:
                return await granter(self._call(actions[sql])) if sql in actions else await writer(sql)

            before = await granter(self._call("fingerprint"))
            self._survey = await survey(query, settings.marker_schema)
            # The catalog has no snapshots, and a view that is read half before its creation looks like a table.
            if await granter(self._call("fingerprint")) != before:
                raise Unavailable(message="A migration is running.")
        async with _logged_in(settings, "", is_writer=False) as reader:
            rights = Privileges(line for (line,) in await reader("SHOW GRANTS"))
        self._known_to_writer = {grant.table for grant in self._survey.grants if grant.schema == database}
        relations = self._survey.relations
        readable = {
            f"{table.label}.{column}"
            for table in relations
            for column in table.columns
            if rights.allows("select", database, table.name, column)
        }
        whole_tables = {table.label for table in relations if rights.allows("select", database, table.name)}
        return Snapshot(relations=relations, flow=self._survey.flow, readable=readable, whole_tables=whole_tables)

    def sample(self, settings: Settings) -> Sampling:
        """Sample as the writer."""
        return asyncio.run(
            sample_as(parse_address(settings.connection_url), *login_of(settings, is_writer=True), settings)
        )

    def grant_writer(self, settings: Settings, tables: Sequence[Relation]) -> None:
        """Grant the tables on which the writer has no right yet. Someone may have limited it on the others."""
        self._grant_writer(settings, {table.name for table in tables})

    def change_reader(self, changes: Sequence[ReaderChange]) -> None:
        """Revoke first, because revoking a table also revokes its columns."""
        requests = []
        for table, revoked, granted in changes:
            calls = []
            for action, columns in (("revoke", revoked), ("read", granted)):
                if columns is not None:
                    calls += [self._call(action, table.name, column) for column in columns or [""]]
            requests.append("; ".join(calls))
        asyncio.run(self._run(requests))

    def grant_needs(self, settings: Settings) -> None:
        """Grant sequences, and the left-out tables that cascades and triggers may change."""
        tables = self._survey.relations
        self._grant_writer(
            settings, {each.name for each in tables if each.is_sequence or settings.hides(each.schema, each.name)}
        )

    def _grant_writer(self, settings: Settings, names: Collection[str]) -> None:
        privileges = defaultdict(list)
        for grant in writer_grants(settings, self._survey):
            if grant.table in names and grant.table not in self._known_to_writer:
                privileges[grant.table].append(grant.privilege)
        asyncio.run(self._run([self._call(_WRITER_ACTIONS[tuple(each)], name) for name, each in privileges.items()]))

    async def _run(self, requests: Sequence[str]) -> None:
        if not requests:
            return
        try:
            async with self._as_granter() as query:
                for request in requests:
                    await query(request)
        except MySQLError as error:
            if error_number(error) not in _RACES:
                raise
            raise Unavailable(message="A migration or another worker changed the table at the same time.") from None

    def _call(self, action: str, table: str = "", column: str = "") -> str:
        _, password = login_of(self.configured.for_granter(), is_writer=True)
        salt = hashlib.sha256(f"salt {password}".encode()).hexdigest()
        arguments = (generation(self.configured), action, table, column, salt)
        return f"CALL {grant_procedure_name(self.configured)}({', '.join(map(literal, arguments))})"

    @asynccontextmanager
    async def _as_granter(self) -> AsyncIterator[Query]:
        async with _logged_in(self.configured.for_granter(), "", is_writer=True) as query:
            yield query


@asynccontextmanager
async def _logged_in(settings: Settings, database: str, *, is_writer: bool) -> AsyncIterator[Query]:
    address = replace(parse_address(settings.connection_url), database=database)
    async with connected(address, *login_of(settings, is_writer=is_writer)) as query:
        yield lambda sql: asyncio.wait_for(query(sql), _QUERY_TIMEOUT_S)
