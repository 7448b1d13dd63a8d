"""The owner's functions for maintenance. Each checks its caller and its arguments, and takes no SQL.

Only the login for maintenance may call them, because the reader and the writer run agents' text.
"""

# ruff: noqa: S608 (only constants, quoted names and escaped literals are inserted)

from typing import Final, NamedTuple

from adapters.database.postgresql.column_types import USER_SCHEMAS
from adapters.database.postgresql.maintenance.settings import own_login
from adapters.database.postgresql.setup.masks import dollar_quoted
from adapters.database.settings import Settings, literal, quoted

OWN_ERROR: Final = "RM001"
"""The SQLSTATE of the functions' own refusals, whose messages quote no value."""
TABLE_LOCK: Final = 0x52454D54
"""With a table's OID, the advisory lock of maintenance on it. Waiting for the table itself could deadlock a build."""
# The public queries also run outside the functions, if the login has rights that the owner lacks.
SESSIONS: Final = """
SELECT pid, usename::text, application_name, state, wait_event_type, backend_type, backend_start, xact_start,
  query_start, backend_xid IS NOT NULL AS has_written, query
FROM pg_stat_activity WHERE datname = current_database()
"""
STATEMENTS_SCHEMA: Final = (
    "SELECT extnamespace::regnamespace::text FROM pg_extension WHERE extname = 'pg_stat_statements'"
)
# %s is that schema, and $1 has Remit's logins. A hidden statement has no ID.
STATEMENTS: Final = """
SELECT query AS statement, calls AS runs, total_exec_time AS total_ms, max_exec_time AS longest_ms, rows AS row_count
FROM %s.pg_stat_statements JOIN pg_database d ON d.oid = dbid JOIN pg_roles r ON r.oid = userid
WHERE datname = current_database() AND rolname <> ALL ($1::name[]) AND queryid IS NOT NULL
ORDER BY total_exec_time DESC LIMIT 15
"""
# One statement tests and terminates, so that a later transaction of the process is spared.
TERMINATE: Final = """
SELECT CASE WHEN pid = $1 AND backend_start = $2 AND xact_start = $3 AND datname = current_database()
  AND backend_type = 'client backend' AND usename <> ALL ($4::name[]) THEN pg_terminate_backend(pid) END
FROM pg_stat_activity WHERE pid = $1
"""
# A default depends on its sequence, whereas an identity's sequence depends on its column.
_SEQUENCE_USES: Final = f"""
SELECT u.seq, attrelid AS tab, attname, atttypid = ANY ('{{int2,int4,int8}}'::regtype[])
  AND has_column_privilege({{reader}}::name, attrelid, attnum, 'SELECT') AND u.is_plain AS is_usable
FROM (SELECT refobjid, adrelid, adnum, pg_get_expr(adbin, 0) ~ '^nextval\\([^()]*\\)$'
    FROM pg_attrdef d JOIN pg_depend ON classid = 'pg_attrdef'::regclass AND objid = d.oid
      AND refclassid = 'pg_class'::regclass JOIN pg_sequence ON seqrelid = refobjid
  UNION SELECT objid, refobjid, refobjsubid, true FROM pg_depend JOIN pg_sequence ON seqrelid = objid
    WHERE classid = 'pg_class'::regclass AND refclassid = classid AND deptype = 'i') u (seq, tab, num, is_plain)
JOIN pg_attribute ON attrelid = u.tab AND attnum = u.num
JOIN pg_class c ON c.oid = attrelid AND relkind IN ('r', 'p') AND NOT relispartition
JOIN pg_namespace n ON n.oid = relnamespace AND {USER_SCHEMAS}
""".replace("{int2,int4,int8}", "{{int2,int4,int8}}")
_STATEMENTS: Final = f"""
DECLARE source text := ({STATEMENTS_SCHEMA});
BEGIN {{guard}}
  IF source IS NULL THEN RAISE object_not_in_prerequisite_state; END IF;
  RETURN QUERY EXECUTE format({literal(STATEMENTS)}, source) USING {{logins}};
END"""
# A sequence is listed only if agents can read all columns that use it. Without row security, no maximum is too low.
_SEQUENCES: Final = """
DECLARE item record; used record; found_max bigint;
BEGIN {guard}
  FOR item IN SELECT seq, array_agg(tab) AS tabs, array_agg(attname ORDER BY tab, attname) AS names
    FROM ({uses}) u GROUP BY seq HAVING bool_and(is_usable)
      AND (only_tables IS NULL OR array_agg(tab) && only_tables OR seq = ANY (only_tables)) ORDER BY seq
  LOOP
    sequence_id := item.seq;
    table_ids := ARRAY(SELECT t FROM unnest(item.tabs) t ORDER BY t);
    column_names := item.names;
    highest := NULL; next_value := NULL; problem := NULL;
    BEGIN
      FOR used IN SELECT * FROM unnest(table_ids, column_names) u (tab, name) LOOP
        EXECUTE format('SELECT max(%I) FROM %s', used.name, used.tab::regclass) INTO found_max;
        highest := greatest(highest, found_max);
      END LOOP;
      EXECUTE format('SELECT last_value::numeric + CASE WHEN is_called THEN $1 ELSE 0 END FROM %s', item.seq::regclass)
        INTO next_value USING (SELECT seqincrement FROM pg_sequence WHERE seqrelid = item.seq);
    EXCEPTION WHEN lock_not_available THEN problem := 'locked'; WHEN insufficient_privilege THEN problem := 'denied';
    END;
    RETURN NEXT;
  END LOOP;
END"""
# ALTER SEQUENCE makes nextval wait, so that no value is handed out between the test and setval, and lets it roll back.
_MOVE: Final = """
DECLARE step bigint; state record; is_past boolean;
BEGIN {guard}
  SELECT seqincrement INTO step FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid
    WHERE seqrelid = target AND seqincrement > 0 AND seqcache = 1 AND NOT seqcycle AND pg_has_role(relowner, 'USAGE');
  SELECT * INTO state FROM {schema}.remit_sequences(ARRAY[target]) WHERE sequence_id = target;
  IF state.problem = 'locked' THEN RAISE lock_not_available; END IF;
  IF step IS NULL OR state.next_value IS NULL THEN
    RAISE SQLSTATE '{own_error}' USING MESSAGE = 'Remit may not move this sequence.';
  END IF;
  IF state.next_value > wanted THEN RETURN false; END IF;
  IF (wanted <= state.highest) IS NOT TRUE THEN
    RAISE SQLSTATE '{own_error}' USING MESSAGE = 'No row has the approved ID or a higher one any more.';
  END IF;
  EXECUTE format('ALTER SEQUENCE %s INCREMENT BY %s', target::regclass, step);
  EXECUTE format('SELECT last_value > $1 OR last_value = $1 AND is_called FROM %s', target::regclass)
    INTO is_past USING wanted;
  IF is_past THEN RETURN false; END IF;
  PERFORM setval(target::regclass, wanted);
  RETURN true;
END"""
# Without the right, ANALYZE would only warn.
_ANALYZE: Final = f"""
BEGIN {{guard}}
  IF NOT EXISTS (SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace, pg_database
    WHERE c.oid = target AND relkind IN ('r', 'p', 'm') AND {USER_SCHEMAS} AND datname = current_database()
      AND has_any_column_privilege({{reader}}::name, c.oid, 'SELECT')
      AND (pg_has_role(relowner, 'USAGE') OR pg_has_role(datdba, 'USAGE'))) THEN
    RAISE SQLSTATE '{OWN_ERROR}' USING MESSAGE = 'The login that ran setup does not own this table.';
  END IF;
  EXECUTE format('ANALYZE %s', target::regclass);
END"""


