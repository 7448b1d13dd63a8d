"""The catalog queries for the types by which columns are screened."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Any, Final

TableName = tuple[str, str]
Types = dict[TableName, dict[str, str]]

# A domain counts as its base type.
POSTGRESQL_TYPES: Final = """
SELECT n.nspname, c.relname, attname,
  CASE typtype WHEN 'e' THEN 'enum' WHEN 'd' THEN format_type(typbasetype, NULL) ELSE format_type(t.oid, NULL) END
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped JOIN pg_type t ON t.oid = atttypid
WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f') AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'
"""
SQLITE_TYPES: Final = """
SELECT 'main', m.name, c.name, c.type FROM sqlite_master m, pragma_table_xinfo(m.name) c
WHERE m.type = 'table' AND m.rootpage > 0
"""


def types_by_table(rows: Iterable[Sequence[Any]]) -> Types:
    """Group the rows of one of the queries."""
    types: Types = defaultdict(dict)
    for schema, table, column, type_name in rows:
        types[schema, table][column] = type_name
    return dict(types)
