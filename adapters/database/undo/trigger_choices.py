"""Takes the cells that an undo's triggers have changed to its next page, and the approver's choice back to the write.

A cell is a `RowChange` with a row's key and one column, from before the undo to what the triggers made of it. The cells
of an undo that was rolled back are stored in the marker table, encrypted like the rows of its write. A page's memo has
only keyed digests of them.
"""

import hashlib
import hmac
import json
import sys
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Collection, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any, Final

from adapters.database.connection.client import Database
from adapters.database.connection.session import Session
from adapters.database.markers import Marker
from adapters.database.rows.changes import RowChange, by_table, pick
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.display import joined, row_name, shortened, shown
from adapters.database.rows.masking import without_secrets
from adapters.database.rows.source import RowSource
from adapters.database.side_effects import learned
from adapters.database.side_effects.model import TableEffect, decode, encode
from adapters.database.side_effects.unreversed import difference
from remit import Call, Choice, ErrorCode, Rejected

_OWN: Final = "trigger results"
_INHERITED: Final = "trigger results of earlier undos"
_PUT_BACK: Final = "put back"
_DIGEST_CHARS: Final = 16
_VALUE_CHARS_MAX: Final = 200
_SAMPLE_CELLS: Final = 20
_INHERITED_CELLS_MAX: Final = 1_000


def column_of(cell: RowChange) -> str:
    """Return the name under which the approver chooses, such as `product.stock`."""
    return f"{cell.table.label}.{cell.written[0]}"


def columns_of(cells: Iterable[RowChange]) -> list[str]:
    """Return the distinct names."""
    return sorted(set(map(column_of, cells)))


class ChoiceNeeded(Rejected):
    """The undo must be rolled back. `cells` also has those that the approver has already seen."""

    def __init__(self, cells: Sequence[RowChange]) -> None:
        super().__init__(
            ErrorCode.CHOICE_NEEDED,
            f"The undo's triggers changed {joined(columns_of(cells))} without reversing what the command did, so it "
            "was rolled back. The next page of its undo shows the values, and the approver keeps them or has them "
            "put back.",
        )
        self.cells = cells


@dataclass(frozen=True)
class SignedChoice:
    """What an approval covers. In batches, the page is a sample and the choice covers whole columns."""

    secret: str = field(repr=False)
    put_back: Collection[str]
    digests: Collection[str] = ()
    is_by_column: bool = False

    @classmethod
    def of(cls, call: Call[Any, Database], *, is_by_column: bool = False) -> SignedChoice:
        """Read it from the memo. A page without such cells, like any of release 0.14.0, covers none."""
        memo = call.memo or {}
        digests = {*memo.get(_OWN, "").split(), *memo.get(_INHERITED, "").split()}
        put_back = json.loads(memo.get(_PUT_BACK, "[]")) if call.put_back is None else call.put_back
        assert call.original is not None
        return cls(call.original.saved, put_back, digests, is_by_column)

    def covers(self, dialect: Dialect, cell: RowChange) -> bool:
        """Whether the approver has decided on this cell."""
        return any(digest in self.digests for digest in self.digests_of(dialect, cell))

    def digests_of(self, dialect: Dialect, cell: RowChange) -> list[str]:
        """A kept result may differ from the one shown, as a sequence's does: it is what plain SQL would leave.

        A value is put back only to what the page showed, or by the same amount if others have changed it since.
        """
        (name,) = cell.written
        is_put_back = column_of(cell) in self.put_back
        place = (is_put_back, cell.table.root, name, None if self.is_by_column else cell.id)
        if self.is_by_column or not is_put_back:
            return [self._digest(place)]
        digests = [self._digest((*place, "to", (cell.before or {})[name]))]
        if amount := difference(dialect, [cell], name):
            digests.append(self._digest((*place, "by", amount.normalize())))
        return digests

    def _digest(self, value: object) -> str:
        return hmac.new(self.secret.encode(), ascii(value).encode(), hashlib.sha256).hexdigest()[:_DIGEST_CHARS]


