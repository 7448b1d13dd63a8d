"""Tells a retry from a change of mind when an agent makes a call that it has made before.

The call is a new proposal if the agent has had the first result and the object no longer shows that write, or if the
first was withdrawn or has expired. It then becomes a repeat, as if it had named the earlier command in `repeat_of`. Its
own retries find that repeat, which is unfinished or undelivered, and are duplicates. With a request ID, the object is
never read: a request that has run stays done. Only the system's record of the write is looked up, in case a restore has
lost it.

A plan whose calls all run each time is a repeat too, once it has succeeded and the agent has had its result.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial

from execution.admission.expired import expired_to_repeat, is_unrunnable_plan
from execution.admission.repeats import (
    EarlierCommand,
    EarlierWrite,
    earlier_command,
    has_lost_write,
    newest_with_key,
    undone_recorded_calls,
)
from execution.catalog import Catalog
from execution.core.calls.objects import is_title_hash
from execution.core.calls.refusals import needs_new_read
from execution.core.command import Command
from execution.core.identity import fingerprint
from execution.proposal import GroupCall, Proposal, Proposer
from execution.store.batches.jobs import PrefetchingWork
from execution.store.commands import deliveries
from execution.store.connection import Connection
from execution.store.reads.new_reads import has_read_again
from server.gateway.queries.reads import ReadService
from server.gateway.queries.write_checks import read_writes
from server.gateway.repeats.recurring_calls import is_plan_that_runs_each_time


@dataclass(frozen=True, slots=True, kw_only=True)
class Duplicate:
    """What is known about the command that a proposal duplicates. `is_shown` is None if Remit cannot tell.

    has_loss: its system has lost all or a part of it, or its undo.
    """

    earlier: EarlierCommand
    is_shown: bool | None
    may_repeat: bool
    has_loss: bool = False


@dataclass(frozen=True, slots=True)
class RepeatedCalls:
    """Reviews authorized proposals before their admission, which checks every repeat again."""

    reads: ReadService

    async def review(self, proposal: Proposal, proposer: Proposer) -> tuple[Proposal, Duplicate | None]:
        """Return the proposal to admit, and what to tell the agent if it remains a duplicate."""
        find_earlier = PrefetchingWork(partial(self._after_expiry, proposal, proposer))
        proposal, newest, earlier = await self.reads.store.read(find_earlier)
        seems_undone = earlier is not None and proposal.request is None and any(w.is_undone for w in earlier.writes)
        if seems_undone and newest is not None and await self.finds_lost_undo(newest.command_id, proposer):
            proposal, newest, earlier = await self.reads.store.read(find_earlier)
        duplicate = None
        is_gone = False
        if newest is not None and earlier is not None and proposal.repeat_of is None:
            if earlier.writes and proposal.request is None:
                may_repeat = all(each.may_repeat for each in (proposer, *(call.proposer for call in proposal.calls)))
                is_shown = await self._is_shown(earlier.writes, proposer)
                has_loss = await self._has_loss(earlier.writes)
                duplicate = Duplicate(earlier=earlier, is_shown=is_shown, may_repeat=may_repeat, has_loss=has_loss)
                is_gone = is_shown is False and earlier.is_delivered and may_repeat
            else:
                duplicate = await self._as_lost(earlier, proposer)
            if is_gone or (earlier.is_withdrawn and proposer.may_repeat):
                proposal = replace(proposal, repeat_of=newest.command_id)
        if proposal.calls and proposal.request is None and (newest is None or proposal.repeat_of == newest.command_id):
            calls = await self._with_repeated_calls(proposal.calls, proposer, is_repeated_plan=is_gone)
            proposal = replace(proposal, calls=calls)
        return proposal, duplicate

    async def finds_lost_undo(self, command_id: str, proposer: Proposer) -> bool:
        """Return whether the command counted as undone, and a restore of its system has lost that undo."""
        find = partial(undone_recorded_calls, catalog=self.reads.catalog, root_id=command_id)
        undone = await self.reads.store.read(find)
        if not undone:
            return False
        await read_writes(self.reads, list(undone), proposer, only_losses=True)
        return await self.reads.store.read(find) != undone

    def waiting_unrunnable_plan(self, proposal: Proposal, proposer: Proposer, conn: Connection) -> str | None:
        """Return the agent's unfinished plan that the proposal would duplicate, if this release cannot run it."""
        catalog = self.reads.catalog
        newest = newest_with_key(conn, catalog, proposal, proposer)
        if newest is None or newest.is_terminal or newest.principal != proposer.principal:
            return None
        return newest.command_id if is_unrunnable_plan(conn, catalog.intents, newest) else None

    def _after_expiry(
        self, proposal: Proposal, proposer: Proposer, conn: Connection
    ) -> tuple[Proposal, Command | None, EarlierCommand | None]:
        """Like `_find_earlier`, but first make the proposal a repeat if it asks again for an expired or stale one."""
        catalog = self.reads.catalog
        newest = newest_with_key(conn, catalog, proposal, proposer)
        if newest is None or newest.principal != proposer.principal:
            return proposal, newest, None
        if expired_id := expired_to_repeat(conn, newest, proposal.repeat_of, catalog.intents):
            proposal = replace(proposal, repeat_of=expired_id)
        elif proposal.repeat_of is None and (
            _follows_new_read(conn, newest, proposal) or _is_next_run_of_plan(conn, catalog, newest, proposal)
        ):
            proposal = replace(proposal, repeat_of=newest.command_id)
        is_built_in = not proposal.calls and catalog.intents[proposal.intent].tool is None
        if is_built_in or proposal.repeat_of is not None:
            return proposal, newest, None
        return proposal, newest, earlier_command(conn, catalog, newest, proposal, proposer)

    def _find_earlier(
        self, proposal: Proposal, proposer: Proposer, conn: Connection
    ) -> tuple[Command | None, EarlierCommand | None]:
        catalog = self.reads.catalog
        newest = newest_with_key(conn, catalog, proposal, proposer)
        return newest, earlier_command(conn, catalog, newest, proposal, proposer) if newest else None

    async def _as_lost(self, earlier: EarlierCommand, proposer: Proposer) -> Duplicate | None:
        """Return None unless the system has lost something of the command."""
        recorded = [each.command_id for each in earlier.writes if each.is_recorded]
        shown = await read_writes(self.reads, recorded, proposer, only_losses=True) if recorded else {}
        if not await self._has_loss(earlier.writes):
            return None
        is_gone = all(shown.get(each.command_id) is False for each in earlier.writes)
        return Duplicate(earlier=earlier, is_shown=False if is_gone else None, may_repeat=False, has_loss=True)

    async def _has_loss(self, writes: Sequence[EarlierWrite]) -> bool:
        """A worker that reads a write has journaled any loss before it answers."""
        recorded = [each.command_id for each in writes if each.is_recorded]
        return bool(recorded) and await self.reads.store.read(partial(has_lost_write, command_ids=recorded))

    async def _is_shown(self, writes: Sequence[EarlierWrite], proposer: Proposer) -> bool | None:
        """A plan is gone if one of its writes is, unless another cannot be read and so might be made twice."""
        final = [each for each in writes if each.is_undone or each.support.depends_on_state or not each.is_intermediate]
        shown = await self._read(final, proposer)
        return None if None in shown.values() else all(shown.values())

    async def _with_repeated_calls(
        self, calls: Sequence[GroupCall], proposer: Proposer, *, is_repeated_plan: bool
    ) -> tuple[GroupCall, ...]:
        """Let the calls of a new plan repeat the agent's earlier ones that will no longer show at their turn."""
        made = await self.reads.store.read(partial(self._delivered_writes, calls))
        if not made:
            return tuple(calls)
        affected = set(made) if is_repeated_plan else self._affected_by_earlier_calls(calls)
        unaffected = [write for index, write in made.items() if index not in affected]
        shown = await self._read(unaffected, proposer)
        gone = {index for index, write in made.items() if index in affected or shown[write.command_id] is False}
        return tuple(
            replace(call, repeats=made[index].command_id) if index in gone else call for index, call in enumerate(calls)
        )

    def _delivered_writes(self, calls: Sequence[GroupCall], conn: Connection) -> dict[int, EarlierWrite]:
        made = {}
        for index, call in enumerate(calls):
            is_eligible = call.proposer.may_repeat and not call.uses and call.proposal.repeat_of is None
            if is_eligible and self.reads.catalog.intents[call.proposal.intent].repeats is not None:
                _, earlier = self._find_earlier(call.proposal, call.proposer, conn)
                if earlier is not None and earlier.is_delivered and earlier.writes:
                    made[index] = earlier.writes[0]
        return made

    def _affected_by_earlier_calls(self, calls: Sequence[GroupCall]) -> set[int]:
        """Return the indexes of the calls whose state at their turn cannot be read now."""
        written: set[str] = set()
        affected = set()
        for index, call in enumerate(calls):
            intent = self.reads.catalog.intents[call.proposal.intent]
            objects = {each for each in intent.objects(call.proposal) if not is_title_hash(each)}
            if not objects.isdisjoint(written) or (index and intent.repeats and intent.repeats.depends_on_state):
                affected.add(index)
            written |= objects
        return affected

    async def _read(self, writes: Sequence[EarlierWrite], proposer: Proposer) -> dict[str, bool | None]:
        """Return whether each write still shows. Where nothing can be read, the journal may know that it does not."""
        standing = (each for each in writes if not each.is_undone)
        readable = [each.command_id for each in standing if each.support.shows_write or each.is_recorded]
        read = await read_writes(self.reads, readable, proposer) if readable else {}
        shown = {each.command_id: read.get(each.command_id) for each in writes}
        for each in writes:
            if shown[each.command_id] is None and (each.is_undone or each.is_overwritten):
                shown[each.command_id] = False
        return shown


def _is_next_run_of_plan(conn: Connection, catalog: Catalog, newest: Command, proposal: Proposal) -> bool:
    if proposal.request is not None or newest.ending != "completed":
        return False
    return is_plan_that_runs_each_time(catalog, proposal) and deliveries.is_delivered(conn, newest.command_id)


def _follows_new_read(conn: Connection, newest: Command, proposal: Proposal) -> bool:
    is_same = needs_new_read(newest) and newest.request_fingerprint == fingerprint(proposal.arguments)
    return is_same and has_read_again(conn, newest, proposal.based_on)
