"""Prepares a database for Remit with its owner's login: plans the SQL, runs it, and takes it back after a failure."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import replace
from functools import partial
from typing import Any, Final

import psycopg

import remit
from adapters.database.marker_loss import recreation_statement
from adapters.database.postgresql.lost_clients import SETUP_SAFEGUARDS
from adapters.database.postgresql.setup import grant_function, logins, scripts, supabase
from adapters.database.postgresql.setup.backups import DUMPING_ROLES, Backups
from adapters.database.postgresql.setup.definers import with_function_choices, without_functions
from adapters.database.postgresql.setup.dependencies import DEPENDENCIES, Dependencies
from adapters.database.postgresql.setup.exposure import EXPOSURES, exposure_warnings
from adapters.database.postgresql.setup.local_time import role_time_settings
from adapters.database.postgresql.setup.masks import mask_statements
from adapters.database.postgresql.setup.needs import Needs
from adapters.database.postgresql.setup.owner import OwnerLogin
from adapters.database.postgresql.setup.protection import with_protection
from adapters.database.postgresql.setup.reader_rights import READER_RIGHTS
from adapters.database.postgresql.setup.replication import PUBLICATIONS, how_to_confirm, replication_warning
from adapters.database.postgresql.setup.row_security import SECURED_TABLES, RowSecurity, with_row_choices
from adapters.database.postgresql.setup.sampling import sample_postgresql
from adapters.database.postgresql.setup.survey import postgresql_data_flow, postgresql_relations
from adapters.database.postgresql.setup.url import connection_parameters, stored_url, with_inherited_tls, without_tls
from adapters.database.settings import MARKER_TABLE, Settings
from adapters.database.setup.copies import DataFlow
from adapters.database.setup.decisions import decide_privacy
from adapters.database.setup.followed_state import generation
from adapters.database.setup.leave_out import refuse_journal, shown_tables, usable_tables
from adapters.database.setup.logins import can_only_read, has_own_logins, instead_of_existing_logins, login_settings
from adapters.database.setup.notes import describe_tables, privacy_notes
from adapters.database.setup.plan import (
    ASK_ADMINISTRATOR,
    LOCK_TIMEOUT_S,
    Plan,
    Request,
    Setup,
    SetupError,
    no_reader_on_replica,
    other_database,
)
from adapters.database.setup.reader_check import reader_problem
from adapters.database.setup.survey import Relation
from remit import ErrorCode

_RESOLVED_PARAMETERS: Final = ("host", "port", "dbname", "sslmode", "sslrootcert", "channel_binding")
_POLICY_LOCK_TIMEOUT_S: Final = 1
"""A change of policy waits for an exclusive lock, and the application's queries wait behind it."""
_MARKER_RIGHTS: Final = """
SELECT pg_has_role(relowner, 'USAGE'), EXISTS (SELECT FROM pg_roles r WHERE rolname = %s::name
  AND has_schema_privilege(r.oid, n.oid, 'USAGE') AND has_table_privilege(r.oid, c.oid, 'INSERT'))
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = %s::name AND relname = %s
"""
_FIXES: Final = {
    "42501": ASK_ADMINISTRATOR,
    "55P03": "A table is in use by a long transaction. Try again later.",
    "25006": "Use the URL of the primary server, or add --read-only.",
}


class PostgresqlSetup(Setup):
    """Setup in one transaction."""

    @contextmanager
    def planned(self, target: str, request: Request) -> Iterator[Plan]:
        """Connect as the owner and yield the plan. Raises SetupError."""
        parameters = connection_parameters(target)
        if request.saved:
            parameters = with_inherited_tls(parameters, request.saved.connection_url)
        parameters = with_protection(parameters)
        try:
            with closing(OwnerLogin(parameters, request)) as owner_login:
                yield (_read_only_plan if request.is_read_only else _plan)(owner_login, parameters, request)
        except psycopg.Error as error:
            fix = f"Nothing was changed. {_FIXES.get(error.sqlstate or '', '')}".strip()
            raise SetupError("setup_failed", f"PostgreSQL refused the setup: {logins.reason(error)}.", fix) from None

    def removal_statements(self, settings: Settings) -> list[str]:
        """Drop the marker's schema, the policies and Remit's own logins."""
        return scripts.removal_statements(settings)


