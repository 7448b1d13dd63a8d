"""Prepares a database for Remit with its owner's login: plans the SQL, runs it, and takes it back after a failure."""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, Final

import psycopg

from adapters._database.postgresql.session import CONNECTION_DEFAULTS
from adapters._database.settings import MARKER_TABLE, Settings
from adapters._database.setup import logins, scripts
from adapters._database.setup.copies import postgresql_data_flow, sqlite_data_flow
from adapters._database.setup.dependencies import DEPENDENCIES, Dependencies
from adapters._database.setup.exposure import EXPOSURES, exposure_warnings
from adapters._database.setup.leave_out import all_names, with_leave_out, without_missing_names
from adapters._database.setup.masks import mask_statements, privacy_notes
from adapters._database.setup.needs import Needs
from adapters._database.setup.reader_check import READER_RIGHTS, name_list, reader_problem
from adapters._database.setup.replication import PUBLICATIONS, replication_warning
from adapters._database.setup.row_security import SECURED_TABLES, RowSecurity, with_row_choices
from adapters._database.setup.survey import Relation, postgresql_relations, sqlite_relations
from adapters._database.setup.url import SetupError, stored_url
from remit import Secret

_JOURNAL_TABLES: Final = frozenset({"store_meta", "commands", "approvals"})
_RESOLVED_PARAMETERS: Final = ("host", "port", "dbname", "sslmode", "sslrootcert", "channel_binding")
_ASK_ADMINISTRATOR: Final = (
    "Use the login that owns the tables, or add --print-sql and give the SQL to an administrator."
)
_LOCK_TIMEOUT_S: Final = 10
_POLICY_LOCK_TIMEOUT_S: Final = 1
"""A change of policy waits for an exclusive lock, and the application's queries wait behind it."""
_FIXES: Final = {
    "42501": _ASK_ADMINISTRATOR,
    "55P03": "A table is in use by a long transaction. Try again later.",
    "25006": "Use the URL of the primary server.",
}


@dataclass(frozen=True, kw_only=True)
class Request:
    """What the operator asked for.

    Attributes:
        saved: The settings of an earlier run.
        marker_schema: The schema for a first run. Logins belong to the whole server, so it must be unique there.
        logins: The reader and the writer with their passwords, if they exist already.
        is_for_administrator: Someone with more rights will run the SQL.
        all_rows: Whether to add row security policies for the logins. None keeps the saved choice.
        policy_settings: Each is NAME=VALUE.
        are_subscribers_ready: The subscribers of logical replication have the marker table.
    """

    saved: Settings | None
    marker_schema: str
    new_password: Callable[[], str]
    ask_password: Callable[[str], str | None]
    leave_out: Sequence[str] = ()
    include: Sequence[str] = ()
    mask: Sequence[str] = ()
    logins: Sequence[tuple[str, str | None]] = ()
    is_for_administrator: bool = False
    all_rows: bool | None = None
    policy_settings: Sequence[str] = ()
    are_subscribers_ready: bool = False


@dataclass(frozen=True)
class Plan:
    """The settings to save and the SQL to run. `run` raises SetupError, and `take_back` reverses a first run.

    Attributes:
        revised: Returns the plan for another request, on the same connection.
        offers_row_choice: Row security filters tables, and the operator has not said what to do about it.
        replication_warning: What subscribers must run first, unless the operator has confirmed that.
    """

    settings: Settings
    statements: list[str]
    notes: list[str]
    run: Callable[[], None] = field(repr=False)
    take_back: Callable[[], None] = field(repr=False)
    revised: Callable[[Request], Plan] = field(repr=False)
    creates_marker: bool
    offers_row_choice: bool = False
    replication_warning: str = ""


