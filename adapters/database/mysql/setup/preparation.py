"""Plans the setup of a MySQL or MariaDB database, runs it, and takes it back after a failure.

Each statement commits by itself, so whatever can be checked is checked before the first one.
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import aclosing, contextmanager
from dataclasses import replace
from functools import partial
from typing import Any, Final

from asyncmy.errors import MySQLError

from adapters.database.connection.client import Database
from adapters.database.connection.errors import translate
from adapters.database.marker_loss import recreation_statement
from adapters.database.mysql import marker_table
from adapters.database.mysql.address import parse_address
from adapters.database.mysql.errors import LOGIN_DENIED, error_number, reason
from adapters.database.mysql.names import database_name, grant_procedure_name, remit_database
from adapters.database.mysql.setup import grant_procedure, masks, scripts
from adapters.database.mysql.setup.connection import SESSION_STATEMENTS, connected
from adapters.database.mysql.setup.doctor import require_catalog
from adapters.database.mysql.setup.grants import missing_privileges
from adapters.database.mysql.setup.logins import (
    Login,
    object_grants,
    planned_granter,
    planned_login,
    readable_relations,
    require_limited_reader,
    table_grants,
    tried_login,
)
from adapters.database.mysql.setup.placement import backup_notes, with_remit_database
from adapters.database.mysql.setup.protection import with_protection
from adapters.database.mysql.setup.replication import NO_DATABASE, in_databases
from adapters.database.mysql.setup.requirements import (
    allows_masks,
    require_owner_rights,
    require_version,
    require_writable,
)
from adapters.database.mysql.setup.sampling import sample_mysql
from adapters.database.mysql.setup.scripts import own_account
from adapters.database.mysql.setup.survey import Survey, engine_warnings, survey
from adapters.database.mysql.setup.url import OwnerLogin, parse_owner_url, with_inherited_tls
from adapters.database.settings import Settings
from adapters.database.setup.decisions import decide_privacy
from adapters.database.setup.leave_out import refuse_journal, usable_tables
from adapters.database.setup.logins import can_only_read, has_own_logins, login_settings
from adapters.database.setup.migration_tools import migration_tool_notes
from adapters.database.setup.notes import describe_tables, name_list, privacy_notes
from adapters.database.setup.plan import (
    ASK_ADMINISTRATOR,
    Plan,
    Request,
    Setup,
    SetupError,
    no_reader_on_replica,
    other_database,
)
from adapters.database.setup.survey import Relation
from remit import ErrorCode, Rejected, Unavailable

_LOCAL_HOSTS: Final = ("localhost", "127.0.0.1", "::1")
_PREFIX_CHARS_MAX: Final = 32 - len("_reader")
_ALL_CHARACTER_CLASSES: Final = "-aZ7"
"""Ends each new password, for servers that validate passwords."""


class MysqlSetup(Setup):
    """Setup by an owner who has all rights on the database and can create users."""

    @contextmanager
    def planned(self, target: str, request: Request) -> Iterator[Plan]:
        """Connect as the owner and yield the plan. Raises SetupError."""
        if request.all_rows or request.policy_settings or request.are_subscribers_ready:
            problem = "--all-rows, --setting and --subscribers-have are only for PostgreSQL."
            raise SetupError(ErrorCode.USAGE, problem, "Remove them.")
        owner = parse_owner_url(target)
        if request.saved:
            owner = replace(owner, address=with_inherited_tls(owner.address, request.saved.connection_url))
        owner = replace(owner, address=with_protection(owner.address, request.trusts))
        owner = replace(owner, password=owner.password or request.variable("MYSQL_PWD"))
        yield (_read_only_plan if request.is_read_only else _plan)(*_surveyed(owner, request), request)

    def removal_statements(self, settings: Settings) -> list[str]:
        """Drop the views, the procedure, the marker table and Remit's own logins."""
        return scripts.removal_statements(settings)

    def script(self, statements: Sequence[str]) -> str:
        """Return the statements as a file for `mysql` or `mariadb`, which would split a procedure at each semicolon."""
        lines = []
        for statement in (*SESSION_STATEMENTS, *statements):
            lines += ["DELIMITER ;;", f"{statement};;", "DELIMITER ;"] if ";" in statement else [f"{statement};"]
        return "\n".join(lines)


