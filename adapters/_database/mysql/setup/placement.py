"""Chooses the database for the catalog procedure and the masking views.

Only their definer or an administrator can dump and restore them, so in the application's database they would break
its backups. In another database, they stop a replica that copies only the application's.
"""

from __future__ import annotations

import shlex
from dataclasses import replace

from adapters._database.mysql.address import parse_address
from adapters._database.mysql.names import masked_tables, masking_view, quoted, remit_database
from adapters._database.mysql.setup.grants import missing_privileges
from adapters._database.mysql.setup.requirements import REMIT_DATABASE_PRIVILEGES, owner_account
from adapters._database.mysql.setup.survey import Survey
from adapters._database.settings import Settings
from adapters._database.setup.plan import Request


def with_remit_database(settings: Settings, found: Survey, request: Request) -> Settings:
    """Use the database that the URL or an earlier run chose, or else a new one if that is allowed and safe."""
    address = parse_address(settings.url)
    chosen = address.remit_database
    if request.saved and not chosen:
        chosen = parse_address(request.saved.url).remit_database
    if not chosen and _may_create(settings.marker_schema, found, request):
        chosen = settings.marker_schema
    return settings.model_copy(update={"url": replace(address, remit_database=chosen).url})


def _may_create(database: str, found: Survey, request: Request) -> bool:
    if found.may_have_replicas:
        return False
    if request.is_for_administrator:
        return request.saved is None  # after a move, writes would fail until the SQL has been run
    return not missing_privileges(found.grants, REMIT_DATABASE_PRIVILEGES, database)


def _how_to_separate(found: Survey, request: Request) -> str:
    database = f"{found.database}_remit"
    advice = f"To avoid that, add ?remit-database={database} to the URL."
    if found.may_have_replicas:
        advice += " A replica that copies only some databases must then copy that one too, or it stops."
    if not request.is_for_administrator and missing_privileges(found.grants, REMIT_DATABASE_PRIVILEGES, database):
        grant = f"GRANT ALL ON {quoted(database)}.* TO {owner_account(found)} WITH GRANT OPTION;"
        advice += f" An administrator must first run: {grant}"
    return advice


def backup_notes(settings: Settings, found: Survey, request: Request) -> list[str]:
    """Say which backups the procedure and the views can still break."""
    database = remit_database(settings)
    views = (masking_view(settings, table) for table in masked_tables(settings))
    options = shlex.join(f"--ignore-table={database}.{view}" for view in views)
    if database != found.database:
        notes = [
            f"The database {database} keeps Remit's definitions out of the dumps of {found.database}. A replica that "
            f"copies only {found.database} would stop, so it must copy both. Or add ?remit-database={found.database} "
            "to the URL."
        ]
        if options:
            notes.append(
                "Run this again after a migration renames or drops a masked column, its key or its table. Until then, "
                f"a dump of all databases stops at the broken view unless it has: {options}"
            )
        return notes
    notes = [
        f"This can break your backups: with the procedure in {found.database}, `mysqldump --routines` works only for "
        f"that account or an administrator. {_how_to_separate(found, request)}"
    ]
    if options:
        notes.append(
            "Otherwise the masks' views are in each dump too. The application's login cannot restore them, and "
            "mysqldump stops at a view that a migration broke. Run this again after such a migration or a restore, "
            f"and add this to mysqldump now: {options}"
        )
    return notes
