"""Create a term of one name at a time.

WordPress checks that a name is free and later inserts it, without a lock. A request that overlaps another can create a
second term of that name, with a numbered slug. The lock here covers the commands of one worker.
"""

import asyncio
from contextlib import suppress
from typing import Final
from weakref import WeakValueDictionary

from adapters.http.system import HttpSystem
from adapters.http.writes import ONLY, HttpWrite, Judge, PlannedRequest
from execution.core.outcomes import WriteOutcome

TURN_WAIT_S: Final = 10.0
_LOCKS: Final = WeakValueDictionary[tuple[HttpSystem, str], asyncio.Lock]()


class TermCreation(HttpWrite):
    """It waits for its turn in `connect`, because a request must be sent at once after the fence."""

    def __init__(self, system: HttpSystem, request: PlannedRequest, judge: Judge, *, name: str) -> None:
        super().__init__(system, system.bounds, {ONLY: request}, judge)
        self._lock = _LOCKS.setdefault((system, name.casefold()), asyncio.Lock())
        self._has_turn = False

    async def connect(self) -> WriteOutcome | None:
        await self.close()
        has_turn = False
        with suppress(TimeoutError):  # a request that is this far ahead is unlikely to overlap
            async with asyncio.timeout(TURN_WAIT_S):
                has_turn = await self._lock.acquire()
        try:
            return await super().connect()
        finally:
            self._has_turn = has_turn  # only now, because connecting begins with `close`

    async def close(self) -> None:
        if self._has_turn:
            self._has_turn = False
            self._lock.release()
        await super().close()
