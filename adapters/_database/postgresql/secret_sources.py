"""The tables, views and functions that a statement names, for the search for secrets."""

from __future__ import annotations

import json
from collections.abc import Collection
from typing import Final

from adapters._database.postgresql.column_types import POSTGRESQL_TYPES, USER_SCHEMAS
from adapters._database.privacy.secret_sources import Relations, SecretSources

_TABLES: Final = f"""{POSTGRESQL_TYPES} AND c.relkind IN ('r', 'p', 'm')
  AND has_schema_privilege(n.oid, 'USAGE') AND has_column_privilege(c.oid, attnum, 'SELECT')
"""
_NAMES: Final = "ANY (ARRAY(SELECT json_array_elements_text($1::json)::name))"
_NAMED: Final = f"""{_TABLES} AND c.relname = {_NAMES}
UNION ALL
SELECT n.nspname, relname, NULL, pg_get_viewdef(c.oid) FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('v', 'm') AND {USER_SCHEMAS} AND relname = {_NAMES}
UNION ALL
SELECT n.nspname, proname, NULL, pg_get_functiondef(p.oid) FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
WHERE prokind = 'f' AND {USER_SCHEMAS} AND proname = {_NAMES}
"""  # noqa: S608 - only constants are inserted


class PostgresqlSecretSources(SecretSources):
    """Every login can read the code of views and functions."""

    checksum = 'sum(pg_catalog.hashtextextended({} COLLATE "C", 0))'

    async def relations(self, names: Collection[str] | None) -> Relations:
        """Describe whatever has one of these names, or else all tables."""
        if names is None:
            return Relations.of((await self.session.run(f"{_TABLES} AND NOT c.relispartition")).rows)
        return Relations.of((await self.session.run(_NAMED, [json.dumps(list(names))])).rows)

    async def reset(self) -> None:
        """Return to the savepoint with which every transaction starts. Notes on row security go by the locks."""
        await self.session.run("ROLLBACK TO SAVEPOINT remit_start")
