"""Runs and shuts down the long-lived processes: gateway, worker, issuer and console.

A gateway serves one agent over stdio or many over HTTP. It needs production credentials only if it also runs a worker,
which is the default.
"""

import asyncio
import logging
import socket
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from _remit import platform
from execution.bus.network import NetworkBus
from execution.bus.protocol import Bus
from execution.ports import Severity
from server.configuration.loader import TOKEN_FILE_VARIABLE, Config, ConfigError
from server.configuration.secret_scripts import never_block_this_loop
from server.hosting.processes.journal_wait import JournalWait, StartAbandoned
from server.hosting.processes.worker_health import WorkerHealth
from server.jobs.heartbeat import tick_periodically
from server.jobs.idle import idle_poll
from server.jobs.supervisor import Duty, restart_on_failure
from server.observability.logs import JsonFormatter, tracing
from server.runtime.children.sandbox_process import running_sandbox
from server.runtime.connections.bus import open_bus
from server.runtime.installation import Installation

if TYPE_CHECKING:
    from starlette.types import ASGIApp

    from adapters.http.network import NetworkSettings
    from execution.engine.leased_saga import WorkerContext
    from execution.engine.scheduling.throttle import Throttle
    from execution.ports import Ports
    from execution.worker import Worker
    from server.endpoints.mcp_stdio import ProtocolStreams
    from server.gateway.tools import GatewayTools

GRACE_EMBEDDED_S: Final = 1.0
_FIRST_HEARTBEAT_MAX_S: Final = 10.0

log = logging.getLogger("remit.server")

Front = Callable[[Installation, "GatewayTools", asyncio.Event], Coroutine[Any, Any, None]]
"""A gateway transport. It serves until `stop` is set, and may set `stop` itself."""


def stdio_transport(wire: ProtocolStreams, version: str) -> Front:
    """Serve one agent whose token is in a file."""

    async def serve_transport(at: Installation, tools: GatewayTools, stop: asyncio.Event) -> None:
        from server.endpoints.mcp_server import build_mcp_server
        from server.endpoints.mcp_stdio import serve

        if at.config.token_file is None:
            log.warning(
                "no token file is configured, so every call will be refused: pass --token-file or set %s",
                TOKEN_FILE_VARIABLE,
            )
        caller = at.token_file()
        server = build_mcp_server(tools, version, lambda _: caller, session=at.ids.new("ses"))
        await serve(server, wire, stop, tools.wait_for_admissions)

    return serve_transport


def http_transport(listener: socket.socket, version: str, *, with_worker: bool, metrics: socket.socket | None) -> Front:
    """Serve many agents, with a token in each request. `metrics` is the metrics listener."""

    async def serve_transport(at: Installation, tools: GatewayTools, stop: asyncio.Event) -> None:
        from server.endpoints.http_server import serve
        from server.endpoints.mcp_http import build_mcp_app
        from server.endpoints.monitoring.health import HealthEndpoints

        health = HealthEndpoints(
            store=at.store,
            clock=at.clock,
            key_set=at.config.path(at.config.settings.gateway.jwks),
            with_worker=with_worker,
            stop=stop,
        )
        app = build_mcp_app(tools, at.config, health, version)
        try:
            figures = None if metrics is None else (await _build_metrics_app(at, tools), metrics)
            extra = () if figures is None else (serve(*figures, stop),)
            linger_s = at.config.settings.http.drain_s
            await asyncio.gather(serve(app, listener, stop, lifespan="on", linger_s=linger_s), *extra)
            await tools.wait_for_admissions()
        finally:
            stop.set()

    return serve_transport


async def _build_metrics_app(at: Installation, tools: GatewayTools) -> ASGIApp:
    from server.endpoints.http_guard import RequestGuard, allowed_hosts_and_origins
    from server.endpoints.monitoring.metrics import Metrics, metrics_app

    metrics = Metrics(at.store, at.clock, at.tenant, lambda: tools.deduplicated, catalog=at.catalog, config=at.config)
    await metrics.begin()
    return metrics_app(metrics, RequestGuard(allowed_hosts_and_origins(at.config.settings.metrics), "metrics"))


