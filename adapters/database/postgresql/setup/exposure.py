"""Names what reads can reach although setup did not grant it, and cannot take it away."""

# ruff: noqa: S608 (the query is put together from constants)

from collections.abc import Collection, Sequence
from typing import Any, Final

from adapters.database.postgresql.column_types import USER_SCHEMAS
from adapters.database.setup.notes import name_list

_CREDENTIAL: Final = (
    r"bearer\s+[\w.~+/-]{8,}|\meyJ[\w-]{8,}\.[\w-]{8,}|\m(sb_secret|sk_live|whsec)_\w|://[^\s/:@'']+:[^\s/@''%]+@"
    r"|\m(host|dbname|user)=\S+ +password=[^\s''%]"
)
_CREDENTIAL_FIELD: Final = r'(authorization|api.?key|secret|token|password)"?\s*[:=]'
# $1 is the reader. PUBLIC stands in for it until it exists. The values of credentials stay on the server.
EXPOSURES: Final = f"""
WITH login AS (SELECT coalesce((SELECT rolname FROM pg_roles WHERE rolname = $1::name), 'public') AS reader),
member AS (
  SELECT classid, objid, extname FROM pg_depend JOIN pg_extension e ON e.oid = refobjid AND e.tableoid = refclassid
  WHERE deptype = 'e'
), found(kind, namespace, name) AS (
  SELECT 'credential', relnamespace, 'the trigger ' || tgname || ' on ' || relname
    FROM pg_trigger JOIN pg_class c ON c.oid = tgrelid
    WHERE tgnargs > 0 AND encode(tgargs, 'escape') ~* '{_CREDENTIAL}|{_CREDENTIAL_FIELD}'
  UNION SELECT 'credential', pronamespace, 'the function ' || proname FROM pg_proc p
    WHERE pronamespace <> 'pg_catalog'::regnamespace AND prosrc ~* '{_CREDENTIAL}'
      AND (p.tableoid, p.oid) NOT IN (SELECT classid, objid FROM member)
  UNION SELECT 'table', relnamespace, relname::text
    FROM login, pg_class c JOIN member ON classid = c.tableoid AND objid = c.oid
    WHERE extname !~ '^(postgis|address_standardizer|pg_stat_statements|timescaledb)'
      AND CASE WHEN relkind IN ('r', 'p', 'v', 'm', 'f') THEN has_any_column_privilege(reader, c.oid, 'SELECT') END
  UNION SELECT 'network', pronamespace, extname::text
    FROM login, pg_proc p JOIN member ON classid = p.tableoid AND objid = p.oid
    WHERE extname IN ('http', 'dblink', 'aws_lambda', 'aws_s3') AND has_function_privilege(reader, p.oid, 'EXECUTE')
)
SELECT kind, nspname::text, name, has_schema_privilege(reader, n.oid, 'USAGE')::text
FROM login, found JOIN pg_namespace n ON n.oid = namespace WHERE {USER_SCHEMAS}
UNION ALL SELECT 'statistics', '', rolname::text, 'true' FROM pg_roles
  WHERE rolname = $1::name AND pg_has_role(oid, 'pg_read_all_stats', 'MEMBER')
ORDER BY 1, 2, 3
"""


def exposure_warnings(rows: Sequence[tuple[Any, ...]], opened_schemas: Collection[str] = ()) -> list[str]:
    """Judge the rows of `EXPOSURES`. The reader is about to get USAGE on `opened_schemas`."""
    reachable = [(kind, schema, name) for kind, schema, name, has in rows if has == "true" or schema in opened_schemas]
    warnings = []
    if holders := [f"{name} in schema {schema}" for kind, schema, name, _ in rows if kind == "credential"]:
        warnings.append(
            f"What looks like a credential is in {name_list(holders)}. Every login can read such definitions, so "
            "agents can too, and could use it without approval. Keep it in a left-out table or a vault, and replace it."
        )
    if tables := [f"{schema}.{name}" for kind, schema, name in reachable if kind == "table"]:
        warnings.append(
            f"Agents can read {name_list(tables)}, which an extension has opened to every login. --leave-out cannot "
            "hide that. If it holds secrets, have its owner run: REVOKE ALL ON table FROM PUBLIC;"
        )
    if extensions := [name for kind, _, name in reachable if kind == "network"]:
        warnings.append(
            f"Reads can call the functions of {name_list(extensions)}, which contact other systems without approval. "
            "Have their owner revoke EXECUTE from PUBLIC."
        )
    if readers := [name for kind, _, name in reachable if kind == "statistics"]:
        warnings.append(
            f"The reader {readers[0]} is a member of pg_read_all_stats, perhaps through pg_monitor. Agents can "
            "therefore read other sessions' queries, with any secrets in them. Revoke that role from the reader."
        )
    return warnings
