"""Ends a read whose HTTP client has gone. That is how protocol version 2026-07-28 and `remit connect` cancel a call."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from typing import Any

_Receive = Callable[[], Awaitable[Mapping[str, Any]]]


async def unless_disconnected[Result](receive: _Receive, work: Coroutine[Any, Any, Result]) -> Result | None:
    """Return the work's result, or cancel it and return None. The request's body must have been read."""
    working = asyncio.create_task(work)
    leaving = asyncio.create_task(_disconnect(receive))
    try:
        await asyncio.wait([working, leaving], return_when=asyncio.FIRST_COMPLETED)
        return working.result() if working.done() else None
    finally:
        working.cancel()
        leaving.cancel()


async def _disconnect(receive: _Receive) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass
