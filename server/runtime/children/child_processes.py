"""Starts the processes of `remit up`, relays their logs, restarts those that exit, and stops them."""

import asyncio
import json
import logging
from asyncio.subprocess import DEVNULL, PIPE
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from _remit.import_path import RUN_MODULE
from server.configuration.loader import (
    Config,
    ConfigError,
    child_environment,
    load_settings_as_written,
    service_environment,
)
from server.exits import CommandFailed
from server.runtime.children import sandbox_process, subprocesses
from server.runtime.children.fork_server import ForkedProcess, ForkServer, Role

RESTART_S_MAX: Final = 30.0
STOP_MARGIN_S: Final = 15.0
POLL_S: Final = 0.05
_SAID_BY_UP: Final = ("credentials readable:", "questions.open:")
"""Warnings about what `remit up` reports itself: who can read the home, and each approval or review that waits."""
_READY: Final = ("listening at", "worker is up")

log = logging.getLogger("remit.up")


@dataclass(slots=True)
class SupervisedChild:
    """One supervised process. It exits when its stdin closes, and a Ctrl-C in the terminal does not reach it."""

    name: str
    command: Sequence[str]
    environment: Mapping[str, str]
    process: asyncio.subprocess.Process | ForkedProcess | None = None
    ready: bool = False
    last_error: str = ""
    role: Role | None = None
    """The same command for the fork server."""
    has_exited: bool = False


@dataclass(slots=True)
class ChildSupervisor:
    """The processes of one home. With `verbose`, all their log records are shown, not only warnings and errors."""

    config: Config
    verbose: bool
    _running: list[tuple[SupervisedChild, asyncio.Task[None]]] = field(default_factory=list)
    _startup_warnings: set[str] = field(default_factory=set)
    _started: bool = False
    forks: ForkServer | None = field(default=None, kw_only=True)

    async def start(self) -> dict[str, int]:
        """Return the process IDs once all are ready. Raises CommandFailed if one exits first."""
        config, settings = self.config, self.config.settings
        if settings.sandbox.start and not sandbox_process.is_listening(config):
            await self._start_and_wait_until_ready(
                SupervisedChild("sandbox", sandbox_process._prepare_child(config), child_environment())
            )
        commands = {"gateway": ["serve", "--http", "--no-worker"], "worker": ["worker"]}
        commands |= {"console": ["console"]} if settings.console.enabled else {}
        commands |= {"issuer": ["issuer"]} if settings.token_endpoint.enabled else {}
        commands |= {"router": ["router"]} if settings.team.is_shared else {}
        await self._start_and_wait_until_ready(*(self._child_for(name, words) for name, words in commands.items()))
        self._started = True
        return {child.name: child.process.pid for child, _ in self._running if child.process}

    def start_issuer_if_enabled(self) -> None:
        """Start the token endpoint once the home's first bot has turned it on."""
        if any(child.name == "issuer" for child, _ in self._running):
            return
        with suppress(ConfigError):  # the renewal of the token reports it
            if load_settings_as_written(self.config.home).token_endpoint.enabled:
                child = self._child_for("issuer", ["issuer"])
                self._running.append((child, asyncio.create_task(self._keep_running(child), name=child.name)))

    async def stop(self) -> None:
        """Stop the processes. The sandbox stops last, so that the worker can finish its requests."""
        for _, task in self._running:
            task.cancel()
        await asyncio.gather(*(task for _, task in self._running), return_exceptions=True)
        limit_s = max(self.config.settings.engine.drain_s, self.config.settings.http.drain_s) + STOP_MARGIN_S
        for last in (False, True):
            processes = [child.process for child, _ in self._running if (child.name == "sandbox") == last]
            await asyncio.gather(
                *(subprocesses.terminate(each, limit_s, discard_output=True) for each in processes if each)
            )
        for child, _ in self._running:
            _release(child)

    def kill(self) -> None:
        """Stop at once. The next start reconciles any request that was in flight."""
        for child, _ in self._running:
            if child.process is not None:
                subprocesses.kill(child.process)

    def _child_for(self, name: str, words: Sequence[str]) -> SupervisedChild:
        arguments = [*words, "--home", str(self.config.home)]
        environment = service_environment(self.config, credentials=name == "worker")
        command = [*RUN_MODULE, "remit._supervised", *arguments]
        return SupervisedChild(name, command, environment, role=Role(name, arguments, environment))

    async def _start_and_wait_until_ready(self, *children: SupervisedChild) -> None:
        self._running += [
            (child, asyncio.create_task(self._keep_running(child), name=child.name)) for child in children
        ]
        ports = sandbox_process.port_file(self.config)
        while not all(ports.exists() if child.name == "sandbox" else child.ready for child in children):
            await asyncio.sleep(POLL_S)
            for _, task in self._running:
                if task.done():
                    task.result()

    async def _keep_running(self, child: SupervisedChild) -> None:
        loop, delay_s = asyncio.get_running_loop(), 0.5
        while True:
            started_s = loop.time()
            ending = await self._run_child_until_exit(child)
            child.has_exited = True
            if not self._started:
                raise CommandFailed("start_failed", f"The {child.name} did not start: {child.last_error or ending}")
            delay_s = 1.0 if loop.time() - started_s > RESTART_S_MAX else min(delay_s * 2, RESTART_S_MAX)
            log.warning("The %s stopped: %s. Restarting it in %.0f s.", child.name, ending, delay_s)
            await asyncio.sleep(delay_s)

    async def _run_child_until_exit(self, child: SupervisedChild) -> str:
        """Run the process until it exits, and say how it ended."""
        child.ready = False
        try:
            child.process = process = await self._start_process(child)
        except OSError as error:
            return str(error)
        check_s = None if isinstance(process, ForkedProcess) else 1  # a fork's pipe is closed after its exit
        while process.stderr is not None and not process.stderr.at_eof():
            try:
                async with asyncio.timeout(check_s):
                    self._relay_log_line(child, (await process.stderr.readline()).decode(errors="replace").rstrip())
            except TimeoutError, ValueError:  # no line, or one over the limit
                if process.returncode is not None:  # a child of its own keeps the pipe open
                    break
        status = await process.wait() if process.returncode is None else process.returncode
        return f"it {subprocesses.describe_exit(status)}"

    async def _start_process(self, child: SupervisedChild) -> asyncio.subprocess.Process | ForkedProcess:
        _release(child)
        forked = await self.forks.start(child.role) if self.forks and child.role else None
        return forked or await subprocesses.start(child.command, child.environment, stdout=DEVNULL, stderr=PIPE)

    def _relay_log_line(self, child: SupervisedChild, line: str) -> None:
        try:
            record = json.loads(line)
            level = logging.getLevelNamesMapping()[record["level"].upper()]
            message = f"{record['message']} {record.get('error', '')}".rstrip()
        except ValueError, KeyError, TypeError, AttributeError:
            level, message = logging.WARNING, line.removeprefix("error: ")
            child.last_error = message or child.last_error
            if not line or (message != line and not self._started):  # `start` reports this error
                return
        if not child.ready and message.startswith(_READY):
            child.ready = True
            if self._started:
                log.info("The %s is running%s.", child.name, " again" * child.has_exited)
        elif message.startswith(_SAID_BY_UP) and not self.verbose:
            return
        elif not child.ready:  # every process runs the same checks at startup
            if message in self._startup_warnings:
                return
            self._startup_warnings.add(message)
        if self.verbose or level > logging.INFO:
            log.log(level, "%s: %s", child.name, message)


def _release(child: SupervisedChild) -> None:
    if isinstance(child.process, ForkedProcess):
        child.process.close()
