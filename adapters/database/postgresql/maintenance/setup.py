"""Turns maintenance on for a database that is set up, without touching that setup's logins, grants or settings."""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

import psycopg

from adapters.database.postgresql.column_types import USER_SCHEMAS
from adapters.database.postgresql.login import login_parameters
from adapters.database.postgresql.lost_clients import SETUP_SAFEGUARDS
from adapters.database.postgresql.maintenance.functions import NAMES, installation_statements
from adapters.database.postgresql.maintenance.sessions import grant_advice
from adapters.database.postgresql.maintenance.settings import own_login
from adapters.database.postgresql.setup import logins, scripts
from adapters.database.postgresql.setup.owner import OwnerLogin
from adapters.database.postgresql.setup.protection import with_protection
from adapters.database.postgresql.setup.url import connection_parameters, with_inherited_tls
from adapters.database.settings import Settings, quoted
from adapters.database.setup.plan import ASK_ADMINISTRATOR, LOCK_TIMEOUT_S, Request, SetupError, other_database
from remit import ErrorCode, Secret

_ADMIN_OPTION_VERSION: Final = 160_000
_OBSERVING_ROLES: Final = ("pg_read_all_stats", "pg_signal_backend")
_MAY_GRANT: Final = """
SELECT bool_and(rolsuper OR %s AND rolcreaterole OR pg_has_role(wanted, 'MEMBER WITH ADMIN OPTION'))
FROM pg_roles, unnest(%s::name[]) wanted WHERE rolname = current_user
"""
_OWNED_TABLES: Final = f"""
SELECT count(*) FILTER (WHERE pg_has_role(relowner, 'USAGE')), min(relowner::regrole::text), pg_backend_pid(),
  current_setting('is_superuser') = 'on'
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p') AND {USER_SCHEMAS} AND nspname <> %s
"""  # noqa: S608 - only a constant is inserted
_WHAT_AGENTS_GET: Final = (
    "Agents see sessions, locks, statements without their values, sizes and sequences. They can propose to end a "
    "transaction, move a sequence forwards, and run ANALYZE."
)


@dataclass(frozen=True, kw_only=True)
class MaintenancePlan:
    """The SQL to run, and the login to save. `run` raises SetupError, and `take_back` reverses a first run."""

    login: str
    password: str = field(repr=False)
    statements: list[str]
    notes: list[str]
    owner: tuple[str, str] = field(repr=False)
    """The name and the password with which setup has connected."""
    run: Callable[[], None] = field(repr=False)
    take_back: Callable[[], None] = field(repr=False)


@contextmanager
def planned(target: str, request: Request, password: str) -> Iterator[MaintenancePlan]:
    """Connect as the owner of the database in `request.saved`, and yield the plan. Raises SetupError."""
    settings = request.saved
    assert settings is not None
    parameters = with_protection(with_inherited_tls(connection_parameters(target), settings.connection_url))
    try:
        with closing(OwnerLogin(parameters, request)) as owner_login:
            yield _plan(owner_login, settings, password, is_for_administrator=request.is_for_administrator)
    except psycopg.Error as error:
        problem = f"PostgreSQL refused the setup of maintenance: {logins.reason(error)}."
        raise SetupError("setup_failed", problem, f"Maintenance was not changed. {ASK_ADMINISTRATOR}") from None


def removal_statements(marker_schema: str) -> list[str]:
    """Return the SQL that removes the functions and the login."""
    functions = ", ".join(quoted(marker_schema, name) for name in NAMES)
    return [f"DROP FUNCTION IF EXISTS {functions}", scripts.optional_login_removal(own_login(marker_schema))]


