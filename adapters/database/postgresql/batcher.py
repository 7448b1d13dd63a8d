"""Changes in batches on PostgreSQL."""

import json
from collections.abc import Collection, Sequence
from typing import Final

from adapters.database.batches.batcher import Batcher
from adapters.database.batches.stored_code import may_name, names_in
from adapters.database.rows.catalog import Column, Table
from adapters.database.rows.source import RowSource
from adapters.database.settings import literal

# A function that is declared IMMUTABLE can still read tables.
_DEFINITIONS: Final = """
WITH called AS (SELECT json_array_elements_text($2::json) AS name)
SELECT 'view ' || relname, pg_get_viewdef(c.oid) FROM json_array_elements($1::json) given
JOIN pg_namespace n ON nspname = (given ->> 0)::name
JOIN pg_class c ON relnamespace = n.oid AND relname = (given ->> 1)::name
UNION ALL
SELECT 'function ' || proname,
  CASE WHEN lanname NOT IN ('sql', 'plpgsql') THEN '' WHEN prosrc = '' THEN pg_get_functiondef(p.oid) ELSE prosrc END
FROM pg_proc p JOIN pg_language l ON l.oid = prolang
WHERE lanname NOT IN ('c', 'internal') AND pronamespace <> 'pg_catalog'::regnamespace
  AND prorettype <> 'trigger'::regtype AND (lower(proname) IN (TABLE called)
    OR p.oid IN (SELECT oprcode::oid FROM pg_operator WHERE oprname::text IN (TABLE called)))
"""
_RELATIONS: Final = """
SELECT nspname, relname FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND nspname !~ '^(pg_|information_schema$)'
  AND lower(relname) IN (SELECT json_array_elements_text($1::json)) ORDER BY 1, 2
"""


class PostgresqlBatcher(Batcher):
    """Reads the code of views and functions from the catalog."""

    length = "octet_length(CAST({} AS text))"
    comma_separated = "string_agg(CAST({} AS text), ',')"
    counting = "SELECT count(*) FROM (SELECT 1 {}) AS remit_rows"

    def _is_one_of(self, numbers: str) -> str:
        table = self.target.table
        return f"= ANY (CAST('{{{numbers}}}' AS {table.columns[table.key[0]].base}[]))"

    def checksum(self, values: Sequence[str]) -> str:
        return f"""CAST(hashtext(CAST(ROW({", ".join(values)}) AS text) COLLATE "C") AS bigint)"""

    def space_separated(self, numbers: Sequence[str]) -> str:
        return f"array_to_string(ARRAY[{', '.join(numbers)}], ' ')"

    def holds_filled_value(self, table: Table, column: Column, value: str) -> list[str]:
        """The catalog keeps that value, also if the default was `now()` or has been dropped since."""
        attribute = f"attrelid = CAST({literal(table.sql)} AS regclass) AND attname = {literal(column.name)}"
        filled = f"SELECT CAST(attmissingval AS text) FROM pg_catalog.pg_attribute WHERE {attribute}"  # noqa: S608 (the names are quoted literals)
        return [f"CAST(ARRAY[{value}] AS text) = ({filled})"]

    async def definitions(self, views: Collection[Table], calls: Collection[str]) -> list[tuple[str, str]]:
        return await definitions(self.source, views, calls)

    async def tables_in(self, code: str) -> list[Table]:
        return await tables_in(self.source, code)


async def definitions(source: RowSource, views: Collection[Table], calls: Collection[str]) -> list[tuple[str, str]]:
    """See `Batcher.definitions`."""
    names = json.dumps([(view.schema, view.name) for view in views])
    found = await source.catalog.queries.rows(source.session, _DEFINITIONS, names, json.dumps(sorted(calls)))
    return [(label, code) for label, code in found]


async def tables_in(source: RowSource, code: str) -> list[Table]:
    """Stored code can have its own search path, so a name without a schema counts in every schema."""
    found = await source.catalog.queries.rows(source.session, _RELATIONS, json.dumps(sorted(names_in(code))))
    meant = [(schema, name) for schema, name in found if may_name(code, schema, name)]
    return list((await source.tables(meant)).values())
