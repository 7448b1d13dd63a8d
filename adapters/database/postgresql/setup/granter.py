"""Follows migrations on PostgreSQL. Any login can read the catalog, and the owner's function makes the grants."""

# ruff: noqa: S608 (only constants and quoted names are inserted)

from collections.abc import Sequence
from typing import Any, Final

import psycopg

from adapters.database.connection.client import Database
from adapters.database.following.granter import Granter, Obstacle, ReaderChange, Snapshot
from adapters.database.postgresql.column_types import USER_SCHEMAS
from adapters.database.postgresql.login import login_parameters
from adapters.database.postgresql.lost_clients import SETUP_SAFEGUARDS
from adapters.database.postgresql.session import policy_setting_statements
from adapters.database.postgresql.setup.dependencies import DEPENDENCIES, Dependencies
from adapters.database.postgresql.setup.grant_function import FUNCTION, TABLE_IDS, function_name
from adapters.database.postgresql.setup.needs import Needs
from adapters.database.postgresql.setup.row_security import SECURED_TABLES, RowSecurity
from adapters.database.postgresql.setup.sampling import sample_postgresql
from adapters.database.postgresql.setup.survey import postgresql_data_flow, postgresql_relations
from adapters.database.settings import Settings
from adapters.database.setup.followed_state import generation
from adapters.database.setup.renames import Outline
from adapters.database.setup.sampling import Sampling
from adapters.database.setup.survey import Relation
from remit import Unavailable

# 16384 is the first OID of a user's object. The owner's memberships decide which tables it can grant.
_FINGERPRINT: Final = f"""
WITH tables AS (SELECT c.*, nspname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
  WHERE relkind IN ('r', 'p', 'v', 'm', 'f', 'S') AND {USER_SCHEMAS})
SELECT sum(hashtextextended(part, 0)) FROM (
  SELECT (oid, nspname, relname, relowner, relrowsecurity, relispartition)::text FROM tables
  UNION ALL SELECT (attrelid, attnum, attname, atttypid)::text FROM pg_attribute JOIN tables ON oid = attrelid
    WHERE attnum > 0
  UNION ALL SELECT (oid, tgenabled, tgfoid)::text FROM pg_trigger
  UNION ALL SELECT (oid, xmin)::text FROM pg_proc WHERE oid >= 16384
  UNION ALL SELECT (oid, xmin)::text FROM pg_rewrite WHERE oid >= 16384
  UNION ALL SELECT (oid, xmin)::text FROM pg_policy
  UNION ALL SELECT d.oid::text FROM pg_attrdef d JOIN tables t ON t.oid = adrelid
  UNION ALL SELECT (roleid, member)::text FROM pg_auth_members) parts (part)
"""
# $1 is the reader, $2 the writer and $3 the function's schema.
_TABLES: Final = f"""
SELECT n.nspname || '.' || relname, c.oid, n.oid, has_table_privilege($1::name, c.oid, 'SELECT'),
  has_any_column_privilege($2::name, c.oid, 'SELECT'),
  has_schema_privilege($1::name, n.oid, 'USAGE') AND has_schema_privilege($2::name, n.oid, 'USAGE'),
  CASE WHEN has_table_privilege(proowner, c.oid, 'SELECT WITH GRANT OPTION') THEN ''
    WHEN rolsuper OR pg_has_role(relowner, proowner, 'MEMBER')
      THEN format('ALTER TABLE %I.%I OWNER TO %s;', n.nspname, relname, proowner::regrole)
    ELSE format('GRANT %I TO %s;', rolname, proowner::regrole) END
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_roles r ON r.oid = relowner,
  pg_proc JOIN pg_namespace own ON own.oid = pronamespace AND own.nspname = $3::name AND proname = '{FUNCTION}'
WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND {USER_SCHEMAS}
"""
_COLUMNS: Final = f"""
SELECT concat_ws('.', nspname, relname, attname), c.oid::text, attnum,
  has_column_privilege($1::name, c.oid, attnum, 'SELECT')
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped
WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND {USER_SCHEMAS}
"""
_SNAPSHOT: Final = (
    "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SET LOCAL statement_timeout = '60s'; SET LOCAL jit = off; "
    + SETUP_SAFEGUARDS
)
_PG_CLASS_OID: Final = 1259
"""A check needs an object that exists, because before PostgreSQL 14 the function fails for any other."""
_RACES: Final = (
    psycopg.errors.InternalError_,  # "tuple concurrently updated"
    psycopg.errors.DuplicateObject,
    psycopg.errors.UndefinedColumn,
    psycopg.errors.UndefinedTable,
)
_Request = tuple[str, str, int, str, str, list[str]]
"""The function's arguments after the first: action, catalog, OID, login, privileges and columns."""