@contextmanager
def planned(target: Path | Mapping[str, str], request: Request) -> Iterator[Plan]:
    """Connect as the owner and yield the plan. Nothing is changed before `run`. Raises SetupError."""
    if request.saved and request.saved.is_sqlite != isinstance(target, Path):
        raise _other_database(request.saved)
    try:
        if isinstance(target, Path):
            with closing(sqlite3.connect(f"{target.as_uri()}?mode=rw", uri=True, timeout=_LOCK_TIMEOUT_S)) as file:
                yield _sqlite_plan(file, target, request)
        else:
            with closing(_connect_as_owner(target, request)) as owner:
                yield _postgresql_plan(owner, target, request)
    except sqlite3.Error as error:
        fix = "It must be a SQLite database that this user can write. Nothing was changed."
        raise SetupError("setup_failed", f"Cannot use {target}: {error}.", fix) from None
    except psycopg.Error as error:
        fix = f"Nothing was changed. {_FIXES.get(error.sqlstate or '', '')}".strip()
        raise SetupError("setup_failed", f"PostgreSQL refused the setup: {logins.reason(error)}.", fix) from None


def _sqlite_plan(file: sqlite3.Connection, path: Path, request: Request) -> Plan:
    if request.logins:
        raise SetupError("usage", "SQLite has no logins.", "Remove --reader and --writer.")
    if request.all_rows or request.policy_settings or request.are_subscribers_ready:
        fix = "Remove --all-rows, --setting and --subscribers-have."
        raise SetupError("usage", "SQLite has neither row security nor replication.", fix)
    relations = sqlite_relations(file)
    has_marker = any(each.name == MARKER_TABLE for each in relations)
    if request.saved and request.saved.path != str(path) and not has_marker:
        raise _other_database(request.saved)
    settings = (request.saved or Settings(path=str(path))).model_copy(update={"path": str(path)})
    flow = sqlite_data_flow(file)
    settings = with_leave_out(settings, relations, request.leave_out, request.include, request.mask, flow)
    _refuse_journal(settings, relations)
    notes = _describe_tables(settings, relations) + _describe_leave_out(settings, relations)
    notes += privacy_notes(settings, flow.types)
    settings = without_missing_names(settings, relations)
    if not (os.access(path, os.W_OK) and os.access(path.parent, os.W_OK)):
        raise sqlite3.OperationalError("the file or its folder is read-only")
    notes.append("SQLite has no logins. An agent with a shell or file access can open the file itself, without Remit.")
    statements = [] if has_marker else scripts.marker_statements(settings)
    statements += mask_statements(settings, request.saved, flow.types)

    def run_all(script: Sequence[str]) -> None:
        if statements:
            file.executescript(";".join(["BEGIN IMMEDIATE", *script, "COMMIT"]))

    removal = scripts.removal_statements(settings)
    revised = partial(_sqlite_plan, file, path)
    run = partial(run_all, statements)
    return Plan(settings, statements, notes, run, partial(run_all, removal), revised, creates_marker=not has_marker)


def _connect_as_owner(target: Mapping[str, str], request: Request) -> psycopg.Connection[Any]:
    """libpq itself looks for a password in PGPASSWORD and ~/.pgpass."""
    parameters: dict[str, Any] = {**CONNECTION_DEFAULTS, **target, "client_encoding": "UTF8"}
    parameters.pop("search_path", None)
    try:
        return psycopg.connect(autocommit=True, prepare_threshold=None, **parameters)
    except psycopg.Error as error:
        needs_password = "no password supplied" in str(error)
        if needs_password and (password := request.ask_password(target.get("user", "the owner"))):
            return _connect_as_owner({**target, "password": password}, request)
        fix = "Set PGPASSWORD." if needs_password else "Check the URL and the password."
        raise SetupError("cannot_connect", f"Cannot connect to PostgreSQL: {logins.reason(error)}.", fix) from None


