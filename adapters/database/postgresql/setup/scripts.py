"""The SQL that creates the logins, their grants and the marker table, and the SQL that removes them."""

from collections.abc import Sequence
from itertools import groupby

from adapters.database.postgresql.setup.grant_function import function_name
from adapters.database.postgresql.setup.masks import dollar_quoted, mask_removal
from adapters.database.settings import MARKER_TABLE, Settings, literal, quoted
from adapters.database.setup.logins import has_own_logins, login_names
from adapters.database.setup.survey import Relation

_MARKER_COLUMNS = (
    "key text PRIMARY KEY, written_at timestamptz NOT NULL DEFAULT now(), "
    "summary text NOT NULL DEFAULT '', payload bytea"
)
_WRITES = "SELECT, INSERT, UPDATE, DELETE"


def login_statement(login: str, verifier: str, *, exists: bool = False) -> str:
    """Create a login. `verifier` is the password's SCRAM hash where the server accepts one, to keep it out of logs."""
    return f"{'ALTER' if exists else 'CREATE'} ROLE {quoted(login)} LOGIN PASSWORD {literal(verifier)}"


def marker_statements(settings: Settings) -> list[str]:
    """Create the table in which each write records that it committed."""
    table = settings.marker
    schema = quoted(settings.marker_schema)
    return [
        f"CREATE SCHEMA IF NOT EXISTS {schema}",
        f"CREATE TABLE IF NOT EXISTS {table} ({_MARKER_COLUMNS})",
        f"CREATE INDEX IF NOT EXISTS {MARKER_TABLE}_expiry ON {table} (written_at) WHERE payload IS NOT NULL",
        f"REVOKE ALL ON {table} FROM PUBLIC, {quoted(settings.reader)}",  # default privileges may have granted it
        f"GRANT USAGE ON SCHEMA {schema} TO {quoted(settings.writer)}",
        f"GRANT SELECT, INSERT, UPDATE ON {table} TO {quoted(settings.writer)}",
    ]


def grant_statements(settings: Settings, relations: Sequence[Relation]) -> list[str]:
    """Give the logins their rights on the user's tables. Running it again applies a changed `leave_out`.

    The writer can read left-out columns, because an undo must restore whole rows. `needs` adds what triggers
    need, such as a left-out audit log.
    """
    statements = []
    for schema, members in groupby(relations, lambda relation: relation.schema):
        if schema != settings.marker_schema:
            statements += _schema_grants(settings, schema, list(members))
    return statements


def reader_grants(settings: Settings, relations: Sequence[Relation]) -> list[str]:
    """Return the part of `grant_statements` that concerns the reader."""
    reader = quoted(settings.reader)
    statements = [each.removesuffix(f", {quoted(settings.writer)}") for each in grant_statements(settings, relations)]
    return [each for each in statements if each.endswith(reader)]


def _schema_grants(settings: Settings, schema: str, relations: list[Relation]) -> list[str]:
    reader = quoted(settings.reader)
    writer = quoted(settings.writer)
    ours = [each for each in relations if each.is_grantable and not each.is_internal]
    tables = [each for each in ours if not each.is_sequence]
    sequences = [each for each in ours if each.is_sequence]
    if not ours:
        return []
    is_whole_schema = len(ours) == len(relations)
    all_tables = f"ALL TABLES IN SCHEMA {quoted(schema)}" if is_whole_schema else _names(tables)
    all_sequences = f"ALL SEQUENCES IN SCHEMA {quoted(schema)}" if is_whole_schema else f"SEQUENCE {_names(sequences)}"
    hidden = [table for table in tables if settings.hides(schema, table.name)]
    statements = []
    if not settings.hides(schema):
        statements.append(f"GRANT USAGE ON SCHEMA {quoted(schema)} TO {reader}, {writer}")
        if tables:
            statements += [f"GRANT SELECT ON {all_tables} TO {reader}", f"GRANT {_WRITES} ON {all_tables} TO {writer}"]
    if sequences and statements:
        statements.append(f"GRANT USAGE ON {all_sequences} TO {writer}")
    if hidden:
        statements.append(f"REVOKE ALL ON {all_tables if hidden == tables else _names(hidden)} FROM {reader}, {writer}")
    for table in tables:
        if not settings.hides(schema, table.name):
            statements += _column_grants(settings, table)
    return statements


