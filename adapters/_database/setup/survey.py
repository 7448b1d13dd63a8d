"""What setup reads from a database's catalog."""

from __future__ import annotations

import sqlite3
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Final

import psycopg

from adapters._database.settings import MARKER_TABLE, SQLITE_SCHEMA

USER_SCHEMAS: Final = "n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'"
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
SQLITE_TABLES: Final = r"""
SELECT name, type = 'table' AND rootpage = 0 FROM sqlite_master
WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite\_%' ESCAPE '\' ORDER BY type, name
"""
_SHADOW_SUFFIXES: Final = ("content", "data", "idx", "docsize", "segments", "segdir", "node")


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

    @property
    def is_offered(self) -> bool:
        """Whether agents get it unless it is left out."""
        return not (self.is_sequence or self.is_internal)


def postgresql_relations(connection: psycopg.Connection[Any], *, is_administrator: bool = False) -> list[Relation]:
    """List the relations outside PostgreSQL's own schemas. An administrator can grant rights on all of them."""
    relations = []
    for *head, columns, parents, sources in connection.execute(_RELATIONS):
        relation = replace(Relation(*head), columns=tuple(columns))
        relation = replace(relation, parents=tuple(map(tuple, parents)), sources=tuple(map(tuple, sources)))
        relations.append(replace(relation, is_grantable=True) if is_administrator else relation)
    return relations


def sqlite_relations(connection: sqlite3.Connection) -> list[Relation]:
    """List the tables and views. A virtual table, such as a full-text index, keeps its values in shadow tables."""
    relations = []
    shadowed: dict[str, tuple[tuple[str, str, str], ...]] = {}
    for name, is_virtual in connection.execute(SQLITE_TABLES).fetchall():
        columns: tuple[str, ...] = ()
        with suppress(sqlite3.OperationalError):  # a broken view, or a virtual table whose module is missing
            columns = tuple(row[0] for row in connection.execute("SELECT name FROM pragma_table_xinfo(?)", [name]))
        if is_virtual:
            sources = tuple((SQLITE_SCHEMA, name, column) for column in (*columns, ""))
            shadowed |= {f"{name}_{suffix}": sources for suffix in _SHADOW_SUFFIXES}
        relations.append(Relation(SQLITE_SCHEMA, name, columns=columns, sources=shadowed.get(name, ())))
    return relations
