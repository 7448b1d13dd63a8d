"""Keeps the index of changed objects up to date, outside the path of a write. Workers do it, and so does a search."""

import asyncio
from functools import partial
from typing import Final

from execution.core.calls.attachments import sealed_digest
from execution.store.commands import registry
from execution.store.objects import name_index
from execution.store.objects.name_index import RootRow, Write
from execution.views.history.changed_objects import changed_objects, indexed_names
from execution.views.history.named_writes import JOB, load_progress
from server.jobs import schedule
from server.jobs.journal.search_blocks import build_search_blocks
from server.runtime.installation import Installation

EVERY_S: Final = 300.0
SETTLED_MS: Final = 300_000
"""Proposals can commit out of order, so the index stays this far behind. A search reads newer commands directly."""
COMMANDS_PER_BATCH: Final = 200
NAMES_PER_TRANSACTION: Final = 2_000


async def index_periodically(at: Installation) -> None:
    """Index texts and names until cancelled. Workers that index the same command write the same entries."""
    while True:
        await asyncio.sleep(EVERY_S)
        await build_search_blocks(at.store)
        while await index_next_batch(at):
            pass


async def index_next_batch(at: Installation) -> bool:
    """Index the next commands, and the unfinished ones that have changed. Return whether more may be waiting."""
    now_ms = at.clock.now_ms()
    progress = await at.store.read(partial(load_progress, tenant=at.tenant, now_ms=now_ms))
    watched = await at.store.read(partial(name_index.roots_by_id, command_ids=list(progress.unfinished)))
    following = await at.store.read(
        partial(name_index.roots_after, tenant=at.tenant, after=progress.last, limit=COMMANDS_PER_BATCH)
    )
    settled = [row for row in following if row.created_at_ms <= now_ms - SETTLED_MS]
    changed = [row for row in watched if row.version != progress.unfinished[row.command_id]]
    if not settled and not changed:
        return False
    for row in (*changed, *settled):
        await _index_command(at, row)
    last = settled[-1] if settled else progress.last
    state = {
        "created_at_ms": last.created_at_ms,
        "command_id": last.command_id,
        "unfinished": {row.command_id: row.version for row in (*watched, *settled) if row.completed_at_ms is None},
    }
    save = partial(schedule.save_state, name=f"{JOB} {at.tenant}", state=state, now_ms=now_ms)
    await at.store.transact(save, locks=schedule.LOCKS)
    return len(settled) == COMMANDS_PER_BATCH


async def _index_command(at: Installation, row: RootRow) -> None:
    if row.written_at_ms is None:
        return
    saga = await at.store.read(lambda conn: registry.load_saga(conn, row.command_id))
    names = await asyncio.to_thread(lambda: sorted(indexed_names(changed_objects(saga))))
    write = Write(row.written_at_ms, row.command_id)
    add = partial(name_index.add, tenant=at.tenant, write=write, document=sealed_digest(saga.root.params))
    for first in range(0, len(names), NAMES_PER_TRANSACTION):
        part = names[first : first + NAMES_PER_TRANSACTION]
        await at.store.transact(partial(add, names=part), locks=name_index.LOCKS)
