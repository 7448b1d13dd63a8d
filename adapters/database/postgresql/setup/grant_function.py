"""The owner's function through which workers grant new objects to Remit's reader and writer.

A login with WITH GRANT OPTION would be simpler, but a dump of its grants cannot be restored without a superuser.
"""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from collections.abc import Iterable, Sequence
from typing import Any, Final

import psycopg

from adapters.database.following.granter import OTHER_GENERATION, REVISION
from adapters.database.postgresql.column_types import USER_SCHEMAS
from adapters.database.postgresql.setup.grant_limits import IS_NEEDED, SHOWS_LEFT_OUT
from adapters.database.postgresql.setup.masks import dollar_quoted
from adapters.database.privacy.namesakes import chosen_names
from adapters.database.settings import MARKER_TABLE, Settings, literal, quoted
from adapters.database.setup.followed_state import generation
from adapters.database.setup.survey import Relation

FUNCTION: Final = "remit_grant"
# A column's number is never used again, so a higher one than `relnatts` belongs to a later column.
TABLE_IDS: Final = f"""
SELECT coalesce(string_agg(c.oid || ':' || relnatts, ' ' ORDER BY c.oid), '')
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND {USER_SCHEMAS} AND relname <> '{MARKER_TABLE}'
"""
# $1 is the function's schema.
OUTDATED_FUNCTION: Final = f"""
SELECT proname FROM pg_proc JOIN pg_namespace n ON n.oid = pronamespace
WHERE nspname = $1::name AND proname = '{FUNCTION}' AND strpos(prosrc, '{REVISION}') = 0
"""
_OWNER_RIGHTS: Final = """
SELECT NOT EXISTS (SELECT FROM pg_namespace n LEFT JOIN pg_proc ON pronamespace = n.oid AND proname = %s
    WHERE nspname = %s::name AND NOT pg_has_role(coalesce(proowner, nspowner), 'USAGE')),
  EXISTS (SELECT FROM pg_roles WHERE rolname = %s::name OR (rolname = current_user AND (rolsuper OR rolcreaterole)))
"""
_PARAMETERS: Final = (
    "setup text, action text, catalog regclass, target oid, login name, privileges text, columns name[]"
)
# A restore without privileges lets everyone call the function, so it checks its caller too.
# The lock makes it wait for a migration, which could otherwise fail with "tuple concurrently updated".
_BODY: Final = """
DECLARE /* {revision} */
  item record := pg_identify_object(catalog, target, 0);
  path text[] := (pg_identify_object_as_address(catalog, target, 0)).object_names;
  label text := array_to_string(path, '.');
  kind text := CASE WHEN item.type IN ('schema', 'sequence') THEN item.type
    WHEN catalog = 'pg_proc'::regclass THEN 'routine' WHEN catalog = 'pg_class'::regclass THEN 'table' END;
  listed text := (SELECT '(' || string_agg(quote_ident(c), ', ') || ')' FROM unnest(columns) c);
  is_writer boolean := login = {writer}::name;
  reads boolean := NOT is_writer AND kind IN ('table', 'sequence');
  may_evaluate boolean := is_writer OR NOT EXISTS (
    SELECT FROM pg_proc WHERE tableoid = catalog AND oid = target AND (prosecdef OR provolatile = 'v'));
  is_followed boolean := path[1] = ANY ({schemas});
  left_out text[] := {left_out};
  included text[] := {included};
  is_allowed boolean;
BEGIN
  IF setup IS DISTINCT FROM {generation} THEN RAISE {other_generation}; END IF;
  IF action = 'check' OR item.identity IS NULL THEN RETURN; END IF;
  is_allowed := session_user = {granter}::name AND login IN ({reader}::name, {writer}::name)
    AND privileges ~ '^((SELECT|INSERT|UPDATE|DELETE|USAGE|EXECUTE),?)+$' AND kind IS NOT NULL
    AND path[1] !~ '^(pg_|information_schema$)' AND path[2] IS DISTINCT FROM '{marker_table}'
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = catalog AND objid = target AND deptype = 'e')
    AND (action = 'revoke' OR NOT ARRAY[path[1], label] && left_out
      AND (NOT reads OR privileges = 'SELECT' AND is_followed) AND (is_followed OR privileges !~ 'DELETE'));
  IF is_allowed AND action <> 'revoke' AND kind = 'table' THEN
    is_allowed := NOT {shows_left_out};
  END IF;
  IF is_allowed AND action <> 'revoke' AND (kind = 'routine' OR NOT is_followed) THEN
    is_allowed := {is_needed};
  END IF;
  IF is_allowed IS NOT TRUE THEN
    RAISE insufficient_privilege USING MESSAGE = 'setup did not allow that for ' || label;
  END IF;
  IF item.type = 'table' THEN EXECUTE format('LOCK ONLY %s IN ACCESS SHARE MODE', item.identity); END IF;
  CASE action
    WHEN 'grant' THEN EXECUTE format('GRANT %s %s ON %s %s TO %I', privileges, listed, kind, item.identity, login);
    WHEN 'revoke' THEN EXECUTE format('REVOKE %s %s ON %s %s FROM %I', privileges, listed, kind, item.identity, login);
  {policy}END CASE;
END """
_POLICY: Final = """  WHEN 'open' THEN
      EXECUTE format('CREATE POLICY %I ON %s TO %I, %I USING (true)', {}, item.identity, {}, {});
  """


