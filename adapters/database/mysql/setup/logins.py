"""Tries the reader and the writer as a worker would, and checks their rights."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

from asyncmy.errors import MySQLError

from adapters.database.mysql.address import parse_address
from adapters.database.mysql.connecting import login_of
from adapters.database.mysql.errors import LOGIN_DENIED, PLUGIN_NOT_LOADED, error_number, reason
from adapters.database.mysql.inspection.catalog_procedure import procedure_name
from adapters.database.mysql.inspection.privileges import Grant
from adapters.database.mysql.names import (
    grant_procedure_name,
    literal,
    masked_tables,
    masking_view,
    quoted,
    remit_database,
)
from adapters.database.mysql.setup import grant_procedure, scripts
from adapters.database.mysql.setup.connection import Query, connected
from adapters.database.mysql.setup.grants import missing_privileges, own_grants, reader_rights
from adapters.database.mysql.setup.scripts import account, own_account
from adapters.database.mysql.setup.survey import Survey
from adapters.database.settings import Settings
from adapters.database.setup.logins import has_own_logins, instead_of_existing_logins
from adapters.database.setup.plan import SetupError
from adapters.database.setup.reader_check import reader_problem
from adapters.database.setup.survey import Relation
from remit import ErrorCode

_NEW_LOGIN_FIX: Final = (
    "Connect directly if a proxy knows only the logins that it was given, or add ?login-host=HOST to the URL to choose "
    "the host that the logins come from. Or name existing logins with --reader and --writer."
)


@dataclass(frozen=True)
class Login:
    """An account with its grants.

    Attributes:
        rights: In the form that `reader_problem` judges.
        calls_procedure: The catalog procedure exists, and the account can call it.
    """

    account: str
    grants: Sequence[Grant] = ()
    rights: Sequence[tuple[str, str, str, str]] = ()
    calls_procedure: bool = False


async def tried_login(settings: Settings, *, is_writer: bool) -> Login:
    """Log in. Raises SetupError, with the driver's error as its cause."""
    name, password = login_of(settings, is_writer=is_writer)
    address = parse_address(settings.connection_url)
    try:
        async with connected(replace(address, database=""), name, password) as query:
            user, _, host = (await query("SELECT CURRENT_USER()"))[0][0].rpartition("@")
            rights = [] if is_writer else await reader_rights(query, settings)
            login = Login(account(user, host), await own_grants(query), rights, await _can_call(query, settings))
    except MySQLError as error:
        fix = _NEW_LOGIN_FIX if has_own_logins(settings) else "Check its name and password."
        raise SetupError(ErrorCode.LOGIN_REFUSED, f'"{name}" cannot log in: {reason(error)}.', fix) from error
    if user + settings.login_suffix != name:
        problem = f'Remit logs in as "{name}", but the server treats it as "{user}".'
        raise SetupError(ErrorCode.LOGIN_REPLACED, problem, "Use the database's direct URL.")
    return login


async def _can_call(query: Query, settings: Settings) -> bool:
    try:
        await query(f"CALL {procedure_name(settings)}({', '.join(map(literal, settings.location.marker))})")
    except MySQLError:
        return False
    return True


async def planned_login(settings: Settings, *, is_writer: bool, is_first_run: bool) -> tuple[Login, list[str]]:
    """Return a login, and the statements that create it if it is Remit's own and does not accept its password."""
    if not has_own_logins(settings):
        return await tried_login(settings, is_writer=is_writer), []
    if not is_first_run:
        try:
            return await tried_login(settings, is_writer=is_writer), []
        except SetupError as error:
            if error_number(error) not in (*LOGIN_DENIED, PLUGIN_NOT_LOADED):
                raise
    name = own_account(settings, settings.writer if is_writer else settings.reader)
    _, password = login_of(settings, is_writer=is_writer)
    return Login(name), scripts.login_statements(name, password, may_exist=not is_first_run)


