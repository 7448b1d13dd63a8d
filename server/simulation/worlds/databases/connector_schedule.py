"""What the database worlds share: a connector's write tool, and an agent that proposes its calls and their undos."""

from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final

from execution.admission.intake import Intake
from execution.catalog import Catalog, CatalogEntry, Place, ToolServer
from execution.core.command import SagaState
from execution.core.states import ApprovalState
from execution.intents.clients import Clients
from execution.intents.connectors.definition import Connector
from execution.intents.undo.requests import undo_request
from execution.proposal import IntakeRefused, Proposal, Proposer
from execution.store.writer import Store
from server.intents.connectors.clients import ConnectorClients
from server.intents.connectors.writes import WriteTool
from server.simulation.engine.bench import SimulationDatabase
from server.simulation.engine.environment import DEFAULT_SETTINGS
from server.simulation.engine.intents.identities import AGENT, SIM
from server.simulation.engine.intents.watched_schedule import WatchedSchedule
from server.simulation.engine.intents.world import IntentWorld
from server.simulation.worlds.databases.sqlite import SETTINGS

REPEATING_AGENT: Final = replace(AGENT, may_repeat=True)
_SYSTEM: Final = "shop"
_PLACES: Final = {SIM: Place(settings=SETTINGS)}


class ConnectorSchedule(WatchedSchedule):
    """One seed of a world with one job, which is a command or a plan."""

    def __init__(self, bench: SimulationDatabase, world: type[IntentWorld], seed: int, connector: Connector) -> None:
        self._connector = connector
        super().__init__(bench, world, seed)
        entries = (self._intent,)
        server = ToolServer(grant=_SYSTEM, systems=(), intents=entries, reads=(), tools={}, ports=Clients)
        self._catalog = Catalog([], [server])
        self._job_id = ""

    def _compile_intent(self) -> CatalogEntry:
        (write,) = self._connector.writes
        return WriteTool(_SYSTEM, self._connector, write, _PLACES, self._network).catalog_entry({})

    def _new_clients(self) -> dict[str, Clients]:
        return {f"propose_{_SYSTEM}": ConnectorClients(_SYSTEM, self._connector, _PLACES)}

    async def _undo(self, store: Store) -> None:
        if self._job_id in self._sagas:
            with suppress(IntakeRefused):
                request = await store.read(partial(undo_request, catalog=self._catalog, root_id=self._job_id))
                proposers = [REPEATING_AGENT] * len(request.calls)
                await self._admit(store, *await store.read(partial(request.as_proposal, proposers=proposers)))

    async def _admit(self, store: Store, proposal: Proposal, proposer: Proposer) -> str:
        intake = Intake(store, self._catalog, self._clock, self._ids, DEFAULT_SETTINGS)
        return (await intake.propose(proposal, proposer)).command_id


def awaits_approval(saga: SagaState) -> bool:
    """Whether an approval request is pending."""
    return any(approval.state is ApprovalState.PENDING for approval in saga.approvals)


def needs_person(saga: SagaState) -> bool:
    """Whether the saga waits for an approval or a ruling."""
    return awaits_approval(saga) or any(each.closed_at_ms is None and each.verdict is None for each in saga.reviews)
