"""Starts and stops the sandbox as a child process, or reuses one that is already on the configured port.

The child exits when its stdin pipe closes, so it stops even if the parent is killed. Its state is kept in the home.
"""

import asyncio
import logging
import socket
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

from _remit.import_path import RUN_MODULE
from server.configuration.loader import Config, ConfigError, child_environment
from server.runtime.children import subprocesses

START_MAX_S: Final = 15.0
END_MAX_S: Final = 3.0

log = logging.getLogger("remit.sandbox")


def sandbox_command(config: Config) -> list[str]:
    """How the sandbox of this home is started."""
    section = config.settings.sandbox
    state = config.path(section.state)
    return [
        *(*RUN_MODULE, "server.simulation.sandbox", "--state", str(state), "--port-file", str(port_file(config))),
        *("--http-port", str(section.http_port), "--smtp-port", str(section.smtp_port)),
        *("--scale", str(config.settings.engine.time_scale)),
        *(["--front"] if any(site.cloudflare for site in config.settings.site.values()) else []),
    ]


def port_file(config: Config) -> Path:
    """Written by the sandbox when it is ready."""
    return config.path(config.settings.sandbox.state).with_suffix(".ports.json")


@asynccontextmanager
async def running_sandbox(config: Config, stop: asyncio.Event) -> AsyncIterator[None]:
    """Run the sandbox during the block; without `[sandbox] start` nothing happens.

    `stop` cuts the wait for it short. Raises ConfigError when it does not start.
    """
    if not config.settings.sandbox.start or is_listening(config):
        yield
        return
    process = await start_sandbox(config, stop)
    try:
        yield
    finally:
        await stop_sandbox(process)


def is_listening(config: Config) -> bool:
    """Whether somebody already answers on the configured port."""
    port = config.settings.sandbox.http_port
    if port == 0:
        return False
    with socket.socket() as probe:
        probe.settimeout(0.5)
        return probe.connect_ex(("127.0.0.1", port)) == 0


async def start_sandbox(config: Config, stop: asyncio.Event) -> asyncio.subprocess.Process:
    """Start it and wait until its ports are open, or until we are to stop."""
    ready = port_file(config)
    process = await subprocesses.start(_prepare_child(config), child_environment(), stdout=sys.stderr, stderr=None)
    if failure := await subprocesses.startup_failure(process, lambda: ready.exists() or stop.is_set(), START_MAX_S):
        await stop_sandbox(process)
        raise _not_started_error(config, f"it {failure}")
    log.info("sandbox %d is %s", process.pid, "stopping before it became ready" if stop.is_set() else "ready")
    return process


async def stop_sandbox(process: asyncio.subprocess.Process) -> None:
    """Terminate the process, and kill it if it does not exit."""
    await subprocesses.terminate(process, END_MAX_S)
    await process.wait()


def _prepare_child(config: Config) -> list[str]:
    """Remove the port file of an earlier run, and return the command of a sandbox that exits with its parent."""
    port_file(config).unlink(missing_ok=True)
    port_file(config).parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    return [*sandbox_command(config), "--until-eof"]


def _not_started_error(config: Config, why: str) -> ConfigError:
    fix = "See its error above. If a port is in use, change it in [sandbox] and in the URLs that use it."
    return ConfigError(f"{config.home}, [sandbox]", f"the sandbox did not start: {why}", fix)
