"""The markers of a change in batches. One holds its totals and its position, and one for each batch holds its rows."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from adapters.database.batches.chunks import Chunk
from adapters.database.markers import Marker
from remit import Rejected


@dataclass
class Tally:
    """The unencrypted totals of one command, which a lookup can read even after a restore has lost the key.

    Attributes:
        done: For a write, the statement's own rows. For an undo, the rows that it has restored or left.
        updated: The rows that a write has updated, also through foreign keys. `deleted` and `inserted` are alike.
        skipped: The chosen rows that a write has not changed, because someone else had.
        stale: Those of them that had changed between the agent's read and the preview.
        gone: Those of a DELETE that no longer existed. `unmatched` were unedited, and no longer met its conditions.
        edited: The columns, as `table.column`, for whose edits a DELETE has skipped rows or an undo has left some.
        gained: The labels of the tables in which the skipped rows of a DELETE have gained children.
        decisive: Where the skipped rows of an UPDATE can have changed.
        action: What a write does. An undo has `insert` if that is all that it reverses.
        left: The rows that an undo has not restored.
        kept_times: The rows in which an undo has kept a newer bookkeeping timestamp.
        overwritten: The columns in which triggers have overwritten what an undo restored.
        reached: The chunk and the family that an undo has last dealt with.
        remaining: After an undo's last batch, the rows that another undo can try again.
        statement: The digest of a write's statement. `began_at` is the database's time at its first batch.
        tables: The labels of the tables that a write has changed.
        restored: How many of a write's rows its undos have restored.
    """

    batches: int = 0
    is_finished: bool = False
    done: int = 0
    updated: int = 0
    deleted: int = 0
    inserted: int = 0
    skipped: int = 0
    left: int = 0
    kept_times: int = 0
    overwritten: Sequence[str] = ()
    reached: Sequence[int] = ()
    remaining: int = 0
    statement: str = ""
    began_at: str = ""
    tables: Sequence[str] = ()
    restored: int = 0
    gone: int = 0
    unmatched: int = 0
    edited: Sequence[str] = ()
    gained: Sequence[str] = ()
    decisive: Sequence[str] = ()
    action: str = ""
    stale: int = 0


@dataclass
class Position:
    """The encrypted part of a write's marker. The write adds chunks, and undos take them away again from the last.

    Attributes:
        retest: The fields of `Retest`, or None until the rows are chosen.
        portions: How many portions of chosen rows there are. The next batch starts at `offset` in number `portion`.
        cursor: The highest key that release 0.6.0 has covered. The rest of its change is chosen from there.
        reached: The name of the highest key that a batch has covered.
        undone: How many families of the last chunk an undo has dealt with.
        saved: How many rows are left to undo, by `Group.event`.
        bookkeeping: The assigned timestamps in which a newer value is no edit.
        left: The rows that undos have passed without restoring them, packed, by the number of their chunk.
        skipped: The names of the first rows that the write has skipped.
    """

    retest: dict[str, Any] | None = None
    portions: int = 0
    portion: int = 0
    offset: int = 0
    cursor: Sequence[str] | None = None
    reached: str = ""
    chunks: int = 0
    undone: int = 0
    stored_bytes: int = 0
    saved: dict[str, int] = field(default_factory=dict)
    bookkeeping: Sequence[str] = ()
    left: dict[str, str] = field(default_factory=dict)
    skipped: Sequence[str] = ()

    @property
    def deleted_tables(self) -> set[str]:
        """The labels of the tables that have deleted rows to restore."""
        return {event.removeprefix("delete ") for event in self.saved if event.startswith("delete ")}


async def read_position(marker: Marker) -> Position:
    """Raises Rejected if the marker has expired or lost its key."""
    document = await marker.document()
    if document is None:
        raise _not_kept()
    return Position(**document)


def chunk_marker(marker: Marker, number: int) -> Marker:
    """Return the marker with the rows of one batch. The first is number 1."""
    return replace(marker, key=f"{marker.key}/{number}")


async def read_chunk(marker: Marker, number: int) -> Chunk:
    """Raises Rejected if the chunk has expired."""
    document = await chunk_marker(marker, number).document()
    if document is None:
        raise _not_kept()
    return Chunk.parse(document)


def _not_kept() -> Rejected:
    return Rejected("rows_not_kept", "The database no longer has a readable record of the earlier batches.")
