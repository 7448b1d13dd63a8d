"""Finds the views and functions behind the names in an agent's queries."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from sqlglot import exp

from adapters.database.connection.client import Database
from adapters.database.connection.rounds import ask, ask_all, both
from adapters.database.privacy.relations import SecretSources
from adapters.database.privacy.statement_reach import Reach
from adapters.database.rows.catalog import Table
from adapters.database.stale_reads.syntax import parse

_VIEW_DEPTH_MAX: Final = 8


class Reaches:
    """What the queries of one preview reach. `tables` are known to be no views, so they need no lookup."""

    def __init__(self, database: Database, tables: Iterable[Table]) -> None:
        self._database = database
        self._kind = database.settings.kind
        self._code: dict[str, list[str | None]] = {}
        self._reaches: dict[str, Reach] = {}
        for table in tables:
            related = [*(key.parent for key in table.references), *(key.child for key in table.referenced_by)]
            self._code |= {name.lower(): [] for _, name in [(table.schema, table.name), *related]}

    async def of(self, sql: str) -> Reach:
        """Return a normalized query with the code that it uses. Raises Rejected or Unavailable."""
        await self.load([sql])
        return self._reaches[sql]

    def definitions(self, reach: Reach) -> dict[str, list[str | None]]:
        """Return the code of the views and functions in a reach, by name. None cannot be read."""
        return {name: self._code[name] for name in reach.names if self._code.get(name)}

    async def load(self, queries: Collection[str]) -> None:
        """Look up the names of several queries together, with one request for each level of views."""
        pending = {sql: self._called_names(sql) for sql in queries if sql not in self._reaches}
        reaches = {sql: self._direct_reach(sql) for sql in pending}
        for _ in range(_VIEW_DEPTH_MAX):
            await self._describe({name for names in pending.values() for name in names})
            for sql, names in pending.items():
                reach = reaches[sql]
                earlier = set(reach.names)
                codes = [code for name in set(map(str.lower, names)) for code in self._code[name]]
                for code in codes:
                    reach.include(code)
                pending[sql] = reach.names - earlier
        for sql, names in pending.items():
            if names:
                reaches[sql].include(None)
        self._reaches |= reaches

    def _direct_reach(self, sql: str) -> Reach:
        """MySQL's reader cannot see stored functions, so one that the parser does not know may use any table."""
        reach = Reach(self._kind, sql)
        tree = parse(sql, self._kind)
        if self._kind == "mysql" and tree and any(each.expressions for each in tree.find_all(exp.Anonymous)):
            reach.include(None)
        return reach

    def _called_names(self, sql: str) -> set[str]:
        tree = parse(sql, self._kind)
        if not isinstance(tree, exp.Query):
            return Reach(self._kind, sql).names
        names = {each.name for each in tree.find_all(exp.Table, exp.Anonymous) if each.name}
        return names | set(map(str.lower, names))

    async def _describe(self, names: set[str]) -> None:
        unknown = sorted(name for name in names if name.lower() not in self._code)
        if not unknown:
            return
        query = SecretSources.of(self._kind)().relations(self._database.settings, unknown)
        async with self._database.reading() as session:
            found, _ = await both(session, ask(session, query), ask_all(session, session.rollback_statements))
        self._code |= {name.lower(): [] for name in unknown}
        for _, name, column, code, *_ in found.rows:
            if not column:
                self._code.setdefault(name.lower(), []).append(code)
