"""Follows foreign keys from changed rows to the rows that the database changes with them."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from adapters.database.connection.rounds import together
from adapters.database.rows.catalog import ForeignKey, Table
from adapters.database.rows.changes import Row, RowChange, RowId, by_table, known, pick
from adapters.database.rows.source import Match, RowSource
from adapters.database.tools import Action

BLOCKING: Final = ("no action", "restrict")
_PATHS_MAX: Final = 200


@dataclass(frozen=True)
class Link:
    """A foreign key through which a deletion or an update of `parent` reaches `child`."""

    key: ForeignKey
    parent: Table
    child: Table
    is_deletion: bool

    @property
    def rule(self) -> str:
        """The key's ON DELETE or ON UPDATE action."""
        return self.key.on_delete if self.is_deletion else self.key.on_update

    @property
    def action(self) -> Action:
        """What happens to the child's rows, unless they block the change."""
        return "delete" if self.is_deletion and self.rule == "cascade" else "update"

    @property
    def written(self) -> tuple[str, ...]:
        """The child's columns that are assigned."""
        return () if self.action == "delete" else self.key.cleared if self.is_deletion else self.key.columns

    @property
    def is_visible(self) -> bool:
        """Whether the reader can follow it."""
        key = self.key
        return set(key.columns) <= set(self.child.visible) and set(key.parent_columns) <= set(self.parent.visible)


@dataclass
class Cascade:
    """All the changes of one statement.

    Attributes:
        blockers: Rows that still refer to a deleted or changed key, with the row that they refer to.
        blind: The cascades that could not be followed.
        guarded: The tables that cascades reach in which row security may hide rows.
        repeats: How often a table's rows are reached again, which the database may count as further updates.
        parents: For each row that a cascade reaches, the rows that lead to it. Both are keys of `changes`.
    """

    changes: dict[tuple[str, RowId], RowChange] = field(default_factory=dict)
    blockers: list[tuple[Link, RowChange]] = field(default_factory=list)
    blind: list[Link] = field(default_factory=list)
    guarded: list[Table] = field(default_factory=list)
    repeats: Counter[str] = field(default_factory=Counter)
    parents: dict[tuple[str, RowId], list[tuple[str, RowId]]] = field(default_factory=dict)

    def with_causes(self, rows: Sequence[tuple[str, RowId]]) -> set[tuple[str, RowId]]:
        """Return these keys of `changes`, and those of all the rows whose changes lead to them."""
        found = set(rows)
        pending = list(rows)
        while pending:
            new = set(self.parents.get(pending.pop(), ())) - found
            found |= new
            pending += new
        return found


async def follow(source: RowSource, direct: Sequence[RowChange], *, follows_hidden: bool = False) -> Cascade:
    """Return the given changes and those that they cause. Raises TooManyRows."""
    cascade = Cascade({(change.table.root, change.id): change for change in direct})
    blocking = []
    pending = list(direct)
    while pending:
        groups = by_table(change for change in pending if change.before is not None)
        affected = [(table, *each) for table, group in groups.items() for each in _affected(table, group)]
        children = await source.tables(key.child for _, key, _, _ in affected)
        spreading = []
        for table, key, is_deletion, parents in affected:
            link = Link(key, table, children[key.child], is_deletion)
            is_readable = link.is_visible or (follows_hidden and "select" in link.child.rights)
            if link.rule in BLOCKING:
                blocking += [(link, parents)] if is_readable else []
            elif is_readable:
                spreading.append((link, parents))
            elif link not in cascade.blind:
                cascade.blind.append(link)
        reached = await together(source.session, [_reached(source, *each) for each in spreading])
        pending = []
        for (link, parents), (matches, assigned) in zip(spreading, reached, strict=True):
            pending += _spread(cascade, link, parents, matches, assigned)
    blocked = await together(source.session, [_blocked_parent(source, cascade, *each) for each in blocking])
    cascade.blockers = [(link, parent) for (link, _), parent in zip(blocking, blocked, strict=True) if parent]
    return cascade


def _affected(table: Table, group: list[RowChange]) -> Iterator[tuple[ForeignKey, bool, list[RowChange]]]:
    deleted = [change for change in group if change.after is None]
    for key in table.referenced_by:
        if deleted:
            yield key, True, deleted
        columns = set(key.parent_columns)
        if updated := [each for each in group if each.after and each.alters(columns.intersection(each.written))]:
            yield key, False, updated


