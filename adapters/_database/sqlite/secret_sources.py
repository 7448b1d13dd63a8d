"""The tables and views that a statement names, for the search for secrets."""

from __future__ import annotations

import json
from collections.abc import Collection
from typing import Final

from adapters._database.privacy.secret_sources import Relations, SecretSources
from adapters._database.sqlite.column_types import SQLITE_TYPES

_IS_NAMED: Final = "lower(m.name) IN (SELECT lower(value) FROM json_each(?1))"
_NAMED: Final = f"""{SQLITE_TYPES} AND {_IS_NAMED}
UNION ALL SELECT 'main', m.name, NULL, m.sql FROM sqlite_master m WHERE m.type = 'view' AND {_IS_NAMED}
"""  # noqa: S608 - only constants are inserted


class SqliteSecretSources(SecretSources):
    """The schema table has the code of views."""

    async def relations(self, names: Collection[str] | None) -> Relations:
        """Describe whatever has one of these names, or else all tables."""
        if names is None:
            return Relations.of((await self.session.run(SQLITE_TYPES)).rows)
        return Relations.of((await self.session.run(_NAMED, [json.dumps(list(names))])).rows)