def _plan(owner_login: OwnerLogin, target: Mapping[str, str], request: Request) -> Plan:
    owner = owner_login.connect()
    # It is read first, so that workers treat a table that is created during setup as new.
    ((table_ids,),) = owner.execute(grant_function.TABLE_IDS)
    relations = postgresql_relations(owner, is_administrator=_has_administrator(owner, request) or bool(request.logins))
    settings = _settings(owner, target, request)
    has_marker = any((each.schema, each.name) == (settings.marker_schema, MARKER_TABLE) for each in relations)
    if request.saved and without_tls(request.saved.url) != without_tls(settings.url) and not has_marker:
        raise other_database(request.saved)
    flow = postgresql_data_flow(owner)
    obstacle = "" if request.is_for_administrator else grant_function.installation_obstacle(owner, settings)
    is_installed = bool(request.saved and request.saved.follow_migrations)
    settings, decisions = _decide(owner, settings, relations, flow, request, "" if is_installed else obstacle)
    settings = grant_function.with_scope(settings, relations, table_ids)
    settings = with_row_choices(settings, request.all_rows, request.policy_settings)
    publications = tuple(name for (name,) in owner.execute(PUBLICATIONS))
    if request.are_subscribers_ready:
        settings = settings.model_copy(update={"confirmed_publications": publications})
    is_own = has_own_logins(settings)
    refuse_journal(settings, relations)
    login_sql, login_notes = _planned_logins(owner, settings, request)
    offered = relations
    if not is_own:
        logins.check_logins(settings)
        readable = _check_reader(owner, settings, relations)
        offered = [each for each in relations if (each.schema, each.name) in readable]
    _require_tables(owner, settings, relations, offered)
    marker_sql, backups = _planned_marker(owner, settings, request, changes_logins=bool(login_sql))
    statements = [*marker_sql, *backups.statements()]
    if request.saved and not has_marker:
        statements.append(recreation_statement(settings, request.now_ms))
    if is_own:
        statements += scripts.grant_statements(settings, relations)
    grants, access_notes, row_security = _planned_access(owner, settings, offered, request)
    policies = row_security.statements()
    statements += [*grants, *policies, *mask_statements(settings, request.saved, flow.types)]
    statements += _following_statements(settings, request.saved, obstacle)
    notes = _describe_tables(owner, settings, offered, row_security) + decisions
    usable = usable_tables(settings, offered)
    notes += privacy_notes(settings, {name: flow.types[name] for name in flow.types if name in usable})
    notes += access_notes + backups.notes(relations) + login_notes
    return Plan(
        settings,
        [*login_sql, *statements],
        notes + _stale_function_notes(settings, request.saved, obstacle),
        run=partial(_run, owner_login, settings, relations, login_sql, statements, changes_policies=bool(policies)),
        take_back=partial(_take_back, owner_login, settings),
        revised=partial(_plan, owner_login, target),
        creates_marker=not has_marker,
        offers_row_choice=row_security.has_offer,
        replication_warning=replication_warning(settings, publications),
        replication_fix=how_to_confirm(settings),
    )


def _following_statements(settings: Settings, saved: Settings | None, obstacle: str) -> list[str]:
    if settings.is_following:
        return [] if obstacle else grant_function.function_statements(settings)
    if not (saved and saved.follow_migrations):
        return []
    if obstacle:
        problem = f"Setup cannot remove the function that follows migrations, because {obstacle}. Nothing was changed."
        fix = "Use the login that first ran setup, or add --print-sql and give the SQL to an administrator."
        raise SetupError("setup_failed", problem, fix)
    return scripts.following_removal(settings)


