"""Two requests under one attempt, of which the second only tidies up after the first has landed."""

import asyncio
import hashlib
from collections.abc import Callable

from adapters.http.writes import HttpWrite
from execution.core.outcomes import Landed, WriteOutcome


class ChainedWrite:
    """A `Prepared` write. Each request has its own connection, because many hosts close one after a response.

    The digest covers both requests, so neither is sent without a journaled attempt. The bounds are those of the first,
    because a lookup that finds it absent also rules out the second.
    """

    def __init__(self, first: HttpWrite, second: HttpWrite, should_continue: Callable[[], bool]) -> None:
        self._first = first
        self._second = second
        self._should_continue = should_continue
        self.request_digest = hashlib.sha256(f"{first.request_digest}\n{second.request_digest}".encode()).hexdigest()
        self.bounds = first.bounds
        self.written = first.written

    async def connect(self) -> WriteOutcome | None:
        failure = await self._first.connect()
        if failure is None:
            await self._second.connect()  # now, because nothing may connect after the fence
        return failure

    async def send(self, deadline_s: float) -> WriteOutcome:
        now_s = asyncio.get_running_loop().time
        until_s = now_s() + deadline_s
        self._first.written = self.written
        first = await self._first._send_on_connection(deadline_s)
        if not isinstance(first, Landed) or not self._should_continue():
            return first
        second = await self._second._send_on_connection(until_s - now_s())
        return second if isinstance(second, Landed) else first

    async def close(self) -> None:
        await self._first.close()
        await self._second.close()
