"""Chooses the database for the catalog procedure and the masking views.

Only their definer or an administrator can dump and restore them, so in the application's database they would break
its backups. A replica with `replicate-wild-do-table=shop.%` skips the creation of another database, and then stops at
the procedure, to which table filters do not apply. That pattern does match a database whose name starts with `shop.`.
"""

import shlex
from dataclasses import replace
from typing import Final

from adapters.database.mysql.address import parse_address
from adapters.database.mysql.names import (
    companion_database,
    database_name,
    masked_tables,
    masking_view,
    quoted,
    remit_database,
)
from adapters.database.mysql.setup.grants import missing_privileges
from adapters.database.mysql.setup.requirements import REMIT_DATABASE_PRIVILEGES
from adapters.database.mysql.setup.scripts import quoted_account
from adapters.database.mysql.setup.survey import Survey
from adapters.database.settings import Settings
from adapters.database.setup.plan import Request

_NAME_CHARS_MAX: Final = 64


def with_remit_database(settings: Settings, found: Survey, request: Request) -> Settings:
    """Use the database that the URL or an earlier run chose, or else a new one if that is allowed and safe."""
    address = parse_address(settings.url)
    chosen = address.remit_database
    if request.saved and not chosen:
        chosen = parse_address(request.saved.url).remit_database
    if not chosen:
        chosen = next((name for name in _safe_names(settings, found) if _may_create(name, found, request)), "")
    return settings.model_copy(update={"url": replace(address, remit_database=chosen).url})


def _safe_names(settings: Settings, found: Survey) -> list[str]:
    """Return the names that stop no replica, the best one first."""
    names = [companion_database(settings, settings.marker_schema)] if found.has_binary_log else []
    if not found.may_have_replicas:
        names.append(settings.marker_schema)
    return [name for name in names if len(name) <= _NAME_CHARS_MAX]


def _may_create(database: str, found: Survey, request: Request) -> bool:
    if request.is_for_administrator:
        return request.saved is None  # after a move, writes would fail until the SQL has been run
    return not missing_privileges(found.grants, REMIT_DATABASE_PRIVILEGES, database)


def backup_notes(settings: Settings, found: Survey, request: Request) -> list[str]:
    """Say which backups and replicas the procedure and the views can still break."""
    database = remit_database(settings)
    if database == found.database:
        definer = "" if request.is_for_administrator else found.account
        return [backup_warning(settings, definer, has_binary_log=found.has_binary_log)]
    notes = [f"The database {database} keeps Remit's definitions out of the dumps of {found.database}."]
    if found.has_binary_log:
        notes.append(_replica_note(settings))
    if options := _options_without_views(settings):
        notes.append(
            "Run this again after a migration renames or drops a masked column, its key or its table. Until then, "
            f"a dump of all databases stops at the broken view unless it has: {options}"
        )
    return notes


def _replica_note(settings: Settings) -> str:
    """The primary cannot see a replica's filters, so this depends on the operator."""
    database = remit_database(settings)
    is_companion = database.startswith(companion_database(settings, ""))
    pattern = f"{database_name(settings) if is_companion else database}.%"
    return (
        f"A replica that has replicate-wild-do-table, but not for {pattern}, stops at the procedure. "
        f"On such a replica, before or after this, run: CREATE DATABASE IF NOT EXISTS {quoted(database)}; "
        "START REPLICA;"
    )


def backup_warning(settings: Settings, definer: str, *, has_binary_log: bool) -> str:
    """Say what definitions in the application's database do to its backups. `definer` is empty if it is not known."""
    database = database_name(settings)
    separate = companion_database(settings, "remit") if has_binary_log else f"{database}_remit"
    warning = (
        f"This can break your backups: with Remit's procedure in {database}, `mysqldump --routines` fails for logins "
        f"that can run it, except {definer or 'its definer'} and administrators. Only those can restore such a dump."
    )
    if options := _options_without_views(settings):
        warning += (
            " The masks' views are in each dump too. No other login can restore them, and mysqldump stops at a view "
            f"that a migration broke, so give it {options} and run `remit wrap` after a restore."
        )
    warning += f" To avoid all that, run `remit wrap` with ?remit-database={separate} in the URL."
    if definer:
        grant = f"GRANT ALL ON {quoted(separate)}.* TO {quoted_account(definer)} WITH GRANT OPTION;"
        warning += f" If that account cannot create the database, an administrator must first run: {grant}"
    return warning


def _options_without_views(settings: Settings) -> str:
    views = (masking_view(settings, table) for table in masked_tables(settings))
    return shlex.join(f"--ignore-table={remit_database(settings)}.{view}" for view in views)