def _stale_function_notes(settings: Settings, saved: Settings | None, obstacle: str) -> list[str]:
    if not (obstacle and saved and settings.is_following) or generation(saved) == generation(settings):
        return []
    return [
        f"Following migrations is paused, because {obstacle}. To resume it, run this as that login, "
        "or add --print-sql and give the SQL to an administrator."
    ]


def _read_only_plan(owner_login: OwnerLogin, target: Mapping[str, str], request: Request) -> Plan:
    """Use the URL's login if it can only read, and otherwise create a reader."""
    owner = owner_login.connect()
    ((login, is_replica),) = owner.execute("SELECT session_user, pg_is_in_recovery()").fetchall()
    if not request.logins and (request.saved is None or request.saved.reader == login):
        with psycopg.RawCursor(owner) as cursor:
            if can_only_read(cursor.execute(READER_RIGHTS, [login]).fetchall()):
                request = replace(request, logins=[(login, owner.info.password)])
    relations = postgresql_relations(owner, is_administrator=_has_administrator(owner, request) or bool(request.logins))
    settings = _settings(owner, target, request)
    if request.saved and request.saved.describe() != settings.describe():
        raise other_database(request.saved)
    flow = postgresql_data_flow(owner)
    settings, decisions = _decide(owner, settings, relations, flow, request)
    settings = with_row_choices(settings, None, request.policy_settings)
    refuse_journal(settings, relations)
    offered, grants = relations, []
    if not has_own_logins(settings):
        logins.check_logins(settings)
        readable = _check_reader(owner, settings, relations)
        offered = [each for each in relations if (each.schema, each.name) in readable]
    elif is_replica and not request.is_for_administrator:
        raise no_reader_on_replica(login)
    else:
        grants = scripts.reader_grants(settings, relations)
    _require_tables(owner, settings, relations, offered)
    login_sql, login_notes = _planned_logins(owner, settings, request)
    with psycopg.RawCursor(owner) as cursor:
        ((secured,),) = cursor.execute(SECURED_TABLES, [settings.reader, settings.marker_schema]).fetchall()
        exposures = exposure_warnings(cursor.execute(EXPOSURES, [settings.reader]).fetchall())
    usable = usable_tables(settings, offered)
    notes = _describe_tables(owner, settings, offered, RowSecurity(secured, settings, usable)) + decisions
    notes += privacy_notes(settings, {name: flow.types[name] for name in flow.types if name in usable})
    return Plan(
        settings,
        [*login_sql, *grants],
        [*notes, *exposures, *login_notes],
        run=partial(_run, owner_login, settings, relations, login_sql, grants, changes_policies=False),
        take_back=partial(_take_back, owner_login, settings),
        revised=partial(_read_only_plan, owner_login, target),
        creates_marker=False,
    )


def _has_administrator(owner: psycopg.Connection[Any], request: Request) -> bool:
    """Whether the SQL is for someone with more rights than this login."""
    return request.is_for_administrator and not supabase.is_highest_login(owner)


def _describe_tables(
    owner: psycopg.Connection[Any], settings: Settings, offered: Sequence[Relation], row_security: RowSecurity
) -> list[str]:
    advice = supabase.view_advice(offered) if supabase.is_highest_login(owner) else ""
    return describe_tables(settings, offered, row_security.empty_tables(), advice)


def _run(
    owner_login: OwnerLogin,
    settings: Settings,
    relations: Sequence[Relation],
    login_sql: Sequence[str],
    statements: Sequence[str],
    *,
    changes_policies: bool,
) -> None:
    """Run the plan in one transaction, and again with plain passwords if the server refuses their hashes."""
    owner = owner_login.connect()
    timeout_s = _POLICY_LOCK_TIMEOUT_S if changes_policies else LOCK_TIMEOUT_S

    def commit(first: Sequence[str]) -> None:
        with owner.transaction():
            limits = [f"SET LOCAL lock_timeout = '{timeout_s}s'", SETUP_SAFEGUARDS]
            owner.execute("; ".join([*limits, *first, *statements]).encode())
            _check_reader(owner, settings, relations)

    try:
        commit(login_sql)
    except psycopg.Error as error:
        if not logins.refuses_hashed_password(error):
            raise
        logins.require_tls(owner)
        commit(logins.login_statements(owner, settings, is_hashed=False))
    logins.check_new_logins(settings)