class _Function(NamedTuple):
    parameters: str
    result: str
    body: str
    options: str = ""


_FUNCTIONS: Final = {
    "remit_sessions": _Function(
        "",
        "TABLE (pid integer, usename text, application_name text, state text, wait_event_type text, backend_type text, "
        "backend_start timestamptz, xact_start timestamptz, query_start timestamptz, has_written boolean, query text)",
        f"#variable_conflict use_column\nBEGIN {{guard}} RETURN QUERY {SESSIONS}; END",
    ),
    "remit_statements": _Function(
        "", "TABLE (statement text, runs bigint, total_ms float8, longest_ms float8, row_count bigint)", _STATEMENTS
    ),
    "remit_end_transaction": _Function(
        "integer, timestamptz, timestamptz",
        "boolean",
        "BEGIN {guard} PERFORM pg_stat_clear_snapshot(); "
        f"RETURN ({TERMINATE.replace('$4::name[]', '{logins}')}); END",
    ),
    "remit_sequences": _Function(
        "only_tables oid[]",
        "TABLE (sequence_id oid, table_ids oid[], column_names name[], highest bigint, next_value numeric, "
        "problem text)",
        _SEQUENCES,
        "SET row_security = off SET lock_timeout = '200ms'",
    ),
    # While it waits for its lock, the application's inserts wait behind it.
    "remit_move_sequence": _Function("target oid, wanted bigint", "boolean", _MOVE, "SET lock_timeout = '1s'"),
    "remit_analyze": _Function("target oid", "void", _ANALYZE),
}
NAMES: Final = tuple(_FUNCTIONS)


def remits_logins(marker_schema: str, reader: str, writer: str) -> list[str]:
    """Return the logins whose sessions are Remit's own. A maintainer's login may be the application's too."""
    return [reader, writer, f"{marker_schema}_grants", own_login(marker_schema)]


def installation_statements(settings: Settings) -> list[str]:
    """Create or replace the functions, for a login that exists."""
    login = own_login(settings.marker_schema)
    schema = quoted(settings.marker_schema)
    reader = literal(settings.reader)
    logins = ", ".join(map(literal, remits_logins(settings.marker_schema, settings.reader, settings.writer)))
    values = {
        # Default privileges, or a restore without privileges, can let anyone call a function.
        "guard": f"IF session_user <> {literal(login)}::name THEN RAISE insufficient_privilege; END IF;",
        "logins": f"ARRAY[{logins}]::name[]",
        "uses": _SEQUENCE_USES.format(reader=reader),
        "reader": reader,
        "schema": schema,
        "own_error": OWN_ERROR,
    }
    statements = [f"GRANT USAGE ON SCHEMA {schema} TO {quoted(login)}"]
    for name, function in _FUNCTIONS.items():
        statements += [
            f"CREATE OR REPLACE FUNCTION {schema}.{name}({function.parameters}) RETURNS {function.result} "
            "LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp "
            f"SET standard_conforming_strings = on {function.options} "
            f"AS {dollar_quoted(function.body.format(**values))}",
            f"REVOKE ALL ON FUNCTION {schema}.{name} FROM PUBLIC",
            f"GRANT EXECUTE ON FUNCTION {schema}.{name} TO {quoted(login)}",
        ]
    return statements
