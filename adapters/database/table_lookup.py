"""Looks up the tables that a limit or an approval rule names, and what their triggers write."""

from collections.abc import Sequence
from difflib import get_close_matches
from typing import Any, Final

from adapters.database.connection.client import Database
from adapters.database.connection.rounds import together_by_key
from adapters.database.connection.session import Session
from adapters.database.preview.trigger_scope import trigger_scope
from adapters.database.reads.schema import Schema
from adapters.database.rows.source import RowSource, open_catalog
from adapters.database.statement.clauses import ACTIONS

_EVERY_TABLE: Final = "*"


async def find_tables(database: Database, names: Sequence[str]) -> dict[str, dict[str, Any]]:
    """See `Connector.find_tables`. A left-out table is found too, because a trigger may write to it."""
    catalog = await open_catalog(database)
    async with database.reading() as session:
        source = RowSource(session, catalog)
        if _EVERY_TABLE in names:
            names = await _offered_names(database, session)
        tables = await together_by_key(session, {name: _describe(source, name) for name in names})
        if missing := [name for name, table in tables.items() if not table]:
            labels = await _offered_names(database, session)
            tables |= {name: {"similar": get_close_matches(name, labels)} for name in missing}
    return tables


async def _offered_names(database: Database, session: Session) -> list[str]:
    offered = await Schema.of(database.settings.kind)().names(session)
    return [name.replace('"', "") for name in offered.values()]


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
    described: dict[str, Any] = {"label": table.label, "reach": sorted(scope.tables), "unknown": sorted(scope.unknown)}
    for action in ACTIONS if scope.altered else ():
        fired = await trigger_scope(source, dict.fromkeys(table.fired_by(action, table.columns), table), ())
        described.setdefault("altered", {})[action] = sorted(fired.altered)
    return described
