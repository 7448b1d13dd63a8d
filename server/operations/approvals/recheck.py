"""Asks a worker whether the value behind a waiting proposal's diff has changed."""

import asyncio
from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final

from execution.bus.signals import NEW_READ
from execution.core.calls.batches import runs_in_batches
from execution.core.command import Command
from execution.store.errors import StoreError
from execution.store.fleet.absence import is_worker_running
from execution.store.reads import reads
from execution.store.reads.rechecks import find_recheck, found_change, request_recheck
from server.exits import CommandFailed
from server.operations.approvals.approvals import load_pending_approval
from server.operations.approvals.articles.draft_check import check_draft, editable_draft_id
from server.operations.approvals.call_screen import CustomApprovalScreen
from server.operations.approvals.notes import approval_notes, is_too_outdated_to_run
from server.operations.approvals.request import RequestScreen
from server.runtime.installation import Installation

REPEAT_MS: Final = 30_000
"""How often an open page asks again."""
_CLAIM_WAIT_S: Final = 0.5
_RESULT_WAIT_S: Final = 2.0
_POLL_S: Final = 0.02
_TERMINAL_WAIT_S: Final = 10.0
_SELECTION_WAIT_S: Final = 5.0
_TERMINAL: Final = "terminal"
"""Who asks, because showing a proposal needs no operator's key."""
_NOT_COMPARED: Final = "Remit could not check just now whether these changes are still current. Is `remit up` running?"
_STILL_COMPARING: Final = "Remit is still checking whether these changes are current. It checks again before it writes."
_NOT_IN_SELECTION: Final = (
    "Remit could not check this diff just now, so it may be out of date. It checks again before it writes."
)
_DRAFT_NOT_READ: Final = "Remit could not read the draft just now, so this may lack changes made in WordPress."
_NOT_READ: Final = (
    "Remit could not read the system just now to check whether these changes are still current. "
    "It checks again before it writes."
)


async def recheck_diff(installation: Installation, root: Command, operator: str, *, wait: bool) -> None:
    """Request a comparison. With `wait`, do so even if the last one is recent, and give a worker a moment to finish."""
    store, clock = installation.store, installation.clock

    async def latest() -> reads.ReadRecord | None:
        return await store.read(lambda conn: find_recheck(conn, root.command_id, clock.now_ms()))

    last = await latest()
    is_fresh = last is not None and (bool(found_change(last)) or clock.now_ms() < _next_recheck_ms(last))
    if (last is not None and last.is_open) or (is_fresh and not wait):
        return
    with suppress(StoreError):  # the page is still useful, and the write has its own check
        await store.transact(lambda conn: request_recheck(conn, root, operator, clock.now_ms()), locks=reads.LOCKS)
        installation.signals.send(NEW_READ)
        for poll in range(int(_RESULT_WAIT_S / _POLL_S) if wait else 0):
            await asyncio.sleep(_POLL_S)
            last = await latest()
            if last is None or not last.is_open or (last.worker is None and poll * _POLL_S > _CLAIM_WAIT_S):
                return


def _next_recheck_ms(last: reads.ReadRecord) -> int:
    """An open page must not keep a slow system busy, so it pauses for longer than the comparison took."""
    took_ms = (last.completed_at_ms or last.created_at_ms) - last.created_at_ms
    return last.created_at_ms + max(REPEAT_MS, 4 * took_ms)


async def with_current_notes(installation: Installation, shown: RequestScreen) -> RequestScreen:
    """Compare a proposal for a terminal, which cannot update itself later and so must say if no answer came."""
    if editable_draft_id(shown.saga):
        return await _with_current_draft(installation, shown)
    if not _has_comparable_diff(shown):
        return shown
    store, clock, root = installation.store, installation.clock, shown.saga.root
    problem = _NOT_COMPARED
    if await store.read(lambda conn: is_worker_running(conn, clock.now_ms())):
        await recheck_diff(installation, root, _TERMINAL, wait=True)
        problem = await _wait_for_result(installation, root, _TERMINAL_WAIT_S)
    notes = await store.read(lambda conn: approval_notes(conn, shown.saga, clock.now_ms(), installation.config))
    return replace(shown, notes=(*notes, problem) if problem else notes)


def _has_comparable_diff(shown: RequestScreen) -> bool:
    if not isinstance(shown, CustomApprovalScreen) or not shown.can_be_outdated():
        return False
    return not runs_in_batches(shown.saga)  # its approval sets limits, and does not depend on the present values


async def _with_current_draft(installation: Installation, shown: RequestScreen) -> RequestScreen:
    """Load the request again once the draft has been read, because an editor's changes replace it."""
    was_read = await check_draft(installation, shown.saga, _TERMINAL)
    shown = await load_pending_approval(installation, shown.approval.root_id)
    notes = [*shown.notes]
    if shown.draft and not shown.draft.is_risk:  # a risk is among the cautions
        notes.append(f"{shown.draft.heading}. {shown.draft.text}")
    if not was_read:
        notes.append(_DRAFT_NOT_READ)
    return replace(shown, notes=tuple(notes))


async def recheck_selection(
    installation: Installation, command_ids: Sequence[str], operator: str = _TERMINAL
) -> set[str]:
    """Compare as many proposals as a few seconds allow, and return the IDs of those whose diffs were compared.

    They take turns, because dry runs can lock the same rows.
    """
    store, clock = installation.store, installation.clock
    compared: set[str] = set()
    if not await store.read(lambda conn: is_worker_running(conn, clock.now_ms())):
        return compared
    loop = asyncio.get_running_loop()
    until_s = loop.time() + _SELECTION_WAIT_S
    for command_id in command_ids:
        if loop.time() >= until_s:
            break
        with suppress(CommandFailed):  # someone has just decided it
            shown = await load_pending_approval(installation, command_id)
            if editable_draft_id(shown.saga):
                with suppress(TimeoutError):
                    async with asyncio.timeout_at(until_s):
                        await check_draft(installation, shown.saga, operator)
            # A new request would erase a change that is known, and the time may run out before it has a result.
            elif _has_comparable_diff(shown) and not await is_outdated(installation, shown):
                await recheck_diff(installation, shown.saga.root, operator, wait=True)
                problem = await _wait_for_result(installation, shown.saga.root, until_s - loop.time())
                if not problem:
                    compared.add(command_id)
    return compared


def with_note_unless_compared(shown: RequestScreen, compared: Collection[str]) -> RequestScreen:
    """Say so if `recheck_selection` has not compared the proposal's diff."""
    if shown.approval.root_id in compared or not _has_comparable_diff(shown):
        return shown
    return replace(shown, notes=(*shown.notes, _NOT_IN_SELECTION))


async def is_outdated(installation: Installation, shown: RequestScreen) -> bool:
    """Whether a comparison has shown that approving the proposal would write nothing."""
    if not shown.notes:  # such a result always has a note
        return False
    return await installation.store.read(
        lambda conn: is_too_outdated_to_run(conn, shown.saga, installation.clock.now_ms())
    )


async def _wait_for_result(installation: Installation, root: Command, wait_s: float) -> str:
    """Wait for the open request. Return why there is no comparison, or an empty string if there is one."""
    last = None
    for _ in range(max(1, int(wait_s / _POLL_S))):
        last = await installation.store.read(
            lambda conn: find_recheck(conn, root.command_id, installation.clock.now_ms())
        )
        if last is None or not last.is_open:
            break
        await asyncio.sleep(_POLL_S)
    if last is None or last.worker is None:
        return _NOT_COMPARED
    if last.is_open:
        return _STILL_COMPARING
    return _NOT_READ if last.error_code else ""
