"""Finds the rows that a part of an undo names, and the other rows of the write that go back with them.

A row that the write deleted or gave another key brings back the rows that referred to it, unless those also need
another row that is not back. A row that the write created takes with it the rows that the write made refer to it.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from adapters.database.rows import display
from adapters.database.rows.catalog import ForeignKey, Table, UniqueKey
from adapters.database.rows.changes import Row, RowChange, known
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.source import RowSource, Searched
from adapters.database.undo.row_histories import History, Place, place_of
from remit import Rejected

_NOT_IN_CHANGE: Final = "row_not_in_change"
_NEEDS_OTHER_ROW: Final = "row_needs_other_row"
_Edges = defaultdict[History, set[History]]
_Changes = Sequence[tuple[History, RowChange]]


def _edges() -> _Edges:
    return defaultdict(set)


@dataclass
class _References:
    """How histories refer to each other.

    Attributes:
        needs: For a child, the parents whose removed keys it referred to.
        brings: The reverse of `needs`.
        takes: For a parent, the children that came to refer to its new keys.
        taken_by: The reverse of `takes`.
    """

    needs: _Edges = field(default_factory=_edges)
    brings: _Edges = field(default_factory=_edges)
    takes: _Edges = field(default_factory=_edges)
    taken_by: _Edges = field(default_factory=_edges)

    def add(self, parents: Iterable[History], child: History, *, is_old: bool) -> None:
        to_children, to_parents = (self.brings, self.needs) if is_old else (self.takes, self.taken_by)
        for parent in parents:
            if parent is not child:
                to_children[parent].add(child)
                to_parents[child].add(parent)


@dataclass(frozen=True)
class NamedRows:
    """`chosen` go back. `waiting` referred to those, and stay because they also need a row that is not back."""

    chosen: set[History]
    waiting: set[History]


def find_named(dialect: Dialect, histories: Sequence[History], names: Sequence[str]) -> set[History]:
    """Raises Rejected unless each name is that of one row. Keys are masked, so a name tests no secret."""
    by_name: defaultdict[str, set[History]] = defaultdict(set)
    tables: dict[Table, None] = {}
    for history in histories:
        for change in history.changes:
            tables[change.table] = None
            for name in _names(dialect, change):
                by_name[name].add(history)
    if unknown := [f'"{name}"' for name in names if name not in by_name]:
        forms = list(dict.fromkeys(f"`{_form(table)}`" for table in tables if table.visible_key))
        advice = f"Name its rows like this: {display.joined(forms)}." if forms else "Its rows have no readable key."
        raise Rejected(_NOT_IN_CHANGE, f"The command did not change {display.joined(unknown)}. {advice}")
    if ambiguous := [f'"{name}"' for name in names if len(by_name[name]) > 1]:
        raise Rejected(_NOT_IN_CHANGE, f"Several rows of the command are shown as {display.joined(ambiguous)}.")
    return {history for name in names for history in by_name[name]}


def _names(dialect: Dialect, change: RowChange) -> Iterator[str]:
    if change.table.visible_key:
        yield display.row_key(dialect, change.table, change.row)
        if change.before and change.after and change.alters(change.table.key):
            yield display.row_key(dialect, change.table, change.before)


def _form(table: Table) -> str:
    if len(table.key) == 1:
        return f"{table.label} <{table.key[0]}>"
    return f"{table.label} ({', '.join(f'{name} <value>' for name in table.key)})"


async def with_related_rows(source: RowSource, named: Collection[History], standing: Sequence[History]) -> NamedRows:
    """`standing` are the histories that are not back. Raises Rejected if a named row needs one that was not named."""
    references = await _references(source, standing)
    reached = _closure(named, references.takes, references.brings)
    chosen = reached
    while lacking := [each for each in chosen if not references.needs[each] <= chosen]:
        blocked = _closure(lacking, references.brings, references.taken_by, within=chosen)
        if not blocked.isdisjoint(named):
            raise _needs_other_rows(source.dialect, references, blocked.intersection(named), chosen)
        chosen = _closure(named, references.takes, references.brings, within=chosen - blocked)
    return NamedRows(chosen, reached - chosen)


def _closure(start: Iterable[History], *edges: _Edges, within: Collection[History] | None = None) -> set[History]:
    found = set(start)
    pending = list(found)
    while pending:
        current = pending.pop()
        for targets in edges:
            new = [each for each in targets[current] - found if within is None or each in within]
            found.update(new)
            pending += new
    return found


def _needs_other_rows(
    dialect: Dialect, references: _References, blocked: Collection[History], chosen: set[History]
) -> Rejected:
    def listed(histories: Iterable[History]) -> str:
        first_changes = (each.changes[0] for each in sorted(histories, key=lambda each: each.numbers[0]))
        return display.joined([display.row_key(dialect, each.table, each.before or each.row) for each in first_changes])

    missing = _closure(blocked, references.needs, references.takes) - chosen
    return Rejected(
        _NEEDS_OTHER_ROW,
        f"Remit cannot put back {listed(blocked)} without {listed(missing)}, which the command deleted or gave another "
        "key. Add that to the rows. The other rows that referred to it then go back too.",
    )


async def _references(source: RowSource, histories: Sequence[History]) -> _References:
    tables = {change.table for history in histories for change in history.changes}
    keys = []
    for parent in tables:
        children = await source.tables(key.child for key in parent.referenced_by)
        roots = {table.root for table in tables}
        keys += [
            (parent, key, children[key.child]) for key in parent.referenced_by if children[key.child].root in roots
        ]
    references = _References()
    changes = await _whole_changes(source, histories) if keys else {}
    for parent, key, child in keys:
        await _add_references(references, source, parent, key, changes[parent.root], changes[child.root])
    return references


async def _whole_changes(source: RowSource, histories: Sequence[History]) -> Mapping[str, _Changes]:
    """Return the changes by `root`. An update saves only what it changed, so the present rows give the other values."""
    stored = await replace(source, locks=False).current(left for each in histories for left in each.left if left.after)
    changes = defaultdict(list)
    for history in histories:
        rows: dict[Place, Row] = {}
        for left in (each for each in history.left if each.after):
            place = place_of(left.table, left.row)
            rows[place] = {**stored[left.table].get(place[1], {}), **left.row}
        for change in history.rewind(rows):
            changes[change.table.root].append((history, change))
    return changes


async def _add_references(
    references: _References, source: RowSource, table: Table, key: ForeignKey, parents: _Changes, children: _Changes
) -> None:
    of_parents = list(_altered_values(parents, key.parent_columns))
    if not of_parents:
        return
    of_children = list(_altered_values(children, key.columns))
    unique = UniqueKey(key.parent_columns, table.referred_as(key))
    same = await source.representatives(table, unique, (each.values for each in (*of_parents, *of_children)))

    def identity(version: _Version, columns: Sequence[str]) -> tuple[object, ...]:
        """A child may spell a key in another letter case, or store a number as text."""
        pairs = zip(same[version.values], columns, strict=True)
        shown = (source.dialect.show(value, version.change.table.columns[name]) for value, name in pairs)
        return (version.is_old, *map(str, shown))

    owners: defaultdict[tuple[object, ...], set[History]] = defaultdict(set)
    for parent in of_parents:
        owners[identity(parent, key.parent_columns)].add(parent.history)
    for child in of_children:
        references.add(owners.get(identity(child, key.columns), ()), child.history, is_old=child.is_old)


@dataclass(frozen=True, slots=True)
class _Version:
    """The values in some columns of a row, before a change if `is_old`, and otherwise after it."""

    history: History
    change: RowChange
    values: Searched
    is_old: bool


def _altered_values(changes: _Changes, columns: Sequence[str]) -> Iterator[_Version]:
    for history, change in changes:
        before = known(map((change.before or {}).get, columns))
        after = known(map((change.after or {}).get, columns))
        if before and before != after:
            yield _Version(history, change, before, is_old=True)
        if after and before != after:
            yield _Version(history, change, after, is_old=False)
