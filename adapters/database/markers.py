"""The marker: one row that commits with each write, and holds its counts and the encrypted rows for its undo.

A restored journal gives the keys of lost commands to new ones, so a marker also names its command and says whether the
write was undone. Markers of release 0.4.0 have neither. Their write was undone if its undo has a marker.
"""

# ruff: noqa: S608 (the table's name is quoted, and values are parameters)

import json
import zlib
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from typing import Any, Final

from cryptography.fernet import Fernet, InvalidToken

from adapters.database.connection.client import Database
from adapters.database.connection.session import Session
from adapters.database.marker_loss import require_markers_since
from adapters.database.marker_table import MarkerTable
from adapters.database.preview.time_limit import transaction_timeout_s
from remit import Call, Conflict, ErrorCode, Rejected, Result, Unavailable

ALREADY_UNDONE: Final = ErrorCode.ALREADY_UNDONE
UNDONE_MESSAGE: Final = "The database shows that this command ran and was undone afterwards. It is not run again."


def new_secret(_: Call[Any, Any]) -> str:
    """Return the key that encrypts a write's rows. Remit keeps it with the command, and erases it with that."""
    return Fernet.generate_key().decode()


@dataclass(frozen=True)
class Record:
    """The unencrypted part of a marker. `command` is empty in a marker of release 0.4.0."""

    counts: Mapping[str, Any]
    command: str = ""
    is_undone: bool = False
    written_at: str = ""

    @property
    def summary(self) -> str:
        """The text that the table stores."""
        return json.dumps({**self.counts, "command": self.command, "undone": self.is_undone})

    @property
    def state_suffix(self) -> str:
        """What a preview adds to its state when it has told the approver about this marker."""
        return f" after {self.command or 'an unnamed command'}"

    def belongs_to(self, call: Call[Any, Any]) -> bool:
        """Whether an attempt of this command wrote the marker."""
        if self.command:
            return self.command == call.command_id
        return call.is_resend and not str(call.approved).endswith(self.state_suffix)


@dataclass(frozen=True)
class Marker:
    """One write's marker, inside a transaction. `undo_key` is the key of the marker of its undo."""

    session: Session
    key: str
    secret: str | None = None
    undo_key: str = ""

    @property
    def _table(self) -> MarkerTable:
        return MarkerTable.of(self.session.settings.kind)(self.session)

    async def claim(self) -> Record | None:
        """Insert the marker, or lock and return the existing one. An attempt in progress is awaited."""
        if await self._table.claim(self.key):
            return None
        return await self.record(locks=True)

    async def record(self, *, locks: bool = False) -> Record | None:
        """Return the marker's unencrypted part, or None if there is no marker."""
        lock = self._table.lock if locks else ""
        undo = "SELECT 1 FROM MARKER WHERE \"key\" = $2 AND summary <> ''"
        query = f'SELECT summary, written_at, ({undo}) FROM MARKER WHERE "key" = $1{lock}'
        rows = await self._table.run(query, self.key, self.undo_key)
        if not rows:
            return None
        counts = json.loads(rows[0][0])
        command = counts.pop("command", "")
        is_undone = counts.pop("undone", False)
        if not command and not is_undone:
            is_undone = rows[0][2] is not None
        return Record(counts, command, is_undone, written_at=rows[0][1])

    async def document(self) -> dict[str, Any] | None:
        """Return the saved document, or None once it has expired or lost its key."""
        token = await self.payload()
        if not (token and self.secret):
            return None
        try:
            return dict(json.loads(zlib.decompress(Fernet(self.secret).decrypt(token))))
        except InvalidToken:
            return None

    async def payload(self) -> bytes | None:
        """Return the stored payload, or None if there is none."""
        return next(iter(await self._table.payloads('"key" = $1', self.key)), None)

    async def payloads_since(self, suffix: str, limit: int) -> list[bytes]:
        """Return the newest payloads that were stored after this marker, under keys that end in `suffix`."""
        since = 'written_at >= (SELECT written_at FROM MARKER WHERE "key" = $1)'
        return await self._table.payloads(
            f'{since} AND "key" LIKE $2 ORDER BY written_at DESC LIMIT {limit}', self.key, f"%{suffix}"
        )

    async def store(self, key: str, *, payload: bytes) -> None:
        """Store a payload in a row of the marker table that stands for no write. It expires like the others."""
        await self._table.store(key, "{}", payload)

    async def store_document(self, document: Mapping[str, Any]) -> None:
        """Like `store`, under this marker's key and for `document` to read."""
        await self._table.store(self.key, "{}", self._encrypted(document))

    def _encrypted(self, document: Mapping[str, Any]) -> bytes | None:
        return Fernet(self.secret).encrypt(zlib.compress(json.dumps(document).encode(), 1)) if self.secret else None

    async def mark_undone(self, record: Record) -> None:
        """Record that the write no longer stands."""
        await self._table.defer(
            'UPDATE MARKER SET summary = $2 WHERE "key" = $1', self.key, replace(record, is_undone=True).summary
        )

    async def write(self, record: Record, document: Mapping[str, Any]) -> int:
        """Fill in the marker, and return the size of its payload."""
        payload = self._encrypted(document)
        await self._table.store(self.key, record.summary, payload)
        return len(payload or b"")

    async def commit(self, record: Record, document: Mapping[str, Any]) -> Result:
        """Fill in the marker, and commit the transaction."""
        await self.write(record, document)
        await self.session.commit()
        return self._result(record, document)

    async def result(self, record: Record) -> Result:
        """Return the result of the attempt that wrote the marker."""
        return self._result(record, await self.document() or {})

    def _result(self, record: Record, document: Mapping[str, Any]) -> Result:
        data = {**record.counts, **document.get("data", {})}
        return Result(self.key, data=data, output=document.get("output"), notice=document.get("notice", ""))


@asynccontextmanager
async def claimed(call: Call[Any, Database]) -> AsyncIterator[tuple[Marker, Record | None]]:
    """Open the write's transaction and claim its marker. Yields the existing record too, which may be another's."""
    is_settled = False
    try:
        async with call.client.writing(transaction_timeout_s(call), is_total=True) as session:
            marker = Marker(session, call.key, call.saved, call.undo_key)
            earlier = await marker.claim()
            if earlier is None and call.is_resend:
                await require_markers_since(session, call.accepted_at_ms)
            is_settled = earlier is None or not earlier.belongs_to(call)
            yield marker, earlier
    except Rejected as error:
        if is_settled or not call.is_resend:
            raise
        # A refusal would say that nothing was written, but only the marker can tell that of an earlier attempt.
        raise Unavailable(message=error.message) from None


async def lookup(call: Call[Any, Database]) -> Result | None:
    """Return the result if the write has committed. Claiming the marker waits for a commit that is under way."""
    async with claimed(call) as (marker, earlier):
        if earlier is None or not earlier.belongs_to(call):
            return None
        if earlier.is_undone:
            raise Conflict(ALREADY_UNDONE, UNDONE_MESSAGE)
        return await marker.result(earlier)