def _surveyed(owner: OwnerLogin, request: Request) -> tuple[OwnerLogin, Survey]:
    """Read the catalog, and ask for the password if the server wants one."""
    try:
        return owner, asyncio.run(_survey(owner, request))
    except MySQLError as error:
        needs_password = not owner.password and error_number(error) in LOGIN_DENIED
        if needs_password and (password := request.ask_password(owner.user)):
            return _surveyed(replace(owner, password=password), request)
        fix = "Set MYSQL_PWD." if needs_password else "Check the URL and the password."
        if "CERTIFICATE_VERIFY_FAILED" in reason(error):
            fix = "Use the host name in the server's certificate, and add ssl-ca=FILE with your provider's authority."
        if "ssl-pin=" in reason(error):
            fix = "If you know that its certificate was replaced, put that ssl-pin into the URL."
        raise SetupError("cannot_connect", f"Cannot connect to the database: {reason(error)}.", fix) from None


async def _survey(owner: OwnerLogin, request: Request) -> Survey:
    async with connected(owner.address, owner.user, owner.password) as query:
        ((version,),) = await query("SELECT VERSION()")
        require_version(version, has_masks=bool(request.mask))
        try:
            if request.saved:
                return await survey(query, request.saved.marker_schema, remit_database(request.saved))
            return await survey(query, request.marker_schema)
        except MySQLError as error:
            problem = f"Cannot read the database's catalog: {reason(error)}."
            raise SetupError("setup_failed", problem, f"Nothing was changed. {ASK_ADMINISTRATOR}") from None


def _plan(owner: OwnerLogin, found: Survey, request: Request) -> Plan:
    require_writable(found)
    settings = with_remit_database(_settings(owner, found, request), found, request)
    has_marker = settings.location.marker[1] in found.own_tables
    if saved := request.saved:
        is_same_place = saved.describe() == settings.describe()
        if database_name(saved) != found.database or not (has_marker or is_same_place):
            raise other_database(saved)
    request = replace(request, new_password=partial(_with_all_character_classes, request.new_password))
    obstacle = _following_obstacle(found, request)
    sample = partial(sample_mysql, owner)
    has_masks = allows_masks(settings, found, is_for_administrator=request.is_for_administrator)
    settings, decisions = decide_privacy(
        settings, found.relations, found.flow, request, sample, obstacle, has_masks=has_masks
    )
    refuse_journal(settings, found.relations)
    reader, new_reader = asyncio.run(planned_login(settings, is_writer=False, is_first_run=saved is None))
    writer, new_writer = asyncio.run(planned_login(settings, is_writer=True, is_first_run=saved is None))
    new_granter, grants = asyncio.run(planned_granter(settings, found, saved))
    creation = [*new_reader, *new_writer, *new_granter]
    grants += object_grants(settings, found, reader, writer)
    if has_own_logins(settings):
        grants += table_grants(settings, found, reader, writer)
    if not request.is_for_administrator:
        require_owner_rights(settings, found, creates_logins=bool(creation), changes_grants=bool(grants))
    offered = found.relations
    if not has_own_logins(settings):
        require_limited_reader(settings, found, reader)
        offered = readable_relations(settings, found, reader, writer)
    statements = _statements(settings, found, request, [*creation, *grants])
    notes = _table_notes(settings, found, offered, decisions) + _server_notes(settings, found, request)
    if not has_marker:
        notes += migration_tool_notes(settings, found.relations)
    if creation and request.is_for_administrator:
        notes.append("This SQL contains the passwords of the new logins. Keep it secret.")
    return Plan(
        settings,
        statements,
        notes,
        run=lambda: asyncio.run(_run(owner, settings, found, statements, is_first_run=saved is None)),
        take_back=lambda: asyncio.run(_take_back(owner, settings)),
        revised=partial(_plan, owner, found),
        creates_marker=not has_marker,
    )


