"""Delivers outcome events at least once. Any number of senders can share a journal.

An event is built from the command's status when it is sent, so a retry never reports a wait that has ended. Each agent
has its own slots, so a receiver that hangs delays no other.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Final, Protocol

from execution._outcomes.events import ConsoleLink, build_event, outcome_of
from execution.core.states import RejectionReason
from execution.ports import Clock, IdGenerator, WebhookEvent
from execution.proposal import CommandView
from execution.store._batches.idle_poll import IdlePoll
from execution.store._commands import outcome_queue
from execution.store._commands.outcome_queue import DELAY_MAX_MS, LOCKS, Claim
from execution.store.connection import Connection
from execution.store.errors import StoreError
from execution.store.writer import Store
from execution.views.status import StatusReader

POLL_S: Final = 0.5
DEADLINE_S: Final = 15.0
CLAIM_MS: Final = 20_000
"""Longer than a delivery. After it, another sender takes over from one that was killed."""
SLOTS_PER_AGENT: Final = 8
FIRST_RETRY_MS: Final = 1_000
REST_S: Final = 1.0
"""How long a failure keeps its slot, so that a long backlog for a dead receiver cannot keep a worker busy."""

log = logging.getLogger("remit.outcomes")


class Receivers(Protocol):
    """The agents' webhooks."""

    async def agents(self) -> Collection[str]:
        """Return the principals that have one now."""

    async def post(self, principal: str, event: WebhookEvent) -> str | None:
        """Send the event once, within `DEADLINE_S`. Return None if it was accepted, and otherwise an error code."""


@dataclass(slots=True, kw_only=True)
class OutcomeSender:
    """One process's sender."""

    store: Store
    statuses: StatusReader
    clock: Clock
    ids: IdGenerator
    receivers: Receivers
    link: ConsoleLink
    idle: IdlePoll
    poll_s: float = POLL_S
    _deliveries: dict[asyncio.Task[None], str] = field(default_factory=dict)
    _slot_freed: asyncio.Event = field(default_factory=asyncio.Event)

    async def run(self) -> None:
        """Send events until no agent has a webhook."""
        try:
            while agents := await self.receivers.agents():
                self._slot_freed.clear()
                with suppress(StoreError):  # the worker reports an outage of the journal, and the notes wait
                    await self._start_due_deliveries(agents)
                with suppress(TimeoutError):
                    async with asyncio.timeout(self.poll_s):
                        await self._slot_freed.wait()
        except asyncio.CancelledError:
            for task in self._deliveries:
                task.cancel()
            await asyncio.gather(*self._deliveries, return_exceptions=True)
            raise
        await asyncio.gather(*self._deliveries, return_exceptions=True)

    async def _start_due_deliveries(self, agents: Collection[str]) -> None:
        if self.idle.can_skip():
            return
        noted = await self.store.read(outcome_queue.agents_with_notes)
        if not noted:
            self.idle.found_nothing()
        busy = Counter(self._deliveries.values())
        slots = {each: SLOTS_PER_AGENT - busy[each] for each in noted if each in agents}
        # Reading first spares the writer a transaction while only later retries wait.
        if not any(slots.values()) or not await self.store.read(partial(self._due_commands, slots)):
            return
        for claim in await self.store.transact(partial(self._claim, slots, self.ids.new("claim")), locks=LOCKS):
            task = asyncio.create_task(self._deliver(claim), name=f"outcome of {claim.root_id}")
            self._deliveries[task] = claim.principal
            task.add_done_callback(self._free_slot)

    def _due_commands(self, slots: dict[str, int], conn: Connection) -> dict[str, list[str]]:
        now_ms = self.clock.now_ms()
        due = {agent: outcome_queue.due_commands(conn, agent, now_ms, free) for agent, free in slots.items() if free}
        return {agent: root_ids for agent, root_ids in due.items() if root_ids}

    def _claim(self, slots: dict[str, int], claim_id: str, conn: Connection) -> list[Claim]:
        claims = []
        for agent, root_ids in self._due_commands(slots, conn).items():
            claims += outcome_queue.claim(conn, agent, root_ids, claim_id, self.clock.now_ms() + CLAIM_MS)
        return claims

    def _free_slot(self, task: asyncio.Task[None]) -> None:
        """A delivery that raised keeps its claim, and is repeated when that expires."""
        del self._deliveries[task]
        self._slot_freed.set()
        error = None if task.cancelled() else task.exception()
        if error is not None and not isinstance(error, StoreError):
            log.error("the %s could not be sent, and will be retried", task.get_name(), exc_info=error)

    async def _deliver(self, claim: Claim) -> None:
        view = await self.statuses.view(claim.root_id)
        event = await self._event_of(view) if view and view.group_id is None and view.step_of is None else None
        if event is None or event.event_id == claim.sent_event_id:
            await self.store.transact(partial(_skip, claim, view), locks=LOCKS)
            return
        error_code = await self.receivers.post(claim.principal, event)
        if error_code is None:
            await self.store.transact(partial(self._record_sent, claim, event), locks=LOCKS)
            return
        if error_code != claim.error_code:
            log.info("the webhook of %s did not accept %s (%s)", claim.principal, event.event_id, error_code)
        await self.store.transact(partial(self._record_failure, claim, error_code), locks=LOCKS)
        await asyncio.sleep(REST_S)

    async def _event_of(self, view: CommandView) -> WebhookEvent | None:
        saga = await self.statuses.saga(view.command_id) if outcome_of(view) else None
        if saga is None:
            return None
        return build_event(view, saga, self.link, await self._approvers_comment(view))

    async def _approvers_comment(self, view: CommandView) -> str | None:
        """A call of a plan can need an approval of its own, and then holds the comment."""
        rejections = {reason.code for reason in RejectionReason}
        for call in view.group.calls if view.group else ():
            if call.command_id and call.error_code in rejections:
                rejected = await self.statuses.view(call.command_id)
                if rejected and rejected.approval.rejection:
                    return rejected.approval.rejection
        return view.approval.rejection

    def _record_sent(self, claim: Claim, event: WebhookEvent, conn: Connection) -> None:
        outcome_queue.record_sent(conn, claim, event.event_id)
        if claim.error_code is not None:  # what held this event up has ended, probably for the others too
            outcome_queue.retry_now(conn, claim.principal, self.clock.now_ms(), claim.error_code)

    def _record_failure(self, claim: Claim, error_code: str, conn: Connection) -> None:
        now_ms = self.clock.now_ms()
        since_ms = min(claim.failing_since_ms or now_ms, now_ms)
        delay_ms = min(max((now_ms - since_ms) // 2, FIRST_RETRY_MS), DELAY_MAX_MS)
        outcome_queue.record_failure(conn, claim, error_code, since_ms=since_ms, retry_ms=now_ms + delay_ms)


def _skip(claim: Claim, view: CommandView | None, conn: Connection) -> None:
    """Finish a claim that has no new event. A call is reported by its plan, and an added step by its article."""
    was_claimed = outcome_queue.finish(conn, claim)
    if not (was_claimed and view and outcome_of(view)):
        return
    if view.step_of:
        outcome_queue.add_note(conn, claim.principal, view.step_of)
    elif view.group_id and (not view.done or view.nested_sagas):  # its added steps end after the plan
        outcome_queue.add_note(conn, claim.principal, view.group_id)
