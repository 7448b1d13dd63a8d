"""The catalog queries that reads and setup share."""

from __future__ import annotations

from typing import Final

SQLITE_TABLES: Final = r"""
SELECT name, type = 'table' AND rootpage = 0 FROM sqlite_master
WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite\_%' ESCAPE '\' ORDER BY type, name
"""
SQLITE_TYPES: Final = """
SELECT 'main', m.name, c.name, c.type FROM sqlite_master m, pragma_table_xinfo(m.name) c
WHERE m.type = 'table' AND m.rootpage > 0
"""