def _take_back(owner_login: OwnerLogin, settings: Settings) -> None:
    removal = "; ".join(scripts.removal_statements(settings))
    created = "SELECT 1 FROM pg_namespace WHERE nspname = %s", [settings.marker_schema]
    if settings.read_only:
        created = "SELECT 1 FROM pg_roles WHERE rolname = %s", [settings.reader]
    try:
        owner = owner_login.connect()
        if removal and owner.execute(*created).fetchone():
            owner.execute(removal.encode())
    except (psycopg.Error, SetupError) as error:
        cause = logins.reason(error) if isinstance(error, psycopg.Error) else "the server cannot be reached"
        problem = f"Setup failed, and its logins and marker table may remain: {cause}."
        raise SetupError("setup_unfinished", problem, f"To remove them, run: {removal};") from None


def _planned_logins(
    owner: psycopg.Connection[Any], settings: Settings, request: Request
) -> tuple[list[str], list[str]]:
    """Return the statements that create Remit's own logins, and notes on them."""
    if not has_own_logins(settings):
        return [], []
    is_plain = request.is_for_administrator and logins.needs_plain_passwords(owner)
    statements = logins.login_statements(owner, settings, is_hashed=not is_plain)
    if statements and not request.is_for_administrator:
        logins.require_createrole(owner)
        logins.require_admin_option(owner, settings, statements)
    if statements and is_plain:
        return statements, ["Neon accepts no hashed passwords, so this SQL contains the passwords. Keep it secret."]
    return statements, []


def _planned_marker(
    owner: psycopg.Connection[Any], settings: Settings, request: Request, *, changes_logins: bool
) -> tuple[list[str], Backups]:
    """Return the statements for the marker table, whose grants a restore may have dropped, and what dumps need."""
    rights = owner.execute(_MARKER_RIGHTS, [settings.writer, *settings.location.marker]).fetchone()
    is_owner, is_writable = rights or (True, False)
    with psycopg.RawCursor(owner) as cursor:
        ((roles,),) = cursor.execute(DUMPING_ROLES, [settings.marker_schema, settings.reader]).fetchall()
    backups = Backups(
        roles,
        settings,
        will_own_marker=rights is None and not request.is_for_administrator,
        is_granting=is_owner or request.is_for_administrator,
    )
    return scripts.marker_statements(settings) if changes_logins or not is_writable else [], backups


def _planned_access(
    owner: psycopg.Connection[Any], settings: Settings, offered: Sequence[Relation], request: Request
) -> tuple[list[str], list[str], RowSecurity]:
    """Return the grants beyond the tables, notes on them and on the policies, and the tables' row security."""
    tables = usable_tables(settings, offered)
    is_administrator = _has_administrator(owner, request)
    with psycopg.RawCursor(owner) as cursor:
        ((dependencies,),) = cursor.execute(DEPENDENCIES, [settings.reader, settings.writer]).fetchall()
        ((secured,),) = cursor.execute(SECURED_TABLES, [settings.reader, settings.marker_schema]).fetchall()
        exposures = cursor.execute(EXPOSURES, [settings.reader]).fetchall()
    is_own = has_own_logins(settings)
    needs = Needs(Dependencies(dependencies), settings, tables, is_granting=is_own, is_administrator=is_administrator)
    rows = RowSecurity(secured, settings, tables, needs.trigger_tables(), is_administrator=is_administrator)
    notes = needs.problems() + exposure_warnings(exposures, needs.reader_schemas())
    return needs.grant_statements(), notes + rows.notes(), rows