def _postgresql_plan(owner: psycopg.Connection[Any], target: Mapping[str, str], request: Request) -> Plan:
    relations = postgresql_relations(owner, is_administrator=request.is_for_administrator or bool(request.logins))
    settings = _postgresql_settings(owner, target, request)
    has_marker = any((each.schema, each.name) == (settings.marker_schema, MARKER_TABLE) for each in relations)
    if request.saved and request.saved.url != settings.url and not has_marker:
        raise _other_database(request.saved)
    flow = postgresql_data_flow(owner)
    settings = with_leave_out(settings, relations, request.leave_out, request.include, request.mask, flow)
    settings = with_row_choices(settings, request.all_rows, request.policy_settings)
    publications = tuple(name for (name,) in owner.execute(PUBLICATIONS))
    if request.are_subscribers_ready:
        settings = settings.model_copy(update={"confirmed_publications": publications})
    is_own = scripts.has_own_logins(settings)
    _refuse_journal(settings, relations)
    login_sql, login_notes = _planned_logins(owner, settings, request)
    statements = []
    offered = relations
    if not is_own:
        logins.check_logins(settings)
        readable = _check_reader(owner, settings, relations)
        offered = [each for each in relations if (each.schema, each.name) in readable]
    _require_tables(owner, settings, relations, offered)
    if not has_marker or login_sql:
        statements += scripts.marker_statements(settings)
    if is_own:
        statements += scripts.grant_statements(settings, relations)
    grants, policies, access_notes, offers_row_choice = _planned_access(owner, settings, offered, request)
    statements += [*grants, *policies, *mask_statements(settings, request.saved, flow.types)]
    notes = _describe_tables(settings, offered) + _describe_leave_out(settings, relations)
    usable = _usable(settings, offered)
    notes += privacy_notes(settings, {name: flow.types[name] for name in flow.types if name in usable})
    notes += access_notes + login_notes
    return Plan(
        settings,
        [*login_sql, *statements],
        notes,
        run=partial(_run, owner, settings, relations, login_sql, statements, changes_policies=bool(policies)),
        take_back=partial(_take_back, owner, settings),
        revised=partial(_postgresql_plan, owner, target),
        creates_marker=not has_marker,
        offers_row_choice=offers_row_choice,
        replication_warning=replication_warning(settings, publications),
    )


def _run(
    owner: psycopg.Connection[Any],
    settings: Settings,
    relations: Sequence[Relation],
    login_sql: Sequence[str],
    statements: Sequence[str],
    *,
    changes_policies: bool,
) -> None:
    """Run the plan in one transaction, and again with plain passwords if the server refuses their hashes."""
    timeout_s = _POLICY_LOCK_TIMEOUT_S if changes_policies else _LOCK_TIMEOUT_S

    def commit(first: Sequence[str]) -> None:
        with owner.transaction():
            owner.execute("; ".join([f"SET LOCAL lock_timeout = '{timeout_s}s'", *first, *statements]).encode())
            _check_reader(owner, settings, relations)

    try:
        commit(login_sql)
    except psycopg.Error as error:
        if not logins.refuses_hashed_password(error):
            raise
        logins.require_tls(owner)
        commit(logins.login_statements(owner, settings, is_hashed=False))
    logins.check_logins(settings)


def _take_back(owner: psycopg.Connection[Any], settings: Settings) -> None:
    removal = "; ".join(scripts.removal_statements(settings))
    try:
        if owner.execute("SELECT 1 FROM pg_namespace WHERE nspname = %s", [settings.marker_schema]).fetchone():
            owner.execute(removal.encode())
    except psycopg.Error as error:
        problem = f"Setup failed, and its logins and marker table may remain: {logins.reason(error)}."
        raise SetupError("setup_unfinished", problem, f"To remove them, run: {removal};") from None


def _planned_logins(
    owner: psycopg.Connection[Any], settings: Settings, request: Request
) -> tuple[list[str], list[str]]:
    """Return the statements that create Remit's own logins, and notes on them."""
    if not scripts.has_own_logins(settings):
        return [], []
    is_plain = request.is_for_administrator and logins.needs_plain_passwords(owner)
    statements = logins.login_statements(owner, settings, is_hashed=not is_plain)
    if statements and not request.is_for_administrator:
        logins.require_createrole(owner)
    if statements and is_plain:
        return statements, ["Neon accepts no hashed passwords, so this SQL contains the passwords. Keep it secret."]
    return statements, []


