"""Keeps a worker in the list of workers, and its intent versions in step with theirs."""

import asyncio
import logging
import os
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from importlib import metadata
from typing import Any, Final

from capabilities.errors import KeyFileError
from capabilities.jwks import load_key_set
from execution.store.errors import StoreError
from execution.store.fleet import workers
from execution.worker import Worker
from server.configuration.loader import ConfigError, load_config
from server.intents import sharing
from server.jobs.idle import until_next_beat_s
from server.runtime.installation import Installation

HEARTBEAT_S: Final = 2.0
HEARTBEAT_SQLITE_S: Final = 10.0
SHARE_S: Final = 10.0
LEAVE_S: Final = 2.0
_SYSTEMS: Final = frozenset({"github", "intent", "mail", "monitoring", "notify", "publications", "service", "site"})
_COMMON: Final = _SYSTEMS | {"alerts", "engine", "gateway", "limits", "links", "policy", "window"}
"""The sections that should be the same on every worker."""
_OFFERED_PARTS: Final = ("[intent]", "[service]", "[site]", "intent definitions")
"""The parts that decide which tools agents get."""
_PER_HOST: Final = frozenset({"file", "jwks", "slots", "concurrent", "drain_s"})

log = logging.getLogger("remit.server")


async def report_presence(
    at: Installation,
    worker: Worker,
    stop: asyncio.Event,
    on_recorded: Callable[[], None] = lambda: None,
    on_attempted: Callable[[], None] = lambda: None,
) -> None:
    """Record heartbeats until cancelled, and then leave the list. Draining is reported at once."""
    started_ms, version = at.clock.now_ms(), metadata.version("remit")
    interval_s = HEARTBEAT_S if at.config.uses_postgresql else HEARTBEAT_SQLITE_S
    try:
        while True:
            heartbeat = workers.Heartbeat(
                id=worker.env.owner,
                host=socket.gethostname(),
                pid=os.getpid(),
                version=version,
                running=worker.running,
                slots=at.engine.slots,
                draining=stop.is_set(),
                configuration=configuration_digests(at),
                started_at_ms=started_ms,
                seen_at_ms=at.clock.now_ms(),
            )
            with suppress(StoreError):  # the sweep logs it
                worker.peers = await at.store.transact(
                    partial(workers.record, heartbeat=heartbeat), locks=workers.LOCKS
                )
                on_recorded()
            on_attempted()
            with suppress(TimeoutError):
                async with asyncio.timeout(interval_s if at.config.uses_postgresql else until_next_beat_s(interval_s)):
                    await (asyncio.sleep(HEARTBEAT_S) if heartbeat.draining else stop.wait())
    finally:
        on_attempted()
        with suppress(StoreError, TimeoutError):
            async with asyncio.timeout(LEAVE_S):
                await at.store.transact(lambda conn: workers.remove(conn, worker.env.owner), locks=workers.LOCKS)


def configuration_digests(at: Installation) -> dict[str, str]:
    """Return a digest of each part of the configuration in force. Secrets and their locations are left out."""
    config = at.config
    parts = {
        f"[{name}]": value for name, value in config.settings.model_dump(mode="json", include=set(_COMMON)).items()
    }
    parts["intent definitions"] = at.catalog.newest_versions()
    # Operators and keys take effect without a restart.
    with suppress(ConfigError):
        parts["[operator]"] = load_config(config.home).settings.model_dump(mode="json", include={"operator"})
    with suppress(KeyFileError):
        parts["token keys"] = load_key_set(config.path(config.settings.gateway.jwks)).digest
    if config.uses_postgresql and (config.settings.intent or sharing.local_files(config.home)):
        parts[sharing.KEY_FILE] = (sharing.read_key(config.home) or b"").hex()
    return {name: workers.short_digest(_without_host_settings(value)) for name, value in parts.items()}


async def has_unloaded_systems(at: Installation) -> bool:
    """Whether a running worker has loaded other systems or tools than the configuration has now."""
    running = await at.store.read(lambda conn: workers.live_workers(conn, at.clock.now_ms()))
    if not running:
        return False
    current = configuration_digests(at)
    return any(each.configuration.get(part) != current[part] for each in running for part in _OFFERED_PARTS)


def _without_host_settings(value: Any) -> Any:
    if not isinstance(value, dict):
        return value
    return {
        key: _without_host_settings(inner)
        for key, inner in value.items()
        if isinstance(inner, dict) or not (key in _PER_HOST or key.endswith(("_file", "_env")))
    }


async def share_intent_versions(at: Installation) -> None:
    """Exchange files with the other hosts until cancelled. Tool schema digests appear while workers run."""
    reported = ""
    while True:
        try:
            await sharing.upload_intent_files(at.config, at.store)
            missing = await sharing.download_intent_files(at.config, at.store)
            problem = (
                f"{len(missing)} in the journal cannot be verified or saved, so their commands cannot run here."
                f" Copy {sharing.KEY_FILE} from another worker and restart this one"
            ) * bool(missing)
        except OSError as error:
            problem = str(error)
        except StoreError:
            problem = reported
        if problem and problem != reported:
            log.warning("intent versions are not shared with other hosts: %s", problem)
        reported = problem
        await asyncio.sleep(SHARE_S)
