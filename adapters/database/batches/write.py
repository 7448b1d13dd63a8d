"""Makes one batch of an approved change, within the terms of the approval."""

import tempfile
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager
from dataclasses import asdict
from datetime import datetime
from typing import Any, Final

from adapters.database import markers
from adapters.database.batches.batcher import Batcher
from adapters.database.batches.choice.chooser import Chooser
from adapters.database.batches.choice.inputs import SUM_TIMEOUT_S, sum_of_all_rows
from adapters.database.batches.choice.narrowing import Narrowing
from adapters.database.batches.choice.previewed import note_edited_rows
from adapters.database.batches.choice.retest import Retest, plan_retest
from adapters.database.batches.choice.stale_rows import without_stale_rows
from adapters.database.batches.choice.step import change_chosen
from adapters.database.batches.choice.storage import Portion, Spool, clear_portion, keys_of, read_portion
from adapters.database.batches.choice.trees import tree_keys
from adapters.database.batches.choice.watching import add_known_columns
from adapters.database.batches.chunks import Chunk, Group
from adapters.database.batches.feedback import Feedback
from adapters.database.batches.job import Job
from adapters.database.batches.ledger import Position, chunk_marker, read_position
from adapters.database.batches.other_runs import runs_of, statement_digest
from adapters.database.batches.outcome import SHORTFALL, skipped_note, write_shortfall
from adapters.database.batches.pacing import Pace
from adapters.database.batches.skipped_names import unchanged_keys, with_names
from adapters.database.batches.target import Target
from adapters.database.batches.terms import (
    UNDO_BYTES_MAX,
    UNDO_LIMIT,
    Terms,
    called_code_digest,
    schema_digest,
    with_margin,
)
from adapters.database.connection.client import Database
from adapters.database.markers import Marker, Record
from adapters.database.preview.bookkeeping import bookkeeping_columns
from adapters.database.preview.clock import read_moment
from adapters.database.preview.forecast import scope_of
from adapters.database.preview.screening import Screened
from adapters.database.preview.time_limit import query_timeout_s
from adapters.database.preview.trigger_guard import BATCHES_GUARD
from adapters.database.review.summary import rows
from adapters.database.rows.display import row_key
from adapters.database.rows.hidden_errors import without_hidden_values
from adapters.database.rows.source import RowSource
from adapters.database.write.verification import CHANGED
from remit import Batch, Call, ErrorCode, Rejected, Result

_SPOOL_MEMORY_BYTES: Final = 2**20


class _NotChosen(Exception):
    """The rows must be chosen before this request can go on."""


class _NotMatched(Exception):
    """The next rows must be tested against the whole statement before this request can go on."""


