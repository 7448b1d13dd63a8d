"""The interfaces through which the participants of a schedule call each other."""

from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Protocol

from execution.admin.operations import Operations
from execution.admission.intake import Intake
from execution.core.command import SagaState
from execution.proposal import AcceptedProposal
from execution.store.writer import Store
from execution.views.status import StatusReader
from server.simulation.engine.loop import SimulatedProcess
from server.simulation.engine.scenario import ScheduledProposal


class SimulatedGateway:
    """The process in which agents propose, people ask and operators decide."""

    def __init__(
        self, process: SimulatedProcess, intake: Intake, operations: Operations, status: StatusReader, store: Store
    ):
        self.process = process
        self.intake = intake
        self.operations = operations
        self.status = status
        self.store = store


class OperatorActors(Protocol):
    """The simulated operators. Implemented by `operators.SimulatedOperators`."""

    ruled: dict[str, str]
    in_vain: set[str]

    def went_back(self, sagas: Sequence[SagaState]) -> None: ...


class CallerActors(Protocol):
    """The simulated agents and operators who call the gateway. Implemented by `actors.SimulatedActors`."""

    accepted: list[tuple[AcceptedProposal, ScheduledProposal]]
    withdrawals: list[str]

    @property
    def people(self) -> OperatorActors: ...

    @property
    def roots(self) -> tuple[str, ...]: ...

    def do(self, delay: float, work: Callable[[], Awaitable[Any]]) -> None: ...

    async def insist(self, make: Callable[[SimulatedGateway], Any]) -> Any: ...


class AuditActor(Protocol):
    """The audit that searches for late effects. Implemented by `invariants.late_effects.LateEffectAudit`."""

    clear: frozenset[str]

    async def finds(self, process: SimulatedProcess, store: Store) -> bool: ...
