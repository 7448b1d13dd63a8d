"""Checks that the running workers agree on their configuration, and that the bus is reachable."""

from collections.abc import Iterator, Sequence

import anyio

from execution.bus.network import TIMEOUT_S, run_capturing_error
from execution.ports import Severity, Symptom
from execution.store.fleet import workers
from server.configuration.loader import ConfigError
from server.runtime.connections.bus import bus_server
from server.runtime.installation import Installation


async def check_workers(at: Installation, *, offline: bool) -> list[Symptom]:
    """`offline` skips connecting to the bus."""
    live = await at.store.read(lambda conn: workers.live_workers(conn, at.clock.now_ms()))
    return [*worker_differences(live), *await _check_bus(at, offline=offline)]


def worker_differences(live: Sequence[workers.Heartbeat]) -> Iterator[Symptom]:
    """Compare the workers that are not draining."""
    active = [worker for worker in live if not worker.draining]
    names = sorted({name for worker in active for name in worker.configuration})
    if differing := [name for name in names if len({worker.configuration.get(name) for worker in active}) > 1]:
        detail = f"the workers differ in {', '.join(differing)}"
        fix = "Deploy the same files to every host and restart the workers. `remit workers` shows their digests."
        yield Symptom(code="worker_configurations_differ", severity=Severity.WARNING, detail=detail, fix=fix)
    if len(versions := sorted({worker.version for worker in active})) > 1:
        detail = f"the workers run releases {', '.join(versions)}"
        yield Symptom(code="worker_versions_differ", severity=Severity.NOTE, detail=detail, fix="Finish the upgrade.")


async def _check_bus(at: Installation, *, offline: bool) -> list[Symptom]:
    try:
        server = bus_server(at, consume=False)
    except ConfigError as error:
        return [Symptom(code=error.code, severity=Severity.PROBLEM, detail=str(error), fix=error.fix)]
    if server is None or offline:
        return []
    connect, name = server

    async def connect_once() -> None:
        with anyio.fail_after(TIMEOUT_S):
            async with connect():
                pass

    if cause := await run_capturing_error(connect_once()):
        fix = "Check REMIT_BUS_URL or [bus] in remit.toml. Until then, gateways and workers poll the journal."
        return [Symptom(code="bus_unavailable", severity=Severity.WARNING, detail=f"{name}: {cause}", fix=fix)]
    return [Symptom(code="bus_connected", detail=name)]
