"""Makes one batch of an undo. It goes backwards through the saved rows that are not back yet."""

from asyncio import get_running_loop
from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import asdict, replace
from functools import partial
from typing import Any, Final

from adapters.database.batches.conflicts import judge_saved, leave_orphans, leave_referenced
from adapters.database.batches.forbidden_rows import FORBIDDEN
from adapters.database.batches.job import Job
from adapters.database.batches.ledger import Position, read_position
from adapters.database.batches.outcome import SHORTFALL, edited_note, removal_advice, undo_shortfall
from adapters.database.batches.pending import PendingRows, pending_chunks
from adapters.database.batches.restoring import NEEDS_CHOICE, Restoration, restore_families
from adapters.database.batches.trigger_check import FAMILIES_MAX, TriggerCheck
from adapters.database.connection.client import Database
from adapters.database.markers import Marker, Record
from adapters.database.preview.trigger_guard import UNDO_GUARD, undo_scope
from adapters.database.review.summary import rows
from adapters.database.rows.changes import CHANGED_SINCE, RowChange
from adapters.database.rows.display import joined, row_name
from adapters.database.rows.hidden_errors import without_hidden_values
from adapters.database.rows.source import RowSource
from adapters.database.sets.judgement import Judgement
from adapters.database.sets.row_set import RowSet
from adapters.database.sets.storage import storage_of
from adapters.database.undo.transaction import original_marker, require_record
from adapters.database.undo.trigger_choices import ChoiceNeeded, remembering_cells, store_cells
from remit import Batch, Call, Rejected, Result

LEFT_CHARS_MAX: Final = 40_000
"""The room for the names of rows that are left. A result's output is cut at 64 KiB."""
_QUOTING_CHARS: Final = 4
_REVERSE_LATER_CHANGES: Final = "The copies are kept. Reverse the later changes, and ask for the undo again."


