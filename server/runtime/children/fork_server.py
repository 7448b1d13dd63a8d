"""Forks the processes of `remit up` from a copy that it made of itself after its imports.

The roles then share the time and memory of those imports. The copy, called the fork server, is made before a key is
read, a thread started or a connection opened, and it does nothing but fork. A role that is restarted hours later
therefore inherits as little as the first one. The fork server exits when `remit up` does.
"""

import asyncio
import gc
import json
import os
import select
import signal
import socket
import sys
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from _remit.platform import terminate_at_end_of_input
from server.runtime.children.subprocesses import LINE_BYTES_MAX

REQUEST_BYTES_MAX: Final = 131_072
UNKNOWN_STATUS: Final = 255
"""Reported for a process that outlived the fork server, which alone could learn its exit status."""
LAST_OUTPUT_S: Final = 1.0
"""How long the output is read after the exit. A child of the process may keep the pipe open for ever."""
_NOT_SECRET: Final = frozenset({"PYTHONPATH"})


@dataclass(frozen=True, slots=True)
class Role:
    """What a fork runs: the arguments of a `remit` command. `ps` shows it as `remit-NAME`."""

    name: str
    arguments: Sequence[str]
    environment: Mapping[str, str]


class ForkedProcess:
    """A child of the fork server, with the members of `asyncio.subprocess.Process` that supervision needs."""

    def __init__(
        self, pid: int, reports: asyncio.StreamReader, stderr: asyncio.StreamReader, resources: ExitStack
    ) -> None:
        self.pid = pid
        self.stderr = stderr
        self.returncode: int | None = None
        self._resources = resources
        self._exit = asyncio.create_task(self._read_status(reports), name=f"exit of {pid}")

    async def wait(self) -> int:
        """Wait for the exit status."""
        return await asyncio.shield(self._exit)

    async def communicate(self) -> None:
        """Discard the output, and wait for the exit."""
        discarding = asyncio.create_task(self.stderr.read(), name=f"output of {self.pid}")
        try:
            await self.wait()
        finally:
            discarding.cancel()

    def terminate(self) -> None:
        """Send SIGTERM."""
        os.kill(self.pid, signal.SIGTERM)

    def kill(self) -> None:
        """Send SIGKILL."""
        os.kill(self.pid, signal.SIGKILL)

    def close(self) -> None:
        """Close the pipes. A process that is still running then stops."""
        self._resources.close()

    async def _read_status(self, reports: asyncio.StreamReader) -> int:
        self.returncode = int(await reports.readline() or UNKNOWN_STATUS)
        asyncio.get_running_loop().call_later(LAST_OUTPUT_S, self.close)
        return self.returncode


class ForkServer:
    """The connection of `remit up` to its fork server."""

    def __init__(self, requests: socket.socket) -> None:
        self._requests = requests
        self._variables = frozenset(os.environ) - _NOT_SECRET  # noqa: TID251 (only the names)
        self._installation = _installation_stamp()

    async def start(self, role: Role) -> ForkedProcess | None:
        """Fork the role, or return None if it has to start as a new program.

        That is so if a variable is withheld from it, because a fork's memory keeps the whole original environment. It
        is also so if Remit was upgraded meanwhile, or if the fork server is gone.
        """
        request = json.dumps(asdict(role)).encode()
        is_safe = self._variables <= role.environment.keys() and self._installation == _installation_stamp()
        if not is_safe or len(request) > REQUEST_BYTES_MAX:
            return None
        with ExitStack() as ours:
            with ExitStack() as theirs:
                stdin, lifeline = os.pipe()
                theirs.callback(os.close, stdin)
                ours.callback(os.close, lifeline)
                stderr, stderr_end = await _open_pipe(ours, theirs)
                reports, reports_end = await _open_pipe(ours, theirs)
                try:
                    socket.send_fds(self._requests, [request], [stdin, stderr_end, reports_end])
                except OSError:
                    return None
            pid = await reports.readline()
            return ForkedProcess(int(pid), reports, stderr, ours.pop_all()) if pid else None