async def run_gateway(
    config: Config,
    front: Front,
    formatter: JsonFormatter,
    *,
    with_worker: bool,
    grace_s: float = GRACE_EMBEDDED_S,
    endpoint: socket.socket | ProtocolStreams | None = None,
    metrics: socket.socket | None = None,
) -> None:
    """Serve agents until a signal, or until the transport ends. The worker then drains for up to `grace_s`.

    `endpoint` and `metrics` are what `front` serves. They are attended to while the gateway waits for the journal.
    """
    stop = stop_on_signals()
    wait = JournalWait(config=config, stop=stop, alerts=with_worker, metrics=metrics, is_live=True)
    if isinstance(endpoint, socket.socket):
        wait.listener = endpoint
    elif endpoint is not None:
        wait.client = endpoint.reads
    with suppress(StartAbandoned):
        async with _start_process(wait) as at, _bus_with_signals(at, consume=with_worker) as bus:
            tools = at.tools(wake=bus.offer if isinstance(bus, NetworkBus) else bus.publish, stop=stop)
            tasks = [asyncio.create_task(front(at, tools, stop), name="gateway")]
            if with_worker:
                at.status.assume_worker()
                # A stdio gateway starts with each session of its client, which is too often to start every server.
                is_shared = isinstance(endpoint, socket.socket)
                working = _run_worker_and_jobs(at, stop, formatter, bus, grace_s, checks_servers=is_shared)
                tasks.append(asyncio.create_task(working, name="worker"))
            await _until_one_ends(tasks, stop)


async def run_issuer(config: Config, listener: socket.socket) -> None:
    """Issue tokens to registered clients until a signal."""
    from server.endpoints.http_guard import RequestGuard, allowed_hosts_and_origins
    from server.endpoints.http_server import serve
    from server.endpoints.token_endpoint import issuer_app

    stop = stop_on_signals()
    wait = JournalWait(config=config, stop=stop, listener=listener)
    with suppress(StartAbandoned):
        async with _start_process(wait) as at:
            guard = RequestGuard(allowed_hosts_and_origins(config.settings.token_endpoint), "token_endpoint")
            app = issuer_app(at, guard)
            await serve(app, listener, stop)


async def run_console(config: Config, listener: socket.socket) -> None:
    """Serve the operator console until a signal."""
    from server.console.app import console_app
    from server.endpoints.http_server import serve
    from server.sso.watch import watch_accounts

    stop = stop_on_signals()
    wait = JournalWait(config=config, stop=stop, listener=listener)
    with suppress(StartAbandoned):
        async with _start_process(wait, for_sign_in=True) as at:
            pages = asyncio.create_task(serve(console_app(at), listener, stop), name="console")
            accounts = asyncio.create_task(watch_accounts(config.home, stop), name="single sign-on")
            await _until_one_ends([pages, accounts], stop)


async def run_worker(config: Config, formatter: JsonFormatter, *, health_listener: socket.socket | None = None) -> None:
    """Work until a signal, and serve a health check on `health_listener`."""
    stop = stop_on_signals()
    wait = JournalWait(config=config, stop=stop, alerts=True, listener=health_listener)
    with suppress(StartAbandoned):
        async with _start_process(wait) as at, _bus_with_signals(at, consume=True) as bus:
            await _run_worker_and_jobs(at, stop, formatter, bus, config.settings.engine.drain_s, health_listener)


@asynccontextmanager
async def _start_process(wait: JournalWait, *, for_sign_in: bool = False) -> AsyncIterator[Installation]:
    from server.doctor.files import refuse_if_writable_by_others

    config = wait.config
    refuse_if_writable_by_others(config)
    with tracing(config.settings.traces.endpoint, network=_network_for_spans(config)):
        async with wait.installation() as at:
            warn_at_start(config)
            await _start_shared_scripts(config, for_sign_in=for_sign_in)
            yield at


async def _start_shared_scripts(config: Config, *, for_sign_in: bool) -> None:
    """Fetch the secrets that are not one system's. From then on, no secret's script holds up this process."""
    with suppress(ConfigError):  # whatever needs one reports it
        await asyncio.to_thread(config.bus_url)
    with suppress(ConfigError):
        await asyncio.to_thread(config.proxy_password)
    never_block_this_loop()
    if for_sign_in and config.settings.sso is not None:
        with suppress(ConfigError):
            config.secret("sso", "client_secret", config.settings.sso.client_secret_file, None)


