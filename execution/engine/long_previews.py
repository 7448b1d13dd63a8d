"""Runs a preview that may take minutes: keeps its lease, records its progress, and stops it once nobody wants it."""

import asyncio
from collections.abc import Awaitable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from _remit.progress import Activity, tracking
from _remit.timeouts import Interruptible
from execution.core.decisions.apply import is_aborting, throttle_name
from execution.core.states import CommandKind
from execution.core.unit_of_work import UnitOfWork
from execution.engine.leased_saga import LeasedSaga, LeaseLost
from execution.store.commands import preview_progress
from execution.store.commands.preview_progress import REPORT_INTERVAL_S, PreviewProgress
from execution.store.errors import StoreError


class PreviewStopped(Exception):
    """The command was withdrawn, or another worker took it over, while its preview ran."""


async def run_preview[T](leased: LeasedSaga, command_id: str, work: Awaitable[T]) -> T:
    """Await work that only reads, and so may be stopped at any point. Raises PreviewStopped."""
    env = leased.env
    with tracking() as activity:
        monitor = _Monitor(leased, command_id, activity, began_at_ms=env.clock.now_ms())
        async with Interruptible() as scope:
            first_s = min(REPORT_INTERVAL_S, leased.renewal_due_in_s())
            timer = scope.loop.call_later(first_s, monitor.start, scope)
            try:
                result = await work
            finally:
                timer.cancel()
                await monitor.stop()
    await monitor.clear_progress()
    return result


@dataclass
class _Monitor:
    """It has a task only once the preview has proved slow, so an ordinary preview costs one timer."""

    leased: LeasedSaga
    command_id: str
    activity: Activity
    began_at_ms: int
    task: asyncio.Task[None] | None = None

    @property
    def interval_s(self) -> float:
        return min(REPORT_INTERVAL_S, self.leased.env.settings.renew_s)

    def start(self, scope: Interruptible) -> None:
        self.task = asyncio.create_task(self._run(scope), name="remit-preview")

    async def stop(self) -> None:
        if self.task is not None:
            self.task.cancel()
            await asyncio.wait({self.task})

    async def clear_progress(self) -> None:
        if self.task is None:
            return
        env = self.leased.env
        clear = partial(preview_progress.clear, root_id=self.leased.saga.root.command_id, now_ms=env.clock.now_ms())
        with suppress(StoreError):  # the report expires anyway
            await env.store.transact(clear, locks=preview_progress.LOCKS)

    async def _run(self, scope: Interruptible) -> None:
        with suppress(LeaseLost):
            await self._report_until_withdrawn()
        scope.interrupt(PreviewStopped(self.command_id))

    async def _report_until_withdrawn(self) -> None:
        # A compensation reads while its saga is aborting, and must not be stopped for that.
        was_aborting = is_aborting(self.leased.saga)
        while True:
            delay_s = self.interval_s
            try:
                # This renews the lease. After a withdrawal the commit is stale, and reloads the saga.
                await self.leased.commit(self._let_later_calls_pass, fold=False)
                if is_aborting(self.leased.saga) and not was_aborting:
                    return
                await self._record_progress()
            except StoreError:  # the journal may be back before the lease expires
                delay_s /= 10
            self._end_probe()
            await asyncio.sleep(delay_s)

    def _let_later_calls_pass(self, draft: UnitOfWork) -> None:
        """Mark a long check as stalled, like one that has failed. Calls on other objects then stop waiting for it."""
        is_long = draft.now_ms - self.began_at_ms >= self.leased.env.settings.observe_deadline_s * 1000
        if is_long and draft.row(self.command_id).kind is CommandKind.GATE:
            draft.set(self.command_id, last_attempt_at_ms=draft.now_ms)

    def _end_probe(self) -> None:
        """After a pause, a system has one permit. A preview that gets responses must not keep others out with it."""
        leased = self.leased
        system = throttle_name(leased.definition, leased.saga, leased.saga.member(self.command_id))
        if system is not None and self.activity.requests > 1:
            leased.env.pace.record_progress(system)

    async def _record_progress(self) -> None:
        env = self.leased.env
        now_ms = env.clock.now_ms()
        progress = PreviewProgress(
            root_id=self.leased.saga.root.command_id,
            note=self.activity.note,
            requests=self.activity.requests,
            began_at_ms=self.began_at_ms,
            expires_at_ms=now_ms + int(env.settings.lease_s * 1000),
        )
        record = partial(preview_progress.record, progress=progress, now_ms=now_ms)
        await env.store.transact(record, locks=preview_progress.LOCKS)
