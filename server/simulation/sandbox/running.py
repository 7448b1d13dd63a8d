"""Run all fake servers together, route requests by path prefix, and serve these control endpoints.

PUT    /__faults                       arm a fault (server.simulation.sandbox.faults)
GET    /__faults                       list armed and triggered faults
DELETE /__faults                       clear all faults and release paused requests
GET    /__wait?kind=K&timeout_s=T      200 once a fault of that kind has triggered, else 408
GET    /__effects                      list all recorded effects
"""

import json
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Protocol

from execution.core.quiescence import Bounds
from server.simulation.sandbox import cloudflare, healthchecks, webhooks
from server.simulation.sandbox.accounts import ACCOUNTS, Account
from server.simulation.sandbox.cloudflare import FakeCachingProxy
from server.simulation.sandbox.faults import MalformedFault, parse_fault
from server.simulation.sandbox.github import PREFIX as GITHUB
from server.simulation.sandbox.github import FakeGitHub
from server.simulation.sandbox.injection import FaultInjector
from server.simulation.sandbox.rest import RequestFaults
from server.simulation.sandbox.site import FakeWordPressSite
from server.simulation.sandbox.smtp import MailRelay
from server.simulation.sandbox.state import SandboxState
from server.simulation.sandbox.wire import Request, Response, SandboxHttpServer

INCOMPLETE_S: Final = 3.0
MAX_RUN_S: Final = 5.0


@dataclass(frozen=True, slots=True, kw_only=True)
class SandboxSettings:
    """scale multiplies the two limits H (incomplete_s) and M (max_run_s); plugin: the site holds business keys.
    front: pages of the site are served through the caching front."""

    host: str = "127.0.0.1"
    http_port: int = 0
    smtp_port: int = 0
    incomplete_s: float = INCOMPLETE_S
    max_run_s: float = MAX_RUN_S
    scale: float = 1.0
    plugin: bool = False
    front: bool = False
    accounts: tuple[Account, ...] = ACCOUNTS

    def bounds(self) -> Bounds:
        """Return the timing bounds that the fake servers guarantee over loopback."""
        return Bounds(
            max_run_s=self.max_run_s * self.scale,
            max_run_source="the sandbox ends a request after this",
            incomplete_s=self.incomplete_s * self.scale,
            incomplete_source="the sandbox drops an incomplete request after this",
            transit_s=1.0 * self.scale,
            pause_s=1.0 * self.scale,
            stale_s=0.0,
            clock_s=0.5 * self.scale,
        )


class FakeSystem(Protocol):
    """A fake server behind a prefix of the path."""

    def answer(self, request: Request, at: RequestFaults) -> Response: ...


class Sandbox:
    """Start it inside a running event loop; `now` is Unix seconds."""

    def __init__(self, state: Path, now: Callable[[], float], settings: SandboxSettings | None = None) -> None:
        self.settings = settings or SandboxSettings()
        self._injector = FaultInjector(self._route_to_fake_system)
        self.faults = self._injector.faults
        self._state = SandboxState(state)
        self._site = FakeWordPressSite(self._state, self.settings.accounts, now, plugin=self.settings.plugin)
        h, m = self.settings.incomplete_s * self.settings.scale, self.settings.max_run_s * self.settings.scale
        self._front = FakeCachingProxy(self._state, now)
        self._systems: dict[str, FakeSystem] = {
            cloudflare.PREFIX: cloudflare.FakeCloudflareApi(self._state, now),
            f"{GITHUB}/": FakeGitHub(self._state, now),
            healthchecks.PREFIX: healthchecks.FakeHealthchecksApi(self._state),
            webhooks.PREFIX: webhooks.FakeWebhookReceivers(self._state, now),
        }
        self._http = SandboxHttpServer(self._handle_request, incomplete_s=h, max_run_s=m)
        self._mail = MailRelay(self._state, self.faults, now, incomplete_s=h, max_run_s=m)

    @property
    def url(self) -> str:
        return f"http://{self.settings.host}:{self._http.port}"

    @property
    def http_port(self) -> int:
        return self._http.port

    @property
    def smtp_port(self) -> int:
        return self._mail.port

    def effects(self) -> dict[str, object]:
        """What `GET /__effects` answers."""
        return dict(self._state.effects())

    async def start(self) -> None:
        """Listen on both ports."""
        await self._http.start(self.settings.host, self.settings.http_port)
        await self._mail.start(self.settings.host, self.settings.smtp_port)

    async def stop(self) -> None:
        """Close all connections and the file. Both ports are free once HTTP stops responding."""
        self.faults.clear()
        await self._mail.stop()
        await self._http.stop()
        self._state.close()

    async def _handle_request(self, request: Request) -> Response:
        if request.path.startswith("/__"):
            return await self._handle_control_request(request)
        return await self._injector.handle(request)

    def _route_to_fake_system(self, request: Request, at: RequestFaults) -> Response:
        """Route by path prefix, defaulting to the WordPress site."""
        for prefix, system in self._systems.items():
            if request.path.startswith(prefix):
                return system.answer(request, at)
        if self.settings.front and not request.path.startswith("/wp-json"):
            return self._front.page(request, lambda: self._site.answer(request, at))
        return self._site.answer(request, at)

    async def _handle_control_request(self, request: Request) -> Response:
        match request.method, request.path:
            case "PUT", "/__faults":
                try:
                    self.faults.arm(parse_fault(request.body))
                except MalformedFault:
                    return _json_response(400, {"error": "malformed_fault"})
            case "DELETE", "/__faults":
                self.faults.clear()
            case "GET", "/__wait":
                timeout_s = float(request.query.get("timeout_s", "10"))
                return _json_response(
                    200 if await self.faults.wait_until_fired(request.query.get("kind", ""), timeout_s) else 408, {}
                )
            case "GET", "/__effects":
                return _json_response(200, self.effects())
            case "GET", "/__faults":
                pass
            case _:
                return _json_response(404, {"error": "unknown_control"})
        return _json_response(200, dict(self.faults.to_json()))


def _json_response(status: int, value: dict[str, object]) -> Response:
    return Response(status=status, body=json.dumps(value).encode())