def _network_for_spans(config: Config) -> NetworkSettings | None:
    if config.settings.traces.endpoint is None:
        return None
    from adapters.http.network import NetworkSettings, Proxy

    try:
        return config.network()
    except ConfigError:  # only a worker gets the proxy's password
        section = config.settings.network
        return NetworkSettings(proxy=Proxy.parse(section.proxy) if section.proxy else None, no_proxy=section.no_proxy)


@asynccontextmanager
async def _bus_with_signals(at: Installation, *, consume: bool) -> AsyncIterator[Bus]:
    async with open_bus(at, consume=consume) as bus:
        if isinstance(bus, NetworkBus):
            bus.carry(at.signals)
        yield bus


def stop_on_signals() -> asyncio.Event:
    """Set by SIGTERM and Ctrl-C."""
    stop = asyncio.Event()
    platform.on_termination(stop.set)
    return stop


async def _until_one_ends(tasks: list[asyncio.Task[None]], stop: asyncio.Event) -> None:
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        stop.set()
        await asyncio.wait(tasks)
    for task in tasks:
        task.result()


def _adapt_to_load(worker: Worker, bus: Bus) -> None:
    worker.watch_load(platform.busy_seconds)
    if isinstance(bus, NetworkBus):
        bus.is_busy = lambda: worker.draining or worker.is_busy()


async def _run_worker_and_jobs(
    at: Installation,
    stop: asyncio.Event,
    formatter: JsonFormatter,
    bus: Bus,
    grace_s: float,
    health_listener: socket.socket | None = None,
    *,
    checks_servers: bool = True,
) -> None:
    from execution.intents.reads.runner import ReadRunner
    from server.doctor.clock import record_clock_readings
    from server.intents.ports import configured_secrets, worker_systems
    from server.jobs.presence import report_presence, share_intent_versions
    from server.jobs.server_checks import ServerWatch

    formatter.hide(configured_secrets(at.config))
    record_clock_readings(at.config.home, at.clock)
    health = WorkerHealth(at.clock)
    async with running_sandbox(at.config, stop), health.serving(health_listener):
        outside = worker_systems(at)
        worker = at.worker(outside.ports, bus)
        worker.idle_sweep = idle_poll(at)
        worker.idle_relay = idle_poll(at)
        _adapt_to_load(worker, bus)
        duties: dict[str, Duty] = {"tick": partial(tick_periodically, at)}
        reader = ReadRunner(
            worker.env, outside.ports, idle_poll(at), kept_days=at.config.settings.retention.read_arguments_days
        )
        duties["reads"] = partial(reader.run, stop)
        first_heartbeat = asyncio.Event()
        duties["presence"] = partial(report_presence, at, worker, stop, health.reached_journal, first_heartbeat.set)
        if at.config.uses_postgresql and at.config.settings.intent:
            duties["intent versions"] = partial(share_intent_versions, at)
        duties |= (
            _background_jobs(at, outside.ports, worker.env.pace)
            | _checkpoint_jobs(at)
            | _upkeep_jobs(at, outside.ports)
        )
        duties |= _schedule_check_jobs(at, outside.ports, worker.env) | _readiness_jobs(at, worker.env)
        watch = ServerWatch(at, outside.ports, is_passive=not checks_servers)
        worker.env.pace.on_result = watch.notice_result
        duties |= {"server checks": watch.run} | _migration_jobs(at, outside.ports)
        supervised = partial(restart_on_failure, outage=at.store.outage)
        beside = [asyncio.create_task(supervised(name, duty), name=name) for name, duty in duties.items()]
        try:
            with suppress(TimeoutError):  # `remit workers` must list a worker that says it is up
                await asyncio.wait_for(first_heartbeat.wait(), _FIRST_HEARTBEAT_MAX_S)
            log.info("worker is up")
            await worker.run(stop, grace_s=grace_s, drain=True)
            log.info("worker has stopped")
        finally:
            for task in beside:
                task.cancel()
            await asyncio.gather(*beside, return_exceptions=True)
            await outside.aclose()