@dataclass(frozen=True)
class ChoicePage:
    """The part of an undo's page that has the cells. `inherited` are those of a plan's earlier undos."""

    dialect: Dialect
    choice: SignedChoice
    cells: Sequence[RowChange]
    inherited: Sequence[RowChange]
    earlier_memo: Mapping[str, str]

    @classmethod
    async def read(
        cls, source: RowSource, call: Call[Any, Database], changes: Sequence[RowChange], *, is_by_column: bool = False
    ) -> ChoicePage:
        """Load what the last try of this undo has found. `changes` are the undo's own.

        An undo in a plan can have been blocked by a later change to the same row, and so never tried. It shares the
        cells of that change's undo, so that the person is not asked for them again.
        """
        document = await _marker(source.session, call).document() or {}
        cells = [cell for effect in await decode(source, document.get("cells", ())) for cell in effect.rows]
        rows = [(change.table.root, pick(change.row, change.table.key)) for change in changes]
        by_row = call.planned.get(_OWN, {})
        shared = {id(each): each for row in rows if (each := by_row.get(row))}
        inherited = [] if cells else [cell for each in shared.values() for cell in each][:_INHERITED_CELLS_MAX]
        if cells:
            call.planned[_OWN] = by_row | dict.fromkeys(rows, cells)
        return cls(source.dialect, SignedChoice.of(call, is_by_column=is_by_column), cells, inherited, call.memo or {})

    @classmethod
    def unchanged(cls, dialect: Dialect, call: Call[Any, Database]) -> ChoicePage:
        """Return the part for a preview that nobody reads. It keeps the memo of the page that was approved."""
        return cls(dialect, SignedChoice.of(call), (), (), call.memo or {})

    @property
    def memo(self) -> dict[str, str]:
        """The entries for the preview's memo."""
        memo = {name: self.earlier_memo[name] for name in (_OWN, _INHERITED) if name in self.earlier_memo}
        for name, cells in ((_OWN, self.cells), (_INHERITED, self.inherited)):
            if digests := {digest for cell in cells for digest in self.choice.digests_of(self.dialect, cell)}:
                memo[name] = " ".join(sorted(digests))
        if memo:
            memo[_PUT_BACK] = json.dumps(sorted(self.choice.put_back))
        return memo

    @property
    def state_suffix(self) -> str:
        """What the preview adds to its state, so that a plan's approval covers no other cells than it showed."""
        digests = self.memo.get(_OWN)
        return f" choice {hashlib.sha256(digests.encode()).hexdigest()}" if digests else ""

    @property
    def warning(self) -> str:
        """Sentences without values, or an empty string."""
        names = columns_of(self.cells)
        kept = [name for name in names if name not in self.choice.put_back]
        put_back = [name for name in names if name in self.choice.put_back]
        sentences = []
        if kept:
            sentences.append(f"Triggers change {joined(kept)} without reversing the command, and that is kept.")
        if put_back:
            sentences.append(f"Triggers change {joined(put_back)} without reversing the command, and that is put back.")
        if self.inherited:
            sentences.append(
                f"The choice for {joined(columns_of(self.inherited))} also covers what triggers do to the same cells "
                "when an older change to the same row is undone."
            )
        return " ".join(sentences)

    def choices(self, of_write: Sequence[TableEffect] = ()) -> list[Choice]:
        """Return the cells by column, masked. `of_write` tells which of them someone has changed since the command."""
        left = {
            (change.table.root, change.id, name): change.row[name]
            for effect in of_write
            for change in effect.changes("update")
            for name in change.written
        }
        values = defaultdict(list)
        for cell in sorted(self.cells, key=lambda cell: [(len(str(part)), str(part)) for part in cell.id]):
            (name,) = cell.written
            before = (cell.before or {})[name]
            is_edited = left.get((cell.table.root, cell.id, name), before) != before
            values[column_of(cell)].append(_shown(self.dialect, cell, is_edited=is_edited))
        is_sample = self.choice.is_by_column
        return [
            Choice(name, rows[:_SAMPLE_CELLS] if is_sample else rows, name in self.choice.put_back, is_sample)
            for name, rows in sorted(values.items())
        ]


def _shown(dialect: Dialect, cell: RowChange, *, is_edited: bool) -> tuple[str, str, str]:
    cell = without_secrets(dialect, cell)
    table = cell.table
    (name,) = cell.written
    label = row_name(dialect, table, cell.row) if table.visible_key else f"a row of {table.label}"
    if name not in table.visible:
        return label, "<left out>", "<left out>"
    before, after = (shown(dialect, table, name, row[name], sys.maxsize) for row in (cell.before or {}, cell.row))
    return label, _text(before) + (" (changed since the command)" if is_edited else ""), _text(after)


def _text(value: object) -> str:
    text = value if isinstance(value, str) and value else json.dumps(value, ensure_ascii=False, default=str)
    return str(shortened(text, _VALUE_CHARS_MAX))


def choice_note(tables: Collection[str] | None, *, is_in_batches: bool = False) -> str:
    """Return the sentence for the page of an undo whose triggers can write to these tables, or to unknown ones."""
    if tables is not None and not tables:
        return ""
    where = "" if tables is None else f" in {joined(sorted(tables))}"
    condition = " without reversing what the command did"
    if is_in_batches:
        condition = " in a column that the command's triggers could not write"
    return (
        f"If triggers change a value{where}{condition}, Remit asks a person before it keeps that or puts it back. "
        "Timestamps, version counters and added rows stay."
    )


async def store_cells(session: Session, call: Call[Any, Database], cells: Sequence[RowChange]) -> None:
    """Store them for the next page, without committing."""
    distinct = {(cell.table.root, cell.id, cell.written): cell for cell in cells}.values()
    effects = [TableEffect(table, Counter(), changes) for table, changes in by_table(distinct).items()]
    await _marker(session, call).store_document({"cells": encode(effects)})


@asynccontextmanager
async def remembering_cells(call: Call[Any, Database]) -> AsyncIterator[None]:
    """Enclose an undo's transaction, and store the cells because of which it is rolled back."""
    try:
        yield
    except ChoiceNeeded as needed:
        async with call.client.writing() as session:
            await store_cells(session, call, needed.cells)
            await session.commit()
        raise


def _marker(session: Session, call: Call[Any, Database]) -> Marker:
    assert call.original is not None
    return Marker(session, learned.key_of(("undo", call.original.key, *call.part)), call.original.saved)
