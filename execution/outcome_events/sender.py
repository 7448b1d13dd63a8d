"""Delivers outcome events at least once. Any number of senders can share a journal.

An event is built from the command's status when it is sent, so a retry never reports a wait that has ended. Each agent
has its own slots, so a receiver that hangs delays no other.

A sender claims all commands of a request together, and posts only the earliest of their events. The next one is thus
sent after that one was accepted, whichever sender takes it. Other requests do not wait.
"""

import asyncio
import logging
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from typing import Final, Protocol

from execution.core.calls.refusals import READ_AGAIN
from execution.core.plans.selection import is_work_undo
from execution.core.principals import PERSON
from execution.core.states import RejectionReason
from execution.outcome_events.events import ConsoleLink, Outcome, OutcomeEvent, build_event, outcome_of, without_outcome
from execution.outcome_events.requests import QueuedRequests
from execution.outcome_events.work_undos import Undone, undone_with
from execution.ports import Clock, IdGenerator, WebhookEvent
from execution.proposal import CommandView
from execution.store.batches.idle_poll import IdlePoll
from execution.store.commands import outcome_queue, registry
from execution.store.commands.outcome_queue import DELAY_MAX_MS, LOCKS, PAUSE_MAX_MS, RETRY_AFTER, Claim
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
REST_MAX_S: Final = 8.0
"""That time grows to this while a receiver accepts nothing."""
_FAILURES_PER_STEP: Final = 4 * SLOTS_PER_AGENT
CANDIDATES_MAX: Final = 200
"""More than the slots, because a due command has to wait while another of its request is being sent."""

log = logging.getLogger("remit.outcomes")


@dataclass(frozen=True, slots=True)
class DeliveryFailure:
    """Why a receiver did not accept an event, and how long it asked to be left alone."""

    code: str
    retry_after_s: float | None = None


@dataclass(frozen=True, slots=True)
class _Report:
    """What a sender has read about a claimed command. `event` is None if its receiver has nothing new to hear."""

    claim: Claim
    view: CommandView | None
    event: OutcomeEvent | None = None