def _planned_access(
    owner: psycopg.Connection[Any], settings: Settings, offered: Sequence[Relation], request: Request
) -> tuple[list[str], list[str], list[str], bool]:
    """Return the grants beyond the tables, the policies, notes on both, and whether row security needs a choice."""
    tables = _usable(settings, offered)
    is_administrator = request.is_for_administrator
    with psycopg.RawCursor(owner) as cursor:
        ((dependencies,),) = cursor.execute(DEPENDENCIES, [settings.reader, settings.writer]).fetchall()
        ((secured,),) = cursor.execute(SECURED_TABLES, [settings.reader, settings.marker_schema]).fetchall()
        exposures = cursor.execute(EXPOSURES, [settings.reader]).fetchall()
    is_own = scripts.has_own_logins(settings)
    needs = Needs(Dependencies(dependencies), settings, tables, is_granting=is_own, is_administrator=is_administrator)
    rows = RowSecurity(secured, settings, tables, needs.trigger_tables(), is_administrator=is_administrator)
    notes = needs.problems() + exposure_warnings(exposures, needs.reader_schemas())
    if functions := needs.reader_definers():
        notes.append(
            f"Reads can call these SECURITY DEFINER functions, which use their owner's rights: {name_list(functions)}. "
            "Revoke EXECUTE on any that returns secrets or acts outside the database."
        )
    return needs.grant_statements(), rows.statements(), notes + rows.notes(), rows.has_offer


def _postgresql_settings(owner: psycopg.Connection[Any], target: Mapping[str, str], request: Request) -> Settings:
    """Workers have neither the operator's PG* variables nor the owner's search path, so both are saved."""
    resolved = {"host": owner.info.host, "dbname": owner.info.dbname} | owner.info.get_parameters()
    url = stored_url({key: resolved[key] for key in _RESOLVED_PARAMETERS if key in resolved} | dict(target))
    saved = request.saved
    marker_schema = saved.marker_schema if saved else request.marker_schema
    suffix = logins.login_suffix(owner)
    names = [login.removesuffix(suffix) for login, _ in request.logins] or scripts.own_logins(marker_schema)
    if saved and request.logins and names != [saved.reader, saved.writer]:
        raise SetupError("exists", "This name already has other logins.", "Unwrap it first, or choose another name.")
    if request.logins:
        passwords = [None if password is None else Secret(password) for _, password in request.logins]
    elif saved and not scripts.has_own_logins(saved):
        names = [saved.reader, saved.writer]
        passwords = [saved.reader_password, saved.writer_password]
    else:
        known = [saved.reader_password, saved.writer_password] if saved else [None, None]
        passwords = [password or Secret(request.new_password()) for password in known]
    search_path = [name.strip() for name in target.get("search_path", "").split(",") if name.strip()]
    search_path = search_path or list(saved.search_path if saved else ())
    values = {
        "url": url,
        "login_suffix": suffix,
        "marker_schema": marker_schema,
        "search_path": search_path or [name for (name,) in owner.execute("SELECT unnest(current_schemas(false))")],
        "reader": names[0],
        "writer": names[1],
        "reader_password": passwords[0],
        "writer_password": passwords[1],
    }
    return Settings(**(dict(saved) if saved else {}) | values)


