"""The tables and views that a statement names, for the search for secrets."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from adapters.database.privacy.relations import SecretSources
from adapters.database.settings import Settings, literal
from adapters.database.sqlite.column_types import SQLITE_COLUMNS

_VIEWS: Final = "SELECT 'main', m.name, NULL, m.sql, '' FROM sqlite_master m WHERE m.type = 'view'"


class SqliteSecretSources(SecretSources):
    """The schema table has the code of views."""

    def relations(self, settings: Settings, names: Collection[str] | None) -> str:
        """Return the query that describes whatever has one of these names, or else all tables."""
        if names is None:
            return SQLITE_COLUMNS
        is_named = f"m.name COLLATE NOCASE IN ({', '.join(map(literal, names))})"
        return f"{SQLITE_COLUMNS} AND {is_named} UNION ALL {_VIEWS} AND {is_named}"
