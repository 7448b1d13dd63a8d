"""Sends the queries of independent pieces of work in the same round trips.

`together` runs each coroutine until it waits in `ask`, sends all that they wait for at once, and repeats. Work on many
tables therefore takes as many round trips as its longest chain of queries.

The coroutines are not tasks. Only one runs at a time, so the order of queries and locks is always the same, and a
coroutine can still use the session directly. Such a statement runs before the queries that are waiting. A coroutine
must not wait in `ask` inside a timeout or a second transaction of its own, whose limit would then hit the others.

Round trips decide how long rows stay locked, and several connections would share neither a snapshot nor locks.
"""

import asyncio
import types
from collections.abc import Callable, Coroutine, Generator, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from adapters.database.connection.session import Request, Row, Rows, Session, Statement
from remit import Rejected


async def ask(session: Session, sql: str, parameters: Sequence[Any] | None = None) -> Rows:
    """Like `Session.run`, but share the round trip when called inside `together`."""
    return (await ask_all(session, [(sql, parameters)]))[0]


async def ask_all(session: Session, statements: Sequence[Statement], *, is_isolated: bool = False) -> list[Rows]:
    """Like `ask` for statements that must follow each other."""
    return await results_of(session, Request(statements, is_isolated=is_isolated))


async def ask_rows(session: Session, sql: str, consume: Callable[[Row], None]) -> None:
    """Like `ask`, in bounded memory. An error in `consume` can abort the transaction."""
    await results_of(session, Request([sql], consume))


async def results_of(session: Session, request: Request) -> list[Rows]:
    """Return a request's results, or raise its error. It is sent once, however many coroutines wait for it."""
    while not request.is_done:
        await _send(session, [request])
    if request.error:
        raise request.error
    return request.results


async def together[T](
    session: Session, coroutines: Iterable[Coroutine[Any, Any, T]], *, is_isolated: bool = False
) -> list[T]:
    """Return the results of the coroutines in their order. With `is_isolated`, no failed query aborts the transaction.

    Raises the Rejected of the first coroutine that has one, as a loop would. Any other error is raised at once, and so
    is one that aborts the transaction, because the coroutines before it cannot finish.
    """
    branches = [_Branch(session, coroutine) for coroutine in coroutines]
    try:
        while requests := await _advance(branches):
            for request in requests:
                request.is_isolated |= is_isolated
            await _send(session, requests)
    finally:
        for branch in branches:
            await branch.cancel()
    for branch in branches:
        if branch.error:
            raise branch.error
    return [branch.result for branch in branches]


async def together_by_key[Key, T](session: Session, coroutines: Mapping[Key, Coroutine[Any, Any, T]]) -> dict[Key, T]:
    """Like `together`, with each result under its coroutine's key."""
    return dict(zip(coroutines, await together(session, coroutines.values()), strict=True))


async def both[Key, T](
    session: Session, first: Coroutine[Any, Any, Key], second: Coroutine[Any, Any, T]
) -> tuple[Key, T]:
    """Like `together` for two results of different types."""
    results: list[Any] = await together(session, [first, second])
    return results[0], results[1]


async def _advance(branches: Sequence[_Branch]) -> list[Request]:
    """Let the branches continue, and return what those before the first failed one wait for."""
    for branch in branches:
        if any(request.is_fatal for request in branch.requests):
            await branch.resume()
            if branch.error:
                raise branch.error
    requests: list[Request] = []
    for branch in branches:
        await branch.resume()
        if branch.error:
            break
        requests += branch.requests
    return list(dict.fromkeys(requests))


async def _send(session: Session, requests: Sequence[Request]) -> None:
    if session.running_branches and all(map(session.can_combine, requests)):
        await _Wait(session, requests)
    else:
        await session.exchange(requests)


@dataclass(frozen=True)
class _Wait:
    """Suspends a coroutine, and hands its requests to the nearest `together` of the same session."""

    session: Session
    requests: Sequence[Request]

    def __await__(self) -> Generator[_Wait]:
        yield self


class _Branch:
    """One coroutine of `together`. `requests` are those for which it waits."""

    def __init__(self, session: Session, coroutine: Coroutine[Any, Any, Any]) -> None:
        self._session = session
        self._coroutine = coroutine
        self._has_ended = False
        self.requests: Sequence[Request] = ()
        self.result: Any = None
        self.error: Rejected | None = None

    async def resume(self, interruption: BaseException | None = None) -> None:
        """Run the coroutine until it waits for requests or ends."""
        if self._has_ended:
            return
        self.requests = ()
        self._session.running_branches += 1
        try:
            await self._run(interruption)
        except Rejected as error:
            if self._session.is_aborted:
                raise
            self.error = error
        finally:
            self._session.running_branches -= 1
            self._has_ended = not self.requests

    async def cancel(self) -> None:
        """Let an unfinished coroutine clean up."""
        cancellation = asyncio.CancelledError()
        try:
            await self.resume(cancellation)
        except asyncio.CancelledError as error:
            if error is not cancellation:
                raise

    @types.coroutine
    def _run(self, interruption: BaseException | None) -> Generator[Any]:
        """Do what `await` does, but keep a `_Wait` from reaching the event loop."""
        while True:
            try:
                awaited = self._coroutine.throw(interruption) if interruption else self._coroutine.send(None)
            except StopIteration as stop:
                self.result = stop.value
                return
            if isinstance(awaited, _Wait) and awaited.session is self._session:
                self.requests = awaited.requests
                return
            interruption = None
            try:
                yield awaited
            except BaseException as error:  # noqa: BLE001 - it is meant for the coroutine
                interruption = error
