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
from server._simulation.databases.agent_undo import AgentUndoWorld
from server._simulation.databases.batches import BatchWorld
from server._simulation.databases.requests import RequestWorld
from server._simulation.databases.schedule import RestoreWorld, RetryWorld
from server._simulation.databases.stale_reads import StaleReadWorld
from server._simulation.databases.turns import TurnWorld
from server._simulation.handover import HandoverWorld
from server._simulation.plans_under_rules import PlanRuleWorld
from server._simulation.provisioning import ProvisioningWorld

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