class Receivers(Protocol):
    """The agents' webhooks."""

    async def agents(self) -> Collection[str]:
        """Return the principals that have one now."""

    async def has_lost_access(self, principal: str, command_id: str) -> bool:
        """Whether the agent may no longer learn what becomes of this command."""

    async def post(self, principal: str, event: WebhookEvent) -> DeliveryFailure | None:
        """Send the event once, within `DEADLINE_S`. Return None if it was accepted."""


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
    _requests: QueuedRequests = field(default_factory=QueuedRequests)
    _deliveries: dict[asyncio.Task[None], str] = field(default_factory=dict)
    _failures_in_a_row: Counter[str] = field(default_factory=Counter)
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
        for claims in await self.store.transact(partial(self._claim, slots, self.ids.new("claim")), locks=LOCKS):
            task = asyncio.create_task(self._deliver(claims), name=f"outcome of {claims[0].root_id}")
            self._deliveries[task] = claims[0].principal
            task.add_done_callback(self._free_slot)

    def _due_commands(self, slots: dict[str, int], conn: Connection) -> dict[str, list[str]]:
        now_ms = self.clock.now_ms()
        due = {}
        for agent in (agent for agent, free in slots.items() if free):
            root_ids = outcome_queue.due_commands(conn, agent, now_ms, CANDIDATES_MAX)
            if root_ids and not outcome_queue.is_paused(conn, agent, now_ms):
                due[agent] = root_ids
        return due

    def _claim(self, slots: dict[str, int], claim_id: str, conn: Connection) -> list[list[Claim]]:
        """Return the claims of one request for each slot that has work."""
        claims = []
        for agent, root_ids in self._due_commands(slots, conn).items():
            for commands in islice(self._unclaimed_requests(conn, agent, root_ids), slots[agent]):
                claims.append(outcome_queue.claim(conn, agent, commands, claim_id, self.clock.now_ms() + CLAIM_MS))
        return claims

    def _unclaimed_requests(self, conn: Connection, agent: str, root_ids: list[str]) -> Iterator[set[str]]:
        for commands in self._requests.of_commands(conn, agent, root_ids):
            if not outcome_queue.is_any_claimed(conn, agent, commands, self.clock.now_ms()):
                yield commands

    def _free_slot(self, task: asyncio.Task[None]) -> None:
        """A delivery that raised keeps its claim, and is repeated when that expires."""
        del self._deliveries[task]
        self._slot_freed.set()
        error = None if task.cancelled() else task.exception()
        if error is not None and not isinstance(error, StoreError):
            log.error("the %s could not be sent, and will be retried", task.get_name(), exc_info=error)

    async def _deliver(self, claims: Sequence[Claim]) -> None:
        """Send the earliest event of one request."""
        reports = [await self._read_report(claim) for claim in claims]
        silent = [each for each in reports if each.event is None]
        events = {each.claim: each.event for each in reports if each.event is not None}
        queued = sorted(events, key=lambda claim: events[claim].position)
        if not await self.store.transact(partial(self._prepare_post, silent, queued), locks=LOCKS):
            return
        first = queued[0]
        event = events[first].message
        failure = await self.receivers.post(first.principal, event)
        if failure is None:
            del self._failures_in_a_row[first.principal]
            await self.store.transact(partial(self._record_sent, queued, event), locks=LOCKS)
            return
        if failure.code != first.error_code:
            log.info("the webhook of %s did not accept %s (%s)", first.principal, event.event_id, failure.code)
        await self.store.transact(partial(self._record_failure, queued, failure), locks=LOCKS)
        self._failures_in_a_row[first.principal] += 1
        steps = 1 + self._failures_in_a_row[first.principal] // _FAILURES_PER_STEP
        await asyncio.sleep(min(REST_S * steps, REST_MAX_S))

    async def _read_report(self, claim: Claim) -> _Report:
        view = await self.statuses.view(claim.root_id)
        if view is None or view.step_of:
            return _Report(claim, view)
        outcome = await self._outcome_to_report(view)
        if outcome is None:
            return _Report(claim, view)
        comment = _what_to_read_again(view) or await self._approvers_comment(view)
        event = await self.store.read(partial(build_event, view=view, outcome=outcome, link=self.link, comment=comment))
        if event.message.event_id == claim.sent_event_id:
            return _Report(claim, view)
        if not await self.receivers.has_lost_access(claim.principal, event.data.undoes or view.command_id):
            return _Report(claim, view, event)
        is_own_ending = view.done and not view.proposed_by.startswith(PERSON)
        return _Report(claim, view, without_outcome(event, view) if is_own_ending else None)

    async def _outcome_to_report(self, view: CommandView) -> Outcome | None:
        """A plan reports for its calls. In the undo of an agent's work, it is the other way round."""
        is_persons_plan = view.group is not None and view.proposed_by.startswith(PERSON)
        if is_persons_plan and await self.store.read(partial(_is_work_undo, view.command_id)):
            return None
        if not view.group_id:
            return outcome_of(view)
        if not (view.undoes and view.done):
            return None
        undone = await self.store.read(partial(undone_with, call_id=view.command_id))
        if undone is None:
            return None
        return outcome_of(view) if undone is Undone.WHOLE else Outcome.PARTLY_DONE

    async def _approvers_comment(self, view: CommandView) -> str | None:
        """A call of a plan can need an approval of its own, and then holds the comment."""
        rejections = {reason.code for reason in RejectionReason}
        for call in view.group.calls if view.group else ():
            if call.command_id and call.error_code in rejections:
                rejected = await self.statuses.view(call.command_id)
                if rejected and rejected.approval.rejection:
                    return rejected.approval.rejection
        return view.approval.rejection

    def _prepare_post(self, silent: Sequence[_Report], queued: Sequence[Claim], conn: Connection) -> bool:
        """Finish the claims without an event. Return whether the first of the others may be posted now."""
        for report in silent:
            _skip(report.claim, report.view, conn)
        if not queued:
            return False
        now_ms = self.clock.now_ms()
        first = queued[0]
        # If the command has changed since the claim, its event may be later than one that the claim does not cover.
        is_next = outcome_queue.has_every_note(conn, first)
        if not is_next or outcome_queue.is_paused(conn, first.principal, now_ms):
            _release(conn, queued)
            return False
        for claim in queued:  # reading may have used up the time that the post needs
            outcome_queue.extend(conn, claim, now_ms + CLAIM_MS)
        return True

    def _record_sent(self, queued: Sequence[Claim], event: WebhookEvent, conn: Connection) -> None:
        sent, *later = queued
        outcome_queue.record_sent(conn, sent, event.event_id)
        _release(conn, later)
        # What held this event up has ended, probably for the others too. A pause that is still ahead is a new one.
        if sent.error_code not in (None, RETRY_AFTER):
            outcome_queue.retry_now(conn, sent.principal, self.clock.now_ms(), sent.error_code)

    def _record_failure(self, queued: Sequence[Claim], failure: DeliveryFailure, conn: Connection) -> None:
        now_ms = self.clock.now_ms()
        since_ms = min(queued[0].failing_since_ms or now_ms, now_ms)
        if failure.retry_after_s:
            code: str = RETRY_AFTER
            delay_ms = int(min(failure.retry_after_s * 1000, PAUSE_MAX_MS))
        else:
            code = failure.code
            delay_ms = min((now_ms - since_ms) // 2, DELAY_MAX_MS)
        retry_ms = now_ms + max(delay_ms, FIRST_RETRY_MS)
        for claim in queued:
            outcome_queue.record_failure(conn, claim, code, since_ms=since_ms, retry_ms=retry_ms)


def _release(conn: Connection, claims: Sequence[Claim]) -> None:
    for claim in claims:
        outcome_queue.release(conn, claim)


def _is_work_undo(command_id: str, conn: Connection) -> bool:
    root = registry.find(conn, command_id)
    return root is not None and is_work_undo(root)


def _skip(claim: Claim, view: CommandView | None, conn: Connection) -> None:
    """Finish a claim that has no new event. A call is reported by its plan, and an added step by its article."""
    was_claimed = outcome_queue.finish(conn, claim)
    if not (was_claimed and view and outcome_of(view)):
        return
    if view.step_of:
        outcome_queue.add_note(conn, claim.principal, view.step_of)
    elif view.group_id and (not view.done or view.nested_sagas):  # its added steps end after the plan
        if not _is_work_undo(view.group_id, conn):  # the two would wake each other without end
            outcome_queue.add_note(conn, claim.principal, view.group_id)
    elif view.group and view.ending not in (None, "completed") and _is_work_undo(view.command_id, conn):
        # It has stopped, perhaps after undoing only a part of one request.
        for call in view.group.calls:
            if call.command_id:
                outcome_queue.add_note(conn, claim.principal, call.command_id)


def _what_to_read_again(view: CommandView) -> str | None:
    if view.error_code not in READ_AGAIN:
        return None
    return " ".join(message.text for message in view.messages) or READ_AGAIN[view.error_code]
