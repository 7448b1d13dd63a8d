"""Asks a worker to look up a review's steps again, for the console, which must not hold the systems' credentials."""

import asyncio
from typing import Final

from execution.bus.signals import NEW_READ
from execution.store.errors import StoreError
from execution.store.fleet.absence import is_worker_running
from execution.store.reads import reads
from execution.store.reads.reads import ReadRecord
from execution.store.reads.review_lookups import new_lookup_request
from execution.views.review_case import ReviewCase
from execution.views.review_verdicts import with_verdicts
from server.runtime.installation import Installation

_CLAIM_WAIT_S: Final = 3.0
_RESULT_WAIT_S: Final = 8.0
_POLL_S: Final = 0.05
_LOOKED_UP: Final = "Remit has just looked these up."
_NO_WORKER: Final = "No worker answered, so these are the earlier results. Check that Remit is running."
_NOT_LOOKED_UP: Final = "Remit could not finish the lookups just now, so these are the earlier results."


async def look_up_again(at: Installation, case: ReviewCase, operator: str) -> tuple[ReviewCase, str]:
    """Return the case, with new verdicts if they came in time, and a note that says whether they did."""
    request = new_lookup_request(at.ids.new("cmd"), case.review.review_id, case.saga.root, operator, at.clock.now_ms())
    try:
        if not await at.store.read(lambda conn: is_worker_running(conn, at.clock.now_ms())):
            return case, _NO_WORKER
        await at.store.transact(lambda conn: reads.add(conn, request), locks=reads.LOCKS)
        at.signals.send(NEW_READ)
        answer = await _wait_for_answer(at, request)
    except StoreError:  # the page is still useful
        return case, _NOT_LOOKED_UP
    if answer is None or answer.worker is None:
        return case, _NO_WORKER
    if answer.error_code or answer.result is None:
        return case, _NOT_LOOKED_UP
    current = with_verdicts(case, answer.result)
    return (case, _NOT_LOOKED_UP) if current is None else (current, _LOOKED_UP)


async def _wait_for_answer(at: Installation, request: ReadRecord) -> ReadRecord | None:
    """A worker can move the request's deadline, so the page has its own limits."""
    loop = asyncio.get_running_loop()
    began_s = loop.time()
    while True:
        await asyncio.sleep(_POLL_S)
        read = await at.store.read(lambda conn: reads.find(conn, request.command_id, at.clock.now_ms()))
        if read is None or not read.is_open:
            return read
        limit_s = _CLAIM_WAIT_S if read.worker is None else _RESULT_WAIT_S
        if loop.time() - began_s > limit_s:
            return read