def check_maintainer(settings: Settings, login: str, password: str) -> str:
    """Return what the operator must know about this login. Raises SetupError if it cannot build an index."""
    if login in (settings.reader, settings.writer):
        problem = f'"{login}" runs the SQL of agents, so it must not have the rights of the owner.'
        raise SetupError(ErrorCode.USAGE, problem, "Give --maintainer another login.")
    try:
        with psycopg.connect(**login_parameters(_account(settings, login, password), is_writer=True)) as connection:
            ((owned, owner, pid, is_superuser),) = connection.execute(_OWNED_TABLES, [settings.marker_schema])
            is_direct = pid == connection.info.backend_pid
    except psycopg.Error as error:
        fix = (
            "Name the tables' owner, or a login that an administrator has made a member of it, and check the password."
        )
        raise SetupError(ErrorCode.LOGIN_REFUSED, f'"{login}" cannot log in: {logins.reason(error)}.', fix) from None
    if not is_direct:
        problem = "VACUUM and the build of an index need a direct connection, but the database's URL leads to a pooler."
        raise SetupError("setup_failed", problem, "Wrap the database with its direct URL, or use only --maintenance.")
    if owner and not owned:
        fix = f"Name the tables' owner, or have an administrator run: GRANT {owner} TO {quoted(login)};"
        raise SetupError("setup_failed", f'"{login}" lacks the rights of the owner of any table.', fix)
    rights = "is a superuser" if is_superuser else "has the owner's rights, also to left-out columns"
    return (
        f"Agents can propose VACUUM and new indexes. For those, Remit keeps the password of {login}, which {rights}. "
        "It runs no SQL of an agent."
    )


def _plan(owner_login: OwnerLogin, settings: Settings, password: str, *, is_for_administrator: bool) -> MaintenancePlan:
    owner = owner_login.connect()
    has_schema = owner.execute("SELECT FROM pg_namespace WHERE nspname = %s", [settings.marker_schema]).rowcount
    if not (has_schema or is_for_administrator):
        raise other_database(settings)
    login = own_login(settings.marker_schema)
    account = _account(settings, login, password)
    statements = _login_statements(owner, account)
    if statements and not is_for_administrator:
        logins.require_createrole(owner)
    statements += installation_statements(settings)
    notes = [_WHAT_AGENTS_GET]
    is_old = owner.info.server_version < _ADMIN_OPTION_VERSION
    ((may_grant,),) = owner.execute(_MAY_GRANT, [is_old, list(_OBSERVING_ROLES)])
    if may_grant:
        statements.append(f"GRANT {', '.join(_OBSERVING_ROLES)} TO {quoted(login)}")
        notes.append(f"The new login {login} may see and end other logins' sessions. Remit does so only here.")
    else:
        notes.append(f"Remit can neither see nor end the sessions of other logins than yours. {grant_advice(login)}")
    return MaintenancePlan(
        login=login,
        password=password,
        statements=statements,
        notes=notes,
        owner=(owner.info.user.removesuffix(settings.login_suffix), owner.info.password),
        run=partial(_run, owner_login, statements, account),
        take_back=partial(_execute, owner_login, removal_statements(settings.marker_schema)),
    )


def _account(settings: Settings, login: str, password: str) -> Settings:
    """Return settings whose only login, as `logins` sees it, is this one."""
    secret = Secret(password)
    values = {"reader": login, "reader_password": secret, "writer": login, "writer_password": secret}
    return settings.model_copy(update=values | {"read_only": True, "follow_migrations": None, "policy_settings": ()})


def _login_statements(owner: psycopg.Connection[Any], account: Settings) -> list[str]:
    is_plain = logins.needs_plain_passwords(owner)
    if is_plain:
        logins.require_tls(owner)
    return logins.login_statements(owner, account, is_hashed=not is_plain)


def _run(owner_login: OwnerLogin, statements: list[str], account: Settings) -> None:
    _execute(owner_login, statements)
    logins.check_new_logins(account)


def _execute(owner_login: OwnerLogin, statements: list[str]) -> None:
    owner = owner_login.connect()
    with owner.transaction():
        owner.execute(
            "; ".join([f"SET LOCAL lock_timeout = '{LOCK_TIMEOUT_S}s'", SETUP_SAFEGUARDS, *statements]).encode()
        )