def function_name(settings: Settings) -> str:
    """Return the function's qualified and quoted name."""
    return quoted(settings.marker_schema, FUNCTION)


def installation_obstacle(owner: psycopg.Connection[Any], settings: Settings) -> str:
    """Say why this login cannot create the function or its caller, if it cannot."""
    ((owns_objects, has_granter),) = owner.execute(_OWNER_RIGHTS, [FUNCTION, settings.marker_schema, settings.granter])
    if not owns_objects:
        return f"another login owns the schema {settings.marker_schema} or its function"
    return "" if has_granter else "this login cannot create another"


def with_scope(settings: Settings, relations: Sequence[Relation], table_ids: str) -> Settings:
    """Record the schemas in which the reader may get new tables, and which tables exist already."""
    if not settings.is_following:
        return settings.model_copy(update={"followed_schemas": (), "table_ids": ""})
    schemas = {*settings.search_path, *(each.schema for each in relations if each.is_offered)}
    followed = tuple(sorted(name for name in schemas if not settings.hides(name)))
    return settings.model_copy(update={"followed_schemas": followed, "table_ids": table_ids})


def function_statements(settings: Settings) -> list[str]:
    """Create the function with this setup's limits."""
    reader = literal(settings.reader)
    writer = literal(settings.writer)
    body = _BODY.format(
        reader=reader,
        writer=writer,
        granter=literal(settings.granter),
        generation=literal(generation(settings)),
        other_generation=literal(OTHER_GENERATION),
        marker_table=MARKER_TABLE,
        left_out=_array([settings.marker_schema, *chosen_names(settings)]),
        included=_array(settings.include),
        revision=REVISION,
        shows_left_out=SHOWS_LEFT_OUT,
        is_needed=IS_NEEDED,
        schemas=_array(settings.followed_schemas),
        policy=_POLICY.format(literal(settings.marker_schema), reader, writer) if settings.all_rows else "",
    )
    function = function_name(settings)
    return [
        f"CREATE OR REPLACE FUNCTION {function}({_PARAMETERS}) RETURNS void LANGUAGE plpgsql SECURITY DEFINER "
        "SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on SET lock_timeout = '1s' "
        f"SET jit = off AS {dollar_quoted(body)}",
        f"REVOKE ALL ON FUNCTION {function} FROM PUBLIC",
        f"GRANT USAGE ON SCHEMA {quoted(settings.marker_schema)} TO {quoted(settings.granter)}",
        f"GRANT EXECUTE ON FUNCTION {function} TO {quoted(settings.granter)}",
    ]


def _array(texts: Iterable[str]) -> str:
    return f"ARRAY[{', '.join(map(literal, texts))}]::text[]"
