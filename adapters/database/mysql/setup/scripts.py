"""The SQL that creates the logins, their grants, the marker table and the catalog procedure, and that removes them."""

from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from adapters.database.mysql.address import parse_address
from adapters.database.mysql.inspection import catalog_procedure
from adapters.database.mysql.inspection.privileges import Grant
from adapters.database.mysql.names import (
    database_name,
    grant_procedure_name,
    has_own_database,
    is_own_name,
    literal,
    masked_tables,
    masking_view,
    own_name,
    own_object,
    quoted,
    remit_database,
)
from adapters.database.mysql.setup.grants import missing_privileges
from adapters.database.mysql.setup.survey import Survey
from adapters.database.settings import Settings
from adapters.database.setup.leave_out import shown_tables
from adapters.database.setup.logins import has_own_logins, login_names

_WRITES: Final = ("SELECT", "INSERT", "UPDATE", "DELETE")


def account(user: str, host: str) -> str:
    """Return an account's name as GRANT takes it."""
    return f"{literal(user)}@{literal(host)}"


def quoted_account(name: str) -> str:
    """Return USER@HOST, in which the server reports an account, as GRANT takes it."""
    user, _, host = name.rpartition("@")
    return account(user, host)


def own_account(settings: Settings, user: str) -> str:
    """Return the account that setup creates for the reader or the writer."""
    return account(user, parse_address(settings.url).login_host or "%")


def login_statements(name: str, password: str, *, may_exist: bool) -> list[str]:
    """Create an account. One that exists gets the password and loses its rights, because those could not be read."""
    identified = f"{name} IDENTIFIED BY {literal(password)}"
    if not may_exist:
        return [f"CREATE USER {identified}"]
    return [
        f"CREATE USER IF NOT EXISTS {identified}",
        f"ALTER USER {identified}",
        f"REVOKE ALL PRIVILEGES, GRANT OPTION FROM {name}",
    ]


def database_statements(settings: Settings) -> list[str]:
    """Create the database for the procedure and the views, unless it is the application's."""
    if remit_database(settings) == database_name(settings):
        return []
    return [f"CREATE DATABASE IF NOT EXISTS {quoted(remit_database(settings))}"]


def procedure_statements(settings: Settings, found: Survey) -> list[str]:
    """Create the procedure. Workers may be using it, so a current one is kept."""
    creation = catalog_procedure.create_statement(settings).strip()
    installed = [each for each in found.remit_routines if each.name == own_name(settings, "catalog")]
    is_current = any(each.code and each.code in creation and each.definer == found.account for each in installed)
    if is_current and found.remit_database == remit_database(settings):
        return []
    return [f"DROP PROCEDURE IF EXISTS {catalog_procedure.procedure_name(settings)}", creation]


def reader_grants(settings: Settings, found: Survey) -> list[Grant]:
    """Return the rights that the reader needs. A grant on the whole database would override those on columns."""
    # With `--read-only`, there is no catalog procedure to read the code of views, which may compute from a secret.
    shows_views = settings.read_only and not missing_privileges(found.grants, ["SHOW VIEW"], found.database)
    grants = []
    for table in shown_tables(settings, found.relations):
        shown = frozenset(name for name in table.columns if not settings.hides(table.schema, table.name, name))
        if len(shown) == len(table.columns) and not settings.only:  # a grant on the table covers new columns
            grants.append(Grant("SELECT", table.schema, table.name))
        elif shown:
            grants.append(Grant("SELECT", table.schema, table.name, shown))
        if shown and table.sources and shows_views:
            grants.append(Grant("SHOW VIEW", table.schema, table.name))
    return grants


def writer_grants(settings: Settings, found: Survey) -> list[Grant]:
    """Return the rights that the writer needs.

    It reads left-out columns, because an undo restores whole rows. It reads the left-out tables that cascades and
    triggers may change, because the server does not report those changes.
    """
    grants = []
    for table in found.relations:
        privileges: Sequence[str] = _WRITES
        is_hidden = settings.leaves_out if table.is_sequence else settings.hides
        if is_hidden(table.schema, table.name):
            privileges = ["SELECT"] if table.name in found.indirect_tables else []
        elif table.is_sequence:
            privileges = ["SELECT", "INSERT"]
        elif table.sources:
            privileges = ["SELECT"]
        grants += [Grant(privilege, table.schema, table.name) for privilege in privileges]
    return grants


def grant_statements(settings: Settings, name: str, wanted: Sequence[Grant], held: Sequence[Grant] = ()) -> list[str]:
    """Change an account's rights on the application's tables from `held` to `wanted`, where the two differ."""
    old = _privileges_by_table(settings, held)
    new = _privileges_by_table(settings, wanted)
    statements = []
    for table in sorted(old | new):
        if table in old and old[table] != new.get(table):
            statements.append(f"REVOKE {old[table]} ON {table} FROM {name}")
        if table in new and new[table] != old.get(table):
            statements.append(f"GRANT {new[table]} ON {table} TO {name}")
    return statements


def _privileges_by_table(settings: Settings, grants: Sequence[Grant]) -> dict[str, str]:
    listed = defaultdict(set)
    for grant in grants:
        is_on_table = grant.table and grant.schema == database_name(settings)
        if is_on_table and not is_own_name(settings.marker_schema, grant.table):
            columns = f" ({', '.join(map(quoted, sorted(grant.columns)))})" if grant.columns else ""
            listed[quoted(grant.schema, grant.table)].add(grant.privilege + columns)
    return {table: ", ".join(sorted(privileges)) for table, privileges in listed.items()}


def definition_removal_statements(settings: Settings) -> list[str]:
    """Remove the views and the procedure. A database that the operator named stays."""
    database = remit_database(settings)
    views = (quoted(database, masking_view(settings, table)) for table in masked_tables(settings))
    statements = [f"DROP VIEW IF EXISTS {view}" for view in views]
    statements.append(f"DROP PROCEDURE IF EXISTS {catalog_procedure.procedure_name(settings)}")
    if settings.follow_migrations:
        statements.append(f"DROP PROCEDURE IF EXISTS {grant_procedure_name(settings)}")
    if has_own_database(settings):
        statements.append(f"DROP DATABASE IF EXISTS {quoted(database)}")
    return statements


def removal_statements(settings: Settings) -> list[str]:
    """Remove everything that setup created."""
    statements = [*definition_removal_statements(settings), f"DROP TABLE IF EXISTS {own_object(settings, 'writes')}"]
    if settings.read_only:
        statements = []
    if has_own_logins(settings):
        accounts = ", ".join(own_account(settings, user) for user in login_names(settings))
        statements.append(f"DROP USER IF EXISTS {accounts}")
    return statements