class PostgresqlGranter(Granter):
    """Changes each table's rights in one short transaction."""

    def __init__(self, configured: Settings) -> None:
        super().__init__(configured)
        self._oids: dict[str, int] = {}
        self._closed_schemas: dict[str, int] = {}
        self._known_to_writer: set[str] = set()

    async def fingerprint(self, client: Database) -> str:
        """Digest the catalog on the server."""
        async with client.reading() as session:
            (result,) = await session.finish([_FINGERPRINT])
        return str(result.rows)

    def snapshot(self, earlier: Settings) -> Snapshot:
        """Read the catalog in one transaction."""
        with self._connect() as connection, connection.transaction():
            connection.execute(_SNAPSHOT)
            self._call(connection, [("check", "pg_class", _PG_CLASS_OID, "", "", [])])
            relations = postgresql_relations(connection, is_administrator=True)
            flow = postgresql_data_flow(connection)
            ((table_ids,),) = connection.execute(TABLE_IDS)
            tables = connection.execute(_TABLES, [earlier.reader, earlier.writer, earlier.marker_schema]).fetchall()
            columns = connection.execute(_COLUMNS, [earlier.reader]).fetchall()
        whole_tables = set()
        ungrantable = {}
        for label, oid, schema_oid, is_whole, writer_reads, is_schema_open, remedy in tables:
            self._oids[label] = oid
            if is_whole:
                whole_tables.add(label)
            if writer_reads:
                self._known_to_writer.add(label)
            if not is_schema_open:
                self._closed_schemas[label] = schema_oid
            if remedy:
                cause = f"Agents cannot use what is new in {label}, because another role owns it."
                ungrantable[label] = Obstacle(cause, f"As the database's administrator, run `{remedy}`")
        column_counts = dict(entry.split(":") for entry in earlier.table_ids.split())
        old_columns = {name for name, oid, number, _ in columns if number <= int(column_counts.get(oid, 0))}
        outline = Outline(earlier.schema_outline)
        for table in relations:
            # A table with a new ID that already has Remit's grants was restored from a dump.
            if table.label in self._known_to_writer and str(self._oids[table.label]) not in column_counts:
                known = (name for name in table.columns if outline.has_column(table.label, name))
                old_columns.update(f"{table.label}.{name}" for name in known)
        return Snapshot(
            relations=relations,
            flow=flow,
            readable={name for name, _, _, is_readable in columns if is_readable},
            whole_tables=whole_tables,
            table_ids=table_ids,
            old_columns=old_columns,
            ungrantable=ungrantable,
        )

    def sample(self, settings: Settings) -> Sampling:
        """Sample as the writer."""
        with psycopg.connect(autocommit=True, **login_parameters(settings, is_writer=True)) as writer:
            return sample_postgresql(writer, settings, policy_setting_statements(settings))

    def grant_writer(self, settings: Settings, tables: Sequence[Relation]) -> None:
        """Grant the tables on which the writer has no right yet. Someone may have limited it on the others."""
        labels = [table.label for table in tables if table.label not in self._known_to_writer]
        if not labels:
            return
        with self._connect() as connection:
            for oid in {self._closed_schemas[label] for label in labels if label in self._closed_schemas}:
                self._call(
                    connection, [("grant", "pg_namespace", oid, name, "USAGE", []) for _, name in settings.logins]
                )
            for label in labels:
                privileges = "SELECT,INSERT,UPDATE,DELETE"
                self._call(connection, [("grant", "pg_class", self._oids[label], settings.writer, privileges, [])])

    def change_reader(self, changes: Sequence[ReaderChange]) -> None:
        """Revoke and grant together, so that no read fails in between."""
        if not changes:
            return
        with self._connect() as connection:
            for table, revoked, granted in changes:
                requests = [
                    (action, "pg_class", self._oids[table.label], self.configured.reader, "SELECT", list(columns))
                    for action, columns in (("revoke", revoked), ("grant", granted))
                    if columns is not None
                ]
                self._call(connection, requests)

    def grant_needs(self, settings: Settings) -> None:
        """Grant what is missing, and then report what is still missing."""
        with self._connect() as connection:
            needs, tables = _needs(connection, settings)
            requests: list[_Request] = []
            for item, login, privilege in needs.missing_grants():
                catalog, _, oid = item.key.partition(":")
                requests.append(("grant", catalog, int(oid), login, privilege, []))
            if settings.all_rows:
                ((secured,),) = connection.execute(SECURED_TABLES, [settings.reader, settings.marker_schema])
                security = RowSecurity(secured, settings, tables, needs.trigger_tables(), is_administrator=True)
                oids = {self._oids.get(f"{each.schema}.{each.name}", 0) for each in security.without_own_policy()}
                requests += [("open", "pg_class", oid, settings.writer, "SELECT", []) for oid in oids]
            is_refused = False
            for request in requests:
                try:
                    self._call(connection, [request])
                except psycopg.errors.InsufficientPrivilege:
                    is_refused = True
            if is_refused:
                fix = "Run that SQL as the owner."
                self.obstacles += [Obstacle(problem, fix) for problem in _needs(connection, settings)[0].problems()]

    def _connect(self) -> psycopg.Connection[Any]:
        parameters = login_parameters(self.configured.for_granter(), is_writer=True)
        return psycopg.connect(autocommit=True, cursor_factory=psycopg.RawCursor, **parameters)

    def _call(self, connection: psycopg.Connection[Any], requests: Sequence[_Request]) -> None:
        """Make the requests in one statement."""
        types = ("text", "regclass", "oid", "name", "text", "name[]")
        calls = []
        for number in range(len(requests)):
            arguments = (f"${2 + number * len(types) + index}::{name}" for index, name in enumerate(types))
            calls.append(f"{function_name(self.configured)}($1::text, {', '.join(arguments)})")
        values = [generation(self.configured), *(value for request in requests for value in request)]
        try:
            connection.execute(f"SELECT {', '.join(calls)}".encode(), values)
        except _RACES:
            raise Unavailable(message="A migration or another worker changed the table at the same time.") from None


def _needs(connection: psycopg.Connection[Any], settings: Settings) -> tuple[Needs, set[tuple[str, str]]]:
    with connection.transaction():
        connection.execute(_SNAPSHOT)
        ((document,),) = connection.execute(DEPENDENCIES, [settings.reader, settings.writer])
    dependencies = Dependencies(document)
    tables = dependencies.readable_tables()
    return Needs(dependencies, settings, tables, is_granting=False), tables
