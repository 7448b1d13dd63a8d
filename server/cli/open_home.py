"""Keeps a home open between the lookup of a short name and the command that uses it."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from server.app import open_installation
from server.configuration.loader import Config
from server.runtime.installation import Installation


class OpenHome:
    """Runs two pieces of work in one opening of a home. The event loop stands still between them."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._runner = asyncio.Runner()
        self._last_work: asyncio.Future[Callable[[Installation], Awaitable[Any]]]
        self._holder: asyncio.Task[Any]

    def run_first[T](self, work: Callable[[Installation], Awaitable[T]]) -> T:
        """Open the home, run `work`, and leave the home open. Raises what `open_installation` raises."""

        async def open_and_run() -> T:
            result = asyncio.Future[T]()
            self._last_work = asyncio.Future()
            # The task groups of an open home must end in the task that began them.
            self._holder = asyncio.create_task(self._hold(work, result))
            await asyncio.wait([self._holder, result], return_when=asyncio.FIRST_COMPLETED)
            if self._holder.done():
                self._holder.result()
            return result.result()

        return self._runner.run(open_and_run())

    def run_last[T](self, work: Callable[[Installation], Awaitable[T]]) -> T:
        """Run `work`, and close the home."""

        async def run_and_close() -> T:
            self._last_work.set_result(work)
            result: T = await self._holder
            return result

        with self._runner:
            return self._runner.run(run_and_close())

    def close(self) -> None:
        """Close the home, if it is still open."""
        self._runner.close()

    async def _hold[T](self, first_work: Callable[[Installation], Awaitable[T]], result: asyncio.Future[T]) -> Any:
        async with open_installation(self._config) as at:
            result.set_result(await first_work(at))
            last_work = await self._last_work
            return await last_work(at)
