"""Fake systems that respond on demand, with a real journal and worker, for scheduling tests."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from execution.admission.intake import Intake
from execution.articles.hooks import STANDARD_HOOKS
from execution.catalog import Catalog, CatalogEntry, Plan, PreviousVersion
from execution.core.command import StepContext
from execution.core.definition import (
    Action,
    CheckFinding,
    CheckGate,
    LookupContract,
    Part,
    SagaDefinition,
    StepDefinition,
)
from execution.core.outcomes import Absent, Landed, LookupResult, Lost, Receipt, WriteOutcome
from execution.core.quiescence import Bounds
from execution.core.states import EffectClass, ResendPolicy, State
from execution.engine.scheduling.throttle import Throttle, ThrottleRules
from execution.ports import Ports
from execution.proposal import Proposal
from execution.store.commands import registry
from execution.store.opening import open_store
from execution.store.writer import Store
from execution.worker import Worker
from tests.system.integration.world import (
    INSTALLATION,
    PROPOSER,
    SETTINGS,
    CountedIds,
    MovableClock,
    NoArtifacts,
    NoJitter,
    eventually,
)

LONG_S: Final = 300.0
"""Longer than any test waits: only the test ends an exchange."""


@dataclass(kw_only=True)
class System:
    """One system. `asked`: the objects about which it was asked, in order; `answers` lets it speak.

    It responds at once about objects whose names begin with "quick".
    """

    name: str
    answers: asyncio.Event
    asked: list[str]

    async def ask(self, context: StepContext) -> None:
        self.asked.append(context.params["thing"])
        if not context.params["thing"].startswith("quick"):
            await self.answers.wait()

    async def is_asked(self) -> bool:
        return bool(self.asked)

    def intent(self) -> CatalogEntry:
        """One that writes to it."""
        return _intent(self.name, _step(Action(forward=self._write, observe=None, **_action(self.name))))

    def looked_for(self) -> CatalogEntry:
        """One whose writes are never answered, so that it has to be found out what became of them."""
        lookup = LookupContract(strength="strong", covers="ours", authority="the test", cache_bypass="none")
        return _intent(self.name, _step(Action(forward=_lost, observe=self._look, lookup=lookup, **_action(self.name))))

    def checked(self) -> CatalogEntry:
        """One with a gate that reads there."""
        return _intent(
            self.name,
            CheckGate(name="CHECK", check=self._check, reads="ONLY", summary="look"),
            _step(_plain(self.name)),
        )

    async def _write(self, ports: Ports, context: StepContext) -> Request:
        return Request(partial(self.ask, context), Landed(receipt=Receipt(resource_id="1")))

    async def _look(self, ports: Ports, context: StepContext) -> LookupResult:
        await self.ask(context)
        return Absent()

    async def _check(self, ports: Ports, context: StepContext) -> tuple[CheckFinding, ...]:
        await self.ask(context)
        return ()


class Request:
    """A request that is answered after `asked` has returned."""

    request_digest = "d" * 64
    bounds = Bounds(max_run_s=1.0, max_run_source="the test")

    def __init__(self, asked: Any, answer: WriteOutcome) -> None:
        self._asked, self._answer = asked, answer

    async def connect(self) -> WriteOutcome | None:
        return None

    async def send(self, deadline_s: float) -> WriteOutcome:
        await self._asked()
        return self._answer

    async def close(self) -> None:
        pass


async def _at_once() -> None:
    pass


async def _lost(ports: Ports, context: StepContext) -> Request:
    return Request(_at_once, Lost(code="no_answer_in_time"))


async def _landed(ports: Ports, context: StepContext) -> Request:
    return Request(_at_once, Landed(receipt=Receipt(resource_id="1")))


def _action(system: str) -> dict[str, Any]:
    return {
        "system": system,
        "operation": system,
        "looks_first": False,
        "repeat": ResendPolicy.NATURAL,
        "deadline_s": LONG_S,
    }


def _plain(system: str) -> Action[Ports]:
    return Action(forward=_landed, observe=None, **_action(f"{system}-after"))


def _step(action: Action[Ports]) -> StepDefinition[Ports]:
    return StepDefinition(
        name="ONLY",
        effect=EffectClass.RETRYABLE,
        action=action,
        resource=lambda params: "r",
        receipt_columns=("status",),
        summary="ask it",
        manual="look",
    )


def _intent(system: str, *parts: Part[Ports]) -> CatalogEntry:
    definition = SagaDefinition(
        name=f"{system.upper()}_SAGA",
        version=1,
        intent=system,
        operation=system,
        parts=parts,
        summary="ask one system",
        target="r",
        decision="the grant alone",
    )
    return CatalogEntry(
        name=system, operation=system, system=system, object_kind="thing", definition=definition, plan=_plan
    )


def _plan(offered: Proposal, sha256: str, previous: PreviousVersion) -> Plan:
    return Plan(params={"thing": offered.object_id}, resources=())


@dataclass(kw_only=True)
class Stage:
    """Commands are accepted at once; they are driven while the block of `working` runs."""

    store: Store
    intake: Intake
    worker: Worker

    async def offered(
        self, system: System, name: str, count: int, tenant: str = "acme", agent: str = PROPOSER.principal
    ) -> list[str]:
        """The ids of so many commands for that system; their objects are `name`-0 and so on."""
        by = replace(PROPOSER, tenant=tenant, principal=agent)
        asked = [
            Proposal(intent=system.name, site="blog", object_id=f"{name}-{n}", version=1, arguments={}, content=b"text")
            for n in range(count)
        ]
        return [(await self.intake.propose(one, by)).command_id for one in asked]

    @contextlib.asynccontextmanager
    async def working(self) -> AsyncIterator[None]:
        stop = asyncio.Event()
        task = asyncio.create_task(self.worker.run(stop, grace_s=0.0))
        try:
            yield
        finally:
            stop.set()
            await task

    async def ended(self, commands: list[str]) -> None:
        """Wait until all of them have succeeded."""

        async def all_have() -> bool:
            rows = [await self.store.hot(partial(registry.find, command_id=one)) for one in commands]
            return all(row is not None and row.state is State.SUCCESS for row in rows)

        await eventually(all_have, "they are done")


def system(name: str, *, answers: bool = False) -> System:
    """One that answers, or does not until it is told to."""
    made = System(name=name, answers=asyncio.Event(), asked=[])
    if answers:
        made.answers.set()
    return made


@contextlib.asynccontextmanager
async def stage(
    path: Path | str, *intents: CatalogEntry, slots: int, rules: ThrottleRules, number: int = 1
) -> AsyncIterator[Stage]:
    """A worker of so many slots for these intents, which has not begun yet. `path` is a folder or a journal's URL."""
    journal = path / "journal.db" if isinstance(path, Path) else path
    store, clock, ids = open_store(journal), MovableClock(), CountedIds(str(number - 1))
    settings = replace(SETTINGS, slots=slots, lease_s=30.0, renew_s=10.0, observe_deadline_s=LONG_S)
    catalog = Catalog(list(intents))
    worker = Worker(
        hooks=STANDARD_HOOKS,
        store=store,
        catalog=catalog,
        ports=Ports(artifacts=NoArtifacts()),
        clock=clock,
        ids=ids,
        chance=NoJitter(),
        settings=settings,
        owner=f"worker-{number}",
        installation=INSTALLATION,
        incarnation="inc_1",
        approvers={},
        operators={},
        pace=Throttle(clock, common=rules),
    )
    intake = Intake(store, catalog, clock, ids, settings, wake=worker.wake)
    try:
        yield Stage(store=store, intake=intake, worker=worker)
    finally:
        await store.close()
