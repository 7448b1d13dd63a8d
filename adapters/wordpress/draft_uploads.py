"""Trashes a working copy after its uploads have been attached to the post that now shows them.

WordPress attaches a file to the post in whose editor it was uploaded, and its REST API hides the file's record from
visitors unless that post is public. Moving a file twice is harmless, and a trashed draft proves that all were moved.
"""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import Sequence
from typing import Final

from _remit.error_codes import ErrorCode
from adapters.http.responses import Reply
from adapters.http.system import HttpSystem
from adapters.http.writes import HttpWrite, multi_request_bounds
from adapters.wordpress.refusals import UPDATE, classify_refusal
from adapters.wordpress.rest import API
from execution.core.events import canonical
from execution.core.outcomes import FailureClass, Landed, Lost, Receipt, Refused, Unsent, WriteOutcome

MOVES_S: Final = 10.0


class TrashingAfterMoves(HttpWrite):
    """Each request has its own connection, because many hosts close one after a response."""

    def __init__(self, system: HttpSystem, media_ids: Sequence[str], post_id: str, trash: HttpWrite) -> None:
        super().__init__(system, multi_request_bounds(system.bounds, MOVES_S), {}, _classify_move)
        body = canonical({"post": int(post_id)}).encode()
        self._moves = [system.write("POST", f"{API}/media/{each}", body, judge=_classify_move) for each in media_ids]
        self._trash = trash

    @property
    def request_digest(self) -> str:
        digests = [each.request_digest for each in (*self._moves, self._trash)]
        return hashlib.sha256("\n".join(digests).encode()).hexdigest()

    async def connect(self) -> WriteOutcome | None:
        for write in (*self._moves, self._trash):
            if failure := await write.connect():
                return failure
        return None

    async def close(self) -> None:
        for write in (*self._moves, self._trash):
            await write.close()

    async def _send_on_connection(self, deadline_s: float) -> WriteOutcome:
        now_s = asyncio.get_running_loop().time
        until_s = now_s() + deadline_s
        try:
            for move in self._moves:
                move.written = self.written
                outcome = await move.send(until_s - now_s())
                if isinstance(outcome, Lost | Unsent):  # the trashing has not been sent
                    return Unsent(code=outcome.code)
                # A file that this account may not change stays attached, and its URL still works.
                if isinstance(outcome, Refused) and outcome.failure is FailureClass.TRANSIENT:
                    return outcome
                if not self.may_write():
                    return Unsent(code=ErrorCode.SEND_BUDGET)
            self._trash.written = self.written
            return await self._trash.send(until_s - now_s())
        finally:
            await self.close()


def _classify_move(reply: Reply) -> WriteOutcome:
    if reply.status == 200:
        return Landed(receipt=Receipt(resource_id="moved"))
    return classify_refusal(reply, UPDATE)
