"""The marker: one row that commits with each write, and holds its counts and the encrypted rows for its undo."""

# ruff: noqa: S608 (the table's name is quoted, and values are parameters)

from __future__ import annotations

import json
import zlib
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any, Final

from cryptography.fernet import Fernet, InvalidToken

from adapters._database._preview import timeout_s
from adapters._database.connection import Database
from adapters._database.connection_session import Session
from execution.api._connector import Call
from execution.api.model import Rejected, Result, Unavailable

KEPT_DAYS: Final = 31
"""Just above the time for which Remit keeps the key."""
_CLEARED_PER_WRITE: Final = 20


def new_secret(_: Call[Any, Any]) -> str:
    """Return the key that encrypts a write's rows. Remit keeps it with the command, and erases it with that."""
    return Fernet.generate_key().decode()


@dataclass(frozen=True)
class Marker:
    """One write's marker, inside a transaction of the writer."""

    session: Session
    key: str
    secret: str | None

    async def _run(self, sql: str, *parameters: object) -> list[Any]:
        text = sql.replace("$", "?") if self.session.settings.is_sqlite else sql
        return (await self.session.run(text.replace("MARKER", self.session.settings.marker, 2), parameters)).rows

    async def claim(self) -> Result | None:
        """Insert the marker, or return the result of the attempt that did. An attempt in progress is awaited."""
        if await self._run("INSERT INTO MARKER (key) VALUES ($1) ON CONFLICT DO NOTHING RETURNING key", self.key):
            return None
        summary, document = await self.load()
        return self._result(summary, document or {})

    async def load(self) -> tuple[dict[str, Any] | None, dict[str, Any] | None]:
        """Return the counts and the saved document. The document is None once it has expired or lost its key."""
        payload = "CAST(payload AS text)" if self.session.settings.is_sqlite else "encode(payload, 'escape')"
        for summary, token in await self._run(f"SELECT summary, {payload} FROM MARKER WHERE key = $1", self.key):
            try:
                packed = Fernet(self.secret).decrypt(token) if token and self.secret else None
            except InvalidToken:
                packed = None
            return json.loads(summary), None if packed is None else json.loads(zlib.decompress(packed))
        return None, None

    async def commit(self, summary: Mapping[str, Any], document: Mapping[str, Any]) -> Result:
        """Fill in the marker, clear some expired ones, and commit the transaction."""
        payload = Fernet(self.secret).encrypt(zlib.compress(json.dumps(document).encode(), 1)) if self.secret else None
        await self._run(
            "UPDATE MARKER SET summary = $2, payload = $3 WHERE key = $1", self.key, json.dumps(summary), payload
        )
        is_sqlite = self.session.settings.is_sqlite
        expired = f"datetime('now', '-{KEPT_DAYS} days')" if is_sqlite else f"now() - interval '{KEPT_DAYS} days'"
        oldest = (
            f"SELECT key FROM MARKER WHERE payload IS NOT NULL AND written_at < {expired} "
            f"ORDER BY written_at LIMIT {_CLEARED_PER_WRITE}{'' if is_sqlite else ' FOR UPDATE SKIP LOCKED'}"
        )
        await self._run(f"UPDATE MARKER SET payload = NULL WHERE key {'IN' if is_sqlite else '= ANY'} ({oldest})")
        await self.session.commit()
        return self._result(summary, document)

    def _result(self, summary: Mapping[str, Any] | None, document: Mapping[str, Any]) -> Result:
        return Result(self.key, data=summary or {}, output=document.get("output"))


@asynccontextmanager
async def claimed(call: Call[Any, Database]) -> AsyncIterator[tuple[Marker, Result | None]]:
    """Open the write's transaction and claim its marker. Yields the result too if the write has already committed."""
    is_settled = False
    try:
        async with call.client.writing(timeout_s(call.client)) as session:
            marker = Marker(session, call.key, call.saved)
            earlier = await marker.claim()
            is_settled = True
            yield marker, earlier
    except Rejected as error:
        if is_settled or not call.is_resend:
            raise
        # A refusal would say that nothing was written, but only the marker can tell that of an earlier attempt.
        raise Unavailable(message=error.message) from None


async def lookup(call: Call[Any, Database]) -> Result | None:
    """Return the result if the write has committed. Claiming the marker waits for a commit that is under way."""
    async with claimed(call) as (_, earlier):
        return earlier
