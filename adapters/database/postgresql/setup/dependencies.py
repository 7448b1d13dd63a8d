"""PostgreSQL's objects, what refers to what, and who has which privileges. Any login can read this."""

# ruff: noqa: S608 (the query is put together from constants)

import json
from collections import defaultdict
from dataclasses import dataclass
from typing import Final, Literal

from adapters.database.postgresql.column_types import USER_SCHEMAS

Purpose = Literal["type", "expression", "read_policy", "write_policy", "trigger", "child"]


def _privileges(role: str, option: str = "") -> str:
    """Select the privileges that a role has on `item`."""
    return f"""ARRAY(SELECT p FROM unnest(privileges) p WHERE CASE kind
      WHEN 'SCHEMA' THEN has_schema_privilege({role}, oid, p || '{option}')
      WHEN 'ROUTINE' THEN has_function_privilege({role}, oid, p || '{option}')
      WHEN 'SEQUENCE' THEN has_sequence_privilege({role}, oid, p || '{option}')
      ELSE has_table_privilege({role}, oid, p || '{option}')
        OR CASE WHEN p <> 'DELETE' THEN has_any_column_privilege({role}, oid, p || '{option}') END END)"""


# $1 and $2 are the reader and the writer. PUBLIC stands in for one that does not exist yet.
DEPENDENCIES: Final = f"""
WITH login AS (
  SELECT coalesce((SELECT rolname FROM pg_roles WHERE rolname = $1::name), 'public') AS reader,
    coalesce((SELECT rolname FROM pg_roles WHERE rolname = $2::name), 'public') AS writer
), item(class, oid, kind, namespace, name, privileges, code, config, is_definer, is_volatile, is_trigger) AS (
  SELECT tableoid, oid, 'SCHEMA', oid, nspname, ARRAY['USAGE'], '', NULL::text[], false, false, false FROM pg_namespace
  UNION ALL SELECT tableoid, oid, 'SEQUENCE', relnamespace, relname, ARRAY['USAGE'], '', NULL, false, false, false
    FROM pg_class WHERE relkind = 'S'
  UNION ALL SELECT tableoid, oid, 'TABLE', relnamespace, relname, ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE'], '',
    NULL, false, false, false FROM pg_class WHERE relkind IN ('r', 'p', 'v', 'm', 'f')
  UNION ALL SELECT p.tableoid, p.oid, 'ROUTINE', pronamespace, proname, ARRAY['EXECUTE'],
    CASE WHEN lanname IN ('c', 'internal') THEN '' WHEN prosrc = '' THEN pg_get_functiondef(p.oid) ELSE prosrc END,
    proconfig, prosecdef, provolatile = 'v', prorettype IN ('trigger'::regtype, 'event_trigger'::regtype)
    FROM pg_proc p JOIN pg_language l ON l.oid = prolang WHERE pronamespace <> 'pg_catalog'::regnamespace
  UNION ALL SELECT tableoid, oid, 'TYPE', typnamespace, typname, '{{}}', '', NULL, false, false, false FROM pg_type
  UNION ALL SELECT tableoid, oid, 'OPERATOR', oprnamespace, oprname, '{{}}', '', NULL, false, false, false
    FROM pg_operator
), part(class, oid, owner, purpose, is_permissive) AS (
  SELECT tableoid, oid, 'pg_class'::regclass::oid || ':' || adrelid, 'expression', false FROM pg_attrdef
  UNION ALL SELECT tableoid, oid, 'pg_class'::regclass::oid || ':' || conrelid, 'expression', false
    FROM pg_constraint WHERE contype = 'c' AND conrelid <> 0
  UNION ALL SELECT tableoid, oid, 'pg_type'::regclass::oid || ':' || contypid, 'expression', false
    FROM pg_constraint WHERE contypid <> 0
  UNION ALL SELECT 'pg_class'::regclass, indexrelid, 'pg_class'::regclass::oid || ':' || indrelid, 'expression', false
    FROM pg_index WHERE indexprs IS NOT NULL OR indpred IS NOT NULL
  UNION ALL SELECT tableoid, oid, tableoid || ':' || oid, 'expression', false FROM pg_operator
  UNION ALL SELECT tableoid, oid, tableoid || ':' || oid, 'expression', false FROM pg_type WHERE typtype = 'd'
  UNION ALL SELECT tableoid, oid, 'pg_class'::regclass::oid || ':' || tgrelid, 'trigger', false
    FROM pg_trigger WHERE NOT tgisinternal AND tgenabled IN ('O', 'A')
  UNION ALL SELECT p.tableoid, p.oid, c.tableoid || ':' || c.oid,
    CASE WHEN polcmd IN ('r', '*') THEN 'read_policy' ELSE 'write_policy' END, polpermissive
    FROM pg_policy p JOIN pg_class c ON c.oid = polrelid AND relrowsecurity
    WHERE 0 = ANY (polroles) OR EXISTS (
      SELECT FROM pg_roles r, unnest(polroles) AS member
      WHERE rolname IN ($1::name, $2::name) AND CASE WHEN member <> 0 THEN pg_has_role(r.oid, member, 'USAGE') END)
), link(owner, target, purpose, is_permissive) AS (
  SELECT owner, refclassid || ':' || refobjid, purpose, is_permissive
    FROM part JOIN pg_depend ON classid = class AND objid = oid
  UNION SELECT 'pg_class'::regclass::oid || ':' || attrelid, refclassid || ':' || refobjid, 'type', false
    FROM pg_attribute JOIN pg_depend ON classid = 'pg_class'::regclass AND objid = attrelid AND objsubid = attnum
    WHERE refclassid = 'pg_type'::regclass
  UNION SELECT tableoid || ':' || oid, tableoid || ':' || greatest(typbasetype, typelem), 'type', false
    FROM pg_type WHERE typbasetype <> 0 OR typelem <> 0
  UNION SELECT 'pg_class'::regclass::oid || ':' || confrelid, 'pg_class'::regclass::oid || ':' || conrelid, 'child',
    false FROM pg_constraint WHERE contype = 'f' AND ARRAY[confdeltype, confupdtype]::text[] && ARRAY['c', 'n', 'd']
  UNION SELECT 'pg_class'::regclass::oid || ':' || inhparent, 'pg_class'::regclass::oid || ':' || inhrelid, 'child',
    false FROM pg_inherits
), script(owner, code) AS (
  SELECT tgrelid, replace(encode(tgargs, 'escape'), '\\000', ' ') FROM pg_trigger
    WHERE tgnargs > 0 AND NOT tgisinternal AND tgenabled IN ('O', 'A')
  UNION ALL SELECT ev_class, pg_get_ruledef(oid) FROM pg_rewrite WHERE ev_type <> '1' AND ev_enabled IN ('O', 'A')
)
SELECT json_build_object(
  'items', ARRAY(
    SELECT json_build_object(
      'key', class || ':' || oid, 'kind', kind, 'schema', nspname, 'name', name,
      'sql', (pg_identify_object(class, oid, 0)).identity, 'code', code,
      'search_path', coalesce((SELECT substr(c, 13) FROM unnest(config) c WHERE starts_with(c, 'search_path=')), ''),
      'is_definer', is_definer, 'is_volatile', is_volatile, 'is_trigger', is_trigger,
      'is_of_extension', EXISTS (SELECT FROM pg_depend WHERE classid = class AND objid = oid AND deptype = 'e'),
      'privileges', json_build_object(
        'public', {_privileges("'public'")}, 'reader', {_privileges("reader")}, 'writer', {_privileges("writer")}),
      'grantable', {_privileges("current_user", " WITH GRANT OPTION")})
    FROM login, item JOIN (SELECT oid AS namespace, nspname FROM pg_namespace) n USING (namespace)
    WHERE {USER_SCHEMAS}),
  'links', ARRAY(SELECT json_build_array(owner, target, purpose, is_permissive) FROM link WHERE owner <> target),
  'scripts', ARRAY(SELECT json_build_array('pg_class'::regclass::oid || ':' || owner, code) FROM script))::text
"""


