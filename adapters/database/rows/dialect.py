"""The SQL that differs between databases, and how their values are carried without loss."""

from abc import abstractmethod
from collections.abc import Iterable, Sequence
from typing import Any, ClassVar, Final

from adapters.database.connection.rounds import ask
from adapters.database.connection.session import Rows, Session
from adapters.database.parts import Part
from adapters.database.rows.catalog import Column, Table
from adapters.database.settings import quoted
from adapters.database.statement.clauses import Statement, parse
from adapters.database.statement.text import Fragment, fold
from remit import DecimalText

Stored = str | None
SEQUENCE_FUNCTIONS: Final = frozenset({"nextval", "currval", "lastval"})
CLOCK_WORDS: Final = frozenset({"current_timestamp", "current_date", "current_time"})


class Misfit(Exception):
    """A column cannot hold a value. The argument completes "A value ... for the column"."""


class Dialect(Part):
    """A stored value is text or None. Two values are the same if their texts are."""

    kind: ClassVar[str]
    system_schemas: ClassVar[tuple[str, ...]] = ()
    lookup_join: ClassVar[str] = "JOIN"
    """Joins a list of searched values to the table in which they are looked up."""
    returns_stored_values: ClassVar[bool] = False
    """The session returns only text and None, which `decode` leaves as they are."""
    row_numbers: ClassVar[frozenset[str]]
    """System columns, which rows that are not yet written do not have."""

    def parse(self, sql: str) -> Statement:
        """Divide a write into its clauses. Raises Rejected unless it is one INSERT, UPDATE or DELETE."""
        return parse(sql, self.kind)

    def quoted(self, name: str) -> str:
        """Quote a name as `parse` takes it."""
        return quoted(name)

    def name(self, name: str) -> str:
        """Return a name of the catalog as the tokens of a statement have it."""
        return fold(name)

    def column(self, table: Table, name: str) -> Column | None:
        """Return the column that a statement's name refers to."""
        spelled = table.spelled_columns
        if not spelled:
            spelled.update({self.name(each): table.columns[each] for each in reversed(list(table.columns))})
        return spelled.get(name)

    def values(self, columns: Sequence[Column], rows: Sequence[Sequence[Stored]]) -> str:
        """Return a query of these rows. Its columns are called column1, column2 and so on."""
        return "VALUES " + ", ".join(f"({', '.join(map(self.literal, row, columns))})" for row in rows)

    def numbered(self, columns: Sequence[Column], rows: Sequence[Sequence[Stored]]) -> str:
        """Like `values`, with each row's position, from 0, as a last column."""
        listed = (f"({', '.join(map(self.literal, row, columns))}, {index})" for index, row in enumerate(rows))
        return f"VALUES {', '.join(listed)}"

    def among(self, columns: Sequence[Column], rows: Sequence[Sequence[Stored]]) -> str:
        """Return the condition that these columns have the values of one of the rows."""
        return f"({column_list([column.name for column in columns])}) IN ({self.values(columns, rows)})"

    async def exact(
        self, session: Session, sql: str, columns: Sequence[Column], rows: Iterable[Sequence[object]]
    ) -> str:
        """Return a statement that has these rows' values in a form in which the session takes none for another."""
        return sql

    def index_hint(self, table: Table, columns: Sequence[str]) -> str:
        """Return what follows a table's name so that a lookup by these columns locks no other row."""
        return ""

    def comparable(self, sql: str, column: Column, values: Sequence[Stored]) -> str:
        """Return a column of `values` in a form that is compared as the table's column is."""
        return sql

    def equates_texts(self, column: Column, collation: str) -> bool:
        """Whether a key can take two different values of this column as equal, under a `Comparison`'s collation."""
        return bool(collation or column.collation)

    def is_cut(self, column: Column) -> bool:
        """Whether `assigned` can cut text that an assignment would refuse, so that a query must return both."""
        return False

    def read_assigned(self, sql: str, column: Column) -> str:
        """Like `read`, for the value that an expression gives a column."""
        return self.read(self.assigned(sql, column), column)

    def from_shown(self, text: str) -> str:
        """Return a stored value that a lookup takes for the one that `show` gave as this text."""
        return text

    def fitted(self, value: str, column: Column) -> str:
        """Complete the conversion of a new value where SQL cannot. Raises Misfit."""
        return value

    def is_computed_default(self, text: Fragment, column: Column) -> bool:
        """Whether a column's default must be left to the write. A function in it might write."""
        return bool(text.calls) or self.varies(text, column)

    async def run_read_only(self, session: Session, query: str) -> Rows:
        """Run a query of stored expressions. Its failure does not end the transaction."""
        return await ask(session, query)

    def has_sequence(self, column: Column) -> bool:
        """Whether it is numbered by a counter that an explicit value does not advance."""
        return False

    async def coming_numbers(self, session: Session, table: Table, column: str) -> range:
        """Return the span of the numbers that such a counter can still give out. The session is the writer's."""
        return range(0)

    @abstractmethod
    def content(self, value: str, column: Column) -> bytes | None:
        """Return the bytes of a text, a JSON document or a binary value, and None for other types. Text is in UTF-8."""

    @abstractmethod
    def lock(self, alias: str) -> str:
        """Return the clause that locks the rows of one of a query's tables."""

    @abstractmethod
    def read(self, sql: str, column: Column) -> str:
        """Return an expression whose result `decode` takes."""

    @abstractmethod
    def decode(self, value: Any) -> Stored:
        """Convert what the driver returned."""

    @abstractmethod
    def literal(self, value: Stored, column: Column) -> str:
        """Return an expression for exactly this value."""

    @abstractmethod
    def assigned(self, sql: str, column: Column) -> str:
        """Convert an expression as storing it in the column would."""

    @abstractmethod
    def show(self, value: str, column: Column) -> str | int | float | bool:
        """Return a value as people and agents see it."""

    @abstractmethod
    def varies(self, text: Fragment, column: Column | None = None) -> bool:
        """Whether an expression may have another value at the write."""


def column_list(names: Sequence[str], alias: str = "") -> str:
    """Return quoted column names, each after an already quoted alias if there is one."""
    return ", ".join(f"{alias}.{quoted(name)}" if alias else quoted(name) for name in names)


def shown_integer(text: str) -> int | str:
    """Return an integer as a number, or as text if many JSON readers would round it."""
    number = int(text)
    return number if abs(number) < 2**53 else DecimalText(text)
