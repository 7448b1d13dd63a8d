"""Finds the views and functions behind the names in an agent's queries."""

from collections.abc import Collection, Iterable
from typing import Final

from sqlglot import exp

from adapters.database.connection.client import Database
from adapters.database.connection.rounds import ask, ask_all, both
from adapters.database.privacy.relations import SecretSources
from adapters.database.privacy.statement_reach import Reach
from adapters.database.rows.catalog import Catalog
from adapters.database.statement.syntax import parse
from remit import Rejected

_VIEW_DEPTH_MAX: Final = 8


def may_name(texts: Iterable[str | None], kind: str, schema: str, name: str) -> bool:
    """Return False if all are queries, in which each table or view of this name has another schema before it."""
    for text in texts:
        tree = parse(text, kind, [name]) if text else None
        if not isinstance(tree, exp.Query):
            return True
        named = (each for each in tree.find_all(exp.Table, exp.Anonymous) if each.name.lower() == name.lower())
        if any(each.text("db").lower() in ("", schema.lower()) for each in named):
            return True
    return False


class Reaches:
    """What the queries of one preview reach. The tables that its catalog has loaded need no lookup."""

    def __init__(self, database: Database, catalog: Catalog) -> None:
        self._catalog = catalog
        self._database = database
        self._kind = database.settings.kind
        self._code: dict[str, list[tuple[str, str | None]]] = {}
        self._definitions: dict[str, dict[str, list[str | None]]] = {}
        self._reaches: dict[str, Reach] = {}
        for table in (each for each in catalog.loaded() if each.kind == "table"):
            related = [*(key.parent for key in table.references), *(key.child for key in table.referenced_by)]
            self._code |= {name.lower(): [] for _, name in [(table.schema, table.name), *related]}

    async def of(self, sql: str) -> Reach:
        """Return a normalized query with the code that it uses. Raises Rejected or Unavailable."""
        await self.load([sql])
        return self._reaches[sql]

    def definitions(self, reach: Reach) -> dict[str, list[str | None]]:
        """Return the code of the views and functions in a reach, by name. None cannot be read."""
        return self._definitions.get(reach.sql, {})

    async def load(self, queries: Collection[str]) -> None:
        """Look up the names of several queries together, with one request for each level of views."""
        pending = {sql: self._called_names(sql) for sql in queries if sql not in self._reaches}
        reaches = {sql: self._direct_reach(sql) for sql in pending}
        for _ in range(_VIEW_DEPTH_MAX):
            await self._describe({name for names in pending.values() for name in names})
            for sql, names in pending.items():
                reach = reaches[sql]
                earlier = set(reach.names)
                for code in self._follow(sql, names):
                    reach.include(code)
                pending[sql] = reach.names - earlier
        for sql, names in pending.items():
            if names:
                reaches[sql].include(None)
        self._reaches |= reaches

    def _follow(self, sql: str, names: Collection[str]) -> list[str | None]:
        """Add the code of these names to a query's definitions, and return what is new.

        Of the views that share a name, only those count that the query or its other views may name.
        """
        definitions = self._definitions.setdefault(sql, {})
        texts = [sql, *(code for codes in definitions.values() for code in codes)]
        added: list[str | None] = []
        for name in {*map(str.lower, names), *definitions}:
            found = self._code[name]
            meant = [each for each in found if len(found) > 1 and may_name(texts, self._kind, each[0], name)]
            if new := [code for _, code in meant or found if code not in definitions.get(name, ())]:
                definitions.setdefault(name, []).extend(new)
                added += new
        return added

    def _direct_reach(self, sql: str) -> Reach:
        reach = Reach(self._kind, sql)
        if self._may_call_hidden_code(sql):
            reach.include(None)
        return reach

    def _may_call_hidden_code(self, sql: str) -> bool:
        """MySQL's reader cannot see stored functions, so one that the parser does not know may use any table."""
        if self._kind != "mysql":
            return False
        tree = parse(sql, self._kind)
        return tree is not None and any(each.expressions for each in tree.find_all(exp.Anonymous))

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
        try:
            async with self._database.reading() as session:
                views = await self._catalog.hidden_views(session)
                found, _ = await both(session, ask(session, query), ask_all(session, session.rollback_statements))
        except Rejected:  # a view may have been broken since the read, and can then use anything
            self._code |= {name.lower(): [("", None)] for name in unknown}
            return
        self._code |= {name.lower(): [] for name in unknown}
        for schema, name, column, code, *_ in found.rows:
            if column:
                continue
            if not code and (printed := views.get(name)):
                columns = {each[2] for each in found.rows if each[1] == name and each[2]}
                code = printed if self._is_whole_view(printed, columns) else None
            self._code.setdefault(name.lower(), []).append((schema, code))

    def _is_whole_view(self, query: str, columns: set[str]) -> bool:
        """MySQL prints a view without the list of names that it may give to its columns."""
        tree = parse(query, self._kind)
        has_labels = isinstance(tree, exp.Query) and columns <= set(tree.named_selects)
        return has_labels and not self._may_call_hidden_code(query)