def _read_only_plan(owner: OwnerLogin, found: Survey, request: Request) -> Plan:
    """Use the URL's login if it can only read, and otherwise create a reader."""
    saved, user = request.saved, found.account.rpartition("@")[0]
    if not request.logins and (saved is None or saved.reader == user):
        as_reader = replace(request, logins=[(owner.user, owner.password)])
        if can_only_read(asyncio.run(tried_login(_settings(owner, found, as_reader), is_writer=False)).rights):
            request = as_reader
    settings = _settings(owner, found, request)
    if saved and saved.describe() != settings.describe():
        raise other_database(saved)
    settings, decisions = decide_privacy(settings, found.relations, found.flow, request, partial(sample_mysql, owner))
    refuse_journal(settings, found.relations)
    reader, creation = asyncio.run(planned_login(settings, is_writer=False, is_first_run=saved is None))
    offered, statements = found.relations, []
    if not has_own_logins(settings):
        require_limited_reader(settings, found, reader)
        offered = readable_relations(settings, found, reader, Login(""))
    elif for_reader := [*creation, *table_grants(settings, found, reader, Login(""))]:
        if found.is_read_only and not request.is_for_administrator:
            raise no_reader_on_replica(user)
        statements = in_databases((NO_DATABASE, for_reader))
    notes = _table_notes(settings, found, offered, decisions)
    if creation and request.is_for_administrator:
        notes.append("This SQL contains the password of the new login. Keep it secret.")
    return Plan(
        settings,
        statements,
        notes,
        run=lambda: asyncio.run(_run(owner, settings, found, statements, is_first_run=saved is None)),
        take_back=lambda: asyncio.run(_take_back(owner, settings)),
        revised=partial(_read_only_plan, owner, found),
        creates_marker=False,
    )


def _statements(settings: Settings, found: Survey, request: Request, for_logins: Sequence[str]) -> list[str]:
    saved = request.saved
    marker = [marker_table.create_statement(settings), *masks.key_statements(settings)]
    if saved and settings.location.marker[1] not in found.own_tables:
        marker.append(recreation_statement(settings, request.now_ms))
    definitions = [*scripts.procedure_statements(settings, found), *masks.view_statements(settings, found)]
    definitions += grant_procedure.procedure_statements(settings, found)
    removal = masks.former_view_statements(settings, found)
    if saved and saved.follow_migrations and not settings.is_following:
        removal.append(f"DROP PROCEDURE IF EXISTS {grant_procedure_name(saved)}")
    if saved and remit_database(saved) != remit_database(settings):
        removal += scripts.definition_removal_statements(saved)
    has_earlier_objects = bool(found.remit_routines or found.remit_views)
    return in_databases(
        (found.database, marker),
        (NO_DATABASE, scripts.database_statements(settings) if definitions else []),
        (remit_database(settings), definitions),
        (NO_DATABASE, for_logins),
        (found.remit_database if has_earlier_objects else NO_DATABASE, removal),
    )


def _settings(owner: OwnerLogin, found: Survey, request: Request) -> Settings:
    user, _, host = found.account.rpartition("@")
    address = replace(
        owner.address,
        scheme="mariadb" if found.is_mariadb else "mysql",
        database=found.database,
        login_host=_login_host(owner.address.login_host, host, request.saved),
    )
    name, _, random = request.marker_schema.rpartition("_")
    fitted = replace(
        request,
        marker_schema=f"{name[: _PREFIX_CHARS_MAX - len(random) - 1]}_{random}",
        new_password=partial(_with_all_character_classes, request.new_password),
    )
    suffix = owner.user.removeprefix(user) if owner.user.startswith(f"{user}@") else ""
    values: dict[str, Any] = request.earlier_settings | login_settings(fitted, suffix) | {"url": address.url}
    return Settings(**values)


