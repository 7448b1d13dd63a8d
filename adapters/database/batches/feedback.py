"""Tells which parts of a statement can read what its own earlier batches have changed."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from adapters.database.batches.batcher import Batcher
from adapters.database.batches.indirect_changes import Event, IndirectChanges
from adapters.database.batches.stored_code import builds_sql, calls_in, without_comments
from adapters.database.batches.target import Target
from adapters.database.preview.indirect_reads import relation_positions
from adapters.database.rows.catalog import Table
from adapters.database.statement.text import Fragment, Token

_BEFORE_TABLE: Final = frozenset(
    {"update", "from", "join", "straight_join", "using", "only", "table", "in", "low_priority", "abort"}
)


@dataclass
class Reads:
    """What a part of a statement reads.

    Attributes:
        columns: Those of the row that is about to change.
        tables: The tables in which it searches besides that row.
        definitions: The labels of the views and functions through which it does.
        unreadable: One of those whose code does not show which tables it reads.
    """

    columns: set[str]
    tables: list[Table]
    definitions: set[str] = field(default_factory=set)
    unreadable: str = ""


class Feedback:
    """Compares what a statement reads with what it changes."""

    def __init__(self, batcher: Batcher, changes: IndirectChanges) -> None:
        self._batcher = batcher
        self._has_stored_code = True
        self._relations = dict(_named_tables(batcher.target))
        self.target = batcher.target
        self.changes = changes

    @classmethod
    async def of(cls, target: Target) -> Feedback:
        """Follow the statement's foreign keys and triggers."""
        batcher = Batcher.of(target.source.dialect.kind)(target)
        feedback = cls(batcher, IndirectChanges(batcher))
        await feedback.changes.follow()
        # Most statements use no view or function, which saves a query for each of their parts.
        feedback._has_stored_code = bool((await feedback.reads(target.screened.statement.text)).definitions)
        return feedback

    def events_in(self, table: Table) -> list[Event]:
        """Return the changes that can reach a table."""
        names = {table.root, *table.heirs}
        return [each for each in self.changes.events if names & {each.table.root, *each.table.heirs}]

    def disturbed_columns(self, table: Table) -> dict[str, str]:
        """Return the columns that a batch can change in the rows of later batches, each with the cause."""
        causes = {}
        for event in self.events_in(table):
            if event.action != "update" or event.is_own_row:
                continue
            triggers = [each for each in table.fired_by("update", event.columns) if each.is_before_row]
            for name, column in table.columns.items():
                is_derived = column.is_generated or column.on_update or any(each.may_set(name) for each in triggers)
                if name in event.columns or (is_derived and name not in table.key):
                    causes[name] = event.cause
        return causes

    def problem(self, reads: Reads) -> str:
        """Complete "because ..." if earlier batches can change what is read. Otherwise return an empty string."""
        if reads.unreadable:
            return f"Remit cannot tell which tables the {reads.unreadable} reads"
        for table in reads.tables:
            if events := self.events_in(table):
                return f"{events[0].cause} changes {table.label}"
        for name, cause in self.disturbed_columns(self.target.table).items():
            if name in reads.columns:
                return f"{cause} changes {self.target.table.label}.{name}"
        return ""

    async def reads(self, *parts: Fragment) -> Reads:
        """Return what these parts of the statement read, also through views and functions."""
        own = self.target.screened.statement.target.tokens
        tokens = (token for part in parts for token in part.tokens if token not in own)
        tables = [self._relations[token] for token in tokens if token in self._relations]
        reads = Reads({name for part in parts for name in self._columns(part)}, tables)
        if self._has_stored_code:
            await self._add_stored_code(reads, calls_in("\n".join(map(str, parts))))
        return reads

    async def _add_stored_code(self, reads: Reads, calls: set[str]) -> None:
        seen: set[tuple[str, str]] = set()
        while True:
            views = [table for table in dict.fromkeys(reads.tables) if table.kind == "view"]
            definitions = set(await self._batcher.definitions(views, calls)) - seen
            if not definitions:
                return
            seen |= definitions
            for label, code in sorted(definitions):
                reads.definitions.add(label)
                if not code or builds_sql(code):
                    reads.unreadable = label
                calls |= calls_in(code)
                reads.tables += await self._batcher.tables_in(without_comments(code))

    def _columns(self, text: Fragment) -> set[str]:
        target = self.target
        statement = target.screened.statement
        columns = {target.source.dialect.name(name): name for name in target.table.columns}
        for index, token in enumerate(text.tokens):
            if token in self._relations or token in statement.target.tokens:
                continue
            is_row = token.is_name and token.text in (statement.table, statement.alias) and token.text not in columns
            is_field = text.at(index + 1) == "." and not text[index + 2 : index + 3].names.isdisjoint(columns)
            if (is_row and not is_field) or text.at(index) == "natural":
                return set(target.table.columns)
        return {columns[name] for name in text.names if name in columns}


def _named_tables(target: Target) -> Iterator[tuple[Token, Table]]:
    """Yield a table for each item of a FROM list. Elsewhere its name can be that of a column."""
    text = target.screened.statement.text
    mentioned = target.screened.mentioned
    columns = {target.source.dialect.name(name) for table in mentioned.values() for name in table.columns}
    positions = set(relation_positions(text))
    for index, token in enumerate(text.tokens):
        schema = text.tokens[index - 2].text if text.at(index - 1) == "." else ""
        table = mentioned.get((schema, token.text))
        if table is None or not token.is_name or text.at(index + 1) in (".", "("):
            continue
        before = text.at(index - 3 if schema else index - 1)
        if index in positions or before in _BEFORE_TABLE or (before in (",", "(") and token.text not in columns):
            yield token, table
