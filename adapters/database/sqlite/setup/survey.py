"""What setup reads from SQLite's catalog."""

import re
import sqlite3
from contextlib import suppress
from typing import Final

from adapters.database.privacy.column_types import types_by_table
from adapters.database.setup.copies import DataFlow, copying_trigger, tables_by_name
from adapters.database.setup.survey import Relation
from adapters.database.sqlite.column_types import INDEX_SUFFIXES, SQLITE_TABLES, SQLITE_TYPES
from adapters.database.sqlite.location import SQLITE_SCHEMA
from adapters.database.statement.text import tokenize

_SQLITE_FOREIGN_KEYS: Final = """
SELECT 'main', m.name, f."from", 'main', f."table", p.name FROM sqlite_master m, pragma_foreign_key_list(m.name) f
JOIN pragma_table_xinfo(f."table") p ON p.name = f."to" COLLATE NOCASE OR (f."to" IS NULL AND p.pk = f.seq + 1)
WHERE m.type = 'table'
"""
_SQLITE_GENERATED: Final = """
SELECT m.name, c.name, m.sql FROM sqlite_master m, pragma_table_xinfo(m.name) c
WHERE m.type = 'table' AND m.rootpage > 0 AND c.hidden > 1
"""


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
            shadowed |= {f"{name}_{suffix}": sources for suffix in ("content", *INDEX_SUFFIXES)}
        relations.append(Relation(SQLITE_SCHEMA, name, columns=columns, sources=shadowed.get(name, ())))
    return relations


def sqlite_data_flow(connection: sqlite3.Connection) -> DataFlow:
    """Read the catalog."""
    types = types_by_table(connection.execute(SQLITE_TYPES))
    tables = tables_by_name(types)
    triggers = [
        copying_trigger(table, re.split(r"(?i)\bbegin\b", code, maxsplit=1)[-1], types, tables)
        for name, code in connection.execute("SELECT tbl_name, sql FROM sqlite_master WHERE type = 'trigger'")
        for table in tables.get(name.lower(), ())
    ]
    derived = [(row[:3], row[3:]) for row in connection.execute(_SQLITE_FOREIGN_KEYS)]
    for table, column, sql in connection.execute(_SQLITE_GENERATED):
        text = tokenize(sql, "sqlite")
        for definition in text[text.find("(") + 1 : text.find(")")].split():
            if definition.tokens[0].text == column.lower():
                derived += [((SQLITE_SCHEMA, table, column), (SQLITE_SCHEMA, table, name)) for name in definition.names]
    return DataFlow(types, triggers, derived)
