"""Finds the columns from which a search vector or an array of words is filled.

Such a column has the parts of a secret, which no mask recognizes. So it is judged like a generated column.
"""

# ruff: noqa: S608 (the fragments have no input)

from typing import Final

from adapters.database.privacy.relations import OTHER_SOURCE

SEARCH_TYPES: Final = frozenset({"tsvector", "text[]", "character varying[]"})
_IS_VECTOR: Final = "pg_attribute.atttypid = 'tsvector'::regtype"
_IS_ARRAY: Final = "pg_attribute.atttypid IN ('text[]'::regtype, 'varchar[]'::regtype)"
_OWN_ROW: Final = """(
  SELECT 'words_of(' || string_agg(quote_ident(s.attname), ', ' ORDER BY s.attnum) || ')' FROM pg_attribute s
  WHERE s.attrelid = pg_attribute.attrelid AND s.attnum > 0 AND NOT s.attisdropped AND s.atttypid <> 'tsvector'::regtype
)"""
_WRITING_TRIGGERS: Final = f"""
SELECT tgrelid AS source, code
FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid, lower(replace(prosrc, '"', '')) AS code
WHERE NOT tgisinternal AND tgrelid <> pg_attribute.attrelid AND code ~ ('(into|update)[[:space:]]+([[:alnum:]_]+[.])?'
  || (SELECT regexp_replace(lower(relname), '[^[:alnum:]_]', '.', 'g') FROM pg_class WHERE oid = pg_attribute.attrelid)
  || '[^[:alnum:]_]')
  AND ({_IS_VECTOR} OR strpos(code, 'insert') > 0 OR strpos(code, lower(pg_attribute.attname)) > 0)
"""
# A vector can also be filled from the table whose rows its own table extends, by sharing their key.
_FILLERS: Final = f"""{_WRITING_TRIGGERS}
UNION
SELECT f.confrelid, '' FROM pg_constraint f JOIN pg_constraint k ON k.conrelid = f.conrelid
WHERE {_IS_VECTOR} AND f.conrelid = pg_attribute.attrelid AND f.contype = 'f' AND k.contype IN ('p', 'u')
  AND f.conkey <@ k.conkey AND cardinality(f.conkey) = cardinality(k.conkey)
"""
# An audit trigger copies whole rows, so an array counts only the columns that a trigger names.
_OTHER_TABLES: Final = f"""(
  SELECT string_agg('{OTHER_SOURCE}' || names || ' FROM ' || source::regclass, '' ORDER BY source) FROM (
    SELECT source, string_agg(DISTINCT quote_ident(s.attname), ', ') AS names
    FROM ({_FILLERS}) AS fillers JOIN pg_attribute s ON s.attrelid = source AND s.attnum > 0 AND NOT s.attisdropped
    WHERE source <> pg_attribute.attrelid AND ({_IS_VECTOR} OR strpos(code, 'new.' || lower(s.attname)) > 0)
    GROUP BY source
  ) AS sources
)"""
SEARCH_CODE: Final = f"""CASE WHEN {_IS_VECTOR} THEN coalesce({_OWN_ROW}, 'NULL') || coalesce({_OTHER_TABLES}, '')
  WHEN {_IS_ARRAY} THEN coalesce('NULL' || {_OTHER_TABLES}, '') ELSE '' END"""
"""Its code as a generated column, for a row of `pg_attribute`, or an empty string. Planning it takes milliseconds."""
HAS_WORDS: Final = f"{_IS_VECTOR} OR ({_IS_ARRAY} AND EXISTS ({_WRITING_TRIGGERS}))"
"""Whether a row of `pg_attribute` may be such a column."""
