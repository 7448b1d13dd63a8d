"""Creates the reader and the writer within a provider's restrictions, and tries them as a worker would."""

from collections.abc import Sequence
from contextlib import suppress
from time import sleep
from typing import Any, Final

import psycopg

from adapters.database.postgresql.login import login_parameters
from adapters.database.postgresql.session import policy_setting_statements, replaced_login
from adapters.database.postgresql.setup import scripts
from adapters.database.settings import Settings, quoted
from adapters.database.setup.logins import has_own_logins, login_names
from adapters.database.setup.plan import SetupError
from remit import ErrorCode

_ADMIN_OPTION_VERSION: Final = 160_000
_POOLER_PAUSES_S: Final = (2, 5, 10, 20)
"""Few tries, because a pooler can block an address after many failed logins."""
_NO_CREATEROLE_FIX: Final = (
    "Use a login with CREATEROLE that is a member of the tables' owner, or add --print-sql and give the SQL to an "
    "administrator. Or create two logins in your provider's dashboard, and name them with --reader and --writer. "
    "A plan that allows only one login, such as Heroku's Essential plans, cannot keep reads apart from writes, so "
    "Remit cannot use it."
)
_NEW_LOGIN_FIX: Final = (
    "The server must accept new logins with a password. Connect through host=localhost instead of a socket, or "
    "directly if a pooler or RDS Proxy knows only the logins that it was given. Or name existing logins with --reader "
    "and --writer."
)


def login_suffix(owner: psycopg.Connection[Any]) -> str:
    """Return what a pooler removed from the owner's login, such as Supabase's `.PROJECT` or Azure's `@SERVER`."""
    role: str = owner.execute("SELECT session_user").fetchall()[0][0]
    login = owner.info.user
    return login.removeprefix(role) if login.startswith((f"{role}.", f"{role}@")) else ""


def needs_plain_passwords(owner: psycopg.Connection[Any]) -> bool:
    """Return whether the server is Neon's, which refuses hashed passwords."""
    return bool(owner.execute("SELECT 1 FROM pg_roles WHERE rolname = 'neon_superuser'").rowcount)


def refuses_hashed_password(error: psycopg.Error) -> bool:
    """Return whether this is the error with which such a server ends the transaction."""
    return "plaintext password" in f"{error.diag.message_primary} {error.diag.message_detail}".lower()


def require_tls(owner: psycopg.Connection[Any]) -> None:
    """Raise SetupError unless a password can be sent as text."""
    if not owner.pgconn.ssl_in_use:
        problem = "This server accepts no hashed passwords, and Remit sends others only over TLS. Nothing was changed."
        raise SetupError("setup_failed", problem, "Add ?sslmode=require to the URL.")


def login_statements(owner: psycopg.Connection[Any], settings: Settings, *, is_hashed: bool) -> list[str]:
    """Create the logins that are missing, and set the password of one that does not accept ours."""
    statements = []
    for account, is_writer, role in _accounts(settings):
        password: str = login_parameters(account, is_writer=is_writer)["password"]
        exists = bool(owner.execute("SELECT 1 FROM pg_roles WHERE rolname = %s", [role]).rowcount)
        if exists and _can_log_in(account, is_writer=is_writer):
            continue
        if is_hashed:
            password = owner.pgconn.encrypt_password(password.encode(), role.encode(), b"scram-sha-256").decode()
        statements.append(scripts.login_statement(role, password, exists=exists))
    is_open = owner.execute("SELECT 1 WHERE has_database_privilege('public', current_database(), 'CONNECT')").rowcount
    if statements and not is_open:
        logins = ", ".join(map(quoted, login_names(settings)))
        database = owner.execute("SELECT current_database()").fetchall()[0][0]  # a pooler may use another name
        statements.append(f"GRANT CONNECT ON DATABASE {quoted(database)} TO {logins}")
    return statements


def require_createrole(owner: psycopg.Connection[Any]) -> None:
    """Raise SetupError if the owner cannot create logins."""
    query = "SELECT rolname, rolsuper OR rolcreaterole FROM pg_roles WHERE rolname = current_user"
    name, may_create = owner.execute(query).fetchall()[0]
    if not may_create:
        problem = f'"{name}" may not create logins, and Remit needs a reader and a writer. Nothing was changed.'
        raise SetupError("setup_failed", problem, _NO_CREATEROLE_FIX)