def _check_reader(
    owner: psycopg.Connection[Any], settings: Settings, relations: Sequence[Relation]
) -> set[tuple[str, str]]:
    """Return the tables that the reader can read. Raises SetupError if it has too many rights."""
    with psycopg.RawCursor(owner) as cursor:
        rights = cursor.execute(READER_RIGHTS, [settings.reader]).fetchall()
    if (problem := reader_problem(settings, rights)) is None:
        return {(schema, table) for _, schema, table, _ in rights}
    if scripts.has_own_logins(settings):
        surplus = "INSERT, UPDATE, DELETE, TRUNCATE" if problem.code == "reader_can_write" else "SELECT"
        fix = f"Those rights are granted to PUBLIC, or were added by hand. Run: REVOKE {surplus} ON table FROM PUBLIC;"
    else:
        grants = scripts.reader_grants(settings.model_copy(update={"reader": "new_reader"}), relations)
        fix = "Omit --reader and --writer to have Remit create them, or use a reader with only these grants: "
        fix += " ".join(f"{statement};" for statement in grants)
    raise SetupError(problem.code, f"{problem.message} Nothing was changed.", fix)


def _refuse_journal(settings: Settings, relations: Sequence[Relation]) -> None:
    for schema in {each.schema for each in relations if not settings.hides(each.schema)}:
        if {each.name for each in relations if each.schema == schema} >= _JOURNAL_TABLES:
            other_way = "" if settings.is_sqlite else f", or add --leave-out {schema}"
            problem = "This database holds a Remit journal, which agents must not reach."
            raise SetupError("own_journal", problem, f"Choose your application's database{other_way}.")


def _describe_leave_out(settings: Settings, relations: Sequence[Relation]) -> list[str]:
    names = all_names(relations)
    known = {".".join(name).lower() for name in names}
    outermost = (name for name in names if settings.hides(*name) and (len(name) == 1 or not settings.hides(*name[:-1])))
    outermost = (name for name in outermost if ".".join(name) not in settings.mask)
    notes = []
    if hidden := name_list(".".join(name[1:] if settings.is_sqlite else name) for name in outermost):
        notes.append(f"Left out: {hidden}. To change that, use --leave-out NAME or --include NAME.")
    if gone := name_list(entry for entry in settings.leave_out if entry.lower() not in known):
        notes.append(f"No longer found: {gone}. If that was renamed, agents can read it unless you add --leave-out.")
    return notes


def _shown(settings: Settings, relations: Sequence[Relation]) -> list[Relation]:
    return [each for each in relations if each.is_offered and not settings.hides(each.schema, each.name)]


def _usable(settings: Settings, relations: Sequence[Relation]) -> set[tuple[str, str]]:
    return {(each.schema, each.name) for each in _shown(settings, relations) if each.is_grantable}


def _require_tables(
    owner: psycopg.Connection[Any], settings: Settings, relations: Sequence[Relation], offered: Sequence[Relation]
) -> None:
    """Raise SetupError with the missing grants if there are tables, but agents would get none of them."""
    shown = _shown(settings, relations)
    if not shown or _usable(settings, offered):
        return
    if scripts.has_own_logins(settings):
        membership = logins.membership_advice(owner, [each.label for each in shown])
        problem = "This login cannot grant rights on any table."
        raise SetupError("no_tables", problem, f"{_ASK_ADMINISTRATOR} {membership}".strip())
    grants = " ".join(f"{statement};" for statement in scripts.grant_statements(settings, relations))
    problem = f'"{settings.reader}" cannot read any table, and Remit does not change the rights of existing logins.'
    raise SetupError("no_tables", problem, f"As the tables' owner, run: {grants}")


def _describe_tables(settings: Settings, relations: Sequence[Relation]) -> list[str]:
    """Say what agents get. Raises SetupError if that is nothing."""
    shown = _shown(settings, relations)
    usable = [each for each in shown if each.is_grantable]
    if not usable:
        raise SetupError("no_tables", "There are no tables for agents to use.", "Check the database and the grants.")
    notes = [f"Agents can read {len(usable)} table{'s' * (len(usable) != 1)} without approval. Changes need approval."]
    if others := [each.label for each in shown if not each.is_grantable]:
        notes.append(f"This login cannot grant rights on {name_list(others)}. To add those, use --print-sql.")
    return notes


def _other_database(saved: Settings) -> SetupError:
    problem = f"This name already stands for the {saved.describe()}."
    return SetupError("exists", problem, "Unwrap it first, or choose another name.")
