"""Sends independent reads at the same time."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from adapters.kubernetes.connection.client import PARALLEL_READS_MAX


async def in_parallel[Item, Result](read: Callable[[Item], Awaitable[Result]], items: Sequence[Item]) -> list[Result]:
    """Read each item, a few at a time. The first error cancels the other reads, and is raised."""
    waiting = enumerate(items)
    results: dict[int, Result] = {}

    async def read_waiting() -> None:
        for index, item in waiting:
            results[index] = await read(item)

    try:
        async with asyncio.TaskGroup() as readers:
            for _ in items[:PARALLEL_READS_MAX]:
                readers.create_task(read_waiting())
    except ExceptionGroup as errors:
        raise errors.exceptions[0] from None
    return [results[index] for index in range(len(items))]
