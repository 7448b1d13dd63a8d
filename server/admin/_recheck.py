"""Asks a worker whether the value behind a waiting proposal's diff has changed."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final

from execution.bus._signals import NEW_READ
from execution.core.command import Command
from execution.store import _reads
from execution.store._rechecks import find_recheck, found_change, request_recheck
from execution.store.errors import StoreError
from server.installation import Installation

REPEAT_MS: Final = 30_000
"""How often an open page asks again."""
_CLAIM_WAIT_S: Final = 0.5
_RESULT_WAIT_S: Final = 2.0
_POLL_S: Final = 0.02


async def recheck_diff(installation: Installation, root: Command, operator: str, *, wait: bool) -> None:
    """Request a comparison. With `wait`, do so even if the last one is recent, and give a worker a moment to finish."""
    store, clock = installation.store, installation.clock

    async def latest() -> _reads.ReadRecord | None:
        return await store.read(lambda conn: find_recheck(conn, root.command_id, clock.now_ms()))

    last = await latest()
    is_fresh = last is not None and (bool(found_change(last)) or clock.now_ms() - last.created_at_ms < REPEAT_MS)
    if (last is not None and last.is_open) or (is_fresh and not wait):
        return
    with suppress(StoreError):  # the page is still useful, and the write has its own check
        await store.transact(lambda conn: request_recheck(conn, root, operator, clock.now_ms()), locks=_reads.LOCKS)
        installation.signals.send(NEW_READ)
        for poll in range(int(_RESULT_WAIT_S / _POLL_S) if wait else 0):
            await asyncio.sleep(_POLL_S)
            last = await latest()
            if last is None or not last.is_open or (last.worker is None and poll * _POLL_S > _CLAIM_WAIT_S):
                return
