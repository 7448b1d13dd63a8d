"""Moves files from one post to another, in the same attempt as a write of the post.

WordPress shows a file's record to visitors only if it is not private, and is attached to a public post or to none.
Moving a file twice is harmless. Each request has its own connection, because many hosts close one after a response.
"""

import asyncio
import hashlib
from collections.abc import Callable, Sequence
from typing import Final

from _remit.error_codes import ErrorCode
from adapters.http.responses import Reply
from adapters.http.system import HttpSystem
from adapters.http.writes import HttpWrite, Judge, multi_request_bounds
from adapters.wordpress.refusals import UPDATE, classify_refusal
from adapters.wordpress.rest import API
from execution.articles.ports.site_extras import Move
from execution.core.events import canonical
from execution.core.outcomes import FailureClass, Landed, Lost, Receipt, Refused, Unsent, WriteOutcome
from execution.core.request import Prepared, WrappedRequest

MOVES_S: Final = 10.0
"""The post's request begins at most this long after the fence. Otherwise the next attempt makes the remaining moves."""
MOVES_AT_ONCE: Final = 3
_MOVED: Final = Landed(receipt=Receipt(resource_id="moved"))


def write_after_moves(system: HttpSystem, moves: Sequence[Move], write: Prepared) -> Prepared:
    """Keep the write's digest, because an approval covers it and each attempt has other moves left to make."""
    return _WriteAfterMoves([_request(system, move) for move in moves], write)


def create_then_attach(system: HttpSystem, creation: Prepared, media_ids: Sequence[str]) -> Prepared:
    """Create a draft, and then give it these files."""
    return _MovesAfterWrite(system, creation, media_ids, lambda draft: draft.resource_id)


def publish_then_detach(system: HttpSystem, write: Prepared, media_ids: Sequence[str]) -> Prepared:
    """Write a post, and then take these files from it if the response shows it public."""
    return _MovesAfterWrite(system, write, media_ids, lambda post: "" if post.data.get("status") == "publish" else None)


def trash_after_moves(system: HttpSystem, media_ids: Sequence[str], post_id: str, trash: Prepared) -> Prepared:
    """Attach the files that an editor uploaded in a working copy to the post that now shows them."""
    fields: dict[str, object] = {"post": int(post_id)}
    moves = [_update(system, each, fields, _classify_optional_move) for each in media_ids]
    request = _WriteAfterMoves(moves, trash)
    digests = [each.request_digest for each in (*moves, trash)]
    request.request_digest = hashlib.sha256("\n".join(digests).encode()).hexdigest()
    return request


class _WriteAfterMoves(WrappedRequest):
    """The write is sent only after every move has landed, so finding its effect proves them too."""

    def __init__(self, moves: Sequence[HttpWrite], write: Prepared) -> None:
        super().__init__(write)
        self._moves = moves
        self.bounds = multi_request_bounds(write.bounds, max(MOVES_S, write.bounds.budget_s))

    async def connect(self) -> WriteOutcome | None:
        failure = await super().connect()
        if failure is None:
            await _connect_while_possible(self._moves)
        return failure

    async def send(self, deadline_s: float) -> WriteOutcome:
        now_s = asyncio.get_running_loop().time
        until_s = now_s() + deadline_s
        for move in self._moves:
            move.written = self.written
        for start in range(0, len(self._moves), MOVES_AT_ONCE):
            moves = self._moves[start : start + MOVES_AT_ONCE]
            for outcome in await asyncio.gather(*(move.send(until_s - now_s()) for move in moves)):
                if isinstance(outcome, Lost):  # harmless, because the write has not been sent
                    return Unsent(code=outcome.code)
                if not isinstance(outcome, Landed):
                    return outcome
            if not self.may_write():
                return Unsent(code=ErrorCode.SEND_BUDGET)
        return await super().send(until_s - now_s())

    async def close(self) -> None:
        for move in self._moves:
            await move.close()
        await super().close()


class _MovesAfterWrite(WrappedRequest):
    """The outcome is that of the write. After any failure, the remaining files stay where they are.

    `new_parent` maps the write's receipt to a post's ID, to an empty string for no post, or to None to move nothing.
    """

    def __init__(
        self, system: HttpSystem, write: Prepared, media_ids: Sequence[str], new_parent: Callable[[Receipt], str | None]
    ) -> None:
        super().__init__(write)
        self._system = system
        self._new_parent = new_parent
        # These are never sent. They hold the connections for requests that depend on the write's response.
        self._holders = {each: _request(system, Move(media_id=each)) for each in media_ids}

    async def connect(self) -> WriteOutcome | None:
        failure = await super().connect()
        if failure is None:
            await _connect_while_possible(list(self._holders.values()))
        return failure

    async def send(self, deadline_s: float) -> WriteOutcome:
        now_s = asyncio.get_running_loop().time
        until_s = now_s() + deadline_s
        outcome = await super().send(deadline_s)
        post_id = self._new_parent(outcome.receipt) if isinstance(outcome, Landed) else None
        if post_id is None:
            return outcome
        for media_id, holder in self._holders.items():
            move = _request(self._system, Move(media_id=media_id, post_id=post_id))
            move.take_connection(holder)
            if not isinstance(await move.send(until_s - now_s()), Landed):
                break
        return outcome

    async def close(self) -> None:
        for holder in self._holders.values():
            await holder.close()
        await super().close()


async def _connect_while_possible(moves: Sequence[HttpWrite]) -> None:
    """If the host limits connections, the moves that have one are still made."""
    for move in moves:
        if await move.connect():
            return


def _request(system: HttpSystem, move: Move) -> HttpWrite:
    # The API does not accept `inherit`, but WordPress stores that in place of `publish`.
    fields: dict[str, object] = {"post": int(move.post_id or 0), "status": "private" if move.is_private else "publish"}
    return _update(system, move.media_id, fields, _classify_move)


def _update(system: HttpSystem, media_id: str, fields: dict[str, object], judge: Judge) -> HttpWrite:
    return system.write("POST", f"{API}/media/{media_id}", canonical(fields).encode(), judge=judge)


def _classify_move(reply: Reply) -> WriteOutcome:
    return _MOVED if reply.status == 200 else classify_refusal(reply, UPDATE)


def _classify_optional_move(reply: Reply) -> WriteOutcome:
    """A file that this account may not change stays attached, and its URL still works."""
    outcome = _classify_move(reply)
    return _MOVED if isinstance(outcome, Refused) and outcome.failure is not FailureClass.TRANSIENT else outcome
