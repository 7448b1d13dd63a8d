"""Finds the IDs that a change stores although the column's sequence has yet to give them out."""

from decimal import Decimal, InvalidOperation

from adapters.database.connection.rounds import together
from adapters.database.connection.session import Session
from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import RowChange
from adapters.database.rows.dialect import Dialect
from remit import Finding, RiskKind


class ExplicitIds:
    """Collects the lowest and the highest number that a call gives each column with a sequence."""

    def __init__(self, dialect: Dialect) -> None:
        self._dialect = dialect
        self._ends: dict[tuple[Table, str], tuple[Decimal, Decimal]] = {}

    @property
    def is_empty(self) -> bool:
        """Whether no such column gets a number."""
        return not self._ends

    def add(self, change: RowChange) -> None:
        """Add a row. A value that it already has, or that a foreign key copies, is no new ID."""
        if change.after is None or change.cause:
            return
        for name in change.written:
            if change.before is None or change.before.get(name) != change.after[name]:
                self.add_value(change.table, name, change.after[name])

    def add_value(self, table: Table, name: str, value: object) -> None:
        """Add a value that a column gets."""
        if not self._dialect.has_sequence(table.columns[name]):
            return
        try:
            number = Decimal(str(value))
        except InvalidOperation:  # NULL, or known only at the write
            return
        if number.is_finite():
            lowest, highest = self._ends.get((table, name), (number, number))
            self._ends[table, name] = (min(lowest, number), max(highest, number))

    def merge(self, other: ExplicitIds) -> None:
        """Add what was collected for another statement."""
        for (table, name), ends in other._ends.items():
            for number in ends:
                self.add_value(table, name, number)

    async def findings(self, session: Session) -> list[Finding]:
        """Read the sequences as the writer, because the reader has no right to. Without such IDs, it asks nothing."""
        found = await together(session, [self._warning(session, *column) for column in self._ends])
        return [Finding(RiskKind.LATER_FAILURE, text) for text in found if text]

    async def _warning(self, session: Session, table: Table, name: str) -> str:
        lowest, highest = self._ends[table, name]
        coming = await self._dialect.coming_numbers(session, table, name)
        if not coming or highest < coming.start or lowest >= coming.stop:
            return ""
        return (
            f"Sets {table.label}.{name} to a number that its sequence may still give out, so a later INSERT by the "
            f"application can fail. Leave {name} out, and let the database choose it."
        )
