"""Counts the rows that a DELETE reaches where foreign keys lead back to a table. Each row counts once."""

# ruff: noqa: S608 (names are quoted)

from adapters.database.batches.target import Target
from adapters.database.preview.prediction import Effect
from adapters.database.rows.cascades import Link
from adapters.database.rows.catalog import Table
from adapters.database.rows.dialect import column_list
from adapters.database.settings import quoted
from adapters.database.tools import Action


def has_cycle(target: Target) -> bool:
    """Whether a cascade leads from a table to itself, or back to the statement's table."""
    return any(link.child in (link.parent, target.table) for link in target.links)


class CyclicCascades:
    """Builds one common table expression for the deleted rows of each table that others refer to."""

    def __init__(self, target: Target) -> None:
        self._target = target
        self._links = [
            link for link in target.links if link.is_deletion and link.is_visible and not link.child.has_row_security
        ]
        self._names: dict[Table, str] = {}
        self._queries: dict[Table, str] = {}
        self._is_exact = len(self._links) == len(target.links) and target.has_all_links
        for table in (target.table, *(link.parent for link in self._links)):
            self._define(table)

    async def count(self, effect: Effect) -> None:
        """Add the counts to the effect. They are lower limits if a cycle of deletions has several tables."""
        effect.has_exact_counts = self._is_exact
        for table, action in dict.fromkeys((link.child, link.action) for link in self._links):
            count = await self._count(table, action)
            if table is self._target.table and action == "delete":
                count -= effect.rows
            if count > 0:
                effect.counts[table, action] = count

    async def _count(self, table: Table, action: Action) -> int:
        deleted = self._reached(table, "delete")
        if table is self._target.table:
            key = column_list(table.key)
            deleted = f"({key}) IN (SELECT {key} FROM {self._names[table]})"
        counting = f"SELECT count(*) FROM {table.sql} WHERE"
        query = f"{counting} {deleted}"
        if action == "update":
            updated = self._reached(table, "update")
            query = f"SELECT ({counting} {updated}) - ({counting} ({updated}) AND ({deleted}))"
        result = await self._target.source.session.run(f"WITH RECURSIVE {', '.join(self._queries.values())} {query}")
        return int(result.rows[0][0])

    def _into(self, table: Table, action: Action) -> list[Link]:
        return [link for link in self._links if link.child is table and link.action == action]

    def _reached(self, table: Table, action: Action) -> str:
        return " OR ".join(map(self._refers, self._into(table, action))) or "1 = 0"

    def _refers(self, link: Link) -> str:
        parents = f"SELECT {column_list(link.key.parent_columns)} FROM {self._names[link.parent]}"
        return f"({column_list(link.key.columns)}) IN ({parents})"

    def _define(self, table: Table) -> None:
        if table in self._names:
            return
        name = f"remit_deleted{len(self._names)}"
        self._names[table] = name
        referred = (column for link in self._links if link.parent is table for column in link.key.parent_columns)
        columns = list(dict.fromkeys([*table.visible_key, *referred]))
        selecting = f"SELECT {column_list(columns, 't')} FROM {table.sql} AS t"
        parts = [self._target.derivation.select(columns)] if table is self._target.table else []
        joins = []
        for link in self._into(table, "delete"):
            if link.parent is table:
                pairs = zip(link.key.columns, link.key.parent_columns, strict=True)
                joins.append(" AND ".join(f"t.{quoted(own)} = {name}.{quoted(other)}" for own, other in pairs))
                continue
            if table is not self._target.table:  # all the other tables depend on that one
                self._define(link.parent)
            if link.parent in self._queries:
                parts.append(f"{selecting} WHERE {self._refers(link)}")
            else:
                self._is_exact = False
        parts = parts or [f"{selecting} WHERE 1 = 0"]
        if joins:
            parts.append(f"{selecting} JOIN {name} ON {' OR '.join(joins)}")
        self._queries[table] = f"{name} ({column_list(columns)}) AS ({' UNION '.join(parts)})"
