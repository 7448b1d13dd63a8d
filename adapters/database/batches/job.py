"""Runs the next batch of a write or of its undo, in one transaction with the command's marker.

The marker counts the batches. A request that finds more of them than the journal knew writes nothing, so neither a
resend nor a delayed request can make a batch that has no attempt of its own.
"""

import asyncio
import math
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import asdict, replace
from typing import Any, Final

from adapters.database import markers
from adapters.database.batches import pacing
from adapters.database.batches.batcher import Batcher
from adapters.database.batches.chunks import CHUNK_CHARS_MAX, CHUNK_ROWS_MAX
from adapters.database.batches.ledger import Tally
from adapters.database.batches.pacing import Pace
from adapters.database.connection.client import Database
from adapters.database.connection.errors import Contention
from adapters.database.connection.replica_lag import replica_lag_s
from adapters.database.markers import Marker, Record
from adapters.database.preview.prediction import COUNT_DIFFERS
from adapters.database.rows.source import RowSource, TooManyRows, open_catalog
from adapters.database.write.verification import CHANGED
from remit import Batch, Call, ErrorCode, Progress, Rejected, Result, Unavailable, format_size

_RACES: Final = (CHANGED, COUNT_DIFFERS)
"""Someone changed a row between two statements of a batch."""
_SMALLER_MAY_WORK: Final = (ErrorCode.TIMEOUT, ErrorCode.OUTCOME_DIFFERS)
_SETBACKS_BEFORE_OUTAGE: Final = 2
"""A smaller batch may get past a lack of memory. After that, the database's own error is reported as an outage."""
_CONTENTION: Final = "a locked row or a busy database"
_TOO_SLOW: Final = "the database, which finishes no batch in time, as when a row is locked"


class _Setback(Exception):
    """The batch must be rolled back, and a smaller or later one may succeed."""

    def __init__(self, waiting_for: str = "") -> None:
        super().__init__(waiting_for)
        self.waiting_for = waiting_for


class Job(ABC):
    """One request for a batch, or one lookup."""

    def __init__(self, call: Call[Any, Database]) -> None:
        self.call = call
        self.pace = Pace(**call.progress.pace) if call.progress else Pace()
        self.tally = Tally()

    @abstractmethod
    async def _load(self, marker: Marker, record: Record | None) -> None:
        """Read what `_result` needs. `record` is None unless this command has made a batch."""

    @abstractmethod
    async def _prepare(self, source: RowSource, marker: Marker, earlier: Record | None) -> None:
        """Do the part of a batch that locks none of the application's rows."""

    @abstractmethod
    async def _work(self, marker: Marker) -> int:
        """Change the rows and update the tally. Return the size that the batch had."""

    @abstractmethod
    async def _commit(self, marker: Marker, record: Record) -> None:
        """Store the marker and commit."""

    @abstractmethod
    def _result(self) -> Result:
        """Return the command's result so far."""

    async def lookup(self) -> Result | Batch | None:
        """Return how far the command has come. Claiming the marker waits for a commit that is under way."""
        async with markers.claimed(self.call) as (marker, earlier):
            await self._read(marker, earlier)
        return self._report(self.pace) if self.tally.batches else None

    async def apply(self) -> Result | Batch:
        """Make one batch, unless it has been made or must wait."""
        client = self.call.client
        catalog = await open_catalog(client)
        is_lagging = (
            self.pace.lag_polls < pacing.LAG_POLLS_MAX and (await replica_lag_s(client) or 0) > pacing.LAG_S_MAX
        )
        now_s = asyncio.get_running_loop().time
        began_s = now_s()
        try:
            async with self._claimed() as (marker, earlier):
                await self._read(marker, earlier)
                if self._is_made():
                    return self._report(self.pace)
                if is_lagging:
                    waiting = replace(self.pace, lag_polls=self.pace.lag_polls + 1)
                    return self._report(waiting, pacing.LAG_POLL_S, "a replica to catch up")
                slower = self.pace.after_setback()
                after_setback = self._report(slower, slower.backoff_s)
                source = RowSource(marker.session, catalog, sees_hidden=True, locks=True)
                await self._prepare(source, marker, earlier)
                pace = await self._work_in_time(marker)
                self.tally.batches += 1
                await self._commit(marker, Record(asdict(self.tally), self.call.command_id))
        except _Setback as setback:
            if isinstance(after_setback, Batch) and slower.setbacks > 1:
                return replace(after_setback, progress=replace(after_setback.progress, waiting_for=setback.waiting_for))
            return after_setback
        return self._report(pace, held_s=now_s() - began_s)

    @asynccontextmanager
    async def _claimed(self) -> AsyncIterator[tuple[Marker, Record | None]]:
        """Once the marker is claimed, a refusal is final also in a resend. It is only about the next batch."""
        refusal = None
        async with markers.claimed(self.call) as claim:
            try:
                yield claim
            except Rejected as error:
                refusal = error
        if refusal is not None:
            raise refusal

    async def _read(self, marker: Marker, earlier: Record | None) -> None:
        own = earlier if earlier is not None and earlier.belongs_to(self.call) else None
        self.tally = Tally(**own.counts) if own else Tally()
        await self._load(marker, own)

    def _is_made(self) -> bool:
        known = self.call.progress.batches if self.call.progress else 0
        if self.tally.batches < known:
            raise Rejected(
                "marker_missing",
                f"The database records only {self.tally.batches} of the {known} batches, with {self.tally.done:,} "
                "rows. It may have been restored, or replaced by a replica that was behind.",
            )
        return self.tally.batches > known

    async def _work_in_time(self, marker: Marker) -> Pace:
        now_s = asyncio.get_running_loop().time
        began_s = now_s()
        round_trip_s = self.call.client.network.round_trip_s
        earlier_requests = marker.session.requests
        try:
            async with asyncio.timeout(self.pace.limit_s(round_trip_s)):
                rows = await self._work(marker)
        except TimeoutError:
            raise _Setback(_TOO_SLOW) from None
        except Contention:
            raise _Setback(_CONTENTION) from None
        except Unavailable:
            if self.pace.setbacks >= _SETBACKS_BEFORE_OUTAGE:
                raise
            raise _Setback from None
        except TooManyRows:
            if self.pace.rows > 1:
                raise _Setback from None
            raise Rejected(
                "batch_too_large",
                f"One row and its cascades exceed {CHUNK_ROWS_MAX:,} rows or {format_size(CHUNK_CHARS_MAX)}. "
                "Delete the rows that refer to it first, or change it without `in_batches`.",
            ) from None
        except Rejected as error:
            if (self.pace.rows > 1 or not self.pace.setbacks) and error.code in (*_RACES, *_SMALLER_MAY_WORK):
                raise _Setback(_TOO_SLOW if error.code == ErrorCode.TIMEOUT else "") from None
            raise
        network_s = (marker.session.requests - earlier_requests) * round_trip_s
        return self.pace.after_batch(rows, now_s() - began_s, network_s)

    def _report(
        self, pace: Pace, wait_s: float = 0.0, waiting_for: str = "", *, held_s: float = math.inf
    ) -> Result | Batch:
        if self.tally.is_finished:
            return self._result()
        progress = Progress(
            batches=self.tally.batches,
            done=self.tally.done - self.tally.left,
            total=self.call.approved["rows"],
            unit="rows",
            wait_s=max(wait_s, Batcher.of(self.call.client.settings.kind).pause_s(held_s)),
            waiting_for=waiting_for,
            pace=asdict(pace),
        )
        return Batch(self._result(), progress)
