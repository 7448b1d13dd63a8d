"""The SQL that selects the rows of a batch."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from abc import abstractmethod
from collections.abc import Collection, Sequence
from typing import ClassVar, Final

from adapters.database.batches.stored_code import StoredWrite, builds_sql, names_in, writes_in
from adapters.database.batches.target import Target
from adapters.database.parts import Part
from adapters.database.rows.catalog import Column, Table, Trigger

Key = Sequence[str]
_INTEGER_TYPES: Final = ("tinyint", "smallint", "mediumint", "int", "integer", "bigint")


class Batcher(Part):
    """What differs between databases in a change in batches.

    Attributes:
        unordered_types: The types of keys that do not compare with a constant in the order in which they sort.
        length: The expression for the number of bytes in a value.
        comma_separated: The aggregate that lists integers or texts.
        counting: A query with a small result that reads, and so can lock, the rows after FROM.
        as_text: The expression that turns a number, or a list of them, into a stored text.
        claim_stops_writers: While a batch has claimed its marker, the application cannot write at all.
    """

    unordered_types: ClassVar[tuple[str, ...]] = ()
    length: ClassVar[str] = "length({})"
    comma_separated: ClassVar[str] = "group_concat({})"
    integer_division: ClassVar[str] = "/"
    counting: ClassVar[str] = "SELECT count(*) {}"
    as_text: ClassVar[str] = "CAST({} AS text)"
    claim_stops_writers: ClassVar[bool] = False

    def __init__(self, target: Target) -> None:
        self.target = target
        self.source = target.source

    @staticmethod
    def pause_s(held_s: float) -> float:
        """Return the time that other writers need to get their turn after a transaction of this length."""
        return 0.0

    @property
    def key_columns(self) -> list[str]:
        """The expressions for the key inside the statement."""
        return [self.target.column(name) for name in self.target.table.key]

    @property
    def has_integer_key(self) -> bool:
        """Whether the key is one column that can hold only integers."""
        table = self.target.table
        return len(table.key) == 1 and table.columns[table.key[0]].base in _INTEGER_TYPES

    def compared(self, operator: str, key: Key) -> str:
        """Return the condition that compares a row's key with this one."""
        return f"({', '.join(self.key_columns)}) {operator} ({', '.join(self._literals(key))})"

    def _literals(self, key: Key) -> list[str]:
        table = self.target.table
        return list(map(self.source.dialect.literal, key, (table.columns[name] for name in table.key)))

    def between(self, first: Key, last: Key) -> str:
        """Return the condition for a range of keys with both its ends."""
        return f"{self.compared('>=', first)} AND {self.compared('<=', last)}"

    def among(self, keys: Sequence[Key]) -> str:
        """Return the condition for these ascending keys. Without their range, the database might scan the table."""
        return f"{self.between(keys[0], keys[-1])} AND ({', '.join(self.key_columns)}) IN ({self._listed(keys)})"

    def _listed(self, keys: Sequence[Key]) -> str:
        table = self.target.table
        return self.source.dialect.values([table.columns[name] for name in table.key], keys)

    def among_numbers(self, numbers: Sequence[int]) -> str:
        """Like `among`, for an integer key."""
        (column,) = self.key_columns
        condition = f"{column} BETWEEN {numbers[0]} AND {numbers[-1]}"
        if numbers[-1] - numbers[0] + 1 == len(numbers):
            return condition
        return f"{condition} AND {column} {self._is_one_of(','.join(map(str, numbers)))}"

    def key_of(self, number: int) -> Key:
        """Return an integer key as it is stored."""
        return [str(number)]

    def plain(self, stored: str) -> str:
        """Return the characters of a stored text, or the digits of a stored integer."""
        return stored

    async def prepare_checksums(self) -> None:
        """Make the session able to evaluate `checksum`."""

    @abstractmethod
    def checksum(self, values: Sequence[str]) -> str:
        """Return the expression for an integer of 32 bits that covers these results of `Dialect.read`."""

    @abstractmethod
    def space_separated(self, numbers: Sequence[str]) -> str:
        """Return the expression for a text that lists these integers."""

    def holds_filled_value(self, table: Table, column: Column, value: str) -> list[str]:
        """Return the conditions under which a new column has what existing rows got, if that is not its default."""
        return []

    def _is_one_of(self, numbers: str) -> str:
        return f"IN ({numbers})"

    def head(self, assignments: Sequence[str], joined: str) -> str:
        """Return an UPDATE or DELETE of the table up to its WHERE. Only an UPDATE can have a joined query."""
        statement = self.target.screened.statement
        table = f"{'ONLY ' if statement.is_only else ''}{self.target.table.sql}"
        if statement.alias:
            table += f" AS {self.target.derivation.alias}"
        if not assignments:
            return f"DELETE FROM {table}"
        update = f"UPDATE {table} SET {', '.join(assignments)}"
        return f"{update} FROM {joined}" if joined else update

    @abstractmethod
    async def definitions(self, views: Collection[Table], calls: Collection[str]) -> list[tuple[str, str]]:
        """Return a label and the code of these views and of the application's functions. Unreadable code is empty."""

    async def tables_in(self, code: str) -> list[Table]:
        """Return the relations that the names in some stored code can mean."""
        found = await self.source.catalog.resolve(self.source.session, [("", name) for name in sorted(names_in(code))])
        return list((await self.source.tables(found.values())).values())

    async def trigger_writes(self, table: Table, trigger: Trigger) -> list[tuple[Table, StoredWrite]] | None:
        """Return what a trigger and its functions write, or None if their code does not show that."""
        codes = (trigger.code, trigger.called_code)
        if any(map(builds_sql, codes)):
            return None
        found = []
        for write in (each for code in codes for each in writes_in(code)):
            found += [(written, write) for written in await self.tables_in(write.tables)]
        return None if any(written.kind == "view" for written, _ in found) else found
