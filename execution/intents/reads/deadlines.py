"""The time limit of a queued read. An agent's read ends with its tool call, but a person's preview may take longer."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Final

from _remit.progress import Activity, tracking
from execution.core.states import Blocker
from execution.engine.leased_saga import WorkerContext
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.errors import StoreError
from execution.store.reads import reads
from execution.store.reads.reads import ReadRecord
from execution.store.reads.rechecks import rechecked_command

_POLL_S: Final = 1.0
"""How soon a cancelled read is noticed without a signal."""


@asynccontextmanager
async def read_deadline(env: WorkerContext, read: ReadRecord) -> AsyncIterator[None]:
    """Raise TimeoutError at the read's deadline, which moves while a person's preview or recheck makes progress.

    An agent's read also ends once its gateway has given it up.
    """
    async with asyncio.timeout((read.deadline_at_ms - env.clock.now_ms()) / 1000) as limit:
        if read.token_id:
            watching = asyncio.create_task(_expire_once_ended(env, read, limit))
            try:
                yield
            finally:
                watching.cancel()
            return
        with tracking() as activity:
            extending = asyncio.create_task(_extend_while_progressing(env, read, activity, limit))
            try:
                yield
            finally:
                extending.cancel()


async def _expire_once_ended(env: WorkerContext, read: ReadRecord, limit: asyncio.Timeout) -> None:
    mark = env.signals.mark()
    while True:
        await env.signals.wait(read.command_id, mark, _POLL_S)
        mark = env.signals.mark()
        with suppress(StoreError):
            stored = await env.store.read(partial(reads.find, command_id=read.command_id, now_ms=env.clock.now_ms()))
            if stored is not None and stored.error_code == reads.CANCELLED:
                break
    if not limit.expired():
        limit.reschedule(asyncio.get_running_loop().time())


async def _extend_while_progressing(
    env: WorkerContext, read: ReadRecord, activity: Activity, limit: asyncio.Timeout
) -> None:
    """The stored deadline works as a lease: it moves in short steps, so that the read fails soon after a crash."""
    step_ms = read.deadline_at_ms - read.created_at_ms
    ceiling_at_ms = read.created_at_ms + env.settings.preview_ceiling_s * 1000
    while env.clock.now_ms() < ceiling_at_ms:
        await asyncio.sleep(step_ms / 3000)
        if activity.idle_s() >= env.settings.observe_deadline_s:
            continue
        with suppress(StoreError):
            extend = partial(_extend_if_wanted, read, env.clock.now_ms(), step_ms)
            if not await env.store.transact(extend, locks=reads.LOCKS) or limit.expired():
                return
            limit.reschedule(asyncio.get_running_loop().time() + step_ms / 1000)


def _extend_if_wanted(read: ReadRecord, now_ms: int, step_ms: int, conn: Connection) -> bool:
    rechecked = registry.find(conn, rechecked_command(read))
    if rechecked is not None and Blocker.AWAITING_APPROVAL not in rechecked.blocked_by:
        return False
    reads.extend(conn, read.command_id, now_ms, until_ms=now_ms + step_ms)
    return True