class WriteJob(Job):
    """The first batch chooses the rows and stores them. Each later one changes some of those."""

    _target: Target
    _retest: Retest
    _portion: Portion
    _spool: Spool | None = None
    _matching: Portion | None = None
    _is_undone = False

    def __init__(self, call: Call[Any, Database]) -> None:
        super().__init__(call)
        self._terms = Terms(**call.approved)
        self._position = Position()

    async def apply(self) -> Result | Batch:
        """Slow reads come between two claims of the marker, because on SQLite a claim stops all other writers."""
        try:
            return await super().apply()
        except _NotMatched:
            async with self._reading(self._target.screened) as target:
                await self._match(target)
            return await super().apply()
        except _NotChosen:
            return await self._choose_and_store()

    async def _choose_and_store(self) -> Result | Batch:
        with tempfile.SpooledTemporaryFile(_SPOOL_MEMORY_BYTES) as file:
            self._spool = Spool(file, self.call.saved)
            await self._choose(self._spool)
            return await super().apply()

    async def _choose(self, spool: Spool) -> None:
        client = self.call.client
        terms = self._terms
        target = self._target
        screened = target.screened
        if terms.first:
            batcher = Batcher.of(client.settings.kind)(target)
            condition = batcher.between(terms.first, terms.last)
            if self._position.cursor:
                condition += f" AND {batcher.compared('>', self._position.cursor)}"
            screened = target.narrowed(condition)
        # The sum comes first, so that it cannot include a write that the choice has not seen.
        self._retest.inputs_sum = await self._sum_inputs() if self._retest.inputs else None
        async with self._reading(screened) as target:
            await Chooser(target, self._retest, spool, with_margin(terms.rows) - self.tally.done).choose()
            await note_edited_rows(target, self._retest, self.call.memo)

    async def _sum_inputs(self) -> int | None:
        try:
            async with self._reading(self._target.screened, SUM_TIMEOUT_S) as target:
                return await sum_of_all_rows(target, self._retest.inputs)
        except Rejected as error:
            if error.code != ErrorCode.TIMEOUT:
                raise
            return None

    @asynccontextmanager
    async def _reading(self, screened: Screened, timeout_s: float | None = None) -> AsyncIterator[Target]:
        client = self.call.client
        catalog = self._target.source.catalog
        timeout_s = timeout_s or query_timeout_s(client.settings, self._terms.rows, is_aggregated=True)
        async with client.reading_hidden(timeout_s) as session:
            source = RowSource(session, catalog, sees_hidden=True, evaluates=True)
            with without_hidden_values(catalog.loaded(), client.settings.kind):
                yield await self._target.in_transaction(source, screened)

    async def _match(self, target: Target) -> None:
        with without_hidden_values(target.source.catalog.loaded(), target.source.dialect.kind):
            self._matching = await Narrowing(target, self._retest).still_matching(self._next_rows())

    def _next_rows(self) -> Portion:
        offset = self._position.offset
        return self._portion[offset : offset + self.pace.share_of(len(self._portion) - offset)]

    async def _load(self, marker: Marker, record: Record | None) -> None:
        if record is not None and record.is_undone:
            # The lost undo may have stopped halfway. So the command ends as partly done, which can be undone again.
            self._is_undone = True
            self.tally.is_finished = False
        self._position = Position(**(record and await marker.document()) or {})

    async def _prepare(self, source: RowSource, marker: Marker, earlier: Record | None) -> None:
        terms = self._terms
        if self._is_undone:
            raise Rejected(markers.ALREADY_UNDONE, markers.UNDONE_MESSAGE)
        if self.tally.batches and self._position.retest is None:
            self._position = await read_position(marker)
        if earlier is not None and earlier.command not in (self.call.command_id, terms.replaces):
            raise Rejected(CHANGED, "Another command has run the same statement since the preview.")
        self._target = await Target.parse(
            source, self.call.args.statements[0].sql, datetime.fromisoformat(terms.moment)
        )
        has_same_code = terms.called_code in ("", called_code_digest(self._target))
        if schema_digest(self._target) != terms.schema or not has_same_code:
            raise self._target.schema_changed()
        scope = await scope_of(source, [each.effect(0) for each in self._target.writes])
        BATCHES_GUARD.require_approved(scope, self.call.memo)
        if self._position.retest is not None:
            if self._matching is None:
                await self._read_choice(marker, Retest(**self._position.retest))
            # Only now does it count as a run, or two commands with the same statement could both pass the check.
            if not self.tally.done:
                await self._begin(source)
        elif self._spool is None:
            self._retest = await plan_retest(await Feedback.of(self._target), self.call.args.ignore_changes_in)
            raise _NotChosen

    async def _read_choice(self, marker: Marker, retest: Retest) -> None:
        self._retest = retest
        if retest.family and "known" not in retest.family[0]:
            await add_known_columns(await Feedback.of(self._target), retest.family)
        self._portion = await read_portion(marker, self._position.portion)
        if not retest.inputs:
            return
        if Batcher.of(self.call.client.settings.kind).claim_stops_writers:
            raise _NotMatched
        await self._match(self._target)

    async def _begin(self, source: RowSource) -> None:
        """Record which statement this is. Raises Rejected after a run of it that the approver was not told about."""
        self.tally.statement = statement_digest(self._target.text)
        self.tally.began_at = (await read_moment(source.session)).isoformat()
        if self._terms.earlier_runs is None:
            return
        runs = await runs_of(source.session, self.call.key, self.tally.statement)
        for run in runs[: max(len(runs) - self._terms.earlier_runs, 0)]:
            if run.is_in_effect:
                raise Rejected(CHANGED, f"The command {run.command} has run the same statement since the preview.")

    async def _work_in_time(self, marker: Marker) -> Pace:
        """Storing the choice locks none of the application's rows, and says nothing about the size of a batch."""
        if self._position.retest is not None:
            return await super()._work_in_time(marker)
        assert self._spool is not None
        await self._spool.store(marker)
        self._position.retest = asdict(self._retest)
        self._position.portions = self._spool.portions
        self.tally.is_finished = not self._spool.portions
        return self.pace

    async def _work(self, marker: Marker) -> int:
        target = self._target
        position = self._position
        chosen = self._next_rows()
        with without_hidden_values(target.source.catalog.loaded(), target.source.dialect.kind):
            wanted = without_stale_rows(target, chosen if self._matching is None else self._matching, self.call.memo)
            groups = await change_chosen(target, self._retest, wanted)
            unchanged = len(chosen) - self._count(groups)
            if unchanged:
                await self._note_skipped(chosen, groups, unchanged)
        position.retest = asdict(self._retest)
        self._require_within_terms()
        if groups and self.call.is_undoable:
            await self._save(marker, groups)
        self._note_last_key(chosen)
        position.offset += len(chosen)
        if position.offset == len(self._portion):
            await clear_portion(marker, position.portion)
            position.portion += 1
            position.offset = 0
        self.tally.is_finished = position.portion == position.portions
        return len(chosen)

    def _note_last_key(self, chosen: Portion) -> None:
        target = self._target
        if not self._terms.first or tree_keys(target):  # the key is secret, or the batches do not follow it
            return
        dialect = target.source.dialect
        last = chosen.keys[-1] if chosen.keys else Batcher.of(dialect.kind)(target).key_of(chosen.numbers[-1])
        self._position.reached = row_key(dialect, target.table, dict(zip(target.table.key, last, strict=True)))

    @property
    def _cascades_to_itself(self) -> bool:
        """Whether a cascade can delete a chosen row before its batch comes."""
        return any(link.child is self._target.table and link.action == "delete" for link in self._target.links)

    def _count(self, groups: Sequence[Group]) -> int:
        """Add a batch to the totals, and return how many of the statement's own rows it has changed."""
        self.tally.action = self._target.action
        self.tally.tables = sorted({*self.tally.tables, *(each.label for each in groups)})
        own = sum(each.rows for each in groups if not each.cause and each.action == self._target.action)
        self.tally.done += own
        self.tally.inserted += sum(each.rows for each in groups if each.action == "insert")
        self.tally.updated += sum(each.rows for each in groups if each.action == "update")
        self.tally.deleted += sum(each.rows for each in groups if each.action == "delete")
        return own

    async def _note_skipped(self, chosen: Portion, groups: Sequence[Group], unchanged: int) -> None:
        tally = self.tally
        fresh = without_stale_rows(self._target, chosen, self.call.memo)
        if stale := len(chosen) - len(fresh):
            tally.stale += stale
            tally.skipped += stale
            fresh_keys = set(map(tuple, keys_of(self._target, fresh)))
            self._name_skipped(key for key in keys_of(self._target, chosen) if tuple(key) not in fresh_keys)
        if unchanged > stale:
            await self._note_changed(fresh, groups, unchanged - stale)

    async def _note_changed(self, chosen: Portion, groups: Sequence[Group], unchanged: int) -> None:
        """Count and name the rows that were skipped for changes after the preview."""
        tally = self.tally
        narrowing = Narrowing(self._target, self._retest)
        if not self._retest.family:  # an UPDATE, or a DELETE whose rows release 0.7.0 has chosen
            tally.skipped += unchanged
            self._name_skipped(unchanged_keys(self._target, chosen, groups))
            if self._target.action == "update":
                tally.decisive = narrowing.decisive_inputs()
            return
        skipped = await narrowing.skipped_among(chosen)
        tally.skipped += skipped.remaining
        self._name_skipped(key for at, key in enumerate(keys_of(self._target, chosen)) if at in skipped.positions)
        if not self._cascades_to_itself:
            tally.skipped += unchanged - skipped.remaining
            tally.gone += unchanged - skipped.remaining
        tally.unmatched += skipped.unmatched
        tally.edited = sorted(skipped.edited.union(tally.edited))
        tally.gained = sorted(skipped.gained.union(tally.gained))

    def _name_skipped(self, keys: Iterable[Sequence[str]]) -> None:
        self._position.skipped = with_names(self._position.skipped, self._target, keys)

    def _require_within_terms(self) -> None:
        terms = self._terms
        own = max(self.tally.done, terms.rows) if self._cascades_to_itself else self.tally.done
        if terms.cascaded is not None and self.tally.deleted - own > with_margin(terms.cascaded):
            raise Rejected(
                "row_limit_reached",
                f"Foreign keys would delete more rows than the {with_margin(terms.cascaded):,} approved. "
                "Count the remaining rows, and propose a change for those.",
            )

    async def _save(self, marker: Marker, groups: Sequence[Group]) -> None:
        target = self._target
        position = self._position
        chunk = await Chunk.of(target.source, groups)
        position.chunks += 1
        record = Record({}, self.call.command_id)
        position.stored_bytes += await chunk_marker(marker, position.chunks).write(record, chunk.document())
        if position.stored_bytes > UNDO_BYTES_MAX:
            message = f"The rows for the undo have reached {UNDO_LIMIT}. Propose a change for the rest."
            raise Rejected("undo_space_exceeded", message)
        for group in groups:
            position.saved[group.event] = position.saved.get(group.event, 0) + group.rows
        position.bookkeeping = bookkeeping_columns(target.source.dialect, target.screened.statement, target.table)

    async def _commit(self, marker: Marker, record: Record) -> None:
        await marker.commit(record, asdict(self._position))

    def _result(self) -> Result:
        tally = self.tally
        counts: dict[str, Any] = {
            "inserted": tally.inserted,
            "updated": tally.updated,
            "deleted": tally.deleted,
            "batches": tally.batches,
        }
        verbs = [f"{verb} {rows(counts[verb])}" for verb in ("deleted", "inserted", "updated") if counts[verb]]
        notice = f"It {' and '.join(verbs)}." if verbs else "No row was changed."
        is_as_counted = tally.deleted == self._terms.rows + (self._terms.cascaded or 0)
        matched = tally.done + tally.skipped
        names = list(self._position.skipped)
        if tally.is_finished and matched != self._terms.rows and not is_as_counted:
            notice += f" The statement matched {rows(matched)}, and {self._terms.rows:,} at the preview."
        if tally.skipped:
            counts["skipped"] = tally.skipped
            notice += f" {skipped_note(tally, len(names))}"
        if tally.is_finished and (shortfall := write_shortfall(tally, has_names=bool(names))):
            counts[SHORTFALL] = shortfall
        if self._is_undone:
            notice += " An undo that the restored journal lacks has reversed some or all of that."
        output: dict[str, Any] = {"done_through": self._position.reached} if self._position.reached else {}
        if names:
            output["skipped_rows"] = names
        return Result(self.call.key, data=counts, output=output or None, notice=notice)
