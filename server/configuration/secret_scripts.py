"""Runs a secret's file that is a script, and keeps the line that it prints in memory.

Each script has a thread that runs it after five minutes, less often while its value stays the same, and sooner after a
failure or a refused login. Readers get the last value at once. Until there is one they wait, except on a server's event
loop, which gets `ScriptPending` instead. Nothing that a script prints reaches a message or a log.
"""

import asyncio
import atexit
import logging
import os
import select
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future, wait
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from pathlib import Path
from typing import Final
from weakref import WeakSet

from _remit import files
from capabilities.errors import KeyFileError
from capabilities.file_cache import file_stamp
from capabilities.keyfile import checked_script

TIMEOUT_S: Final = 30.0
RENEW_EVERY_S: Final = 300.0
SLOWDOWN_MAX: Final = 12
"""The interval doubles up to this factor while the value stays the same. A password manager has a daily quota."""
PAUSES_S: Final = (0.0, 1.0, 2.0, 5.0, 15.0, 30.0, 60.0)
"""The pause before each run in a series of early ones, since a run may prompt a person or count against a quota."""
RENEWAL_WAIT_S: Final = 10.0
WARN_AFTER_FAILURES: Final = 3
OUTPUT_BYTES_MAX: Final = 16_384
_USEFUL_RUNS_MAX: Final = 2
_POLL_S: Final = 0.05

log = logging.getLogger("remit.server")


class ScriptFailed(Exception):
    """The script has no value. The message completes a sentence that begins with its path."""


class ScriptPending(ScriptFailed):
    """The script's first run has not ended."""

    def __init__(self, run: Future[None]) -> None:
        super().__init__("has not printed its value yet")
        self._run = run

    async def wait(self) -> None:
        """Return when it has."""
        await asyncio.wrap_future(self._run)


@dataclass(frozen=True, slots=True)
class Launch:
    """How to start a script. `path` is as configured, so that a link can be changed."""

    path: Path
    folder: Path
    environment: Mapping[str, str]


_scripts: Final[dict[Path, _Script]] = {}
_scripts_lock: Final = threading.Lock()
_processes: Final[set[subprocess.Popen[bytes]]] = set()
_serving_loops: Final[WeakSet[asyncio.AbstractEventLoop]] = WeakSet()
_is_renewing: Final = ContextVar("is_renewing", default=False)


def script_value(launch: Launch, section: str) -> str:
    """Return the script's last line of output. `section` is a table that uses it. Raises ScriptFailed."""
    stamp = file_stamp(launch.path)
    with _scripts_lock:
        script = _scripts.get(launch.path)
        if script is None or script.stamp != stamp or script.is_stopped:
            script = _scripts[launch.path] = _Script(launch, stamp, replaced=script)
        script.sections.add(section)
    if _may_block():
        script.first_run.result()
        if _is_renewing.get():
            script.renew_and_wait()
    if script.value is not None:
        return script.value
    if not script.first_run.done():
        raise ScriptPending(script.first_run)
    raise ScriptFailed(script.problem)


def never_block_this_loop() -> None:
    """Keep scripts from holding up the running event loop, which serves several systems."""
    with suppress(RuntimeError):
        _serving_loops.add(asyncio.get_running_loop())


@contextmanager
def renewing() -> Iterator[None]:
    """Make reads run their scripts again first, because the value was refused. Use it off the event loop."""
    token = _is_renewing.set(True)
    try:
        yield
    finally:
        _is_renewing.reset(token)


def renew_soon(is_affected: Callable[[str], bool]) -> None:
    """Run the scripts of those sections again, without waiting for them."""
    with _scripts_lock:
        affected = [script for script in _scripts.values() if any(map(is_affected, script.sections))]
    for script in affected:
        script.renew()


def _may_block() -> bool:
    try:
        return asyncio.get_running_loop() not in _serving_loops
    except RuntimeError:
        return True


