"""Makes a long-running process that starts during an outage of PostgreSQL wait until the outage ends."""

import asyncio
import logging
import socket
from collections.abc import AsyncIterator, Coroutine
from contextlib import AsyncExitStack, asynccontextmanager, nullcontext, suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from _remit import platform
from _remit.error_codes import ErrorCode
from execution.ports.alerts import Alert
from execution.store.drivers.reachability import find_outage
from execution.store.errors import StoreUnavailable, UnknownCommit
from server.app import open_installation
from server.configuration.loader import POSTGRESQL_MARKER, Config, ConfigError
from server.hosting.processes.worker_health import reset_watchdog
from server.machine import SystemClock, UlidGenerator
from server.runtime.connections.database_logins import follow_rotations
from server.runtime.connections.journal import using_postgresql
from server.runtime.installation import Installation

if TYPE_CHECKING:
    from starlette.requests import Request
    from starlette.responses import Response

    from server.intents.ports import ExternalSystems
    from server.jobs.alerts.delivery import AlertSender

FIRST_RETRY_S: Final = 0.25
RETRY_MAX_S: Final = 5.0
HANGUP_CHECK_S: Final = 0.5

log = logging.getLogger("remit.server")


class StartAbandoned(Exception):
    """The process was told to stop while it waited for the journal."""


@dataclass(slots=True, kw_only=True)
class JournalWait:
    """One process's wait for its journal.

    alerts: the process has the credentials for alerts.
    listener: answers HTTP requests with 503 meanwhile. With `is_live`, `/healthz` says that the process is alive.
    metrics: the gateway's metrics port, which answers in the same way.
    client: the descriptor from which a stdio gateway reads. The wait ends if the client closes it.
    """

    config: Config
    stop: asyncio.Event
    alerts: bool = False
    listener: socket.socket | None = None
    metrics: socket.socket | None = None
    is_live: bool = False
    client: int | None = None
    _systems: ExternalSystems | None = field(default=None, init=False)
    _sender: AlertSender | None = field(default=None, init=False)
    _last_alert: asyncio.Task[None] | None = field(default=None, init=False)
    _tasks: list[asyncio.Task[None]] = field(default_factory=list, init=False)

    @asynccontextmanager
    async def installation(self) -> AsyncIterator[Installation]:
        """Open the home as soon as its journal can be reached. Raises StartAbandoned, ConfigError or StoreError."""
        async with AsyncExitStack() as cleanup:
            cleanup.push_async_callback(self._cancel_tasks)
            at = None
            while at is None:
                await self._until_reachable()
                try:
                    at = await cleanup.enter_async_context(open_installation(self.config))
                except StoreUnavailable, UnknownCommit:
                    if await self._unless_stopped(self._find_outage()) is None:
                        raise
            yield at

    async def without_opening(self) -> bool:
        """Wait until the journal can be reached and any alert was sent. Return False if the process must stop."""
        try:
            await self._until_reachable()
            if self._last_alert is not None:
                await self._unless_stopped(asyncio.wait({self._last_alert}))
        except StartAbandoned:
            return False
        finally:
            await self._cancel_tasks()
        return True

    async def _until_reachable(self) -> None:
        if self.config.uses_postgresql:
            follow_rotations(str(self.config.journal), self.config.journal_url)
            # A process that waits for a lost database is running too, so its home must not be replaced.
            is_marked = (self.config.home / POSTGRESQL_MARKER).exists()
            with using_postgresql(self.config.home) if is_marked else nullcontext():
                await self._unless_stopped(self._retry_until_reachable())

    async def _find_outage(self) -> StoreUnavailable | None:
        return await find_outage(str(self.config.journal)) if self.config.uses_postgresql else None

    async def _unless_stopped(self, work: Coroutine[Any, Any, Any]) -> Any:
        tasks = asyncio.create_task(work), asyncio.create_task(self._until_stopped())
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)
        if tasks[0] not in done:
            raise StartAbandoned
        return tasks[0].result()

    async def _until_stopped(self) -> None:
        if self.client is None:
            await self.stop.wait()
            return
        while True:
            with suppress(TimeoutError):
                await asyncio.wait_for(self.stop.wait(), HANGUP_CHECK_S)
            if self.stop.is_set() or platform.has_hung_up(self.client):
                return

    async def _retry_until_reachable(self) -> None:
        clock, delay_s, has_alerted = SystemClock(), FIRST_RETRY_S, False
        began_s, outage = clock.awake_s(), await self._find_outage()
        if outage is None:
            return
        from server.jobs.alerts import digest

        log.warning("waiting for the journal: %s", outage)
        async with self._answering_requests(self.listener), self._answering_requests(self.metrics):
            while outage is not None:
                reset_watchdog()  # a restart would not help, and each new process would alert again
                if self.alerts and not has_alerted and clock.awake_s() - began_s >= digest.JOURNAL_DOWN_S:
                    has_alerted = True
                    self._alert(digest._journal_down_alert(outage))
                await asyncio.sleep(delay_s)
                delay_s, outage = min(2 * delay_s, RETRY_MAX_S), await self._find_outage()
        log.warning("the journal's database answers again")  # a warning, so that it appears wherever the outage did
        if has_alerted:
            self._alert(digest._JOURNAL_BACK_ALERT)

    def _alert(self, alert: Alert) -> None:
        """Send in the background and in order, so that a slow receiver does not delay the start."""
        self._last_alert = asyncio.create_task(self._send_alert(alert, self._last_alert), name="alert")
        self._tasks.append(self._last_alert)

    async def _send_alert(self, alert: Alert, earlier: asyncio.Task[None] | None) -> None:
        from server.intents.ports import _alert_systems
        from server.jobs.alerts.delivery import AlertSender

        if earlier is not None:
            await asyncio.wait({earlier})
        if self._sender is None:
            clock, names = SystemClock(), self.config.settings.alerts.notify
            try:
                self._systems = _alert_systems(self.config, clock)
            except ConfigError as error:
                log.warning("the alert about the journal cannot be sent: %s", error)
                return
            self._sender = AlertSender(
                ports=self._systems.ports, ids=UlidGenerator(clock), config=self.config, names=names, clock=clock
            )
            self._tasks.append(asyncio.create_task(self._sender.retry_unsent(), name="alert retries"))
        await self._sender.alert(alert)

    async def _cancel_tasks(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        if self._systems is not None:
            await self._systems.aclose()

    @asynccontextmanager
    async def _answering_requests(self, bound: socket.socket | None) -> AsyncIterator[None]:
        """The port is already bound, so a request that nobody answered would hang."""
        if bound is None:
            yield
            return
        from server.endpoints.http_guard import as_asgi_app
        from server.endpoints.http_server import _serve_quietly

        done = asyncio.Event()
        with bound.dup() as listener:  # the server closes the socket that it is given
            task = asyncio.create_task(_serve_quietly(as_asgi_app(self._answer), listener, done), name="waiting")
            try:
                yield
            finally:
                done.set()
                await task

    async def _answer(self, request: Request) -> Response:
        from server.endpoints.http_guard import HttpRefused, json_response
        from server.gateway.errors import standard_refusal

        if request.url.path == "/healthz" and self.is_live:
            return json_response(200, {"ok": True, "process": "alive"})
        if request.url.path in ("/healthz", "/readyz"):
            return json_response(503, {"ok": False, "journal": "unavailable"})
        raise HttpRefused(503, standard_refusal(ErrorCode.UNAVAILABLE), {"Retry-After": f"{RETRY_MAX_S:.0f}"})
