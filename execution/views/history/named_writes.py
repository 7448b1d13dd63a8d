"""Finds the writes of an object by its name, in the index and among the commands that the index still lacks."""

import asyncio
import json
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from execution.core.command import SagaState
from execution.store.commands import registry
from execution.store.commands.registry import PageCursor
from execution.store.connection import Connection
from execution.store.fleet import periodic_jobs
from execution.store.objects import name_index
from execution.store.objects.name_index import RootRow, Write
from execution.store.writer import Store
from execution.views.history.changed_objects import ChangedObject, changed_objects, indexed_names

JOB: Final = "name index 2"
"""Raise its number when objects get further names, so that all commands are indexed again."""
UNINDEXED_MAX: Final = 2_000


@dataclass(frozen=True, slots=True)
class IndexProgress:
    """All commands up to `last` are indexed. `unfinished` has the indexed version of those that can still change."""

    last: PageCursor = field(default_factory=lambda: PageCursor(created_at_ms=0, command_id=""))
    unfinished: dict[str, int] = field(default_factory=dict)


def load_progress(conn: Connection, tenant: str, now_ms: int) -> IndexProgress:
    """Return how far the index is. If the clock has been set back, it starts again."""
    saved = periodic_jobs.last_run(conn, f"{JOB} {tenant}")
    state = json.loads(saved.result) if saved else {}
    if not state or state["created_at_ms"] > now_ms:
        return IndexProgress()
    last = PageCursor(created_at_ms=state["created_at_ms"], command_id=state["command_id"])
    return IndexProgress(last, state["unfinished"])


def unindexed_roots(conn: Connection, tenant: str, now_ms: int) -> list[RootRow]:
    """Return the oldest of the commands that the index lacks. There may be more if they are `UNINDEXED_MAX`."""
    return name_index.roots_after(conn, tenant, load_progress(conn, tenant, now_ms).last, UNINDEXED_MAX)


async def writes_by_name(
    store: Store, tenant: str, names: Collection[str], unindexed: Sequence[RootRow], before: str, limit: int
) -> set[Write]:
    """Return the newest indexed writes of each normalized name, and all its writes among `unindexed`."""
    found: set[Write] = set()
    for name in names:
        find = partial(name_index.find, tenant=tenant, name=name, before=before, limit=limit)
        found.update(await store.read(find))
    for write in writes_before(unindexed, before):
        _, objects = await load_objects(store, write.command_id)
        if not (await asyncio.to_thread(indexed_names, objects)).isdisjoint(names):
            found.add(write)
    return found


def writes_before(rows: Sequence[RootRow], before: str) -> list[Write]:
    """Return the last write of each of these commands, if it comes before a position."""
    writes = [Write(row.written_at_ms, row.command_id) for row in rows if row.written_at_ms is not None]
    return [write for write in writes if write.position < before]


async def load_objects(store: Store, command_id: str) -> tuple[SagaState, list[ChangedObject]]:
    """Return a command and the objects that it listed."""
    saga = await store.read(lambda conn: registry.load_saga(conn, command_id))
    return saga, await asyncio.to_thread(changed_objects, saga)
