"""Prepared HTTP writes: build the request, connect, pass the fence, then send.

Most writes are one request. Some systems need several: invisible objects are stored first, and a final request makes
the change visible. These are sent in sequence on the connection that was opened before the fence:

* A `PreparatoryRequest` has no visible effect and is content-addressed, so repeating it creates the same object. If it
  fails, the final request was never sent: the result is `Unsent`, or `Refused` if the system gave a reason.
* The final request is also built in advance. If a response selects between variants (a system may store a text with or
  without its last newline), all variants are prepared and covered by the digest, and one is sent.

If the connection ends between two requests, the write stops, because nothing may connect after the fence. The `bounds`
of such a write are longer, because its last request can start later than a single request would.
"""

import asyncio
import hashlib
import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from types import MappingProxyType
from typing import Final, Protocol

from _remit.error_codes import ErrorCode
from adapters.http.responses import NoReply, Reply, UnreadableResponse
from execution.core.outcomes import FailureClass, Lost, Refused, Unsent, WriteOutcome
from execution.core.quiescence import Bounds

Judge = Callable[[Reply], WriteOutcome]
"""Classifies a complete response. May raise `UnreadableResponse`."""
Made = Callable[[Reply], str | WriteOutcome]
"""Returns the id of what a preparatory request created, or its failure. May raise `UnreadableResponse`."""
ANSWER_S: Final = 30.0
"""How long to wait for the response after sending a large body."""
ONLY: Final = ""
"""The effect's key when a write has only one."""


class PlannedRequest(Protocol):
    """One request whose bytes are known. `digest` covers method, target and body, and no credentials."""

    @property
    def digest(self) -> str: ...


class WriteConnection(Protocol):
    """A connection opened before the fence. `idle` means that it is open and has no unsolicited data."""

    @property
    def closed_by_peer(self) -> bool: ...

    @property
    def idle(self) -> bool: ...

    def abortive(self) -> None:
        """Make close reset the connection and drop unsent data."""
        ...

    def graceful(self) -> None:
        """Make close shut the connection down cleanly."""
        ...

    async def release(self) -> None: ...


class ConnectionOpener(Protocol):
    """What opens connections and exchanges on them; `adapters.http.system.HttpSystem`."""

    async def open(self) -> WriteConnection | Unsent | Refused: ...

    async def exchange(
        self,
        planned: PlannedRequest,
        connection: WriteConnection,
        written: Callable[[], None],
        deadline_s: float,
        write_s: float,
    ) -> Reply | NoReply: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class PreparatoryRequest:
    """A request sent before the effect. `made` extracts the stored object's id; the last id selects the effect."""

    request: PlannedRequest
    made: Made


def _no_op_written_callback() -> None:
    """Nobody asked to be told of writing."""


def _always_allow_write() -> bool:
    return True


def multi_request_bounds(bounds: Bounds, within_s: float) -> Bounds:
    """The bounds of a multi-request write whose last request begins at most `within_s` after its fence."""
    incomplete_s = None if bounds.incomplete_s is None else bounds.incomplete_s + within_s
    return replace(bounds, budget_s=within_s, incomplete_s=incomplete_s)


class HttpWrite:
    """A `Prepared` write, sent at most once and only on the connection that `connect` opened.

    `write_s` limits the time from the first to the last byte of a large body, after which the connection is reset.
    """

    def __init__(
        self,
        system: ConnectionOpener,
        bounds: Bounds,
        effects: Mapping[str, PlannedRequest],
        judge: Judge,
        preparations: tuple[PreparatoryRequest, ...] = (),
        write_s: float | None = None,
    ) -> None:
        self._write_s = write_s
        self._system, self._bounds, self._judge = system, bounds, judge
        self._effects, self._preparations = MappingProxyType(dict(effects)), preparations
        self._connection: WriteConnection | None = None
        self.written: Callable[[], None] = _no_op_written_callback
        self.may_write: Callable[[], bool] = _always_allow_write

    @property
    def request_digest(self) -> str:
        digests = [step.request.digest for step in self._preparations]
        digests += [planned.digest for _, planned in sorted(self._effects.items())]
        return digests[0] if len(digests) == 1 else hashlib.sha256("\n".join(digests).encode()).hexdigest()

    @property
    def bounds(self) -> Bounds:
        known = self._bounds
        return known if self._write_s is None else replace(known, budget_s=known.budget_s + self._write_s)

    async def connect(self) -> WriteOutcome | None:
        await self.close()
        opened = await self._system.open()
        if isinstance(opened, Unsent | Refused):
            return opened
        self._connection = opened
        return None

    def take_connection(self, holder: HttpWrite) -> None:
        """Use a connection that was opened before the fence, for a request that could not be built until now."""
        self._connection = holder._connection
        holder._connection = None

    async def send(self, deadline_s: float) -> WriteOutcome:
        return await self._send_on_connection(deadline_s)

    async def _send_on_connection(self, deadline_s: float) -> WriteOutcome:
        connection = self._connection
        if connection is None:
            return Unsent(code=ErrorCode.NO_CONNECTION)
        if connection.closed_by_peer:
            await self.close()
            return Unsent(code="connection_closed")
        longest_s = math.inf if self._write_s is None else self._write_s + ANSWER_S
        until_s = asyncio.get_running_loop().time() + min(deadline_s, longest_s)
        try:
            return await self._send_in_sequence(connection, until_s)
        finally:
            await self.close()

    async def close(self) -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            await connection.release()

    async def _send_in_sequence(self, connection: WriteConnection, until_s: float) -> WriteOutcome:
        name = ONLY
        for step in self._preparations:
            reply = await self._send_and_read_reply(step.request, connection, until_s)
            made = _classify_preparation(step, reply)
            if not isinstance(made, str):
                return made
            if not connection.idle or (isinstance(reply, Reply) and reply.last):
                return Unsent(code=ErrorCode.CONNECTION_NOT_KEPT)
            if not self.may_write():
                return Unsent(code=ErrorCode.SEND_BUDGET)
            name = made
        effect = self._effects.get(name)
        if effect is None:
            return Refused(failure=FailureClass.PERMANENT, code="prepared_differently")
        return self._classify_reply(await self._send_and_read_reply(effect, connection, until_s))

    async def _send_and_read_reply(
        self, planned: PlannedRequest, connection: WriteConnection, until_s: float
    ) -> Reply | NoReply:
        left_s = until_s - asyncio.get_running_loop().time()
        if left_s <= 0:
            return NoReply(code=ErrorCode.NO_ANSWER_IN_TIME, sent=False)
        connection.abortive()
        write_s = math.inf if self._write_s is None else self._write_s
        reply = await self._system.exchange(planned, connection, self.written, left_s, write_s)
        if isinstance(reply, Reply):
            connection.graceful()
        return reply

    def _classify_reply(self, reply: Reply | NoReply) -> WriteOutcome:
        if isinstance(reply, NoReply):
            return Lost(code=reply.code) if reply.sent else Unsent(code=reply.code)
        try:
            return self._judge(reply)
        except UnreadableResponse:
            return Lost(code=ErrorCode.UNREADABLE_ANSWER)


def _classify_preparation(step: PreparatoryRequest, reply: Reply | NoReply) -> str | WriteOutcome:
    """Classify a preparation's result. An unknown outcome is harmless, because the effect was not yet sent."""
    if isinstance(reply, NoReply):
        return Unsent(code=reply.code)
    try:
        made = step.made(reply)
    except UnreadableResponse:
        return Unsent(code=ErrorCode.UNREADABLE_ANSWER)
    return Unsent(code=made.code) if isinstance(made, Lost) else made
