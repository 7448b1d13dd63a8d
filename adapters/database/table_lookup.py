"""Looks up the tables that an administrator names in a limit, and what their triggers write."""

from __future__ import annotations

from collections.abc import Sequence
from difflib import get_close_matches
from typing import Any

from adapters.database.connection.client import Database
from adapters.database.connection.rounds import together_by_key
from adapters.database.preview.trigger_scope import trigger_scope
from adapters.database.reads.schema import Schema
from adapters.database.rows.source import RowSource, open_catalog


async def find_tables(database: Database, names: Sequence[str]) -> dict[str, dict[str, Any]]:
    """See `Connector.find_tables`. A left-out table is found too, because a trigger may write to it."""
    catalog = await open_catalog(database)
    async with database.reading() as session:
        source = RowSource(session, catalog)
        tables = await together_by_key(session, {name: _describe(source, name) for name in names})
        if missing := [name for name, table in tables.items() if not table]:
            offered = await Schema.of(database.settings.kind)().names(session)
            labels = [name.replace('"', "") for name in offered.values()]
            tables |= {name: {"similar": get_close_matches(name, labels)} for name in missing}
    return tables


async def _describe(source: RowSource, name: str) -> dict[str, Any]:
    spelling = source.dialect.name(name)
    schema, _, relation = spelling.rpartition(".")
    candidates = [("", spelling), (schema, relation)]
    resolved = await source.catalog.resolve(source.session, candidates)
    exact = next((resolved[each] for each in candidates if each in resolved), None)
    if exact is None:
        return {}
    table = await source.table(exact)
    scope = await trigger_scope(source, dict.fromkeys(table.triggers, table), ())
    return {"label": table.label, "reach": sorted(scope.tables), "unknown": sorted(scope.unknown)}
