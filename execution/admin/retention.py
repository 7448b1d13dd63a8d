"""Moves old finished commands to an archive to limit the journal's size, and prunes old refusals.

Each command moves in its own transaction, followed by a pause that lets workers write. A command stays if it has an
open review, an open attempt, a lock or recent events. An article's current publication also stays, because later
versions and withdrawals are compared with it. A command that stays does not block any other.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from functools import partial
from typing import Final

from execution.admission.history import history_of, standing_of
from execution.core.command import Saga
from execution.core.states import Settlement
from execution.store import archives, artifacts, journal, outbox, refusals, registry
from execution.store.archives import Whole
from execution.store.connection import Connection
from execution.store.writer import Store

PAGE: Final = 200
"""Commands read per query."""
PAUSE_S: Final = 0.01
"""Pause after each command."""


async def archive_ended(store: Store, archive: Store, *, file: str, before_ms: int) -> int:
    """Move commands that finished before `before_ms` to the archive in `file`. Return how many moved."""
    needed, moved, after = await _needed(store), 0, ""
    while True:
        ended = await store.read(partial(archives.ended, before_ms=before_ms, after=after, limit=PAGE))
        if not ended:
            break
        after = ended[-1]
        for root_id in ended:
            whole = await store.read(partial(_whole, root_id=root_id, before_ms=before_ms))
            if whole is not None:
                await _write(store, archive, whole)
                moved += await _move(store, whole, file, needed, before_ms)
            await asyncio.sleep(PAUSE_S)
    for prune in (outbox.prune, refusals.prune):
        pruned = PAGE
        while pruned == PAGE:
            pruned = await store.transact(partial(prune, before_ms=before_ms, limit=PAGE))
            await asyncio.sleep(PAUSE_S)
    return moved


async def _needed(store: Store) -> dict[str, set[str]]:
    """Map each content hash to the commands that use it. Commands accepted later protect their own content."""
    needed: dict[str, set[str]] = defaultdict(set)
    after = ""
    while True:
        naming = await store.read(partial(archives.naming, after=after))
        if not naming:
            return needed
        for root_id, named in naming.items():
            for sha256 in named:
                needed[sha256].add(root_id)
        after = max(naming)


def _whole(conn: Connection, root_id: str, before_ms: int) -> Whole | None:
    """Read a saga if it can be archived. The journal's newest event stays: restore detection uses its position."""
    if not _is_over(conn, registry.load_saga(conn, root_id), before_ms):
        return None
    whole = archives.read(conn, root_id)
    return whole if whole.events[-1]["position"] < journal.last_position(conn) else None


async def _write(store: Store, archive: Store, whole: Whole) -> None:
    """Write to the archive, then repeat any concurrent erasure, which may have checked the archive too early."""
    await archive.transact(partial(archives.write, whole=whole))
    for each in whole.contents:
        erased_ms = await store.read(partial(artifacts.erased_at_ms, sha256=each.sha256))
        if erased_ms is not None:
            await archive.transact(partial(artifacts.erase, sha256=each.sha256, now_ms=erased_ms))


async def _move(store: Store, whole: Whole, file: str, needed: dict[str, set[str]], before_ms: int) -> bool:
    alone = [each.sha256 for each in whole.contents if needed[each.sha256] <= {whole.root_id}]
    moved = await store.transact(lambda conn: archives.move(conn, whole, file, alone, before_ms))
    if moved:
        for each in whole.contents:
            needed[each.sha256].discard(whole.root_id)
    return moved


def _is_over(conn: Connection, saga: Saga, before_ms: int) -> bool:
    """Whether the saga has no open work, no dependants and no events since `before_ms`."""
    root = saga.root
    watched = any(attempt.settlement is Settlement.OPEN for attempt in saga.attempts)
    asked = any(review.closed_at_ms is None for review in saga.reviews)
    if watched or asked or saga.removing or registry.locks_of(conn, root.command_id):
        return False
    members = [row.command_id for row in (root, *saga.members)]
    return (journal.last_ms(conn, members) or 0) < before_ms and root.command_id not in _standing(conn, saga)


def _standing(conn: Connection, saga: Saga) -> set[str | None]:
    """Return the IDs of the command that last changed the article and of its newest publication."""
    root = saga.root
    standing = standing_of(conn, root.tenant, root.workflow_id)
    previous = history_of(conn, root.tenant, root.workflow_id).previous
    return {previous.command_id, standing.root_id if standing else None}