def _with_all_character_classes(new_password: Callable[[], str]) -> str:
    return new_password() + _ALL_CHARACTER_CLASSES


def _following_obstacle(found: Survey, request: Request) -> str:
    if request.is_for_administrator or (request.saved and request.saved.follow_migrations):
        return ""
    on_server = [grant for grant in found.grants if not grant.schema]
    return "this login cannot create another" if missing_privileges(on_server, ["CREATE USER"], found.database) else ""


def _login_host(given: str, owners_host: str, saved: Settings | None) -> str:
    """A local owner gets local logins. An anonymous local account would take precedence over logins for any host."""
    if saved is None:
        return given or (owners_host if owners_host in _LOCAL_HOSTS else "")
    kept = parse_address(saved.url).login_host
    if given not in ("", kept or "%"):
        raise SetupError("exists", "This name already has logins for another host.", "Unwrap it first.")
    return kept


def _table_notes(settings: Settings, found: Survey, offered: Sequence[Relation], decisions: Sequence[str]) -> list[str]:
    notes = describe_tables(settings, offered) + list(decisions)
    notes += privacy_notes(settings, {name: found.flow.types[name] for name in usable_tables(settings, offered)})
    functions = name_list(each.name for each in found.routines if each.kind == "FUNCTION")
    if functions and has_own_logins(settings):
        notes.append(
            f"Stored functions can return left-out values, so setup does not let reads call {functions}. To allow one, "
            f"run: GRANT EXECUTE ON FUNCTION name TO {own_account(settings, settings.reader)};"
        )
    return notes + engine_warnings(settings, found.other_engines)


def _server_notes(settings: Settings, found: Survey, request: Request) -> list[str]:
    definer = "whoever runs this SQL" if request.is_for_administrator else found.account
    notes = [
        f"The procedure lists triggers and foreign keys with the rights of {definer}, so keep that account.",
        *backup_notes(settings, found, request),
    ]
    if missing_privileges(found.grants, ["SELECT", "TRIGGER"], found.database):
        notes.append(
            "This login may not see all tables and triggers. Agents get only the tables that it sees, and copies that "
            "a hidden trigger makes of a left-out column stay readable unless you add --leave-out."
        )
    if not (found.is_encrypted or parse_address(settings.url).host in _LOCAL_HOSTS):
        notes.append("The connection has no TLS, so rows and the new logins' passwords cross the network unencrypted.")
    return notes


async def _run(
    owner: OwnerLogin, settings: Settings, found: Survey, statements: Sequence[str], *, is_first_run: bool
) -> None:
    try:
        await _execute(owner, statements)
    except MySQLError as error:
        state = "Nothing remains of it." if is_first_run else "Some grants may have changed, so run it again."
        problem = f"The server refused the setup: {translate(error, settings).message}"
        raise SetupError("setup_failed", problem, f"{state} If a right is missing, add --print-sql.") from None
    if not settings.read_only:
        await tried_login(settings, is_writer=True)
    require_limited_reader(settings, found, await tried_login(settings, is_writer=False))
    if not settings.read_only:
        await _try_catalog(settings)


async def _try_catalog(settings: Settings) -> None:
    async with aclosing(Database(settings)) as client:
        try:
            await require_catalog(client)
        except (Rejected, Unavailable) as error:
            fix = "On MariaDB, grant the owner its rights directly, because a procedure gets none from a role."
            raise SetupError("setup_failed", error.message, f"{fix} {ASK_ADMINISTRATOR}") from None


async def _take_back(owner: OwnerLogin, settings: Settings) -> None:
    removal = scripts.removal_statements(settings)
    try:
        await _execute(owner, removal)
    except MySQLError as error:
        problem = f"Setup failed, and its logins and marker table may remain: {reason(error)}."
        raise SetupError("setup_unfinished", problem, f"To remove them, run: {'; '.join(removal)};") from None


async def _execute(owner: OwnerLogin, statements: Sequence[str]) -> None:
    async with connected(owner.address, owner.user, owner.password) as query:
        for statement in statements:
            await query(statement)
