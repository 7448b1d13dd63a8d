"""What setup reads from PostgreSQL's catalog."""

import re
from dataclasses import replace
from typing import Any, Final

import psycopg

from adapters.database.postgresql.column_types import POSTGRESQL_TYPES, USER_SCHEMAS
from adapters.database.privacy.column_types import types_by_table
from adapters.database.setup.copies import HISTORY_WORDS, DataFlow, copying_trigger, tables_by_name
from adapters.database.setup.survey import Relation

# A view's reference to a whole row has no entry in pg_depend, so its stored query tree is searched for one.
_RELATIONS: Final = f"""
SELECT n.nspname, c.relname, c.relkind = 'S', c.relrowsecurity,
  CASE WHEN c.relkind = 'S' THEN has_sequence_privilege(c.oid, 'USAGE WITH GRANT OPTION')
    ELSE has_table_privilege(c.oid, 'SELECT WITH GRANT OPTION') END
    AND (has_schema_privilege(n.oid, 'USAGE WITH GRANT OPTION') OR has_schema_privilege('public', n.oid, 'USAGE')),
  EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e'),
  ARRAY(SELECT attname::text FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped
    ORDER BY attnum),
  ARRAY(SELECT ARRAY[pn.nspname::text, p.relname] FROM pg_inherits JOIN pg_class p ON p.oid = inhparent
    JOIN pg_namespace pn ON pn.oid = p.relnamespace WHERE inhrelid = c.oid),
  ARRAY(SELECT DISTINCT ARRAY[sn.nspname::text, s.relname, coalesce(a.attname, '')] FROM pg_rewrite r
    JOIN pg_depend d ON d.classid = 'pg_rewrite'::regclass AND d.objid = r.oid AND d.refclassid = 'pg_class'::regclass
    JOIN pg_class s ON s.oid = d.refobjid AND s.oid <> c.oid JOIN pg_namespace sn ON sn.oid = s.relnamespace
    LEFT JOIN pg_attribute a ON a.attrelid = s.oid AND a.attnum > 0
      AND (a.attnum = d.refobjsubid OR r.ev_action::text LIKE '%:varattno 0 %')
    WHERE r.ev_class = c.oid AND r.ev_type = '1')
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f', 'S') AND {USER_SCHEMAS} ORDER BY 1, 2
"""  # noqa: S608 - only a constant is inserted
_TRIGGERS: Final = """
SELECT nspname, relname, prosrc, encode(tgargs, 'escape'), tgoldtable, tgnewtable
FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid JOIN pg_class c ON c.oid = tgrelid
JOIN pg_namespace n ON n.oid = relnamespace WHERE NOT tgisinternal
"""
_FUNCTIONS: Final = """
SELECT lower(proname), string_agg(prosrc, ';') FROM pg_proc
WHERE pronamespace <> 'pg_catalog'::regnamespace AND prosrc ~* 'insert' GROUP BY 1
"""
# Each row is a column and the column that it repeats: through a foreign key, or as a generated column.
_DERIVED: Final = """
WITH pairs (relation, number, source, source_number) AS (
  SELECT conrelid, unnest(conkey), confrelid, unnest(confkey) FROM pg_constraint WHERE contype = 'f'
  UNION SELECT adrelid, adnum, adrelid, found[1]::int2
  FROM pg_attrdef, regexp_matches(adbin::text, ':varattno (\\d+)', 'g') AS found)
SELECT n.nspname, c.relname, a.attname, sn.nspname, s.relname, sa.attname FROM pairs
JOIN pg_class c ON c.oid = relation JOIN pg_namespace n ON n.oid = c.relnamespace
JOIN pg_attribute a ON a.attrelid = relation AND a.attnum = number
JOIN pg_class s ON s.oid = source JOIN pg_namespace sn ON sn.oid = s.relnamespace
JOIN pg_attribute sa ON sa.attrelid = source AND sa.attnum = source_number
"""


def postgresql_relations(connection: psycopg.Connection[Any], *, is_administrator: bool = False) -> list[Relation]:
    """List the relations outside PostgreSQL's own schemas. An administrator can grant rights on all of them."""
    relations = []
    for *head, columns, parents, sources in connection.execute(_RELATIONS):
        relation = replace(Relation(*head), columns=tuple(columns))
        relation = replace(relation, parents=tuple(map(tuple, parents)), sources=tuple(map(tuple, sources)))
        relations.append(replace(relation, is_grantable=True) if is_administrator else relation)
    return relations


def postgresql_data_flow(connection: psycopg.Connection[Any]) -> DataFlow:
    """Read the catalog. A trigger's code includes that of the functions which it calls directly."""
    types = types_by_table(connection.execute(POSTGRESQL_TYPES))
    tables = tables_by_name(types)
    functions = dict(connection.execute(_FUNCTIONS).fetchall())
    triggers = []
    for schema, table, code, arguments, *transition_tables in connection.execute(_TRIGGERS):
        called = [functions.get(name, "") for name in set(re.findall(r'(\w+)"?\s*\(', code.lower()))]
        text = ";".join([code, *called])
        for name in filter(None, transition_tables):
            text = re.sub(rf"\b{re.escape(name)}\b", "new", text)
        # A general history trigger, which may be compiled, gets its table as an argument.
        named = [each for each in arguments.split("\\000") if re.search(HISTORY_WORDS, each.lower())]
        text += "".join(f"; insert into {name} select new" for name in named)
        triggers.append(copying_trigger((schema, table), text, types, tables))
    return DataFlow(types, triggers, [(row[:3], row[3:]) for row in connection.execute(_DERIVED)])
