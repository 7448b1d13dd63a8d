"""The table of markers, whose SQL each database provides."""

# ruff: noqa: S608 (the table's name is quoted, and values are parameters)

from abc import abstractmethod
from typing import Any, Final

from adapters.database.connection.rounds import ask
from adapters.database.connection.session import Session
from adapters.database.parts import Part

KEPT_DAYS: Final = 31
"""Just above the time for which Remit keeps the key."""
CLEARED_AT_ONCE: Final = 20


class MarkerTable(Part):
    """The marker table in one transaction. The default methods need ON CONFLICT and RETURNING.

    Attributes:
        placeholder: What precedes the number of a parameter.
        lock: The clause that locks the rows of a query.
        payload_hex: The expression for a payload in hexadecimal.
    """

    placeholder = "?"
    lock = " FOR UPDATE"
    payload_hex = "hex(payload)"

    def __init__(self, session: Session) -> None:
        self.session = session

    async def run(self, sql: str, *parameters: object) -> list[Any]:
        """Run a statement in which MARKER stands for the table, and `$1` for the first parameter."""
        return (await ask(self.session, self._text(sql), parameters)).rows

    async def defer(self, sql: str, *parameters: object) -> None:
        """Like `run` for a change that can be sent with the next request, or with the commit."""
        await self.session.defer((self._text(sql), parameters))

    def _text(self, sql: str) -> str:
        return sql.replace("$", self.placeholder).replace("MARKER", self.session.settings.marker)

    async def claim(self, key: str) -> bool:
        """Insert an empty marker, and return whether it is new. Waits for a transaction that holds the key."""
        return bool(await self.run("INSERT INTO MARKER (key) VALUES ($1) ON CONFLICT DO NOTHING RETURNING key", key))

    async def store(self, key: str, summary: str, payload: bytes | None) -> None:
        """Insert or replace a row."""
        await self.defer(
            "INSERT INTO MARKER (key, summary, payload) VALUES ($1, $2, $3) ON CONFLICT (key) DO UPDATE "
            "SET summary = excluded.summary, payload = excluded.payload, written_at = CURRENT_TIMESTAMP",
            key,
            summary,
            payload,
        )

    async def payloads(self, condition: str, *parameters: object) -> list[bytes]:
        """Return the payloads of the rows that meet a condition."""
        query = f"SELECT {self.payload_hex} FROM MARKER WHERE payload IS NOT NULL AND {condition}"
        return [bytes.fromhex(row[0]) for row in await self.run(query, *parameters)]

    @abstractmethod
    async def clear_expired(self, keep_days: int) -> int:
        """Remove the oldest few expired payloads without waiting for a lock, and return how many. Their keys stay."""
