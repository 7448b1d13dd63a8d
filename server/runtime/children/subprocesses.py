"""Starts, waits for and stops child processes, for `remit up`, the sandbox and the demo."""

import asyncio
from asyncio.subprocess import PIPE, Process
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO, Any, Final, Protocol

from _remit.timeouts import timeout

LINE_BYTES_MAX: Final = 1_048_576
POLL_S: Final = 0.02


class Stoppable(Protocol):
    """A child process, or a fork that stands in for one."""

    @property
    def returncode(self) -> int | None: ...
    def terminate(self) -> None: ...
    def kill(self) -> None: ...
    async def wait(self) -> int: ...
    async def communicate(self) -> object: ...


async def start(
    command: Sequence[str],
    environment: Mapping[str, str],
    *,
    stdout: IO[Any] | int,
    stderr: IO[Any] | int | None,
    folder: Path | None = None,
    before_exec: Callable[[], object] | None = None,
) -> Process:
    """Start a process in its own session, so that Ctrl-C reaches only the parent.

    Its stdin is a pipe, which closes even if the parent is killed.
    """
    return await asyncio.create_subprocess_exec(
        *command,
        stdin=PIPE,
        stdout=stdout,
        stderr=stderr,
        env=environment,
        cwd=folder,
        preexec_fn=before_exec,
        start_new_session=True,
        limit=LINE_BYTES_MAX,
    )


async def startup_failure(process: Process, is_ready: Callable[[], bool], within_s: float) -> str | None:
    """Wait until the process is ready and return None, or else say what happened to it."""
    try:
        async with asyncio.timeout(within_s):
            while not is_ready():
                if process.returncode is not None:
                    return describe_exit(process.returncode)
                await asyncio.sleep(POLL_S)
    except TimeoutError:
        return f"was not ready within {within_s:.0f} s"
    return None


def describe_exit(status: int) -> str:
    """Return the rest of a sentence that begins with the process."""
    return f"was killed by signal {-status}" if status < 0 else f"exited with status {status}"


async def terminate(process: Stoppable, within_s: float, *, discard_output: bool = False) -> None:
    """Send SIGTERM, and SIGKILL if the process is still running after `within_s`.

    `discard_output` keeps a full pipe that nobody reads any more from blocking its exit.
    """
    if process.returncode is not None:
        return
    with suppress(ProcessLookupError):
        process.terminate()
    try:
        async with timeout(within_s):
            await (process.communicate() if discard_output else process.wait())
    except TimeoutError:
        kill(process)


def kill(process: Stoppable) -> None:
    """Send SIGKILL unless the process has exited."""
    if process.returncode is None:
        with suppress(ProcessLookupError):
            process.kill()
