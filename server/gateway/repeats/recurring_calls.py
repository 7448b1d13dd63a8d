"""Gives each run of a tool with `run_each_time` its own business key.

The key covers the arguments, the agent and the number of the run. That number advances once the previous run's result
was delivered, so a retry of an unfinished or undelivered call still finds its command.
"""

import hashlib
from dataclasses import dataclass, replace
from functools import partial

from capabilities.token import Claims
from execution.catalog import Catalog
from execution.core.command import Command
from execution.core.events import canonical
from execution.core.identity import workflow_id
from execution.ports import Clock
from execution.proposal import CommandView, Proposal
from execution.store.commands import deliveries, requests
from execution.store.connection import Connection
from execution.store.objects import history as object_history
from execution.store.writer import Store


def is_plan_that_runs_each_time(catalog: Catalog, proposal: Proposal) -> bool:
    """Whether each call of the plan would run again if it were sent again alone."""
    intents = [catalog.intents[call.proposal.intent] for call in proposal.calls]
    return bool(intents) and all(intent.runs_each_time for intent in intents)


@dataclass(frozen=True, slots=True)
class RecurringCalls:
    """Numbers the runs of such tools, and records which results were delivered."""

    store: Store
    catalog: Catalog
    clock: Clock

    def includes(self, intent: str) -> bool:
        """Whether an intent such as `propose_SERVER.TOOL`, or a command type `SERVER.TOOL`, runs each time."""
        full_name = intent.removeprefix("propose_").lower()
        entry = self.catalog.intents.get(f"propose_{full_name}")
        if entry is not None and entry.is_harmless:
            return True
        grant, _, name = full_name.partition(".")
        server = self.catalog.servers.get(grant)
        return server is not None and name in server.tools and server.tools[name].runs_each_time

    async def as_current_run(self, proposal: Proposal, claims: Claims) -> Proposal:
        """Return the proposal under the key of the run that it belongs to."""
        object_id = await self.store.read(partial(self._current_object_id, proposal, claims))
        return replace(proposal, object_id=object_id, other_id="", repeat_of=None)

    async def note_delivery(self, view: CommandView) -> None:
        """Call this before the command's status is sent to the agent that proposed it."""
        if not (view.done and self._needs_record(view)):
            return
        if not await self.store.read(lambda conn: deliveries.is_delivered(conn, view.command_id)):
            record = partial(deliveries.record_delivery, root_id=view.command_id, now_ms=self.clock.now_ms())
            await self.store.transact(record, locks=deliveries.LOCKS)

    def _needs_record(self, view: CommandView) -> bool:
        """`repeated_calls` asks about the delivery of plans, and of calls that repeat when they no longer show."""
        intent = self.catalog.intents.get(f"propose_{view.intent.lower()}")
        return view.group is not None or self.includes(view.intent) or (intent is not None and bool(intent.repeats))

    def _current_object_id(self, proposal: Proposal, claims: Claims, conn: Connection) -> str:
        kind = self.catalog.intents[proposal.intent].object_kind

        def newest_root(object_id: str) -> Command | None:
            workflow = workflow_id(claims.tenant, kind, proposal.site, object_id)
            return object_history.newest_root(conn, claims.tenant, workflow)

        def id_of_run(number: int) -> str:
            digest = hashlib.sha256(canonical([proposal.object_id, claims.sub, number]).encode()).hexdigest()
            return proposal.object_id[:-24] + digest[:24]

        earlier = newest_root(proposal.object_id)  # proposed before the operator set `run_each_time`
        if earlier and earlier.principal == claims.sub and not earlier.is_terminal:
            return proposal.object_id
        named = requests.commands_with_values(conn, workflow_id(claims.tenant, kind, proposal.site, proposal.object_id))
        own = next((root for root in named if root.principal == claims.sub and not root.role.is_in_plan), None)
        if own and not deliveries.is_delivered(conn, own.command_id):
            return own.object_id  # a retry that has lost its request ID
        return id_of_run(deliveries.current_run(conn, lambda number: newest_root(id_of_run(number))))
