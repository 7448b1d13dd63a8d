"""The tables and views that a statement names, for the search for secrets."""

from collections.abc import Collection
from typing import Final

from adapters.database.privacy.relations import SecretSources
from adapters.database.settings import Settings, literal
from adapters.database.sqlite.column_types import SQLITE_COLUMNS

_TABLES: Final = SQLITE_COLUMNS.replace("\nFROM sqlite_master", ", c.cid, 't' FROM sqlite_master")
_VIEWS: Final = "SELECT 'main', m.name, NULL, m.sql, '', 0, 't' FROM sqlite_master m WHERE m.type = 'view'"
_VIEW_COLUMNS: Final = """
SELECT 'main', m.name, c.name, c.type, 'view', c.cid, 't' FROM sqlite_master m, pragma_table_xinfo(m.name) c
WHERE m.type = 'view'
"""


class SqliteSecretSources(SecretSources):
    """The schema table has the code of views."""

    def relations(self, settings: Settings, names: Collection[str] | None) -> str:
        """Return the query that describes whatever has one of these names, or else all tables."""
        if names is None:
            return _TABLES
        is_named = f"m.name COLLATE NOCASE IN ({', '.join(map(literal, names))})"
        return " UNION ALL ".join(f"{query} AND {is_named}" for query in (_TABLES, _VIEWS, _VIEW_COLUMNS))
