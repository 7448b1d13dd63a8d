"""What `remit doctor` checks on PostgreSQL."""

from __future__ import annotations

import asyncio
from typing import Final

from adapters._database.connection.client import Database
from adapters._database.connection.session import Session
from adapters._database.postgresql.setup.backups import DUMPING_ROLES, Backups
from adapters._database.postgresql.setup.dependencies import DEPENDENCIES, Dependencies
from adapters._database.postgresql.setup.exposure import EXPOSURES, exposure_warnings
from adapters._database.postgresql.setup.needs import Needs
from adapters._database.postgresql.setup.reader_rights import READER_RIGHTS
from adapters._database.postgresql.setup.replication import PUBLICATIONS, how_to_confirm, replication_warning
from adapters._database.postgresql.setup.row_security import SECURED_TABLES, RowSecurity
from adapters._database.setup.doctor import Doctor
from adapters._database.setup.reader_check import reader_problem
from remit import Rejected

_TIMEOUT_S: Final = 10.0


class PostgresqlDoctor(Doctor):
    """Checks grants, policies, publications and the roles that make dumps."""

    async def reader_problem(self, client: Database) -> Rejected | None:
        """Return the problem if the reader has too many rights."""
        async with client.reading() as session:
            rights = await session.run(READER_RIGHTS, [client.settings.reader])
        return reader_problem(client.settings, rights.rows)

    async def warnings(self, client: Database) -> list[Rejected]:
        """Return what limits agents or needs the operator's attention."""
        try:
            async with client.reading(_TIMEOUT_S) as session:
                return await _warnings(session)
        except Rejected as error:  # a huge or restricted catalog does not make the database unusable
            message = f"Privileges, policies and publications were not checked: {error.message}"
            return [Rejected("check_incomplete", message)]

    async def read_warnings(self, client: Database) -> list[Rejected]:
        """Return the ways in which reads can reach more than the reader's tables."""
        async with client.reading(_TIMEOUT_S) as session:
            found = (await session.run(EXPOSURES, [client.settings.reader])).rows
        return [Rejected("reachable_by_reads", message) for message in exposure_warnings(found)]


async def _warnings(session: Session) -> list[Rejected]:
    settings = session.settings
    found = Dependencies((await session.run(DEPENDENCIES, [settings.reader, settings.writer])).rows[0][0])
    tables = {
        (item.schema, item.name)
        for item in found.items
        if item.kind == "TABLE"
        and "SELECT" in item.privileges["reader"]
        and found.schemas[item.schema].privileges["reader"]
        and not item.is_of_extension
    }
    needs = await asyncio.to_thread(Needs, found, settings, tables, is_granting=False)
    secured = (await session.run(SECURED_TABLES, [settings.reader, settings.marker_schema])).rows[0][0]
    replication = replication_warning(settings, (name for (name,) in (await session.run(PUBLICATIONS)).rows))
    backups = Backups(
        (await session.run(DUMPING_ROLES, [settings.marker_schema, settings.reader])).rows[0][0], settings
    )
    warnings = {
        "backups_affected": backups.problems(),
        "marker_exposed": backups.exposures(),
        "marker_published": [f"{replication} {how_to_confirm(settings)}"] if replication else [],
        "privileges_missing": needs.problems(),
        "rows_hidden": RowSecurity(secured, settings, tables).problems(),
        "reachable_by_reads": exposure_warnings((await session.run(EXPOSURES, [settings.reader])).rows),
    }
    return [Rejected(code, message) for code, messages in warnings.items() for message in messages]
