"""Compares the saved rows with the database before an undo's approval, to say how many can come back now."""

from collections import Counter, defaultdict
from collections.abc import Hashable, Sequence
from typing import Any, Final

from adapters.database.batches.conflicts import judge_saved, leave_duplicates, leave_orphans, leave_referenced
from adapters.database.batches.ledger import Position
from adapters.database.batches.other_runs import later_runs
from adapters.database.batches.outcome import edited_note
from adapters.database.batches.pending import PendingRows, pending_chunks
from adapters.database.connection.client import Database
from adapters.database.preview.undo_triggers import Event
from adapters.database.review.summary import rows
from adapters.database.rows.catalog import Catalog
from adapters.database.rows.hidden_errors import without_hidden_values
from adapters.database.rows.source import RowSource
from adapters.database.sets.columns import identities
from adapters.database.sets.row_set import RowSet
from adapters.database.sets.storage import storage_of
from adapters.database.undo.migrations import Migration
from adapters.database.undo.transaction import original_marker
from remit import Call, report_progress

COMPARED_ROWS_MAX: Final = 50_000
_COMPARED_CHUNKS_MAX: Final = 100
_FAMILIES_PER_QUERY: Final = 5_000
_NAMED_COMMANDS_MAX: Final = 3


class UndoSurvey:
    """The rows are compared in the order of the undo, in short transactions that lock nothing."""

    def __init__(self, call: Call[Any, Database], catalog: Catalog, position: Position) -> None:
        self._call = call
        self._catalog = catalog
        self._position = position
        self._total = sum(position.saved.values())
        self.migrations: list[Migration] = []
        self.events: list[Event] = []
        self._compared = 0
        self._reasons = Counter[str]()
        self._changed_tables: set[str] = set()
        self._edited: set[str] = set()
        self._returning: defaultdict[str, set[Hashable]] = defaultdict(set)

    async def compare(self) -> None:
        """Read the rows, up to the limits."""
        reading = self._call.client.reading_hidden
        for number in pending_chunks(self._position)[:_COMPARED_CHUNKS_MAX]:
            async with reading() as session:
                source = RowSource(session, self._catalog, sees_hidden=True)
                pending = await PendingRows.load(source, original_marker(session, self._call), self._position, number)
                self.events += await pending.undo_events(source)
            self.migrations.append(pending.migration)
            families = pending.families
            for start in range(0, len(families), _FAMILIES_PER_QUERY):
                async with reading() as session:
                    source = RowSource(session, self._catalog, sees_hidden=True)
                    saved = pending.rows(families[start : start + _FAMILIES_PER_QUERY])
                    with without_hidden_values(self._catalog.loaded(), source.dialect.kind):
                        await self._add(source, saved)
                report_progress(f"Compared {self._compared:,} of {rows(self._total)}")
                if self._compared >= COMPARED_ROWS_MAX:
                    return

    async def _add(self, source: RowSource, saved: Sequence[RowSet]) -> None:
        storage = storage_of(source)
        judgement = await judge_saved(self._call.client, source, saved, self._position)
        self._changed_tables |= await leave_orphans(storage, judgement, self._position.deleted_tables)
        await leave_duplicates(storage, judgement)
        self._changed_tables |= await leave_referenced(storage, judgement, is_forecast=True)
        self._edited |= judgement.edited
        self._compared += sum(map(len, saved))
        for each in judgement.sets:
            if each.action == "delete":
                self._returning[each.table.root].update(identities(each.before, each.table.key))
        for each, reason in judgement.left:
            count = len(each)
            # One batch can clear a reference in a row that a later one deletes. The undo brings that row back first.
            if each.action == "update":
                returning = self._returning[each.table.root]
                count -= sum(key in returning for key in identities(each.before, each.table.key))
            if count:
                self._reasons[reason] += count
                self._changed_tables.add(each.table.label)

    @property
    def summary(self) -> str:
        """How many rows can be restored."""
        free = self._compared - self._reasons.total()
        if self._compared >= self._total:
            return f"{free:,} of the {rows(self._total)} can be restored now."
        return (
            f"Up to {rows(self._total - self._reasons.total())} are restored. Remit has compared the first "
            f"{self._compared:,} with the database, and {free:,} of those can be restored now."
        )

    async def warning(self, moment: str) -> str:
        """Return what is in the way, if anything. `moment` is when the change began."""
        if not self._reasons:
            return ""
        reasons = "; ".join(f"{rows(count)} {reason}" for reason, count in self._reasons.most_common())
        sentences = [self.summary, f"Left for a later undo: {reasons}."]
        if "edited" in self._reasons:
            sentences.append(edited_note(sorted(self._edited)))
            sentences.append("A row also counts as edited if a new column type has changed its value.")
        assert self._call.original is not None
        async with self._call.client.reading_markers() as session:
            later = await later_runs(session, self._call.original.key, moment, self._changed_tables)
        if later:
            names = ", then ".join(each.command for each in later[:_NAMED_COMMANDS_MAX])
            sentences.append(f"Later changes in batches wrote to the same tables. First undo {names}.")
        return " ".join(sentences)
