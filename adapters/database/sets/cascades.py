"""Locks and reads the rows that foreign keys will change with some deleted rows, and sorts them into families."""

from collections import Counter, defaultdict
from collections.abc import Hashable, Sequence
from dataclasses import replace

from adapters.database.connection.rounds import together
from adapters.database.rows.cascades import BLOCKING, Link
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Value
from adapters.database.sets.columns import Columns, identities, only, references, row_count, values_at
from adapters.database.sets.row_set import RowSet
from adapters.database.sets.storage import SetStorage


class CascadeReader:
    """Each level of the cascades takes one round trip.

    Attributes:
        visits: How often rows of each table were reached, which the database may count as changes.
        guarded: The reached tables in which row security may hide rows.
    """

    def __init__(self, storage: SetStorage, table: Table, rows: Columns) -> None:
        self._storage = storage
        self._source = storage.source
        count = row_count(rows)
        # An undo starts with the highest number, and so inserts the rows in their original order.
        self._deleted = [RowSet(table, rows, {}, range(count - 1, -1, -1))]
        self._updated: list[RowSet] = []
        self._leaders: dict[int, int] = {}
        self._families: defaultdict[str, dict[Hashable, int]] = defaultdict(dict)
        self._unindexed = defaultdict(list, {table.root: list(self._deleted)})
        self.visits = Counter({table.root: count})
        self.guarded: set[str] = set()

    async def read(self) -> list[RowSet]:
        """Return the given rows, followed by the others. Each row occurs once. Raises TooManyRows."""
        pending = list(self._deleted)
        updates: list[RowSet] = []
        while pending:
            reached = await self._next_level(pending)
            updates += [rows for rows in reached if rows.after]
            pending = []
            for rows in reached:
                if not rows.after and (new := self._not_deleted(rows)):
                    self._unindexed[new.table.root].append(new)
                    pending.append(new)
            self._deleted += pending
        # A row can lose a reference and be deleted too, so updates are judged once all deletions are known.
        while updates:
            changed = [self._add_update(self._not_deleted(rows)) for rows in updates]
            updates = await self._next_level([rows for rows in changed if rows])
        self._join_blocked_families()
        return self._renumbered([*self._deleted, *self._updated])

    async def _next_level(self, parents: Sequence[RowSet]) -> list[RowSet]:
        keys = [
            (rows, key)
            for rows in parents
            for key in rows.table.referenced_by
            if not rows.after or not rows.after.keys().isdisjoint(key.parent_columns)
        ]
        tables = await self._source.tables(key.child for _, key in keys)
        links = [(rows, Link(key, rows.table, tables[key.child], not rows.after)) for rows, key in keys]
        reads = [self._children(rows, link) for rows, link in links if link.rule not in BLOCKING and link.is_visible]
        return [rows for rows in await together(self._source.session, reads) if rows]

    async def _children(self, parents: RowSet, link: Link) -> RowSet:
        child = link.child
        names = self._source.columns(child)
        if link.action == "update" and self._source.key(child):
            names = tuple(name for name in names if _matters_in_update(child, name))
        matches = await self._storage.children(link.parent, link.key, parents.before, names)
        count = len(matches.positions)
        self.visits[child.root] += count
        if child.has_row_security:
            self.guarded.add(child.root)
        after: dict[str, list[Value]] = {name: [None] * count for name in link.written}
        if count and link.rule == "set default":
            defaults = await self._source.defaults([child.columns[name] for name in link.written])
            after = {name: [value] * count for name, value in defaults.items()}
        elif link.rule == "cascade" and parents.after:
            pairs = zip(link.key.columns, only(parents.values, link.key.parent_columns).values(), strict=True)
            after = {name: [column[parent] for parent in matches.positions] for name, column in pairs}
        families = values_at(list(parents.families), matches.positions)
        return RowSet(child, matches.values, after, families, link.written, link.parent.label)

    def _identities(self, rows: RowSet) -> Sequence[Hashable]:
        """A row without a key is known by all its values. One query finds identical rows together."""
        key = self._source.key(rows.table)
        keys = identities(rows.before, key) if key else [None] * len(rows)
        if None not in keys:
            return keys
        whole_rows = zip(*rows.before.values(), strict=True)
        return [whole if each is None else each for each, whole in zip(keys, whole_rows, strict=True)]

    def _not_deleted(self, rows: RowSet) -> RowSet:
        """Drop the rows that are already deleted. Such a row ties two families together."""
        families = self._families[rows.table.root]
        for earlier in self._unindexed.pop(rows.table.root, []):
            families.update(zip(self._identities(earlier), earlier.families, strict=True))
        repeated = []
        for position, identity in enumerate(self._identities(rows) if families else ()):
            if identity in families:
                self._join(families[identity], rows.families[position])
                repeated.append(position)
        return rows.without(repeated)

    def _add_update(self, rows: RowSet) -> RowSet:
        """Merge the rows that another key has updated too. Return those in which this is a new assignment."""
        positions = {identity: position for position, identity in enumerate(self._identities(rows))}
        updated = []
        merged: list[int] = []
        unchanged: list[int] = []
        for earlier in self._updated:
            candidates = enumerate(self._identities(earlier) if earlier.table is rows.table else ())
            shared = {old: positions[identity] for old, identity in candidates if identity in positions}
            for old, new in shared.items():
                self._join(earlier.families[old], rows.families[new])
            both = earlier.at(list(shared))
            added = {name: [column[new] for new in shared.values()] for name, column in rows.after.items()}
            after = {**added, **both.after}
            updated += [earlier.without(shared), replace(both, after=after, written=tuple(after))]
            merged.extend(shared.values())
            if added.keys() <= earlier.after.keys():
                unchanged.extend(shared.values())
        self._updated = [each for each in (*updated, rows.without(merged)) if each]
        return rows.without(unchanged)

    def _join_blocked_families(self) -> None:
        """A row needs a deleted parent back even if their key has no cascade."""
        for parents in self._deleted:
            for key in (each for each in parents.table.referenced_by if each.on_delete in BLOCKING):
                for children in (each for each in (*self._deleted, *self._updated) if key in each.table.references):
                    for parent, child in references(parents.before, children.before, key):
                        self._join(parents.families[parent], children.families[child])

    def _leader(self, family: int) -> int:
        while family in self._leaders:
            leader = self._leaders[family]
            self._leaders[family] = self._leaders.get(leader, leader)
            family = self._leaders[family]
        return family

    def _join(self, first: int, second: int) -> None:
        lower, higher = sorted((self._leader(first), self._leader(second)))
        if lower != higher:
            self._leaders[lower] = higher

    def _renumbered(self, sets: list[RowSet]) -> list[RowSet]:
        if not self._leaders:
            return sets
        leaders = [self._leader(family) for family in range(len(sets[0]))]
        numbers = {leader: number for number, leader in enumerate(sorted(set(leaders)))}
        return [replace(rows, families=[numbers[leaders[family]] for family in rows.families]) for rows in sets]


def _matters_in_update(table: Table, name: str) -> bool:
    keys = (table.key, *(key.columns for key in table.references), *(key.parent_columns for key in table.referenced_by))
    return bool(table.columns[name].on_update) or any(name in key for key in keys)
