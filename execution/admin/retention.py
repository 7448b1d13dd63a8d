"""What ended long ago moves to an archive, so that the journal does not grow for ever.

One command after the other, each in a small transaction of its own, with a pause in which whoever works writes. What is
not over stays: an open question, an attempt that is still watched, a lock, what was written about lately. So does what
stands at its article's place, which later versions and a withdrawal are held against. Nothing waits for anything older:
a command that has been open for a year keeps itself here, and nobody else. What was refused so long ago is forgotten.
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
"""How many are looked for at once."""
PAUSE_S: Final = 0.01
"""After each command that was looked at."""


async def archive_ended(store: Store, archive: Store, *, file: str, before_ms: int) -> int:
    """Move what was over before then to the archive that is kept in `file`; how many commands left."""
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
    """Which commands that are here name each content. What is accepted later marks its own as wanted."""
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
    """All of a saga that may leave. The newest event stays: by its position a journal that was put back is known."""
    if not _is_over(conn, registry.load_saga(conn, root_id), before_ms):
        return None
    whole = archives.read(conn, root_id)
    return whole if whole.events[-1]["position"] < journal.last_position(conn) else None


async def _write(store: Store, archive: Store, whole: Whole) -> None:
    """What was erased since it was read is erased there, too: whoever did that may have looked there before."""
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
    """Whether nobody works on it, is asked about it or builds on it, and nothing was written about it since then."""
    root = saga.root
    watched = any(attempt.settlement is Settlement.OPEN for attempt in saga.attempts)
    asked = any(review.closed_at_ms is None for review in saga.reviews)
    if watched or asked or saga.removing or registry.locks_of(conn, root.command_id):
        return False
    members = [row.command_id for row in (root, *saga.members)]
    return (journal.last_ms(conn, members) or 0) < before_ms and root.command_id not in _standing(conn, saga)


def _standing(conn: Connection, saga: Saga) -> set[str | None]:
    """The command whose effect stands at that article's place, and the newest publication."""
    root = saga.root
    standing = standing_of(conn, root.tenant, root.workflow_id)
    previous = history_of(conn, root.tenant, root.workflow_id).previous
    return {previous.command_id, standing.root_id if standing else None}
