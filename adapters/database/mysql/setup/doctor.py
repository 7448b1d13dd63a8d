"""What `remit doctor` checks on MySQL and MariaDB."""

from typing import Final

from adapters.database.connection.client import Database
from adapters.database.following.granter import outdated_routine
from adapters.database.mysql.address import parse_address
from adapters.database.mysql.catalog import MysqlCatalog
from adapters.database.mysql.inspection.inventory import Inventory
from adapters.database.mysql.inspection.readable_columns import readable_types
from adapters.database.mysql.names import database_name, own_name
from adapters.database.mysql.setup.connection import queries_in
from adapters.database.mysql.setup.granter import MysqlGranter
from adapters.database.mysql.setup.grants import reader_rights
from adapters.database.mysql.setup.placement import backup_warning
from adapters.database.mysql.setup.survey import engine_warnings
from adapters.database.setup.doctor import Doctor
from adapters.database.setup.logins import has_own_logins
from adapters.database.setup.notes import new_table_notes
from adapters.database.setup.reader_check import reader_problem
from remit import Rejected

_DEFINER: Final = """
SELECT definer, @@log_bin FROM information_schema.routines WHERE routine_schema = $1 AND routine_name = $2
"""


class MysqlDoctor(Doctor):
    """Checks grants, the catalog procedure and the tables' engines."""

    async def reader_problem(self, client: Database) -> Rejected | None:
        """Return the problem if the reader has too many rights."""
        async with client.reading() as session:
            return reader_problem(client.settings, await reader_rights(queries_in(session), client.settings))

    async def warnings(self, client: Database) -> list[Rejected]:
        """Return what limits agents. Raises Rejected if the catalog procedure cannot be trusted."""
        settings = client.settings
        inventory = await require_catalog(client)
        engines = engine_warnings(settings, sorted(inventory.other_engines))
        warnings = [Rejected("unsupported_table", message) for message in engines]
        if has_own_logins(settings):
            notes = new_table_notes(settings, await _new_tables(client, inventory))
            warnings += [Rejected("privileges_missing", note) for note in notes]
        if settings.is_following and await MysqlGranter(client.configured).has_outdated_procedure():
            warnings.append(outdated_routine(settings))
        return warnings + [Rejected("backups_affected", message) for message in await _backup_warnings(client)]


async def require_catalog(client: Database) -> Inventory:
    """Return the database's objects. Raises Rejected if triggers or foreign keys may be hidden."""
    catalog = await MysqlCatalog.open(client)
    async with client.reading() as session:
        return await catalog.inventory(session)


async def _backup_warnings(client: Database) -> list[str]:
    """Warn of definitions in the application's database, unless the operator chose that place in the URL."""
    settings = client.settings
    if parse_address(settings.url).remit_database:
        return []
    async with client.reading() as session:
        found = await session.run(_DEFINER, [database_name(settings), own_name(settings, "catalog")])
    return [backup_warning(settings, definer, has_binary_log=log_bin == "1") for definer, log_bin in found.rows]


async def _new_tables(client: Database, inventory: Inventory) -> list[str]:
    """Return the tables that are not left out and on which the writer has no rights."""
    database = database_name(client.settings)
    async with client.reading_hidden() as session:
        granted = await readable_types(session)
    tables = sorted(name for name, kind in inventory.kinds.items() if kind == "table")
    return [name for name in tables if (database, name) not in granted and not client.settings.hides(database, name)]
