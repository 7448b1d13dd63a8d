"""What `remit doctor` checks on PostgreSQL."""

import asyncio
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.connection.session import Session
from adapters.database.following.granter import outdated_routine
from adapters.database.postgresql.column_types import USER_SCHEMAS
from adapters.database.postgresql.setup.backups import DUMPING_ROLES, Backups
from adapters.database.postgresql.setup.dependencies import DEPENDENCIES, Dependencies
from adapters.database.postgresql.setup.exposure import EXPOSURES, exposure_warnings
from adapters.database.postgresql.setup.grant_function import OUTDATED_FUNCTION
from adapters.database.postgresql.setup.needs import Needs
from adapters.database.postgresql.setup.reader_rights import READER_RIGHTS
from adapters.database.postgresql.setup.replication import PUBLICATIONS, how_to_confirm, replication_warning
from adapters.database.postgresql.setup.row_security import SECURED_TABLES, RowSecurity
from adapters.database.settings import MARKER_TABLE
from adapters.database.setup.doctor import Doctor
from adapters.database.setup.logins import has_own_logins
from adapters.database.setup.notes import new_table_notes
from adapters.database.setup.reader_check import reader_problem
from remit import Rejected

_TIMEOUT_S: Final = 10.0
# Setup can grant only the tables of its own login, which also owns the marker's schema, $2. $1 is the writer.
_UNGRANTED_TABLES: Final = f"""
SELECT n.nspname, relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
JOIN pg_namespace own ON own.nspname = $2::name AND pg_has_role(own.nspowner, relowner, 'USAGE')
WHERE relkind IN ('r', 'p') AND NOT relispartition AND {USER_SCHEMAS} AND relname <> '{MARKER_TABLE}'
  AND NOT has_any_column_privilege($1::name, c.oid, 'SELECT')
  AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
ORDER BY 1, 2
"""  # noqa: S608 - only constants are inserted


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
                return await _warnings(session) + await _function_warnings(session)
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
    tables = found.readable_tables()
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
        "privileges_missing": needs.problems() + await _new_table_problems(session),
        "rows_hidden": RowSecurity(secured, settings, tables).problems(),
        "reachable_by_reads": exposure_warnings((await session.run(EXPOSURES, [settings.reader])).rows),
    }
    return [Rejected(code, message) for code, messages in warnings.items() for message in messages]


async def _function_warnings(session: Session) -> list[Rejected]:
    outdated = await session.run(OUTDATED_FUNCTION, [session.settings.marker_schema])
    return [outdated_routine(session.settings)] if outdated.rows else []


async def _new_table_problems(session: Session) -> list[str]:
    settings = session.settings
    if not has_own_logins(settings):
        return []
    tables = (await session.run(_UNGRANTED_TABLES, [settings.writer, settings.marker_schema])).rows
    return new_table_notes(settings, [".".join(name) for name in tables if not settings.hides(*name)])
