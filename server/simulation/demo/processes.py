"""Manages the demo's child processes. Each has a log, and all are stopped however the demo ends."""

import asyncio
import json
import signal
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from types import TracebackType
from typing import Any, Final, Self

from _remit import platform
from _remit.import_path import RUN_MODULE
from server.configuration.loader import child_environment
from server.exits import CommandFailed
from server.runtime.children import subprocesses

PYTHON: Final = RUN_MODULE
START_MAX_S: Final = 180.0
COMMAND_MAX_S: Final = 180.0
"""Generous, because a busy machine can take a minute to start a process."""
END_MAX_S: Final = 8.0
"""Longer than the 6.5 s that the agent's MCP client may need to stop its gateway, which would otherwise outlive it."""
POLL_S: Final = subprocesses.POLL_S
LOG_LINES_SHOWN: Final = 6


@dataclass(slots=True)
class DemoProcess:
    """A child process and its log file."""

    name: str
    process: asyncio.subprocess.Process
    log: Path
    was_killed: bool = False
    """Whether the demo sent SIGKILL and the exit status confirms it."""

    async def ask(self, line: str, within_s: float = COMMAND_MAX_S) -> str:
        """Send one line and read one line in response."""
        assert self.process.stdin is not None
        assert self.process.stdout is not None
        try:
            async with asyncio.timeout(within_s):
                self.process.stdin.write(line.encode() + b"\n")
                await self.process.stdin.drain()
                answer = await self.process.stdout.readline()
        except TimeoutError, OSError:
            raise self.failure("did not respond") from None
        if not answer:
            raise self.failure("ended")
        return answer.decode()

    async def run_to_exit(self, reading: str = "") -> tuple[int, str]:
        """Send the input, wait for exit, and return the exit status and stdout."""
        try:
            async with asyncio.timeout(COMMAND_MAX_S):
                written, _ = await self.process.communicate(reading.encode())
        except TimeoutError:
            raise self.failure(f"did not exit within {COMMAND_MAX_S:.0f} s") from None
        assert self.process.returncode is not None, "it has ended"
        return self.process.returncode, written.decode()

    async def until(self, condition: Callable[[], bool], within_s: float = START_MAX_S) -> None:
        """Wait for `condition`. Raises CommandFailed on timeout or if the process exits first."""
        if failure := await subprocesses.startup_failure(self.process, condition, within_s):
            raise self.failure(failure)

    def check(self) -> None:
        """Raise CommandFailed if the process has exited."""
        if self.process.returncode is not None:
            raise self.failure(subprocesses.describe_exit(self.process.returncode))

    async def kill(self) -> None:
        """Send SIGKILL, so that the process cannot clean up."""
        self.process.kill()
        self.was_killed = await self.process.wait() == -signal.SIGKILL

    async def end(self) -> None:
        """Close stdin and send SIGTERM, then SIGKILL after a timeout."""
        if self.process.returncode is not None:
            return
        try:
            if self.process.stdin is not None:
                self.process.stdin.close()
            await subprocesses.terminate(self.process, END_MAX_S)
        except asyncio.CancelledError:  # a second Ctrl-C
            subprocesses.kill(self.process)
            raise
        await self.process.wait()

    def log_tail(self, lines_max: int = 1) -> str:
        """Return the last lines of the log."""
        lines = self.log.read_text(encoding="utf-8", errors="replace").splitlines()
        return " | ".join(lines[-lines_max:]) or "nothing"

    def failure(self, what: str) -> CommandFailed:
        """Build the error that stops the demo."""
        fix = f"Last log lines: {self.log_tail(LOG_LINES_SHOWN)}"
        return CommandFailed("demo_broke_off", f"The {self.name} (pid {self.process.pid}) {what}.", fix)


@dataclass(slots=True)
class DemoProcesses:
    """Starts processes in `folder` and stops them all on exit."""

    folder: Path
    children: list[DemoProcess] = field(default_factory=list)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await asyncio.gather(*(child.end() for child in self.children))

    async def start(self, name: str, *words: str) -> DemoProcess:
        """Start a process with piped stdin and stdout, in its own session so that Ctrl-C reaches only the demo."""
        log = self.folder / f"{len(self.children):02}-{name.replace(' ', '-')}.log"
        with log.open("wb") as errors:
            process = await subprocesses.start(
                words,
                child_environment(),
                stdout=asyncio.subprocess.PIPE,
                stderr=errors,
                folder=self.folder,
                before_exec=platform.terminate_with_parent,
            )
        child = DemoProcess(name, process, log)
        self.children.append(child)
        return child

    async def command(self, *words: str) -> tuple[int, Any]:
        """Run `remit WORDS --json` and return its exit status and output."""
        child = await self.start(f"remit {words[0]}", *PYTHON, "server", *words, "--json")
        code, written = await child.run_to_exit()
        try:
            return code, json.loads(written)
        except ValueError:
            raise child.failure(f"printed no JSON and exited with status {code}") from None

    async def remit(self, *words: str) -> Any:
        """Run a `remit` command and return its JSON output. Raises CommandFailed on error."""
        _, document = await self.command(*words)
        if error := document.get("error"):
            raise CommandFailed(error["code"], f"remit {words[0]}: {error['message']}", error["fix"])
        return document
