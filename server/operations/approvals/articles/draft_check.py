"""Has a worker read an article's waiting draft now, so that a page shows what an editor has just saved."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from _remit.error_codes import ErrorCode
from execution.articles.status.draft_states import DraftNotice, draft_notice
from execution.bus.signals import NEW_READ
from execution.core.command import SagaState, parse_receipt
from execution.core.editor_changes import REVISED
from execution.core.states import Phase
from execution.store.connection import Connection
from execution.store.errors import StoreError
from execution.store.fleet.absence import is_worker_running
from execution.store.reads import reads
from execution.store.reads.draft_states import find_draft_state
from execution.store.reads.rechecks import find_recheck, request_recheck
from server.exits import CommandFailed
from server.runtime.installation import Installation

_CLAIM_WAIT_S: Final = 1.0
_READ_WAIT_S: Final = 5.0
_RENEWAL_WAIT_S: Final = 15.0
_POLL_S: Final = 0.05


def editable_draft_id(saga: SagaState) -> str:
    """Return the ID of the post in which an editor's changes become part of the request, or an empty string."""
    draft = saga.find_part("CREATE_WORDPRESS_DRAFT")
    if draft is None or not draft.receipt or not saga.approvals:
        return ""
    if saga.root.ending or saga.root.phase is not Phase.PRE_PIVOT:
        return ""
    receipt = parse_receipt(draft.receipt)
    return receipt.resource_id if "stamps" in receipt.data else ""


def is_being_renewed(saga: SagaState) -> bool:
    """Whether a changed draft has voided the request, and a worker is about to make the next one."""
    is_in_review = any(review.closed_at_ms is None for review in saga.reviews)
    return bool(editable_draft_id(saga)) and saga.approvals[-1].reason == REVISED and not is_in_review


async def check_draft(at: Installation, saga: SagaState, operator: str) -> bool:
    """Wait until the request matches the draft, and return whether that is known.

    An unchanged draft keeps its request and its signatures. The engine checks the draft again before it publishes.
    """
    if not editable_draft_id(saga):
        return True
    if not await at.store.read(lambda conn: is_worker_running(conn, at.clock.now_ms())):
        return False

    async def has_request() -> bool:
        current = await at.status.saga(saga.root.command_id)
        return current is None or not is_being_renewed(current)

    # A renewal that is under way may have read the draft before the editor's latest save.
    if is_being_renewed(saga) and not await _wait_until(has_request, _RENEWAL_WAIT_S):
        return False
    try:
        was_read = await _read_draft(at, saga, operator)
    except StoreError:  # the page is still useful
        return False
    return await _wait_until(has_request, _RENEWAL_WAIT_S) and was_read


def read_draft_notice(conn: Connection, saga: SagaState, now_ms: int) -> DraftNotice | None:
    """Describe the state in which a worker last found the waiting draft, unless it was ordinary."""
    if not editable_draft_id(saga):
        return None
    return draft_notice(saga, find_draft_state(conn, saga.root.command_id, now_ms))


async def refuse_if_draft_blocks(at: Installation, saga: SagaState, operator: str) -> None:
    """Raise CommandFailed if an approval could only end in a review. The editor may just have changed that."""
    await check_draft(at, saga, operator)
    notice = await at.store.read(lambda conn: read_draft_notice(conn, saga, at.clock.now_ms()))
    if notice and notice.blocks_approval:
        raise blocked_by_draft(notice)


def blocked_by_draft(notice: DraftNotice) -> CommandFailed:
    """Return the error for an approval that the draft's state does not allow."""
    return CommandFailed(ErrorCode.DRAFT_CHANGED, f"Nothing was approved. {notice.heading}.", notice.text_with_url)


async def _read_draft(at: Installation, saga: SagaState, operator: str) -> bool:
    async def latest() -> reads.ReadRecord | None:
        return await at.store.read(lambda conn: find_recheck(conn, saga.root.command_id, at.clock.now_ms()))

    async def is_claimed() -> bool:
        request = await latest()
        return request is None or request.worker is not None

    async def is_idle() -> bool:
        request = await latest()
        return request is None or request.worker is None or not request.is_open

    # A read that has already begun may have missed the editor's save, so its result is not used.
    if not await _wait_until(is_idle, _READ_WAIT_S):
        return False
    await at.store.transact(
        lambda conn: request_recheck(conn, saga.root, operator, at.clock.now_ms()), locks=reads.LOCKS
    )
    at.signals.send(NEW_READ)
    if not await _wait_until(is_claimed, _CLAIM_WAIT_S) or not await _wait_until(is_idle, _READ_WAIT_S):
        return False
    request = await latest()
    return request is None or not request.error_code


async def _wait_until(condition: Callable[[], Awaitable[bool]], wait_s: float) -> bool:
    for _ in range(int(wait_s / _POLL_S)):
        if await condition():
            return True
        await asyncio.sleep(_POLL_S)
    return False