def require_admin_option(owner: psycopg.Connection[Any], settings: Settings, statements: Sequence[str]) -> None:
    """Raise SetupError if the owner cannot set a password. From PostgreSQL 16, CREATEROLE alone is not enough."""
    if owner.info.server_version < _ADMIN_OPTION_VERSION:
        return
    if not any(statement.startswith("ALTER ROLE") for statement in statements):
        return
    query = (
        "SELECT string_agg(quote_ident(rolname), ', ' ORDER BY rolname), quote_ident(current_user) FROM pg_roles "
        "WHERE rolname = ANY (%s::name[]) AND NOT pg_has_role(oid, 'MEMBER WITH ADMIN OPTION')"
    )
    ((roles, me),) = owner.execute(query, [login_names(settings)])
    if roles:
        problem = f"{me} may not set the passwords of Remit's logins, because another role created them."
        fix = f"Nothing was changed. Have an administrator run: GRANT {roles} TO {me} WITH ADMIN OPTION;"
        raise SetupError("setup_failed", problem, fix)


def membership_advice(owner: psycopg.Connection[Any], tables: Sequence[str]) -> str:
    """Say how a provider's administrator, who is no superuser, gets the rights of these tables' owners."""
    query = (
        "SELECT string_agg(DISTINCT quote_ident(rolname), ', '), quote_ident(current_user) "
        "FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_roles r ON r.oid = relowner "
        "WHERE nspname || '.' || relname = ANY (%s) AND NOT rolsuper AND NOT pg_has_role(r.oid, 'USAGE')"
    )
    owners, me = owner.execute(query, [list(tables)]).fetchall()[0]
    return f"As your provider's administrator, you can first run: GRANT {owners} TO {me};" if owners else ""


def check_logins(settings: Settings) -> None:
    """Raise SetupError unless each login connects, and has its own role on that connection."""
    for account, is_writer, role in _accounts(settings):
        parameters = login_parameters(account, is_writer=is_writer)
        try:
            with psycopg.connect(**parameters) as connection:
                ((actual, is_same),) = connection.execute("SELECT session_user, session_user = %s::name", [role])
                _try_policy_settings(connection, settings)
        except psycopg.Error as error:
            fix = _NEW_LOGIN_FIX if has_own_logins(settings) else "Check its name and password."
            raise SetupError(
                ErrorCode.LOGIN_REFUSED, f'"{parameters["user"]}" cannot log in: {reason(error)}.', fix
            ) from None
        if not is_same:
            fix = "Use the database's direct URL, or a pool that connects as the client's own login."
            raise SetupError(ErrorCode.LOGIN_REPLACED, replaced_login(role, actual), fix)


def check_new_logins(settings: Settings) -> None:
    """Like `check_logins`, but wait for a provider's pooler, which caches passwords and can learn new ones late."""
    for pause_s in _POOLER_PAUSES_S if settings.login_suffix else ():
        if all(_can_log_in(account, is_writer=is_writer) for account, is_writer, _ in _accounts(settings)):
            break
        sleep(pause_s)
    check_logins(settings)


def reason(error: psycopg.Error) -> str:
    """Return the first line, without libpq's repetition of the address."""
    with suppress(IndexError):
        line = error.diag.message_primary or str(error).splitlines()[0]
        return " ".join(line.rpartition("FATAL:")[2].removeprefix("connection failed:").split()).rstrip(".")
    return type(error).__name__


def _accounts(settings: Settings) -> list[tuple[Settings, bool, str]]:
    """Return the arguments of `login_parameters` for each login, and its name."""
    accounts = [(settings, is_writer, role) for is_writer, role in settings.logins]
    if settings.is_following:
        accounts.append((settings.for_granter(), True, settings.granter))
    return accounts


def _can_log_in(settings: Settings, *, is_writer: bool) -> bool:
    try:
        with psycopg.connect(**login_parameters(settings, is_writer=is_writer)) as connection:
            connection.execute("SELECT 1")  # a pooler connects to the server only now
    except psycopg.Error:
        return False
    return True


def _try_policy_settings(connection: psycopg.Connection[Any], settings: Settings) -> None:
    try:
        for statement in policy_setting_statements(settings):
            connection.execute(statement.encode())
    except psycopg.Error as error:
        raise SetupError(
            ErrorCode.USAGE, f"PostgreSQL refused --setting: {reason(error)}.", "Correct or remove it."
        ) from None