async def _open_pipe(ours: ExitStack, theirs: ExitStack) -> tuple[asyncio.StreamReader, int]:
    """Return a reader of a new pipe, and the descriptor of its other end."""
    reads, writes = os.pipe()
    theirs.callback(os.close, writes)
    reader = asyncio.StreamReader(limit=LINE_BYTES_MAX)
    file = ours.enter_context(os.fdopen(reads, "rb", buffering=0))
    transport, _ = await asyncio.get_running_loop().connect_read_pipe(
        lambda: asyncio.StreamReaderProtocol(reader), file
    )
    ours.callback(transport.close)
    return reader, writes


def _installation_stamp() -> tuple[int, int] | None:
    with suppress(OSError):
        status = os.stat(__file__)
        return status.st_ino, status.st_mtime_ns
    return None


def can_fork() -> bool:
    """Whether this is Linux and the process has one thread. On macOS, system libraries do not survive a fork."""
    with suppress(OSError):
        return sys.platform == "linux" and len(os.listdir("/proc/self/task")) == 1
    return False


def split() -> ForkServer | Role:
    """Start the fork server. Raises OSError.

    Like `fork`, this returns more than once: the server to the caller, and in each forked process the role to run.
    """
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    sys.stdout.flush()
    sys.stderr.flush()
    gc.freeze()  # a collection writes to every object that it visits, which would copy the shared pages
    if os.fork():
        theirs.close()
        return ForkServer(ours)
    role = None
    try:
        ours.close()
        _detach(keep=theirs.fileno())
        role = _serve(theirs)
        return role
    finally:
        if role is None:  # an error must not reach the caller, which would carry on as a second `remit up`
            os._exit(1)


def _detach(*, keep: int) -> None:
    """Leave the terminal's session, so that Ctrl-C does not arrive, and drop every inherited descriptor."""
    os.setsid()
    nothing = os.open(os.devnull, os.O_RDWR)
    for stream in (0, 1, 2):
        os.dup2(nothing, stream)
    for descriptor in map(int, os.listdir("/proc/self/fd")):
        if descriptor > 2 and descriptor != keep:
            with suppress(OSError):  # that of the listing is closed already
                os.close(descriptor)
    _set_process_name("forks")


def _serve(requests: socket.socket) -> Role:
    """Fork for each request, and report each exit. Only a fork returns."""
    reports: dict[int, int] = {}
    signals, signals_end = os.pipe()
    os.set_blocking(signals_end, False)
    signal.set_wakeup_fd(signals_end)
    signal.signal(signal.SIGCHLD, lambda *_: None)
    while True:
        if signals in select.select([requests.fileno(), signals], [], [])[0]:
            os.read(signals, 4096)
            _report_exits(reports)
            continue
        request, descriptors, _, _ = socket.recv_fds(requests, REQUEST_BYTES_MAX, 3)
        if not request:
            os._exit(0)
        stdin, stderr, report = descriptors
        if (pid := os.fork()) == 0:
            signal.set_wakeup_fd(-1)
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            for descriptor in (requests.detach(), signals, signals_end, *reports.values()):
                os.close(descriptor)
            return _become(Role(**json.loads(request)), stdin, stderr, report)
        os.close(stdin)
        os.close(stderr)
        reports[pid] = report
        _report(report, pid)


def _report_exits(reports: dict[int, int]) -> None:
    for pid in list(reports):
        exited, status = os.waitpid(pid, os.WNOHANG)
        if exited:
            _report(reports[pid], os.waitstatus_to_exitcode(status))
            os.close(reports.pop(pid))


def _report(descriptor: int, number: int) -> None:
    with suppress(BrokenPipeError):
        os.write(descriptor, b"%d\n" % number)


def _become(role: Role, stdin: int, stderr: int, report: int) -> Role:
    """`report` stays open, so that its end shows the exit of this process even if the fork server is gone."""
    os.setsid()
    os.set_inheritable(report, False)
    for source, stream in ((stdin, 0), (stderr, 2)):
        os.dup2(source, stream)
        os.close(source)
    os.environ.clear()  # noqa: TID251 (as exec would replace it)
    os.environ.update(role.environment)  # noqa: TID251 (as exec would replace it)
    _set_process_name(role.name)
    terminate_at_end_of_input()
    return role


def _set_process_name(name: str) -> None:
    with suppress(OSError):
        Path("/proc/self/comm").write_text(f"remit-{name}", encoding="ascii")
