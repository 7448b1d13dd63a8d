"""Decides which values tell a DELETE that the application has been at work. Earlier batches must not change them."""

from collections.abc import Collection, Iterable, Sequence
from typing import Final, NotRequired, TypedDict

from adapters.database.batches.feedback import Feedback
from adapters.database.rows.cascades import BLOCKING, Link
from adapters.database.rows.catalog import ForeignKey, Table

_PATHS_MAX: Final = 400
"""Each is a part of one UNION, of which SQLite allows 500."""
_CYCLE_DEPTH_MAX: Final = 8
_CYCLE_PATHS_MAX: Final = 32
"""Each level of a cycle joins all those above it again, so only the first ones are watched."""
_Path = tuple[Link, ...]


class Watched(TypedDict):
    """Some columns of a table, with their types. `path` has the foreign keys that lead to it, by `key_name`.

    `known` has all the columns that the table had, so that newer ones can be told. Release 0.8.0 did not store it.
    """

    table: list[str]
    path: list[str]
    columns: dict[str, str]
    known: NotRequired[list[str]]


def key_name(key: ForeignKey) -> str:
    """Return a name for a foreign key. Not every database gives it one."""
    return f"{'.'.join(key.child)} ({', '.join(key.columns)})"


async def add_known_columns(feedback: Feedback, family: Sequence[Watched]) -> None:
    """Complete the choice of release 0.8.0, which watched every readable column that the batches cannot change."""
    for watched in family:
        schema, name = watched["table"]
        table = await feedback.target.source.table((schema, name))
        watched["known"] = [*watched["columns"], *feedback.disturbed_columns(table)]


def readable_columns(table: Table) -> Collection[str]:
    """Return the columns that the writer can compare."""
    return table.columns if "select" in table.rights else table.visible


class Watching:
    """The foreign keys around a DELETE.

    Attributes:
        family: The statement's own rows, followed by those that go with them or refer to them.
        unwatched: The labels of the tables in which cascades reach further rows.
    """

    def __init__(self, feedback: Feedback, ignored: Collection[str]) -> None:
        self._feedback = feedback
        self._ignored = ignored
        self._target = feedback.target
        self._endless: set[str] = set()
        self._cut: list[_Path] = []
        self.family = [self._watched(self._target.table, self._counting(self._target.table))]
        self.unwatched: set[str] = set()

    async def follow(self) -> None:
        """Fill in the attributes."""
        cascades = set(self._target.paths)
        for path in ((), *self._target.paths):
            if all(link.action == "delete" for link in path):
                parent = path[-1].child if path else self._target.table
                for key in parent.referenced_by:
                    child = await self._target.source.table(key.child)
                    self._add((*path, Link(key, parent, child, is_deletion=True)), cascades)
        await self._follow_cycles()

    async def _follow_cycles(self) -> None:
        """Watch the nearest of the rows that `Target.paths` leaves out, such as the replies to a reply."""
        room = min(_CYCLE_PATHS_MAX, _PATHS_MAX - len(self.family))
        for path in self._cut:  # the list grows, level by level
            link = path[-1]
            if not room or len(path) > _CYCLE_DEPTH_MAX or not all(map(self._can_watch, path)):
                continue
            room -= 1
            self._watch(path)
            for key in link.child.referenced_by if link.action == "delete" else ():
                child = await self._target.source.table(key.child)
                self._cut.append((*path, Link(key, link.child, child, is_deletion=True)))

    def _add(self, path: _Path, cascades: Collection[_Path]) -> None:
        link = path[-1]
        child = link.child
        is_blocking = link.rule in BLOCKING
        if not is_blocking and path not in cascades:  # a cycle, or more chains than a preview follows
            self._endless.add(child.root)
            self.unwatched.add(child.label)
            self._cut.append(path)
        elif all(map(self._can_watch, path)) and len(self.family) < _PATHS_MAX:
            self._watch(path)
        elif not is_blocking:  # otherwise the database refuses the batch
            self.unwatched.add(child.label)

    def _watch(self, path: _Path) -> None:
        link = path[-1]
        names = self._counting(link.child) if link.action == "delete" else link.child.key
        self.family.append(self._watched(link.child, names, path))

    def _counting(self, table: Table) -> list[str]:
        return [name for name in table.columns if f"{table.label}.{name}" not in self._ignored]

    def _can_watch(self, link: Link) -> bool:
        if any(event.can_fill(link.key.columns) for event in self._feedback.events_in(link.child)):
            return False
        is_readable = "select" in link.child.rights and "select" in link.parent.rights
        if link.rule in BLOCKING:  # no preview has shown that its policies work for the writer
            return is_readable and not link.child.has_row_security
        return is_readable or link.is_visible

    def inputs(self, tables: Iterable[Table]) -> list[Watched]:
        """Return those of the tables for which each batch can tell exactly which rows it removes."""
        return [self._watched(table, table.columns) for table in tables if self._is_accountable(table)]

    def _is_accountable(self, table: Table) -> bool:
        events = self._feedback.events_in(table)
        if any(each.action == "insert" or (each.action == "delete" and each.is_by_trigger) for each in events):
            return False
        links = [link for path in self._target.paths if path[-1].child.root == table.root for link in path]
        if self._endless & {self._target.table.root, table.root, *(link.child.root for link in links)}:
            return False
        is_plain = table.kind == "table" and not table.is_inherited
        return is_plain and "select" in table.rights and all(link.is_visible for link in links)

    def _watched(self, table: Table, names: Iterable[str], path: _Path = ()) -> Watched:
        readable = readable_columns(table)
        disturbed = self._feedback.disturbed_columns(table)
        return Watched(
            table=[table.schema, table.name],
            path=[key_name(link.key) for link in path],
            columns={name: table.columns[name].type for name in names if name in readable and name not in disturbed},
            known=list(table.columns),
        )
