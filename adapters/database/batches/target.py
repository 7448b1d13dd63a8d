"""The agent's statement with its table, as one transaction sees them."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from adapters.database.batches.move import Move, parse_move
from adapters.database.preview.clock import at_moment
from adapters.database.preview.derivation import SearchDerivation
from adapters.database.preview.inserts import InsertDerivation, derive
from adapters.database.preview.prediction import Effect, Mode
from adapters.database.preview.screening import Screened, screen
from adapters.database.rows.cascades import BLOCKING, Link, paths
from adapters.database.rows.catalog import Column, Table, Trigger
from adapters.database.rows.source import RowSource
from adapters.database.statement.text import Fragment
from adapters.database.tools import Action
from remit import ErrorCode, Rejected


@dataclass(frozen=True)
class Target:
    """A statement whose conditions are fixed in time.

    Attributes:
        proposed: The statement before they were fixed.
        paths: The chains of cascades that it sets off.
        move: The whole of the agent's text, if this is the DELETE of a move. `copy` is then its INSERT.
    """

    proposed: Screened
    derived: SearchDerivation | InsertDerivation
    paths: Sequence[tuple[Link, ...]]
    move: Move | None = None
    copy: Target | None = None

    @classmethod
    async def parse(cls, source: RowSource, sql: str, moment: datetime) -> Target:
        """Screen the agent's text. Raises Rejected."""
        move = parse_move(sql, source.dialect.kind)
        target = await cls.of(source, await screen(source, str(move.deletion) if move else sql), moment)
        if move is None:
            return target
        statement = target.screened.statement
        if statement.joined:
            raise not_in_batches("Select the rows to move with a subquery instead of a join.")
        rows = str(statement.text[statement.text.find("from") + 1 :])
        copy = await cls.of(source, await screen(source, move.copying(source.dialect, target.table, rows)), moment)
        return replace(target, move=move, copy=copy)

    @classmethod
    async def of(cls, source: RowSource, screened: Screened, moment: datetime) -> Target:
        """Fix a screened statement at a moment, and find its cascades."""
        derived = await _derive(source, await at_moment(source, screened, moment))
        found, _ = await paths(source, screened.table, screened.statement.action, derived.written)
        return cls(screened, derived, found)

    async def in_transaction(self, source: RowSource, screened: Screened) -> Target:
        """Return it for another source with the same catalog, and for a narrower form of its statement."""
        return replace(self, derived=await _derive(source, screened))

    @property
    def derivation(self) -> SearchDerivation:
        """The queries of an UPDATE or a DELETE."""
        assert isinstance(self.derived, SearchDerivation)
        return self.derived

    @property
    def writes(self) -> list[Target]:
        """The statement, and the INSERT that belongs to it in a move."""
        return [self, self.copy] if self.copy else [self]

    @property
    def text(self) -> Fragment:
        """All that the agent has written."""
        return self.move.text if self.move else self.proposed.statement.text

    @property
    def source(self) -> RowSource:
        """The transaction."""
        return self.derived.source

    @property
    def screened(self) -> Screened:
        """The statement."""
        return self.derived.screened

    @property
    def has_readable_key(self) -> bool:
        """Whether the reader can select its rows by their keys."""
        key = [self.table.columns[name] for name in self.table.visible_key]
        return self.action != "insert" and bool(key) and not any(column.is_unreviewed for column in key)

    @property
    def table(self) -> Table:
        """The statement's own table."""
        return self.screened.table

    @property
    def action(self) -> Action:
        """The statement's kind."""
        return self.screened.statement.action

    @property
    def written(self) -> tuple[str, ...]:
        """The columns that it assigns."""
        return self.derived.written

    @property
    def columns(self) -> tuple[str, ...]:
        """The key and the assigned columns."""
        return (*self.table.key, *self.written)

    @property
    def links(self) -> list[Link]:
        """The foreign keys through which it changes other rows."""
        return list(dict.fromkeys(path[-1] for path in self.paths))

    @property
    def has_all_links(self) -> bool:
        """Whether `links` has every cascade of every deletion. The search for `paths` has a limit."""
        followed = {link.key for link in self.links}
        deleted = (self.table, *(link.child for link in self.links if link.action == "delete"))
        return all(key in followed or key.on_delete in BLOCKING for table in deleted for key in table.referenced_by)

    @property
    def triggers(self) -> dict[Trigger, Table]:
        """The triggers and rules that it can fire."""
        return self.effect(0).triggers

    def effect(self, rows: int) -> Effect:
        """Return its effect as far as the schema tells it."""
        return Effect(self.screened, self.written, rows, Mode.COUNTED, links=self.links)

    def column(self, name: str) -> str:
        """Return the expression for one of the table's columns inside the statement."""
        return f"{self.derivation.alias}.{self.source.dialect.quoted(name)}"

    def stored_values(self, columns: Sequence[Column], fields: Iterator[Any]) -> list[str | None]:
        """Read new values from a result with the items of `Derivation.items`. Raises Rejected if one does not fit."""
        values = (self.derived.take(column, fields) for column in columns)
        return [value if isinstance(value, str) else None for value in values]

    def schema_changed(self) -> Rejected:
        """Return the error that stops the change after a migration."""
        tables = " or ".join(each.table.label for each in self.writes)
        message = f"Columns, foreign keys or triggers of {tables} were changed after the preview."
        return Rejected("schema_changed", message)

    def narrowed(self, condition: str) -> Screened:
        """Return the statement for only those of its rows that also meet a condition."""
        statement = self.screened.statement
        sql = f"{statement.text} WHERE {condition}"
        if statement.where:
            sql = statement.text.substituting([(statement.where, f" ({condition}) AND ({statement.where})")])
        return replace(self.screened, statement=self.source.dialect.parse(sql))


async def _derive(source: RowSource, screened: Screened) -> SearchDerivation | InsertDerivation:
    derived = await derive(source, screened)
    assert isinstance(derived, SearchDerivation | InsertDerivation)
    return derived


def not_in_batches(reason: str) -> Rejected:
    """Return the refusal of a call that cannot be divided."""
    return Rejected(ErrorCode.UNSUPPORTED_STATEMENT, f"This call cannot use `in_batches`. {reason}")
