"""The rows that one batch saves for the undo. They are stored by column, which is compact and quick to write.

A *family* is a row of the statement together with the rows that foreign keys changed with it. Rows that refer to each
other are one family. An undo restores a family as a whole, in one transaction.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from adapters.database.rows.catalog import Name
from adapters.database.rows.source import RowSource
from adapters.database.sets.columns import Columns, row_count
from adapters.database.sets.packing import pack_numbers, pack_values, unpack_numbers, unpack_values
from adapters.database.sets.row_set import RowSet
from adapters.database.tools import Action
from adapters.database.undo import saved_rows
from adapters.database.undo.migrations import Migration, record_layouts

CHUNK_CHARS_MAX: Final = 16 * 2**20
CHUNK_ROWS_MAX: Final = 200_000


@dataclass(frozen=True)
class Group:
    """Rows of one table that were changed in the same way.

    Attributes:
        cause: The table whose foreign key changed them. Empty for the statement's own rows.
        before: The old values. Empty if the rows were inserted.
        after: The new values, in an update without the key, or None if the rows were deleted.
        families: The number of each row's family. If it is empty, that is the row's position.
        rowids: See `RowSet`.
    """

    table: Name
    label: str
    key: Sequence[str]
    written: Sequence[str]
    cause: str
    before: Columns
    after: Columns | None
    families: Sequence[int] = ()
    rowids: Sequence[int] = ()

    @classmethod
    def of(cls, rows: RowSet) -> Group:
        """Convert rows for storing."""
        table = rows.table
        families = () if rows.families == range(len(rows)) else rows.families
        name = (table.schema, table.name)
        after = rows.after or None
        return cls(name, table.label, table.key, rows.written, rows.cause, rows.before, after, families, rows.rowids)

    @classmethod
    def parse(cls, document: Mapping[str, Any]) -> Group:
        """Read the result of `document`."""
        return cls(**document)._converted(unpack_values, unpack_numbers)

    def document(self) -> dict[str, Any]:
        """Return what the marker stores."""
        return vars(self._converted(pack_values, pack_numbers))

    def _converted(self, convert_values: Callable[[Any], Any], convert_numbers: Callable[[Any], Any]) -> Group:
        before = {name: convert_values(values) for name, values in self.before.items()}
        after = self.after and {name: convert_values(values) for name, values in self.after.items()}
        rowids = convert_numbers(self.rowids or [])
        return replace(self, before=before, after=after, families=convert_numbers(self.families), rowids=rowids)

    @property
    def rows(self) -> int:
        """How many rows it has."""
        return row_count(self.after or self.before)

    @property
    def family_numbers(self) -> Sequence[int]:
        """The family of each row."""
        return self.families or range(self.rows)

    @property
    def action(self) -> Action:
        """What happened to them."""
        if not self.before:
            return "insert"
        return "delete" if self.after is None else "update"

    @property
    def event(self) -> str:
        """The name under which its rows are counted."""
        return f"{self.action} {self.label}"

    def first_row(self) -> list[Any]:
        """Return its first row in the form that `saved_rows` reads."""
        before = {name: column[0] for name, column in self.before.items()}
        after = self.after and before | {name: column[0] for name, column in self.after.items()}
        return [*self.table, self.key, [[before or None, after, self.written, self.cause]]]


@dataclass(frozen=True)
class Chunk:
    """One batch's rows, with the columns that their tables had then."""

    groups: Sequence[Group]
    layouts: Sequence[Any]

    @classmethod
    async def of(cls, source: RowSource, groups: Sequence[Group]) -> Chunk:
        """Call it in the batch's transaction."""
        return cls(groups, await record_layouts(source, [await source.table(each.table) for each in groups]))

    @classmethod
    def parse(cls, document: Mapping[str, Any]) -> Chunk:
        """Read the result of `document`."""
        return cls([Group.parse(each) for each in document["groups"]], document["layouts"])

    def document(self) -> dict[str, Any]:
        """Return what the marker stores."""
        return {"groups": [each.document() for each in self.groups], "layouts": self.layouts}

    @property
    def size(self) -> int:
        """The number of its families."""
        return max(max(each.families, default=each.rows - 1) for each in self.groups) + 1

    async def migration(self, source: RowSource) -> Migration:
        """Return what has happened to its columns since. Raises Rejected if nothing is left to restore."""
        document = {"steps": [[group.first_row() for group in self.groups]], "left": [], "layouts": self.layouts}
        return (await saved_rows.load(source, document)).migration

    async def row_sets(self, source: RowSource, migration: Migration) -> list[RowSet]:
        """Return its groups with today's column names. The rows are numbered in this order."""
        sets = []
        start = 0
        for group in self.groups:
            table = await source.table((group.table[0], group.table[1]))
            names = migration.names[table.schema, table.name]
            before = _renamed(group.before, names)
            after = _renamed(group.after or {}, names)
            if group.after and not after:  # its columns were dropped, and it must not look like a deletion
                after = before
            written = tuple(names[name] for name in group.written if name in names)
            numbers = range(start, start + group.rows)
            sets.append(RowSet(table, before, after, group.family_numbers, written, group.cause, numbers, group.rowids))
            start += group.rows
        return sets


def _renamed(columns: Columns, names: Mapping[str, str]) -> Columns:
    return {names[name]: values for name, values in columns.items() if name in names}
