"""Groups the searchable texts of commands into blocks that a search can skip, outside the path of a proposal."""

import asyncio
from functools import partial

from execution.store.commands import search_blocks
from execution.store.writer import Store


async def build_search_blocks(store: Store) -> None:
    """Build blocks until too few rows are left for another, each in its own transaction."""
    while rows := await store.read(search_blocks.rows_of_next_block):
        bits_by_bucket = await asyncio.to_thread(search_blocks.build_filter, rows)
        store_block = partial(search_blocks.store_block, rows=rows, bits_by_bucket=bits_by_bucket)
        await store.transact(store_block, locks=search_blocks.LOCKS)
