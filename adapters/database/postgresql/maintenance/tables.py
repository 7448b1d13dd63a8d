"""Finds the table that an agent names, among those that it can read. It locks none."""

from dataclasses import dataclass
from typing import Final

from adapters.database.postgresql.column_types import USER_SCHEMAS
from adapters.database.postgresql.maintenance.functions import TABLE_LOCK
from adapters.database.postgresql.maintenance.server import Connection, Locked, rows_of, value_of
from adapters.database.postgresql.maintenance.settings import MaintenanceSettings
from adapters.database.settings import quoted
from remit import ErrorCode, Rejected, Unavailable

# In a query with the table `c` and its schema `n`, and the reader as $1.
IS_READABLE: Final = (
    f"c.relkind IN ('r', 'p', 'm') AND {USER_SCHEMAS} AND has_any_column_privilege($1::name, c.oid, 'SELECT')"
)
_FIND: Final = f"""
SELECT c.oid, nspname AS schema, relname AS name, relkind = 'p' AS is_partitioned,
  pg_has_role(relowner, 'USAGE') AS is_owned, greatest(reltuples, 0)::bigint AS rows,
  relpages * current_setting('block_size')::bigint AS size
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE {IS_READABLE} AND ($2::text IN (nspname || '.' || relname, format('%I.%I', nspname, relname))
  OR $2::text IN (relname::text, quote_ident(relname)) AND nspname = ANY ($3::name[]))
ORDER BY array_position($3::name[], nspname), c.oid LIMIT 1
"""  # noqa: S608 - only constants are inserted


@dataclass(frozen=True, kw_only=True)
class Table:
    """A table. `rows` and `size` are the estimates of its last ANALYZE, and `is_owned` is about this login."""

    oid: int
    schema: str
    name: str
    is_partitioned: bool
    is_owned: bool
    rows: int
    size: int

    @property
    def label(self) -> str:
        """Its name for people."""
        return f"{self.schema}.{self.name}"

    @property
    def sql(self) -> str:
        """Its name in a statement."""
        return quoted(self.schema, self.name)


async def find_table(connection: Connection, settings: MaintenanceSettings, name: str) -> Table:
    """Raises Rejected unless the name is that of a table which agents can read."""
    rows = await rows_of(connection, _FIND, settings.reader, name, list(settings.search_path or ["public"]))
    if not rows:
        problem = f'"{name}" is not a table that agents can read. Write it as the schema lists it, with its case.'
        raise Rejected("unsupported_table", problem)
    return Table(**rows[0])


async def find_approved_table(connection: Connection, settings: MaintenanceSettings, name: str, oid: int) -> Table:
    """Raises Rejected if the name now stands for another table than in the preview."""
    table = await find_table(connection, settings, name)
    if table.oid != oid:
        raise Rejected(ErrorCode.CURRENT_VALUE_CHANGED, f"{table.label} was replaced after the preview.")
    return table


def require_owned(table: Table, settings: MaintenanceSettings) -> None:
    """Raises Rejected unless the login has the rights of the table's owner."""
    if not table.is_owned:
        problem = f"{settings.login} lacks the rights of the owner of {table.label}. An administrator can grant them."
        raise Rejected(ErrorCode.PERMISSION_DENIED, problem)


async def claim_table(connection: Connection, oid: int) -> None:
    """Keep other maintenance off the table until the session ends. Raises Unavailable if some is running."""
    if not await value_of(connection, f"SELECT pg_try_advisory_lock({TABLE_LOCK}, $1::int8::oid::int4)", oid):
        raise Unavailable(message="Other maintenance of this table is still running.")


async def claim_table_in_transaction(connection: Connection, oid: int) -> None:
    """Like `claim_table`, until the transaction ends. Raises Locked."""
    if not await value_of(connection, f"SELECT pg_try_advisory_xact_lock({TABLE_LOCK}, $1::int8::oid::int4)", oid):
        raise Locked
