"""The marker: one row that commits with each write, and holds its counts and the encrypted rows for its undo.

A restored journal gives the keys of lost commands to new ones, so a marker also names its command and says whether the
write was undone. Markers of release 0.4.0 have neither. Their write was undone if its undo has a marker.
"""

# ruff: noqa: S608 (the table's name is quoted, and values are parameters)

from __future__ import annotations

import json
import zlib
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from typing import Any, Final

from cryptography.fernet import Fernet, InvalidToken

from adapters._database.connection.client import Database
from adapters._database.connection.session import Session
from adapters._database.preview.forecast import timeout_s
from remit import Call, Conflict, Rejected, Result, Unavailable

KEPT_DAYS: Final = 31
"""Just above the time for which Remit keeps the key."""
ALREADY_UNDONE: Final = "already_undone"
UNDONE_MESSAGE: Final = "The database shows that this command ran and was undone afterwards. It is not run again."
_CLEARED_PER_WRITE: Final = 20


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

    async def run(self, sql: str, *parameters: object) -> list[Any]:
        """Run a statement in which MARKER stands for the table, and `$1` for the first parameter."""
        text = sql.replace("$", "?") if self.session.settings.is_sqlite else sql
        return (await self.session.run(text.replace("MARKER", self.session.settings.marker, 2), parameters)).rows

    async def claim(self) -> Record | None:
        """Insert the marker, or lock and return the existing one. An attempt in progress is awaited."""
        if await self.run("INSERT INTO MARKER (key) VALUES ($1) ON CONFLICT DO NOTHING RETURNING key", self.key):
            return None
        return await self.record(locks=True)

    async def record(self, *, locks: bool = False) -> Record | None:
        """Return the marker's unencrypted part, or None if there is no marker."""
        lock = " FOR UPDATE" if locks and not self.session.settings.is_sqlite else ""
        rows = await self.run(f"SELECT summary, written_at FROM MARKER WHERE key = $1{lock}", self.key)
        if not rows:
            return None
        counts = json.loads(rows[0][0])
        command = counts.pop("command", "")
        is_undone = counts.pop("undone", False)
        if not command and not is_undone:
            is_undone = bool(await self.run("SELECT 1 FROM MARKER WHERE key = $1 AND summary <> ''", self.undo_key))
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
        return next(iter(await self._payloads("key = $1", self.key)), None)

    async def payloads_since(self, suffix: str, limit: int) -> list[bytes]:
        """Return the newest payloads that were stored after this marker, under keys that end in `suffix`."""
        since = "written_at >= (SELECT written_at FROM MARKER WHERE key = $1)"
        return await self._payloads(
            f"{since} AND key LIKE $2 ORDER BY written_at DESC LIMIT {limit}", self.key, f"%{suffix}"
        )

    async def _payloads(self, condition: str, *parameters: object) -> list[bytes]:
        as_hex = "hex(payload)" if self.session.settings.is_sqlite else "encode(payload, 'hex')"
        rows = await self.run(f"SELECT {as_hex} FROM MARKER WHERE payload IS NOT NULL AND {condition}", *parameters)
        return [bytes.fromhex(row[0]) for row in rows]

    async def store(self, key: str, *, payload: bytes) -> None:
        """Store a payload in a row of the marker table that stands for no write. It expires like the others."""
        await self.run(
            "INSERT INTO MARKER (key, summary, payload) VALUES ($1, '{}', $2) "
            "ON CONFLICT (key) DO UPDATE SET payload = excluded.payload, written_at = CURRENT_TIMESTAMP",
            key,
            payload,
        )

    async def mark_undone(self, record: Record) -> None:
        """Record that the write no longer stands."""
        await self.run(
            "UPDATE MARKER SET summary = $2 WHERE key = $1", self.key, replace(record, is_undone=True).summary
        )

    async def commit(self, record: Record, document: Mapping[str, Any]) -> Result:
        """Fill in the marker, clear some expired ones, and commit the transaction."""
        payload = Fernet(self.secret).encrypt(zlib.compress(json.dumps(document).encode(), 1)) if self.secret else None
        await self.run(
            "UPDATE MARKER SET summary = $2, payload = $3, written_at = CURRENT_TIMESTAMP WHERE key = $1",
            self.key,
            record.summary,
            payload,
        )
        is_sqlite = self.session.settings.is_sqlite
        expired = f"datetime('now', '-{KEPT_DAYS} days')" if is_sqlite else f"now() - interval '{KEPT_DAYS} days'"
        oldest = (
            f"SELECT key FROM MARKER WHERE payload IS NOT NULL AND written_at < {expired} "
            f"ORDER BY written_at LIMIT {_CLEARED_PER_WRITE}{'' if is_sqlite else ' FOR UPDATE SKIP LOCKED'}"
        )
        await self.run(f"UPDATE MARKER SET payload = NULL WHERE key {'IN' if is_sqlite else '= ANY'} ({oldest})")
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
        async with call.client.writing(timeout_s(call.client)) as session:
            marker = Marker(session, call.key, call.saved, call.undo_key)
            earlier = await marker.claim()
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