async def planned_granter(settings: Settings, found: Survey, saved: Settings | None) -> tuple[list[str], list[str]]:
    """Return the statements that create or drop the login that follows migrations, and its grant."""
    name = own_account(settings, settings.granter)
    had_granter = bool(saved and saved.follow_migrations)
    if not settings.is_following:
        return [f"DROP USER IF EXISTS {name}"] if had_granter else [], []
    user, password = login_of(settings.for_granter(), is_writer=True)
    creation = scripts.login_statements(name, password, may_exist=saved is not None)
    has_grant = False
    if had_granter:
        with suppress(MySQLError):
            address = replace(parse_address(settings.connection_url), database="")
            async with connected(address, user, password) as query:
                has_grant = any(line.startswith("GRANT EXECUTE") for (line,) in await query("SHOW GRANTS"))
                creation = []
    if has_grant and not grant_procedure.procedure_statements(settings, found):
        return creation, []
    return creation, [f"GRANT EXECUTE ON PROCEDURE {grant_procedure_name(settings)} TO {name}"]


def require_limited_reader(settings: Settings, found: Survey, reader: Login) -> None:
    """Raise SetupError if the reader can write or can see what is left out."""
    if (problem := reader_problem(settings, reader.rights)) is None:
        return
    if has_own_logins(settings):
        fix = "Those rights come from PUBLIC or a role, or were added by hand. Revoke them."
    else:
        grants = scripts.grant_statements(settings, "new_reader", scripts.reader_grants(settings, found))
        fix = f"{instead_of_existing_logins(settings)}, or use a reader with only these grants: "
        fix += " ".join(f"{statement};" for statement in grants)
    raise SetupError(problem.code, problem.message, fix)


def readable_relations(settings: Settings, found: Survey, reader: Login, writer: Login) -> list[Relation]:
    """Return what an existing reader can read. Raises SetupError with the grants to use if that is nothing."""
    readable = {table for _, _, table, _ in reader.rights}
    if readable or not found.relations:
        return [each for each in found.relations if each.name in readable]
    grants = " ".join(f"{statement};" for statement in table_grants(settings, found, reader, Login(writer.account)))
    problem = f'"{settings.reader}" cannot read any table, and Remit does not change the rights of existing logins.'
    raise SetupError("no_tables", problem, f"As the tables' owner, run: {grants}")


def object_grants(settings: Settings, found: Survey, reader: Login, writer: Login) -> list[str]:
    """Return the grants on the marker table, the procedure and the views that the logins lack.

    A grant stops a replica that lacks its login or its object, even if it changes nothing on the primary.
    """
    database = remit_database(settings)
    statements = _missing_grant(writer, ["SELECT", "INSERT", "UPDATE"], *settings.location.marker)
    is_replaced = bool(scripts.procedure_statements(settings, found))  # its grants are dropped with it
    for login in (reader, writer):
        keeps_grant = login.calls_procedure and not is_replaced
        if not keeps_grant and missing_privileges(login.grants, ["EXECUTE"], database):
            statements.append(f"GRANT EXECUTE ON PROCEDURE {procedure_name(settings)} TO {login.account}")
    for table in masked_tables(settings):
        statements += _missing_grant(reader, ["SELECT"], database, masking_view(settings, table))
    return statements


def _missing_grant(login: Login, needed: Sequence[str], database: str, table: str) -> list[str]:
    held = {
        each.privilege for each in login.grants if (each.schema, each.table) == (database, table) and not each.columns
    }
    missing = [name for name in missing_privileges(login.grants, needed, database) if name not in held]
    if not missing or "ALL PRIVILEGES" in held:
        return []
    return [f"GRANT {', '.join(missing)} ON {quoted(database, table)} TO {login.account}"]


def table_grants(settings: Settings, found: Survey, reader: Login, writer: Login) -> list[str]:
    """Return the statements that give both logins their rights on the application's tables."""
    reading = scripts.grant_statements(settings, reader.account, scripts.reader_grants(settings, found), reader.grants)
    if settings.read_only:
        return reading
    writing = scripts.grant_statements(settings, writer.account, scripts.writer_grants(settings, found), writer.grants)
    return [*reading, *writing]
