"""The tables, views and functions that a statement names, for the search for secrets."""

# ruff: noqa: S608 (names are escaped as literals)

from collections.abc import Collection
from typing import Final

from adapters.database.postgresql.column_types import USER_SCHEMAS
from adapters.database.postgresql.search_columns import SEARCH_CODE, SEARCH_TYPES
from adapters.database.privacy.relations import SecretSources
from adapters.database.settings import Settings, literal

# Under row security, a sample in the order of the primary key could pass over all the rows that a policy hides.
_TABLES: Final = f"""
SELECT n.nspname, c.relname, attname,
  (SELECT CASE typtype WHEN 'e' THEN 'enum' WHEN 'd' THEN format_type(typbasetype, NULL) ELSE format_type(oid, NULL) END
    FROM pg_type WHERE oid = atttypid),
  CASE WHEN c.relkind = 'v' THEN 'view' WHEN attinhcount > 0 THEN 'inherited' ELSE (
    SELECT coalesce(max(CASE WHEN contype = 'p' AND NOT c.relrowsecurity THEN 'primary' ELSE 'foreign' END), '')
    FROM pg_constraint WHERE conrelid = c.oid AND contype IN ('p', 'f') AND attnum = ANY (conkey)) END,
  attnum, pg_table_is_visible(c.oid),
  CASE WHEN attgenerated <> '' THEN (
    SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = c.oid AND adnum = attnum)
  WHEN c.relkind IN ('r', 'p') THEN {{search_code}}
  ELSE '' END
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped
WHERE c.relkind IN ('r', 'p', 'm', 'v') AND {USER_SCHEMAS}
  AND has_schema_privilege(n.oid, 'USAGE') AND has_column_privilege(c.oid, attnum, 'SELECT')
"""
READS_ANY_TABLE: Final = """(
  prolang IN (SELECT oid FROM pg_language WHERE lanname IN ('internal', 'c')) AND provolatile <> 'i'
  AND proparallel <> 's' AND proargtypes::oid[] && '{{text,name,regclass,refcursor}}'::regtype[]::oid[]
  AND (prorettype IN ('xml'::regtype, 'tsquery'::regtype) OR proretset)
)"""
"""Recognizes the compiled functions that run a query or read a table which an argument names.

Running SQL is never immutable or safe in a parallel worker, and only these types can return a table's values.
"""
# A partition counts as a view of its parent too, where its columns are judged.
_NAMED: Final = f"""{_TABLES} AND c.relname = {{names}}
UNION ALL
SELECT n.nspname, relname, NULL, coalesce(pg_get_viewdef(c.oid),
  (SELECT string_agg('TABLE ' || inhparent::regclass, ' ') FROM pg_inherits WHERE inhrelid = c.oid)), '', 0, true,
  CASE WHEN relkind IN ('v', 'm') THEN 'query' ELSE '' END
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE (relkind IN ('v', 'm') OR EXISTS (SELECT FROM pg_inherits WHERE inhrelid = c.oid))
  AND {USER_SCHEMAS} AND relname = {{names}}
UNION ALL
SELECT n.nspname, proname, NULL, CASE WHEN NOT ({READS_ANY_TABLE}) THEN pg_get_functiondef(p.oid) END, '', 0, true, ''
FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
WHERE prokind = 'f' AND (({USER_SCHEMAS}) OR {READS_ANY_TABLE}) AND proname = {{names}}
"""
_MATERIALIZED: Final = f"""
SELECT n.nspname, relname, NULL, pg_get_viewdef(c.oid), '', 0, true, 'query'
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind = 'm' AND {USER_SCHEMAS}
"""
_DEFINERS: Final = f"""
SELECT DISTINCT n.nspname::text, proname::text FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
WHERE prosecdef AND prokind = 'f' AND prorettype NOT IN ('trigger'::regtype, 'event_trigger'::regtype)
  AND {USER_SCHEMAS} AND n.nspname <> {{own_schema}}
  AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = p.tableoid AND objid = p.oid AND deptype = 'e')
"""


class PostgresqlSecretSources(SecretSources):
    """Every login can read the code of views and functions."""

    checksum = 'sum(pg_catalog.hashtextextended({} COLLATE "C", 0))'
    # Every transaction starts with this savepoint. Notes on row security go by the locks.
    reset = ("ROLLBACK TO SAVEPOINT remit_start",)

    def definers(self, settings: Settings) -> str:
        """Return the query for the application's SECURITY DEFINER functions, which every login can call by default."""
        return _DEFINERS.format(own_schema=literal(settings.marker_schema))

    def relations(self, settings: Settings, names: Collection[str] | None, types: Collection[str] = ()) -> str:
        """Return the query that describes whatever has one of these names, or else all tables."""
        if names is None:
            tables = _TABLES.format(search_code=SEARCH_CODE)
            return f"{tables} AND NOT c.relispartition AND c.relkind <> 'v' UNION ALL {_MATERIALIZED}"
        # The subquery keeps the planner from scanning a whole catalog when there are many names.
        listed = f"ANY (ARRAY(SELECT unnest(ARRAY[{', '.join(map(literal, names))}]::name[])))"
        return _NAMED.format(names=listed, search_code="''" if SEARCH_TYPES.isdisjoint(types) else SEARCH_CODE)