def _by_old_key(link: Link, parents: list[RowChange]) -> dict[tuple[str, ...], RowChange]:
    keyed = ((known(pick(parent.before or {}, link.key.parent_columns)), parent) for parent in parents)
    return {values: parent for values, parent in keyed if values}


async def _reached(source: RowSource, link: Link, parents: list[RowChange]) -> tuple[list[Match], Row]:
    """Return the rows that refer to the parents, and the values that SET NULL or SET DEFAULT gives them."""
    child = link.child
    keyed = _by_old_key(link, parents)
    matches = await source.children(link.parent, link.key, keyed, budget=source.budget)
    assigned: Row = dict.fromkeys(link.written)
    if matches and link.rule == "set default":
        assigned = await source.defaults([child.columns[name] for name in link.written])
    return matches, assigned


def _spread(
    cascade: Cascade, link: Link, parents: list[RowChange], matches: list[Match], assigned: Row
) -> list[RowChange]:
    child = link.child
    if child.has_row_security and child not in cascade.guarded:
        cascade.guarded.append(child)
    keyed = _by_old_key(link, parents)
    caused = []
    for match in matches:
        if link.rule == "cascade" and (parent := keyed[match.values].after):
            assigned = dict(zip(link.key.columns, pick(parent, link.key.parent_columns), strict=True))
        cascade.parents.setdefault((child.root, match.id), []).append((link.parent.root, keyed[match.values].id))
        earlier = cascade.changes.get((child.root, match.id))
        cascade.repeats[child.root] += earlier is not None
        if earlier is not None and not _still_refers(link, earlier):
            continue
        change = _caused_change(link, match, earlier, assigned)
        if change != earlier:
            cascade.changes[child.root, match.id] = change
            caused.append(change)
    return caused


def _still_refers(link: Link, change: RowChange) -> bool:
    return change.after is not None and not change.alters(link.key.columns)


def _caused_change(link: Link, match: Match, earlier: RowChange | None, assigned: Row) -> RowChange:
    if link.action == "delete":
        return RowChange(link.child, match.id, match.row, None, cause=link.parent.label)
    earlier = earlier or RowChange(link.child, match.id, match.row, match.row, cause=link.parent.label)
    return replace(
        earlier, after={**earlier.row, **assigned}, written=tuple(dict.fromkeys([*earlier.written, *assigned]))
    )


async def _blocked_parent(
    source: RowSource, cascade: Cascade, link: Link, parents: list[RowChange]
) -> RowChange | None:
    keyed = _by_old_key(link, parents)
    if link.rule == "no action":  # another row may take over the key
        for parent in parents:
            keyed.pop(known(pick(parent.after, link.key.parent_columns)) or () if parent.after else (), None)
    changed = sum(root == link.child.root for root, _ in cascade.changes)
    matches = await source.children(link.parent, link.key, keyed, limit=changed + 1)
    for match in matches:
        change = cascade.changes.get((link.child.root, match.id))
        if change is None or _still_refers(link, change):
            return keyed[match.values]
    return None


async def paths(
    source: RowSource, table: Table, action: Action, written: Sequence[str]
) -> tuple[list[tuple[Link, ...]], bool]:
    """Return the chains of cascades that a statement can set off, and whether that is all. Cycles are cut."""
    found: list[tuple[Link, ...]] = []
    is_complete = True
    pending: list[tuple[tuple[Link, ...], Table, Action, Sequence[str]]] = [((), table, action, written)]
    while pending and len(found) < _PATHS_MAX:
        await source.tables(key.child for each in pending for key in _keys_reached(*each[1:]))
        path, parent, action, written = pending.pop(0)
        for key in _keys_reached(parent, action, written):
            link = Link(key, parent, await source.table(key.child), action == "delete")
            if link in path:
                is_complete = False
            elif link.rule not in BLOCKING:
                found.append((*path, link))
                pending.append((found[-1], link.child, link.action, link.written))
    return found, is_complete and not pending


def _keys_reached(parent: Table, action: Action, written: Sequence[str]) -> Iterator[ForeignKey]:
    for key in parent.referenced_by:
        if action == "delete" or (action == "update" and not set(written).isdisjoint(key.parent_columns)):
            yield key
