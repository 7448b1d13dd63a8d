"""Samples the values of columns on PostgreSQL."""

from collections.abc import Sequence
from typing import Any, Final

import psycopg

from adapters.database.postgresql.column_types import USER_SCHEMAS
from adapters.database.postgresql.lost_clients import SETUP_SAFEGUARDS
from adapters.database.privacy.samples import VALUE_CHARS_MAX, Rows, SampleSql
from adapters.database.settings import MARKER_TABLE, Settings
from adapters.database.setup.sampling import QUERY_TIMEOUT_S, Sampling

# An inherited column is sampled through its parent.
_COLUMNS: Final = f"""
SELECT n.nspname, c.relname, attname,
  CASE typtype WHEN 'e' THEN 'enum' WHEN 'd' THEN format_type(typbasetype, NULL) ELSE format_type(t.oid, NULL) END,
  CASE key WHEN 'p' THEN 'primary' WHEN 'f' THEN 'foreign' ELSE '' END
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attinhcount = 0
JOIN pg_type t ON t.oid = atttypid
LEFT JOIN (SELECT conrelid, number, max(contype::text) AS key FROM pg_constraint, unnest(conkey) AS number
  WHERE contype IN ('p', 'f') GROUP BY 1, 2) keys ON conrelid = c.oid AND number = attnum
WHERE c.relkind IN ('r', 'p') AND {USER_SCHEMAS} AND c.relname <> '{MARKER_TABLE}'
  AND has_schema_privilege(n.oid, 'USAGE') AND has_column_privilege(c.oid, attnum, 'SELECT')
  AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
"""  # noqa: S608 - only constants are inserted
_LIMITS: Final = (
    f"SET TRANSACTION READ ONLY; SET LOCAL statement_timeout = '{QUERY_TIMEOUT_S}s'; "
    "SET LOCAL lock_timeout = '1s'; SET LOCAL jit = off"
)


class PostgresqlSampleSql(SampleSql):
    """Values travel as hexadecimal text."""

    columns = _COLUMNS

    def cut(self, column: str, type_name: str) -> str:
        """Return the first bytes."""
        if type_name == "bytea":
            return f"substr({column}, 1, {VALUE_CHARS_MAX})"
        return f"convert_to(left({column}::text, {VALUE_CHARS_MAX}), 'UTF8')"

    def encoded(self, value: str) -> str:
        """Return the bytes as text."""
        return f"encode({value}, 'hex')"


def sample_postgresql(owner: psycopg.Connection[Any], settings: Settings, preamble: Sequence[str] = ()) -> Sampling:
    """Sample with a short transaction for each query, so that no migration waits long for its locks."""

    def fetch(query: str) -> Rows | None:
        try:
            with owner.transaction():
                owner.execute("; ".join([_LIMITS, SETUP_SAFEGUARDS, *preamble]).encode())
                return owner.execute(query.encode()).fetchall()
        except psycopg.Error:
            if owner.broken:
                raise
            return None

    return Sampling(settings, owner.execute(PostgresqlSampleSql.columns.encode()).fetchall()).run(fetch)