def _column_grants(settings: Settings, table: Relation) -> list[str]:
    """Limit the reader to the columns of a table that are not left out. Empty if it may read all."""
    shown = [column for column in table.columns if not settings.hides(table.schema, table.name, column)]
    if len(shown) == len(table.columns) and not settings.only:  # a grant on the table covers new columns
        return []
    reader = quoted(settings.reader)
    revoke = f"REVOKE ALL ON {_names([table])} FROM {reader}"
    grant = f"GRANT SELECT ({', '.join(map(quoted, shown))}) ON {_names([table])} TO {reader}"
    return [revoke, grant] if shown else [revoke]


def removal_statements(settings: Settings) -> list[str]:
    """Remove everything that setup created."""
    statements = [*mask_removal(settings), f"DROP TABLE IF EXISTS {settings.marker}"]
    if settings.follow_migrations:
        statements.append(f"DROP FUNCTION IF EXISTS {function_name(settings)}")
    statements.append(f"DROP SCHEMA IF EXISTS {quoted(settings.marker_schema)}")
    if settings.read_only:
        statements = []
    if has_own_logins(settings):
        statements += _login_removal(login_names(settings))
    elif settings.all_rows:
        name = literal(settings.marker_schema)
        policies = f"SELECT polrelid::regclass FROM pg_policy WHERE polname = {name}"  # noqa: S608 - name is escaped
        drop = f"EXECUTE {literal(f'DROP POLICY {quoted(settings.marker_schema)} ON ')} || t"
        statements.append(_block(f"DECLARE t regclass; BEGIN FOR t IN {policies} LOOP {drop}; END LOOP; END"))
    return statements


def following_removal(settings: Settings) -> list[str]:
    """Remove the function that follows migrations, and its login."""
    return [f"DROP FUNCTION IF EXISTS {function_name(settings)}", optional_login_removal(settings.granter)]


def optional_login_removal(login: str) -> str:
    """Remove a login and its rights, if it exists."""
    exists = f"to_regrole({literal(quoted(login))}) IS NOT NULL"
    removal = "; ".join(_login_removal([login]))
    return _block(f"IF {exists} THEN {removal}; END IF")


def _login_removal(names: Sequence[str]) -> list[str]:
    logins = ", ".join(map(quoted, names))
    # Without superuser rights, DROP OWNED needs membership in the roles. It drops their policies too.
    # The grantee is named, because the keyword CURRENT_USER there crashes Supabase's supautils before 3.2.3.
    grant = f"{literal(f'GRANT {logins} TO ')} || quote_ident(current_user)"
    membership = _block(
        f"EXECUTE {grant}; EXCEPTION WHEN insufficient_privilege THEN "
        f"RAISE 'An administrator must first run: % WITH ADMIN OPTION', {grant}"
    )
    # A copy of the database on the same server has grants to the same roles.
    drop = _block(
        f"DECLARE rest text; BEGIN DROP ROLE {logins}; EXCEPTION WHEN dependent_objects_still_exist THEN "
        "GET STACKED DIAGNOSTICS rest = PG_EXCEPTION_DETAIL; "
        "RAISE WARNING 'The logins remain until you run this SQL in each copy of the database too: %', rest; END"
    )
    return [membership, f"DROP OWNED BY {logins}", drop]


def _block(statement: str) -> str:
    return f"DO {dollar_quoted(f' BEGIN {statement}; END ')}"


def _names(relations: Sequence[Relation]) -> str:
    return ", ".join(quoted(relation.schema, relation.name) for relation in relations)
