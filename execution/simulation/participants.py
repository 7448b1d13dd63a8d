"""The interfaces through which the participants of a schedule call each other."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Protocol

from execution.admin.operations import Operations
from execution.admission.intake import Intake
from execution.core.command import Saga
from execution.proposal import Accepted
from execution.simulation.loop import Process
from execution.simulation.scenario import Offer
from execution.store.writer import Store
from execution.views.status import StatusReader


class Gateway:
    """The process in which agents propose, people ask and operators decide."""

    def __init__(self, process: Process, intake: Intake, operations: Operations, status: StatusReader, store: Store):
        self.process = process
        self.intake = intake
        self.operations = operations
        self.status = status
        self.store = store


class Reviewers(Protocol):
    """The simulated operators. Implemented by `operators.People`."""

    ruled: dict[str, str]
    in_vain: set[str]

    def went_back(self, sagas: Sequence[Saga]) -> None: ...


class Callers(Protocol):
    """The simulated agents and operators who call the gateway. Implemented by `actors.Actors`."""

    accepted: list[tuple[Accepted, Offer]]
    withdrawals: list[str]

    @property
    def people(self) -> Reviewers: ...

    @property
    def roots(self) -> tuple[str, ...]: ...

    def do(self, delay: float, work: Callable[[], Awaitable[Any]]) -> None: ...

    async def insist(self, make: Callable[[Gateway], Any]) -> Any: ...


class Auditor(Protocol):
    """The audit that searches for late effects. Implemented by `invariants.late_effects.Hunt`."""

    clear: frozenset[str]

    async def finds(self, process: Process, store: Store) -> bool: ...
