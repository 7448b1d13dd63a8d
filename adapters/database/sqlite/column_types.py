"""The catalog queries that reads and setup share."""

from typing import Final

INDEX_SUFFIXES: Final = ("data", "idx", "docsize", "segments", "segdir", "node")
"""A virtual table keeps its index in tables that have its name and one of these."""
SQLITE_TABLES: Final = r"""
SELECT name, type = 'table' AND rootpage = 0 FROM sqlite_master
WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite\_%' ESCAPE '\' ORDER BY type, name
"""
SQLITE_TYPES: Final = """
SELECT 'main', m.name, c.name, c.type FROM sqlite_master m, pragma_table_xinfo(m.name) c
WHERE m.type = 'table' AND m.rootpage > 0
"""
SQLITE_COLUMNS: Final = r"""
SELECT 'main', m.name, c.name, c.type, CASE WHEN c.pk THEN 'primary'
  WHEN c.name IN (SELECT "from" FROM pragma_foreign_key_list(m.name)) THEN 'foreign' ELSE '' END
FROM sqlite_master m, pragma_table_xinfo(m.name) c
WHERE m.type = 'table' AND m.rootpage > 0 AND m.name NOT LIKE 'sqlite\_%' ESCAPE '\'
"""