def _background_jobs(at: Installation, ports: Ports, pace: Throttle) -> dict[str, Duty]:
    """Return the worker's background jobs.

    These alert on pending work and on commands that no running release can finish, and audit and archive if
    configured.
    """
    from server.jobs.alerts.delivery import AlertSender
    from server.jobs.alerts.digest import send_digests_periodically
    from server.jobs.audit import audit_periodically
    from server.jobs.backups.daily import back_up_periodically
    from server.jobs.backups.disk import DiskWatch
    from server.jobs.journal.archive import archive_periodically
    from server.jobs.outcomes import send_outcomes
    from server.setup.installing.upgrade import alert_about_stranded

    section = at.config.settings.audit
    people = AlertSender(
        ports=ports,
        ids=at.ids,
        config=at.config,
        names=at.config.settings.alerts.notify,
        clock=at.clock,
        includes_new_phones=True,
    )
    auditors = replace(people, names=section.notify, includes_new_phones=False)
    everybody = replace(people, names=tuple(dict.fromkeys((*people.names, *auditors.names))))
    watching: dict[str, Duty] = {
        "attention": partial(send_digests_periodically, at, people),
        "outcomes": partial(send_outcomes, at),
        "alert retries": people.retry_unsent,
        "left": partial(alert_about_stranded, at, everybody),
        "backups": partial(back_up_periodically, at, people),
        "disk": DiskWatch(at, people).run,
    }
    days = at.config.settings.retention.older_than_days
    if days is not None:
        watching["archives"] = partial(archive_periodically, at, days)
    if section.every_h is not None:
        watching["audit"] = partial(audit_periodically, at, ports, pace, auditors)
    if (monitoring := at.config.settings.monitoring) is not None and monitoring.check_pages:
        from server.jobs.page_checks import check_pages_periodically

        watching["pages"] = partial(check_pages_periodically, at, ports, people, monitoring.every_min)
    if any(site.keep_draft_edits for site in at.config.settings.site.values()):
        from server.jobs.waiting_drafts import watch_waiting_drafts

        watching["drafts"] = partial(watch_waiting_drafts, at, ports, pace)
    return watching


def _schedule_check_jobs(at: Installation, ports: Ports, worker: WorkerContext) -> dict[str, Duty]:
    """Return the daily check of scheduled articles, if a site is configured."""
    if not at.config.settings.site:
        return {}
    from server.jobs.schedule_checks import check_schedules_daily

    return {"schedules": partial(check_schedules_daily, at, ports, worker)}


def _migration_jobs(at: Installation, ports: Ports) -> dict[str, Duty]:
    from server.jobs.schema_watch import SchemaWatch

    has_connector = any(server.targets for server in at.catalog.servers.values())
    return {"migrations": SchemaWatch(at, ports).run} if has_connector else {}


def _readiness_jobs(at: Installation, worker: WorkerContext) -> dict[str, Duty]:
    """Return the job that checks on finished writes, if a connector can report their readiness."""
    if not any(intent.readiness for intent in at.catalog.intents.values()):
        return {}
    from execution.engine.readiness import Follower

    return {"readiness": Follower(worker, at.tenant, idle_poll(at)).run}


def _upkeep_jobs(at: Installation, ports: Ports) -> dict[str, Duty]:
    from server.jobs.journal.name_index import index_periodically
    from server.jobs.journal.saved_values import expire_periodically

    return {"saved values": partial(expire_periodically, at, ports), "name index": partial(index_periodically, at)}


def _checkpoint_jobs(at: Installation) -> dict[str, Duty]:
    """Return the checkpoint export job, if a file is configured."""
    if at.config.settings.checkpoints.file is None:
        return {}
    from server.jobs.journal.checkpoints import export_periodically

    return {"checkpoints": partial(export_periodically, at)}


def warn_at_start(config: Config) -> None:
    """The cheap part of `remit doctor`: who can read the credentials, and who can change the code that holds them."""
    from server.doctor import startup_checks

    for checked in startup_checks(config):
        symptom = checked.symptom
        if symptom.severity in (Severity.WARNING, Severity.PROBLEM):
            log.warning("%s: %s. %s", symptom.code.replace("_", " "), symptom.detail, symptom.fix)
