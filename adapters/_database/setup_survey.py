"""What setup reads from a database's catalog, and what it leaves out by default."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Any, Final

import psycopg

from adapters._database.settings import MARKER_TABLE

_SECRET_NAME: Final = re.compile(
    r"(^|_)(pass(word|wd|phrase|code|hash)?|password(hash|salt|digest)|pwd?|secret|token|salt|credentials?|otp|totp"
    r"|(api|access|secret|private|signing|encryption|session|auth)_?key|(recovery|backup)_codes?|cvv|cvc)\d*($|_)"
)
_HARMLESS_NAME: Final = re.compile(
    r"^(is|has|must|needs?|requires?)_|_(at|on|id|date|time|count|type|rate|enabled|required|expires|expiry|changed)$"
)
USER_SCHEMAS: Final = "n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'"
# A view's reference to a whole row has no entry in pg_depend, so its stored query tree is searched for one.
_RELATIONS: Final = f"""
SELECT n.nspname, c.relname, c.relkind = 'S', c.relrowsecurity,
  CASE WHEN c.relkind = 'S' THEN has_sequence_privilege(c.oid, 'USAGE WITH GRANT OPTION')
    ELSE has_table_privilege(c.oid, 'SELECT WITH GRANT OPTION') END AND has_schema_privilege(n.oid, 'USAGE'),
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


@dataclass(frozen=True)
class Relation:
    """A table, view or sequence.

    Attributes:
        parents: The tables of which it is a partition or a child.
        sources: The columns that a view reads, each as schema, table and column.
    """

    schema: str
    name: str
    is_sequence: bool = False
    has_row_security: bool = False
    is_grantable: bool = True
    is_of_extension: bool = False
    columns: tuple[str, ...] = ()
    parents: tuple[tuple[str, str], ...] = ()
    sources: tuple[tuple[str, str, str], ...] = ()

    @property
    def label(self) -> str:
        """Its name as `leave_out` spells it."""
        return f"{self.schema}.{self.name}"

    @property
    def is_internal(self) -> bool:
        """Whether it belongs to an extension or to Remit, and so gets no grants."""
        return self.is_of_extension or self.name == MARKER_TABLE


def postgresql_relations(connection: psycopg.Connection[Any]) -> list[Relation]:
    """List the relations outside PostgreSQL's own schemas."""
    return [
        Relation(*row[:6], columns=tuple(row[6]), parents=tuple(map(tuple, row[7])), sources=tuple(map(tuple, row[8])))
        for row in connection.execute(_RELATIONS)
    ]


def looks_secret(column: str) -> bool:
    """Return whether a column is named like a password, a token or a key."""
    words = re.sub(r"[\W_]+", "_", re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", column)).lower()
    return bool(_SECRET_NAME.search(words)) and not _HARMLESS_NAME.search(words)