def _settings(owner: psycopg.Connection[Any], target: Mapping[str, str], request: Request) -> Settings:
    """Workers have neither the operator's PG* variables nor the owner's search path, so both are saved."""
    resolved = {"host": owner.info.host, "dbname": owner.info.dbname} | owner.info.get_parameters()
    if resolved.get("sslrootcert") == remit.libpq_parameters([("sslrootcert", "system")])["sslrootcert"]:
        resolved["sslrootcert"] = "system"  # another machine may keep its certificates elsewhere
    url = stored_url({key: resolved[key] for key in _RESOLVED_PARAMETERS if key in resolved} | dict(target))
    saved = request.saved
    search_path = [name.strip() for name in target.get("search_path", "").split(",") if name.strip()]
    search_path = search_path or list(saved.search_path if saved else ())
    values: dict[str, Any] = {
        "url": url,
        "search_path": search_path or [name for (name,) in owner.execute("SELECT unnest(current_schemas(false))")],
        # Saved undos hold times as text, which another zone would make look changed.
        **({} if saved else role_time_settings(owner)),
        **login_settings(request, logins.login_suffix(owner)),
        **({} if saved else {"limit_functions": True}),
    }
    return Settings(**request.earlier_settings | values)


def _decide(
    owner: psycopg.Connection[Any],
    settings: Settings,
    relations: Sequence[Relation],
    flow: DataFlow,
    request: Request,
    following_obstacle: str = "",
) -> tuple[Settings, list[str]]:
    """Decide what agents can read and call."""
    about_tables = without_functions(request)
    sample = partial(sample_postgresql, owner)
    settings, notes = decide_privacy(settings, relations, flow, about_tables, sample, following_obstacle)
    settings, function_notes = with_function_choices(owner, settings, request)
    return settings, notes + function_notes


def _check_reader(
    owner: psycopg.Connection[Any], settings: Settings, relations: Sequence[Relation]
) -> set[tuple[str, str]]:
    """Return the tables that the reader can read. Raises SetupError if it has too many rights."""
    with psycopg.RawCursor(owner) as cursor:
        rights = cursor.execute(READER_RIGHTS, [settings.reader]).fetchall()
    if (problem := reader_problem(settings, rights)) is None:
        return {(schema, table) for _, schema, table, _ in rights}
    if has_own_logins(settings):
        surplus = "INSERT, UPDATE, DELETE, TRUNCATE" if problem.code == ErrorCode.READER_CAN_WRITE else "SELECT"
        fix = f"Those rights are granted to PUBLIC, or were added by hand. Run: REVOKE {surplus} ON table FROM PUBLIC;"
    else:
        grants = scripts.reader_grants(settings.model_copy(update={"reader": "new_reader"}), relations)
        fix = f"{instead_of_existing_logins(settings)}, or use a reader with only these grants: "
        fix += " ".join(f"{statement};" for statement in grants)
    raise SetupError(problem.code, f"{problem.message} Nothing was changed.", fix)


def _require_tables(
    owner: psycopg.Connection[Any], settings: Settings, relations: Sequence[Relation], offered: Sequence[Relation]
) -> None:
    """Raise SetupError with the missing grants if there are tables, but agents would get none of them."""
    shown = shown_tables(settings, relations)
    if not shown or usable_tables(settings, offered):
        return
    if has_own_logins(settings):
        membership = logins.membership_advice(owner, [each.label for each in shown])
        problem = "This login cannot grant rights on any table."
        raise SetupError("no_tables", problem, f"{ASK_ADMINISTRATOR} {membership}".strip())
    needed = scripts.reader_grants if settings.read_only else scripts.grant_statements
    grants = " ".join(f"{statement};" for statement in needed(settings, relations))
    problem = f'"{settings.reader}" cannot read any table, and Remit does not change the rights of existing logins.'
    raise SetupError("no_tables", problem, f"As the tables' owner, run: {grants}")