class _Script:
    """One version of a file. It starts with the value of the version that it replaces."""

    def __init__(self, launch: Launch, stamp: tuple[int, ...], replaced: _Script | None) -> None:
        self.stamp = stamp
        self.sections: set[str] = set(replaced.sections) if replaced else set()
        self.value: str | None = replaced.value if replaced else None
        self.problem = ""
        self.is_stopped = False
        self.first_run = self._run = _new_run()
        self._launch = launch
        self._is_wanted = threading.Event()
        self._failures = 0
        self._earliest_s = 0.0
        threading.Thread(target=self._keep_fresh, name=f"secret {launch.path.name}", daemon=True).start()

    def renew(self) -> Future[None]:
        """Ask for an early run, unless one is under way. Return the run that will give the next value."""
        run = self._run
        self._is_wanted.set()
        return run

    def renew_and_wait(self) -> None:
        """Do not wait out a long pause, during which every new connection would be held up."""
        run = self.renew()
        if self._earliest_s - time.monotonic() < RENEWAL_WAIT_S / 2:
            wait([run], RENEWAL_WAIT_S)

    def _keep_fresh(self) -> None:
        early_runs = 0
        slowdown = 1
        try:
            while True:
                earlier = self.value
                self._run_once()
                if self.value != earlier:  # the run was of use
                    early_runs = min(early_runs, _USEFUL_RUNS_MAX)
                slowdown = min(2 * slowdown, SLOWDOWN_MAX) if self.value == earlier else 1
                pause_s = PAUSES_S[min(max(early_runs, self._failures), len(PAUSES_S) - 1)]
                self._earliest_s = time.monotonic() + pause_s
                self._is_wanted.clear()
                finished = self._run
                self._run = _new_run()
                finished.set_result(None)
                time.sleep(pause_s)
                is_early = self._must_retry() or self._is_wanted.wait(max(0.0, slowdown * RENEW_EVERY_S - pause_s))
                early_runs = early_runs + 1 if is_early else 0
                if file_stamp(self._launch.path) != self.stamp:  # the next reader starts the new version
                    return
        finally:
            self.is_stopped = True
            self._run.set_result(None)

    def _must_retry(self) -> bool:
        """While the last value works, a lasting failure does not use up a quota."""
        return self._failures > 0 and (self.value is None or self._failures < len(PAUSES_S))

    def _run_once(self) -> None:
        try:
            self.value = _run_script(self._launch)
        except ScriptFailed as error:
            self.problem = str(error)
            self._failures += 1
            if self._failures == WARN_AFTER_FAILURES:
                effect = "Its system has to wait" if self.value is None else "Its last value is still in use"
                log.warning("the secret's script %s keeps failing: it %s. %s", self._launch.path, error, effect)
            return
        if self._failures >= WARN_AFTER_FAILURES:
            log.info("the secret's script %s works again", self._launch.path)
        self._failures = 0


def _new_run() -> Future[None]:
    run = Future[None]()
    run.set_running_or_notify_cancel()  # so that no waiter can cancel it
    return run


def _run_script(launch: Launch) -> str:
    try:
        with (script := checked_script(launch.path)).open("rb") as file:
            if file.readline(OUTPUT_BYTES_MAX).endswith(b"\r\n"):
                raise ScriptFailed("has Windows line endings (CRLF); save it with LF")
        process = subprocess.Popen(  # noqa: S603 (the operator's own private file)
            [script],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            cwd=launch.folder,
            env=launch.environment,
            start_new_session=True,  # without a terminal, it cannot wait at a prompt
        )
    except KeyFileError:
        raise ScriptFailed("is no longer a private file") from None
    except OSError as error:
        raise ScriptFailed(f"could not be started ({error.strerror}); check its #! line") from None
    _processes.add(process)
    with process:
        try:
            printed = _read_until_exit(process)
        finally:
            _kill(process)
            _processes.discard(process)
    if process.returncode:
        ending = "exited with status" if process.returncode > 0 else "was killed by signal"
        raise ScriptFailed(f"{ending} {abs(process.returncode)}")
    try:
        value = files.single_value(printed.decode("utf-8-sig"), launch.path)
    except UnicodeError, files.FileError:
        raise ScriptFailed("printed something other than one line of text") from None
    if not value:
        raise ScriptFailed("printed nothing")
    return value


def _read_until_exit(process: subprocess.Popen[bytes]) -> bytes:
    """The pipe may stay open, because password managers leave an agent running."""
    assert process.stdout is not None
    deadline_s = time.monotonic() + TIMEOUT_S
    printed = b""
    poller = select.poll()
    poller.register(process.stdout, select.POLLIN)
    while time.monotonic() < deadline_s:
        has_exited = process.poll() is not None
        is_readable = bool(poller.poll(0 if has_exited else _POLL_S * 1000))
        chunk = os.read(process.stdout.fileno(), OUTPUT_BYTES_MAX) if is_readable else b""
        printed += chunk
        if len(printed) > OUTPUT_BYTES_MAX:
            raise ScriptFailed(f"printed more than {OUTPUT_BYTES_MAX} bytes")
        if has_exited and not chunk:
            return printed
        if is_readable and not chunk:  # it has closed its output
            with suppress(subprocess.TimeoutExpired):
                process.wait(_POLL_S)
    raise ScriptFailed(f"did not finish within {TIMEOUT_S:g} seconds")


def _kill(process: subprocess.Popen[bytes]) -> None:
    if process.poll() is None:
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)


@atexit.register
def _kill_running_scripts() -> None:
    for process in list(_processes):
        _kill(process)
