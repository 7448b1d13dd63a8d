"""Erases stored content. The hash is kept, so the journal's hash chains still verify.

Content that an unfinished command needs cannot be erased. Every command that used the content records who erased it and
why. Published copies are not touched. Content that returns with a restored backup is erased again, even if a restored
command needs it, because no command needed it at the time of the erasure.
"""

from functools import partial
from typing import Final

from _remit.error_codes import ErrorCode
from execution.admin.operations import REASON_CHARS_MAX, OperationRefused
from execution.core.events import FactType
from execution.core.unit_of_work import UnitOfWork
from execution.ports import Clock
from execution.store.commands import artifacts, attachments, given_files, registry
from execution.store.connection import Connection
from execution.store.errors import Stale
from execution.store.maintenance import erased
from execution.store.maintenance.erased import ErasureRecord
from execution.store.objects import search_texts
from execution.store.writer import Store

TRIES: Final = 20
NAMED_MAX: Final = 5
ACTOR: Final = "recovery"


async def erase(store: Store, clock: Clock, sha256: str, *, operator: str, reason: str) -> tuple[str, ...]:
    """Erase the content and return the IDs of the commands that used it.

    Raises OperationRefused: artifact_missing, artifact_erased, artifact_in_use, reason_too_long.
    """
    if len(reason) > REASON_CHARS_MAX:
        raise OperationRefused("reason_too_long", f"{len(reason)} > {REASON_CHARS_MAX}")
    now_ms = clock.now_ms()

    def erase_in_transaction(conn: Connection) -> tuple[str, ...]:
        roots = registry.roots_using_content(conn, sha256)
        needed = [root.command_id for root in roots if not root.is_terminal]
        if needed:
            raise OperationRefused("artifact_in_use", f"by {', '.join(needed[:NAMED_MAX])}")
        if not _erase_content(conn, sha256, now_ms):
            gone = artifacts.erased_at_ms(conn, sha256) is not None
            raise OperationRefused(ErrorCode.ARTIFACT_ERASED if gone else ErrorCode.ARTIFACT_MISSING)
        erased.record_erasure(conn, ErasureRecord(sha256=sha256, by=operator, reason=reason, at_ms=now_ms))
        return tuple(root.command_id for root in roots)

    concerned = await store.transact(erase_in_transaction)
    for root_id in concerned:
        await _journal_erasure(store, clock, root_id, operator, {"sha256": sha256, "by": operator, "reason": reason})
    return concerned


async def reapply_erasures(store: Store, clock: Clock) -> tuple[str, ...]:
    """Erase content that is in the erasure log but returned with a restored journal. Return its hashes."""
    again: list[str] = []
    for each in await store.hot(erased.reappeared_content):
        if not await store.transact(partial(_erase_content, sha256=each.sha256, now_ms=clock.now_ms())):
            continue
        again.append(each.sha256)
        for root in await store.hot(partial(registry.roots_using_content, sha256=each.sha256)):
            body = {"sha256": each.sha256, "by": each.by, "reason": each.reason}
            await _journal_erasure(store, clock, root.command_id, ACTOR, body)
    return tuple(again)


def _erase_content(conn: Connection, sha256: str, now_ms: int) -> bool:
    was_stored = artifacts.erase(conn, sha256, now_ms)
    given_files.forget(conn, sha256)
    attachments.delete_index_entries(conn, sha256)
    search_texts.refresh_owners(conn, [sha256])
    return was_stored


async def _journal_erasure(store: Store, clock: Clock, root_id: str, operator: str, body: dict[str, str]) -> None:
    for _ in range(TRIES):
        saga = await store.hot(lambda conn: registry.load_saga(conn, root_id))
        draft = UnitOfWork(saga, actor=operator, now_ms=clock.now_ms())
        draft.note(root_id, FactType.CONTENT_ERASED, body)
        try:
            await store.commit(draft.unit())
        except Stale:
            continue
        return
