"""Simulates the declared provisioning intent on the sandbox's services, without sockets.

Searches lag, the services refuse some writes, and applications change while their commands run.

The form with one SQL database is not simulated. Its integration tests lose each response instead.
"""

import asyncio
import hashlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Final
from urllib.parse import parse_qsl

from adapters.http.responses import Reply
from adapters.upstream.calls import DeclaredRequest
from execution.core.outcomes import WriteOutcome
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from execution.intents.model import Secret
from server.intents.declared.loader import parse_declared_intent
from server.intents.declared.runtime import IntentRuntime
from server.simulation.engine.intents.world import FinishedProposal, IntentWorld
from server.simulation.sandbox import wire
from server.simulation.sandbox.provisioning import FakeProvisioningServices, Row
from server.simulation.sandbox.rest import RequestFaults
from server.simulation.worlds.declared_provisioning import DECLARATION

REFUSAL_RATE: Final = 0.15
_DEFECTS: Final[tuple[Row, ...]] = ({"paid": False}, {"signed_version": 2}, {"material_version": 2})
_EXPECTED: Final = {"SUCCESS": [["active"]] * 3, "COMPENSATED": [["cancelled"], [], []], "FAILED": [[], [], []]}
_ALLOWED: Final = {"ready": set(_EXPECTED), "changes": {"COMPENSATED", "FAILED"}, "unready": {"FAILED"}}


class ProvisioningWorld(IntentWorld):
    """Two applications. Some are never ready, and some stop being ready once their ERP record exists."""

    name = "provisioning"

    def __init__(self, rng: Random) -> None:
        self._rng, self._now_s = rng, 0.0
        self._services = services = FakeProvisioningServices(lambda: self._now_s)
        services.erp.lag_s = services.entitlements.lag_s = lag_s = rng.choice((0, 5, 150))
        runtime = IntentRuntime(
            exchange=lambda system: _InMemorySender(partial(self._answer_from_fake_service, system))
        )
        self.intent = parse_declared_intent(self.declaration(lag_s), runtime)
        assert self.intent.settings is not None
        self.settings = self.intent.settings(
            **{f"{name}_url": f"https://{name}.invalid" for name in services.by_name},
            **{f"{name}_token": Secret(service.token) for name, service in services.by_name.items()},
        )
        self._fates = {f"app-{n}": rng.choices(("ready", "unready", "changes"), (8, 1, 1))[0] for n in (1, 2)}
        for name, fate in self._fates.items():
            services.crm.apply(name, **(rng.choice(_DEFECTS) if fate == "unready" else {}))
        self.proposals = [{"application_id": name, "application_version": 1} for name in self._fates]

    def declaration(self, lag_s: float) -> str:
        """Return the shipped file with the services' actual lag."""
        return DECLARATION.read_text(encoding="utf-8").replace("lag_s = 5", f"lag_s = {lag_s}")

    def _answer_from_fake_service(self, system: str, request: DeclaredRequest) -> Reply:
        self._now_s = asyncio.get_running_loop().time()
        service = self._services.by_name[system]
        service.refusal = "refused" if self._rng.random() < REFUSAL_RATE else None
        path, _, query = request.target.partition("?")
        headers = {name.lower(): value for name, value in request.headers.items()}
        headers["authorization"] = f"Bearer {service.token}"
        received = wire.Request(
            method=request.method, path=path, query=dict(parse_qsl(query)), headers=headers, body=request.body
        )
        response = service.answer(received, RequestFaults())
        for application in self._services.crm.rows:
            if self._fates[application["id"]] == "changes" and self._services.erp.find(application=application["id"]):
                application.update(self._rng.choice(_DEFECTS))
        return Reply(status=response.status, body=response.body, headers={"content-type": "application/json"})

    def check(self, endings: Sequence[FinishedProposal]) -> Iterator[str]:
        written = self._services.erp, self._services.entitlements, self._services.notices
        for ending in endings:
            name = ending.arguments["application_id"]
            rows = [service.find(application=name) for service in written]
            found = [[row["status"] for row in own] for own in rows]
            if found != _EXPECTED[ending.state]:
                yield f"{name} is {ending.state}, but its records, entitlements and notices are {found}"
            if ending.state not in _ALLOWED[self._fates[name]]:
                yield f"{name} is {ending.state} although its application was not ready"
            times = [row["created_at"] for own in rows for row in own]
            if times != sorted(times):
                yield f"the record, entitlement and notice of {name} were written out of order"


@dataclass(frozen=True)
class _InMemorySender:
    respond: Callable[[DeclaredRequest], Reply]

    async def read(self, request: DeclaredRequest) -> Reply:
        return self.respond(request)

    async def write(self, request: DeclaredRequest, judge: Callable[[Reply], WriteOutcome]) -> Prepared:
        digest = hashlib.sha256(repr(request).encode()).hexdigest()
        return _InMemoryWrite(digest, Bounds(), lambda: judge(self.respond(request)))

    async def aclose(self) -> None:
        return None


@dataclass
class _InMemoryWrite:
    request_digest: str
    bounds: Bounds
    deliver: Callable[[], WriteOutcome]

    async def connect(self) -> None:
        return None

    async def send(self, deadline_s: float) -> WriteOutcome:
        return self.deliver()

    async def close(self) -> None:
        return None
