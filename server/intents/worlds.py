"""The intent worlds that `remit simulate --world` offers."""

from __future__ import annotations

from typing import Final

from execution.simulation.intents._added_steps import AddedStepWorld
from execution.simulation.intents._calls import CallWorld
from execution.simulation.intents._direct_edits import DirectEditWorld
from execution.simulation.intents._files import FileWorld
from execution.simulation.intents._jobs import JobWorld
from execution.simulation.intents._outcomes import OutcomeWorld
from execution.simulation.intents.nested import NestedWorld
from execution.simulation.intents.orders import OrderWorld
from execution.simulation.intents.world import IntentWorld
from server.intents._database_worlds.agent_undo import AgentUndoWorld
from server.intents._database_worlds.batches import BatchWorld
from server.intents._database_worlds.requests import RequestWorld
from server.intents._database_worlds.schedule import RestoreWorld, RetryWorld
from server.intents._database_worlds.stale_reads import StaleReadWorld
from server.intents._database_worlds.turns import TurnWorld
from server.intents._handover_world import HandoverWorld
from server.intents.provisioning.world import ProvisioningWorld

WORLDS: Final[tuple[type[IntentWorld], ...]] = (
    OrderWorld,
    NestedWorld,
    ProvisioningWorld,
    JobWorld,
    CallWorld,
    FileWorld,
    RestoreWorld,
    RetryWorld,
    RequestWorld,
    TurnWorld,
    BatchWorld,
    HandoverWorld,
    OutcomeWorld,
    AddedStepWorld,
    AgentUndoWorld,
    StaleReadWorld,
    DirectEditWorld,
)
