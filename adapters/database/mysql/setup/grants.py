"""Reads a login's own rights, including those of its active roles."""

from collections.abc import Sequence
from typing import Final

from adapters.database.mysql.inspection.privileges import Grant, parsed_grants
from adapters.database.mysql.names import database_name, is_masking_view, literal, remit_database
from adapters.database.mysql.setup.connection import Query
from adapters.database.settings import Settings

_HARMLESS: Final = frozenset(
    {"USAGE", "SELECT", "EXECUTE", "REFERENCES", "LOCK TABLES", "CREATE TEMPORARY TABLES"}
    | {"SHOW VIEW", "SHOW DATABASES", "SHOW_ROUTINE", "SHOW CREATE ROUTINE", "REPLICATION CLIENT", "BINLOG MONITOR"}
    | {"SLAVE MONITOR", "REPLICA MONITOR"}
)
_SYSTEM_SCHEMAS: Final = ("mysql", "performance_schema", "sys")
_COLUMN_RIGHTS: Final = """
SELECT table_schema, table_name, column_name, privileges FROM information_schema.columns
WHERE table_schema = {} ORDER BY table_name, ordinal_position
"""


async def own_grants(query: Query) -> list[Grant]:
    """Return the login's privileges on the server, on databases and on tables."""
    grants = parsed_grants(line for (line,) in await query("SHOW GRANTS"))
    held = [grant for grant in grants if not grant.is_revoked]
    if await query("SHOW VARIABLES WHERE variable_name = 'partial_revokes' AND value = 'ON'"):
        return [grant for grant in held if grant.table or "%" not in grant.schema]  # the setting turns wildcards off
    return held


def missing_privileges(grants: Sequence[Grant], needed: Sequence[str], database: str) -> list[str]:
    """Return those that the login does not have on the whole database."""
    whole = [grant for grant in grants if grant.covers(database)]
    held = {grant.privilege for grant in whole}
    if "ALL PRIVILEGES" in held:
        held |= set(needed) - {"GRANT OPTION"}
    if any(grant.is_grantable for grant in whole):
        held.add("GRANT OPTION")
    return [privilege for privilege in needed if privilege not in held]


async def reader_rights(query: Query, settings: Settings) -> list[tuple[str, str, str, str]]:
    """Return the login's rights in the form that `reader_problem` judges."""
    database = database_name(settings)
    rights = []
    for grant in await own_grants(query):
        is_on_system = any(grant.schema == name or grant.covers(name) for name in _SYSTEM_SCHEMAS)
        is_whole_read = grant.privilege == "SELECT" and grant.covers(database)
        if is_whole_read and settings.read_only:  # there is no marker table, and its columns are listed below
            rights += [("server", "", "", "")] if is_on_system else []
        elif is_whole_read:  # this overrides all grants on columns
            rights.append(("read", *settings.location.marker, ""))
        elif grant.privilege not in _HARMLESS and is_on_system:
            rights.append(("server", "", "", ""))
        elif grant.privilege not in _HARMLESS and (grant.schema == database or grant.covers(database)):
            rights.append(("write", database, grant.table or "*", ""))
        elif grant.privilege not in _HARMLESS and grant.covers(remit_database(settings)):
            rights.append(("write", remit_database(settings), "*", ""))
    for schema, table, column, privileges in await query(_COLUMN_RIGHTS.format(literal(database))):
        if "insert" in privileges or "update" in privileges:
            rights.append(("write", schema, table, ""))
        if "select" in privileges and not is_masking_view(settings, table):
            rights.append(("read", schema, table, column))
    return list(dict.fromkeys(rights))
