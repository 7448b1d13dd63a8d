"""Processes that are forked from a warm parent, so that starting one costs milliseconds and killing one costs nothing.

The parent is multiprocessing's fork server: it has imported the program once and has a single thread. A child ends with
whoever started it, also when that process is killed.
"""

import multiprocessing
import multiprocessing.connection
import os
import signal
import tempfile
import threading
import time
from collections.abc import Callable
from multiprocessing import forkserver
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import Any, Final

WAIT_MAX_S: Final = 60.0
POLL_S: Final = 0.01
_CONTEXT: Final = multiprocessing.get_context("forkserver")
_CONTEXT.set_forkserver_preload(["tests.stage.warm"])


class TooSlow(AssertionError):
    """Something did not come about in time. On a busy machine that says nothing about what was to be shown."""


_ONE_ASKS: Final = threading.Lock()
"""Starting a process asks after all others, and of two who ask at once one takes the exit code from the other."""


class Forked:
    """One child running `target(*arguments)`; what it prints goes to `log`."""

    def __init__(self, target: Callable[..., None], *arguments: Any, log: Path) -> None:
        self.log = log
        self._process = _CONTEXT.Process(target=_run, args=(target, arguments, str(log)), daemon=True)
        with _ONE_ASKS:
            self._process.start()

    @property
    def pid(self) -> int:
        assert self._process.pid is not None
        return self._process.pid

    @property
    def is_alive(self) -> bool:
        with _ONE_ASKS:
            return self._process.is_alive()

    @property
    def exit_code(self) -> int | None:
        return _exit_code(self._process, 0.0)

    @property
    def is_stopped(self) -> bool:
        """Whether SIGSTOP holds it (proc(5): state T)."""
        try:
            return Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()[0] == "T"
        except FileNotFoundError:
            return False

    def send(self, number: signal.Signals) -> None:
        if self.is_alive:
            os.kill(self.pid, number)

    def end(self) -> None:
        """Gone, whatever it was doing."""
        self.send(signal.SIGKILL)
        self.ended()

    def ended(self) -> int | None:
        """Wait for it to end by itself."""
        return _exit_code(self._process, WAIT_MAX_S)


def commanded(main: Callable[[list[str]], None], arguments: list[str], within_s: float) -> tuple[int, str, str]:
    """A command line program in a process of its own: exit code, stdout, stderr. Nothing is on its stdin."""
    with tempfile.TemporaryDirectory(prefix="remit-command-") as folder:
        out, err = Path(folder, "out"), Path(folder, "err")
        process = _CONTEXT.Process(target=_command, args=(main, arguments, str(out), str(err)), daemon=True)
        with _ONE_ASKS:
            process.start()
        code = _exit_code(process, within_s)
        if code is None:
            process.kill()
            raise AssertionError(f"not within {within_s:.0f} s: {arguments}")
        return code, out.read_text(), err.read_text()


def _exit_code(process: BaseProcess, within_s: float) -> int | None:
    """None while it runs on after that time."""
    limit = time.monotonic() + within_s
    while True:
        with _ONE_ASKS:
            code = process.exitcode
        if code is not None or time.monotonic() >= limit:
            return code
        threading.Event().wait(POLL_S)


def wait_until(condition: Callable[[], bool], what: str, within_s: float = WAIT_MAX_S) -> None:
    """Poll a condition. Raises TooSlow."""
    limit = time.monotonic() + within_s
    while not condition():
        if time.monotonic() > limit:
            raise TooSlow(f"not within {within_s:.0f} s: {what}")
        threading.Event().wait(POLL_S)


def forked_cpu_s() -> float:
    """Of the parent and of all its children that ended (proc(5))."""
    pid = getattr(forkserver, "_forkserver")._forkserver_pid  # noqa: B009 (typeshed does not know it)
    if pid is None:
        return 0.0
    spent = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]
    return sum(map(int, spent)) / os.sysconf("SC_CLK_TCK")


def _run(target: Callable[..., None], arguments: tuple[Any, ...], log: str) -> None:
    out = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    for number in (1, 2):
        os.dup2(out, number)
    _forget_settings()
    threading.Thread(target=_end_with_parent, daemon=True).start()
    target(*arguments)


def _command(main: Callable[[list[str]], None], arguments: list[str], out: str, err: str) -> None:
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    for number, name in ((1, out), (2, err)):
        os.dup2(os.open(name, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600), number)
    _forget_settings()
    main(arguments)


def _forget_settings() -> None:
    """The fork server keeps the environment of whichever test started it."""
    for name in [name for name in os.environ if name.startswith("REMIT_")]:
        del os.environ[name]


def _end_with_parent() -> None:
    parent = multiprocessing.parent_process()
    assert parent is not None
    multiprocessing.connection.wait([parent.sentinel])
    os._exit(1)