@dataclass(frozen=True, eq=False, kw_only=True)
class Item:
    """A schema, table, sequence, routine, type or operator.

    Attributes:
        kind: The word that GRANT uses for it.
        sql: Its qualified and quoted name, with a routine's arguments.
        code: A routine's source, unless it is compiled.
        search_path: The search path that a routine sets for itself.
        privileges: What `public`, the `reader` and the `writer` may do with it now.
        grantable: The privileges that the connected login can grant.
    """

    key: str
    kind: Literal["SCHEMA", "TABLE", "SEQUENCE", "ROUTINE", "TYPE", "OPERATOR"]
    schema: str
    name: str
    sql: str
    code: str
    search_path: str
    is_definer: bool
    is_volatile: bool
    is_trigger: bool
    is_of_extension: bool
    privileges: dict[str, list[str]]
    grantable: list[str]


@dataclass(frozen=True)
class Link:
    """A reference that the catalog records. A `child` inherits from the table, or is changed by its cascades."""

    target: Item
    purpose: Purpose
    is_permissive_policy: bool


class Dependencies:
    """The result of `DEPENDENCIES`.

    Attributes:
        scripts: A table's rules and the arguments of its triggers, as text.
    """

    def __init__(self, document: str) -> None:
        found = json.loads(document)
        items = {each["key"]: Item(**each) for each in found["items"]}
        self.items = list(items.values())
        self.schemas = {item.name: item for item in self.items if item.kind == "SCHEMA"}
        self.named: defaultdict[str, list[Item]] = defaultdict(list)
        self.links: defaultdict[Item, list[Link]] = defaultdict(list)
        self.scripts: defaultdict[Item, list[str]] = defaultdict(list)
        for item in self.items:
            if item.kind != "SCHEMA":
                self.named[item.name].append(item)
        for owner, target, purpose, is_permissive in found["links"]:
            if owner in items and target in items and items[target].kind != "SCHEMA":
                self.links[items[owner]].append(Link(items[target], purpose, is_permissive))
        for owner, code in found["scripts"]:
            if owner in items:
                self.scripts[items[owner]].append(code)

    def readable_tables(self) -> set[tuple[str, str]]:
        """Return the application's tables of which the reader can read something."""
        return {
            (item.schema, item.name)
            for item in self.items
            if item.kind == "TABLE"
            and "SELECT" in item.privileges["reader"]
            and self.schemas[item.schema].privileges["reader"]
            and not item.is_of_extension
        }
