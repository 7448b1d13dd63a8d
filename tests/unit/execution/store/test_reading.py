"""Snapshots beside the writer, and callers who stop waiting for them."""

from __future__ import annotations

import asyncio
from pathlib import Path

from execution.store import incarnation
from execution.store.opening import open_store

TURNS: tuple[int, ...] = tuple(range(0, 60, 3))
"""Turns of the event loop after which nobody waits any longer: before, within and after each statement."""


async def test_a_read_that_is_given_up_leaves_nothing_behind(database: Path) -> None:
    store = open_store(database)
    mine = asyncio.all_tasks()
    for turns in TURNS:
        read = asyncio.create_task(store.read(incarnation.identity))
        for _ in range(turns):
            await asyncio.sleep(0)
        while not read.done():  # as a task group does: again and again, until it has ended
            read.cancel()
            await asyncio.sleep(0)
    await store.close()
    assert asyncio.all_tasks() == mine
