"""Moves old finished commands to an archive to limit the journal's size, and prunes old refusals.

Each command moves in its own transaction, followed by a pause that lets workers write. A command stays if it has an
open review, an open attempt, a lock or recent events. An article's current publication also stays, because later
versions and withdrawals are compared with it. A command that stays does not block any other.
"""

import asyncio
from collections import defaultdict
from functools import partial
from typing import Final

from execution.admission.history import load_object_history, load_object_state
from execution.core.command import SagaState
from execution.core.follow_up import has_steps_to_run
from execution.core.states import AttemptSettlement
from execution.store.access import refusals
from execution.store.commands import artifacts, journal, outbox, registry
from execution.store.commands.added_steps import load_runs
from execution.store.commands.saved_values import commands_being_undone
from execution.store.connection import Connection
from execution.store.maintenance import archives
from execution.store.maintenance.archives import SagaRows
from execution.store.writer import Store

PAGE: Final = 200
"""Commands read per query."""
PAUSE_S: Final = 0.01
"""Pause after each command."""


async def archive_finished_commands(store: Store, archive: Store, *, file: str, before_ms: int) -> int:
    """Move commands that finished before `before_ms` to the archive in `file`. Return how many moved."""
    needed, moved, after = await _commands_by_content(store), 0, ""
    while True:
        ended = await store.read(partial(archives.archivable_roots, before_ms=before_ms, after=after, limit=PAGE))
        if not ended:
            break
        after = ended[-1]
        for root_id in ended:
            whole = await store.read(partial(_load_if_archivable, root_id=root_id, before_ms=before_ms))
            if whole is not None:
                await _write_to_archive(store, archive, whole)
                moved += await _move_to_archive(store, whole, file, needed, before_ms)
            await asyncio.sleep(PAUSE_S)
    for prune in (outbox.prune, refusals.prune):
        pruned = PAGE
        while pruned == PAGE:
            pruned = await store.transact(partial(prune, before_ms=before_ms, limit=PAGE))
            await asyncio.sleep(PAUSE_S)
    return moved


async def _commands_by_content(store: Store) -> dict[str, set[str]]:
    """Map each content hash to the commands that use it. Commands accepted later protect their own content."""
    needed: dict[str, set[str]] = defaultdict(set)
    after = ""
    while True:
        naming = await store.read(partial(archives.artifacts_by_saga, after=after))
        if not naming:
            return needed
        for root_id, named in naming.items():
            for sha256 in named:
                needed[sha256].add(root_id)
        after = max(naming)


def _load_if_archivable(conn: Connection, root_id: str, before_ms: int) -> SagaRows | None:
    """Read a saga if it can be archived. The journal's newest event stays: restore detection uses its position."""
    if not _is_archivable(conn, registry.load_saga(conn, root_id), before_ms):
        return None
    whole = archives.read_saga(conn, root_id, archives.attached_documents(conn, root_id))
    return whole if whole.events[-1]["position"] < journal.last_position(conn) else None


async def _write_to_archive(store: Store, archive: Store, whole: SagaRows) -> None:
    """Write to the archive, then repeat any concurrent erasure, which may have checked the archive too early."""
    await archive.transact(partial(archives.write_saga, whole=whole))
    for each in whole.contents:
        erased_ms = await store.read(partial(artifacts.erased_at_ms, sha256=each.sha256))
        if erased_ms is not None:
            await archive.transact(partial(artifacts.erase, sha256=each.sha256, now_ms=erased_ms))


async def _move_to_archive(
    store: Store, whole: SagaRows, file: str, needed: dict[str, set[str]], before_ms: int
) -> bool:
    alone = [each.sha256 for each in whole.contents if needed[each.sha256] <= {whole.root_id}]

    def remove_unless_needed(conn: Connection) -> bool:
        # An undo reads the original's arguments, and proposing one adds no event that would show as a change.
        is_needed = whole.root_id in commands_being_undone(conn)
        return not is_needed and archives.remove_from_journal(conn, whole, file, alone, before_ms)

    moved = await store.transact(remove_unless_needed)
    if moved:
        for each in whole.contents:
            needed[each.sha256].discard(whole.root_id)
    return moved


def _is_archivable(conn: Connection, saga: SagaState, before_ms: int) -> bool:
    """Whether the saga has no open work, no dependants and no events since `before_ms`."""
    root = saga.root
    watched = any(attempt.settlement is AttemptSettlement.OPEN for attempt in saga.attempts)
    asked = any(review.closed_at_ms is None for review in saga.reviews)
    if watched or asked or saga.is_removing_duplicate or registry.locks_of(conn, root.command_id):
        return False
    if has_steps_to_run(saga):
        return False  # each of their fences reads its approval
    if root.saga_kind.writes_article and any(run.next_check_at_ms is not None for run in load_runs(conn, root)):
        return False  # the fences of a step run compare the article's versions
    if registry.is_in_unfinished_plan(conn, root):
        return False
    members = [row.command_id for row in (root, *saga.members)]
    return (journal.last_event_ms(conn, members) or 0) < before_ms and root.command_id not in _current_command_ids(
        conn, saga
    )


def _current_command_ids(conn: Connection, saga: SagaState) -> set[str | None]:
    """Return the IDs of the command that last changed the article and of its newest publication."""
    root = saga.root
    if not root.saga_kind.writes_article:
        return set()  # a retry or a repeat of any other command needs only its registry rows, which stay
    standing = load_object_state(conn, root.tenant, root.workflow_id)
    previous = load_object_history(conn, root.tenant, root.workflow_id).previous
    return {previous.command_id, standing.root_id if standing else None}
