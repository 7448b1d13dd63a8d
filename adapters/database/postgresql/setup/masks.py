"""The SQL that masks need.

The reader has no right to a masked column. A function of the owner takes a row's address, never a value, and returns
the keyed hash of that row's column. Unlike a view, it blocks no migration.
"""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from collections.abc import Sequence

from adapters.database.postgresql.masks import function_name
from adapters.database.privacy.column_types import Types
from adapters.database.privacy.masks import DIGITS, KEY_ROW, PREFIX
from adapters.database.settings import Settings, literal, quoted


def mask_statements(settings: Settings, saved: Settings | None, types: Types) -> list[str]:
    """Create what the masks need. Run it after the grants, which reset the reader's rights on columns."""
    if not settings.mask:
        return mask_removal(saved) if saved else []
    random = "gen_random_uuid()::text || gen_random_uuid()::text"
    key = f"INSERT INTO {settings.marker} (key, summary) VALUES ({literal(KEY_ROW)}, {random}) ON CONFLICT DO NOTHING"
    masked = [(*table, column) for table in types for column in types[table] if settings.masks(*table, column)]
    branches = " ".join(_branch(settings, name, types[name[:2]][name[2]]) for name in sorted(masked))
    missing = "The masked value cannot be read. An operator must run remit doctor."
    body = f"DECLARE result text; BEGIN {branches} RAISE EXCEPTION {literal(missing)}; END"
    function = f"{function_name(settings)}(text, oid, tid)"
    reader = quoted(settings.reader)
    tables = ", ".join(sorted({quoted(*name[:2]) for name in masked}))
    return [
        key,
        f"CREATE OR REPLACE FUNCTION {function} RETURNS text LANGUAGE plpgsql STABLE PARALLEL SAFE SECURITY DEFINER "
        f"SET search_path = pg_catalog, pg_temp AS {dollar_quoted(body)}",
        f"REVOKE ALL ON FUNCTION {function} FROM PUBLIC",
        f"GRANT USAGE ON SCHEMA {quoted(settings.marker_schema)} TO {reader}",
        f"GRANT EXECUTE ON FUNCTION {function} TO {reader}",
        f"GRANT SELECT (tableoid, ctid) ON {tables} TO {reader}",
    ]


def mask_removal(settings: Settings) -> list[str]:
    """Return the SQL that drops that function. The key goes with the marker table."""
    if not settings.mask:
        return []
    return [f"DROP FUNCTION IF EXISTS {function_name(settings)}"]


def _branch(settings: Settings, name: Sequence[str], type_name: str) -> str:
    value = f"t.{quoted(name[2])}::text"
    if type_name.endswith("citext"):
        value = f"lower({value})"
    digest = f"encode(sha256(convert_to(k.summary || {value}, 'UTF8')), 'hex')"
    return (
        f"IF $1 = {literal('.'.join(name))} THEN SELECT {literal(PREFIX)} || left({digest}, {DIGITS}) INTO result "
        f"FROM {quoted(*name[:2])} t, {settings.marker} k WHERE t.tableoid = $2 AND t.ctid = $3 "
        f"AND k.key = {literal(KEY_ROW)}; IF FOUND THEN RETURN result; END IF; END IF;"
    )


def dollar_quoted(text: str) -> str:
    """Return the body of a function or a block as a literal."""
    tag = "$remit$"
    while tag in text:
        tag = f"{tag[:-1]}_$"
    return f"{tag}{text}{tag}"
