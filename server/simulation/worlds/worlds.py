"""The intent worlds that `remit simulate --world` offers."""

from typing import Final

from server.simulation.engine.intents.added_steps import AddedStepWorld
from server.simulation.engine.intents.calls import CallWorld
from server.simulation.engine.intents.direct_edits import DirectEditWorld
from server.simulation.engine.intents.files import FileWorld
from server.simulation.engine.intents.jobs import JobWorld
from server.simulation.engine.intents.nested import NestedWorld
from server.simulation.engine.intents.orders import OrderWorld
from server.simulation.engine.intents.outcomes import OutcomeWorld
from server.simulation.engine.intents.world import IntentWorld
from server.simulation.worlds.databases.agent_undo import AgentUndoWorld
from server.simulation.worlds.databases.batches import BatchWorld
from server.simulation.worlds.databases.requests import RequestWorld
from server.simulation.worlds.databases.schedule import RestoreWorld, RetryWorld
from server.simulation.worlds.databases.stale_reads import StaleReadWorld
from server.simulation.worlds.databases.turns import TurnWorld
from server.simulation.worlds.handover import HandoverWorld
from server.simulation.worlds.plans_under_rules import PlanRuleWorld
from server.simulation.worlds.provisioning import ProvisioningWorld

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
    PlanRuleWorld,
)
