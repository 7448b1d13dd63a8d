"""The tables and views that a statement names, for the search for secrets."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from adapters._database.mysql.inspection.readable_columns import readable_types
from adapters._database.mysql.names import database_name
from adapters._database.privacy.secret_sources import Relations, SecretSources

# The limit overrides the one that a read sets for its session.
_VIEWS: Final = f"""
SELECT table_name FROM information_schema.tables WHERE table_schema = $1 AND table_type = 'VIEW' LIMIT {2**32}
"""  # noqa: S608 - only a constant is inserted


class MysqlSecretSources(SecretSources):
    """The reader cannot see the code of a view, so a view may use any table."""

    as_text = "CAST({} AS char)"

    async def relations(self, names: Collection[str] | None) -> Relations:
        """Describe whatever has one of these names, or else all tables."""
        types = await readable_types(self.session, None if names is None else set(map(str.lower, names)))
        views = {name for (name,) in (await self.session.run(_VIEWS, [database_name(self.session.settings)])).rows}
        tables = {table: columns for table, columns in types.items() if table[1] not in views}
        return Relations(tables, [None] if len(tables) < len(types) else [])