class UndoJob(Job):
    """Its marker has its totals and the rows that it has left. The position is in the write's marker."""

    _source: RowSource
    _record: Record
    _position: Position
    _pending: PendingRows | None = None

    def __init__(self, call: Call[Any, Database]) -> None:
        assert call.original is not None
        super().__init__(replace(call, saved=call.original.saved))  # erasing the write makes both unreadable
        self._left: dict[str, list[str]] = {}
        self._cells: list[RowChange] = []

    async def apply(self) -> Result | Batch:
        async with remembering_cells(self.call):
            return await super().apply()

    async def _load(self, marker: Marker, record: Record | None) -> None:
        self._left = (record and await marker.document()) or {}

    async def _prepare(self, source: RowSource, marker: Marker, earlier: Record | None) -> None:
        original = original_marker(marker.session, self.call)
        self._source = source
        self._record = await require_record(original, locks=True)
        self._position = await read_position(original)
        number = self._next_chunk()
        if number is None:
            return
        self._pending = await PendingRows.load(source, original, self._position, number)
        migration = self._pending.migration
        if not {*migration.lost, *migration.assumed} <= {*self.call.approved["lost"], *self.call.approved["assumed"]}:
            raise Rejected(CHANGED_SINCE, "Columns that the page did not name were renamed or dropped. Undo it again.")
        UNDO_GUARD.require_approved(await undo_scope(source, await self._pending.undo_events(source)), self.call.memo)

    def _is_ahead(self, chunk: int, family: int) -> bool:
        """One undo tries each family once."""
        return not self.tally.reached or (chunk, family) < tuple(self.tally.reached)

    def _next_chunk(self) -> int | None:
        return next((number for number in pending_chunks(self._position) if self._is_ahead(number, 0)), None)

    async def _work(self, marker: Marker) -> int:
        tally = self.tally
        position = self._position
        if not (self._record.counts["updated"] or self._record.counts["deleted"]):
            tally.action = "insert"
        handled = await self._restore_some(self._pending) if self._pending else 0
        tally.is_finished = self._next_chunk() is None
        remaining = sum(position.saved.values())
        if tally.is_finished:
            self._require_some_restored()
            tally.remaining = remaining
        counts = dict(self._record.counts)
        counts["restored"] = counts.get("inserted", 0) + counts["updated"] + counts["deleted"] - remaining
        original = original_marker(marker.session, self.call)
        await original.write(replace(self._record, counts=counts, is_undone=True), asdict(position))
        return handled

    async def _restore_some(self, pending: PendingRows) -> int:
        until_s = get_running_loop().time() + self.pace.target_s
        tried = bisect_left(pending.families, True, key=partial(self._is_ahead, pending.number))
        ahead = pending.families[tried:]
        self.tally.reached = (pending.number, 0)
        if not ahead:  # an undo that a restored journal lacks has dealt with them
            return 0
        families = ahead[: self.pace.share_of(len(ahead))]
        saved = pending.rows(families)
        check = await TriggerCheck.start(self.call, self._source, saved)
        if check:
            families = families[:FAMILIES_MAX]
            saved = pending.rows(families)
        judgement = await self._judge(saved)
        outcome = await restore_families(self._source, judgement, families, until_s, check)
        self._cells = outcome.cells
        self._require_some_accepted(outcome)
        handled = families[: outcome.handled]
        left = judgement.left_from(handled[-1])
        self._note_left_rows(left)
        self.tally.edited = sorted(judgement.edited.union(self.tally.edited))
        self.tally.kept_times += sum(family >= handled[-1] for family in judgement.kept_times)
        self.tally.overwritten = sorted(outcome.overwritten.union(self.tally.overwritten))
        self.tally.done += pending.settle(handled, {number for part, _ in left for number in part.numbers})
        if len(handled) < len(ahead):
            self.tally.reached = (pending.number, handled[-1])
        return len(handled)

    async def _judge(self, saved: Sequence[RowSet]) -> Judgement:
        source = self._source
        unlocked = storage_of(replace(source, locks=False))
        with without_hidden_values(source.catalog.loaded(), source.dialect.kind):
            judgement = await judge_saved(self.call.client, source, saved, self._position)
            # This spares a failed write for each row. With a trigger, only the write can tell.
            if not any(each.table.triggers for each in saved):
                await leave_orphans(unlocked, judgement, self._position.deleted_tables)
            await leave_referenced(unlocked, judgement)
        return judgement

    def _require_some_accepted(self, outcome: Restoration) -> None:
        """If a trigger refuses all the first rows, its own message helps more than trying each of the others."""
        if len(outcome.refusals) < outcome.handled:
            return
        if outcome.cells and not self.tally.done:
            raise ChoiceNeeded(outcome.cells)
        if not self._record.is_undone:
            raise outcome.refusals[0]

    def _require_some_restored(self) -> None:
        """An undo that has changed nothing fails, so that the command does not count as undone."""
        tally = self.tally
        if not tally.left or tally.left < tally.done:
            return
        if self._cells:
            raise ChoiceNeeded(self._cells)
        sentences = [f"None of the {rows(tally.left)} can be restored now ({'; '.join(self._left)})."]
        if tally.edited:
            sentences.append(edited_note(tally.edited))
        sentences.append(removal_advice(tally) or _REVERSE_LATER_CHANGES)
        raise Rejected(CHANGED_SINCE, " ".join(sentences))

    def _note_left_rows(self, left: Sequence[tuple[RowSet, str]]) -> None:
        room = LEFT_CHARS_MAX - sum(len(name) + _QUOTING_CHARS for names in self._left.values() for name in names)
        for part, reason in left:
            self.tally.left += len(part)
            for change in part.changes(max(room, 0) // _QUOTING_CHARS):
                if room > 0:
                    name = row_name(self._source.dialect, change.table, change.row)
                    self._left.setdefault(reason, []).append(name)
                    room -= len(name) + _QUOTING_CHARS

    async def _commit(self, marker: Marker, record: Record) -> None:
        if self._cells:
            await store_cells(marker.session, self.call, self._cells)
        await marker.commit(record, self._left)

    def _result(self) -> Result:
        tally = self.tally
        data: dict[str, Any] = {"rows": tally.done - tally.left, "left": tally.left, "batches": tally.batches}
        sentences = [f"It restored {rows(data['rows'])}."]
        if tally.left:
            listed = sum(map(len, self._left.values()))
            which = "each one" if listed == tally.left else f"the first {listed:,}"
            cause = "row security or later changes" if FORBIDDEN in self._left else "later changes"
            if NEEDS_CHOICE in self._left:
                cause = "what triggers would change" + (f", or {cause}" if len(self._left) > 1 else "")
            sentences.append(f"It left {rows(tally.left)} because of {cause}. `left_rows` lists {which}.")
        if tally.left and tally.edited:
            sentences.append(edited_note(tally.edited))
        if tally.left and tally.is_finished:
            data[SHORTFALL] = undo_shortfall(tally)
        if NEEDS_CHOICE in self._left:
            sentences.append("Another undo shows what triggers change, and its approver keeps that or has it put back.")
        if tally.remaining:
            data["left_for_later"] = tally.remaining
        if tally.remaining and self._left.keys() != {NEEDS_CHOICE}:
            sentences.append("Another undo of the same command can restore them once nothing is in their way.")
        if tally.kept_times:
            sentences.append(f"It kept a newer timestamp in {rows(tally.kept_times)}.")
        if lost := self.call.approved["lost"]:
            sentences.append(f"{len(lost)} of the columns no longer existed, and did not come back.")
        if tally.overwritten:
            sentences.append(f"Triggers overwrote the earlier values of {joined(tally.overwritten)}.")
        if tally.left or lost or tally.overwritten:
            data["stored_differently"] = ["rows"]
        output = {"left_rows": {reason: list(names) for reason, names in self._left.items()}} if self._left else None
        return Result(self.call.key, data=data, output=output, notice=" ".join(sentences))
