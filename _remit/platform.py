"""Operating-system calls that differ between Linux, macOS and Windows.

This module imports on all three. Windows runs only `remit join`, `connect`, `call` and help, so the functions that only
a server needs, such as user names, assume POSIX. Features are detected by name, which lets the tests simulate another
system by removing names.
"""

import errno
import io
import os
import select
import signal
import stat
import struct
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import Any, Final, NamedTuple

try:
    import fcntl
    import pwd
except ImportError:
    POSIX = False
else:
    POSIX = sys.platform != "win32"

READ_FLAGS: Final[int] = os.O_RDONLY | getattr(os, "O_NONBLOCK", 0) | getattr(os, "O_BINARY", 0)
"""Flags that open a file without waiting on a named pipe and without newline translation."""
NO_FOLLOW: Final[int] = getattr(os, "O_NOFOLLOW", 0)
CREATE_FLAGS: Final[int] = os.O_WRONLY | os.O_CREAT | os.O_EXCL | NO_FOLLOW | getattr(os, "O_BINARY", 0)
BOOT_ID: Final = Path("/proc/sys/kernel/random/boot_id")
MOUNTS: Final = Path("/proc/self/mountinfo")
PROCESSES: Final = Path("/proc")
GET_FLAGS: Final = 0x80086601  # ioctl_iflags(2)
APPEND_ONLY: Final = 0x20

_AT_EMPTY_PATH: Final = 0x1000  # statx(2)
_STATX_BTIME: Final = 0x800
_STATX: Final = struct.Struct("=I76xqI164x")  # stx_mask, then the seconds and nanoseconds of stx_btime
_TIMEX: Final = struct.Struct("@illlli468x")  # adjtimex(2): modes, offset, freq, maxerror, esterror, status
_TIME_ERROR: Final = 5
_STA_UNSYNC: Final = 0x40
_PR_SET_PDEATHSIG: Final = 1  # prctl(2)
_IN_MODIFY: Final = 0x2  # inotify(7)
_IN_ATTRIB: Final = 0x4  # includes the link count, so it reports a deletion
_IN_USE_RETRIES: Final = 100
_IN_USE_PAUSE_S: Final = 0.05


def seconds_since_boot() -> float:
    """Read a monotonic clock that keeps counting while the machine sleeps.

    That is CLOCK_BOOTTIME on Linux and CLOCK_MONOTONIC on macOS. `time.monotonic` stops during sleep on both.
    """
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


def busy_seconds() -> float:
    """Return the process's CPU time. On Linux, add the time that its main thread has waited for a core."""
    try:
        _, waited_ns, _ = (PROCESSES / "self/schedstat").read_bytes().split()
    except OSError, ValueError:
        return time.process_time()
    return time.process_time() + int(waited_ns) / 1e9


def full_sync(descriptor: int) -> None:
    """Flush a file or directory to permanent storage. On macOS, plain `fsync` stops at the drive's cache."""
    if POSIX and (command := getattr(fcntl, "F_FULLFSYNC", None)) is not None:
        try:
            fcntl.fcntl(descriptor, command)
        except OSError as error:
            if error.errno not in (errno.ENOTSUP, errno.EINVAL, errno.ENOTTY):  # the file system lacks the command
                raise
        else:
            return
    os.fsync(descriptor)


def lock_file(descriptor: int, *, wait: bool) -> None:
    """Lock a file exclusively until it is closed. Without `wait`, raise BlockingIOError if it is already locked."""
    if sys.platform == "win32":
        import msvcrt

        try:
            msvcrt.locking(descriptor, msvcrt.LK_LOCK if wait else msvcrt.LK_NBLCK, 1)
        except OSError as error:  # its number differs between C runtimes
            raise BlockingIOError from error
    else:
        fcntl.flock(descriptor, fcntl.LOCK_EX if wait else fcntl.LOCK_EX | fcntl.LOCK_NB)


def share_file(descriptor: int) -> None:
    """Make `lock_file` fail or wait until the file is closed. Any number of processes can do this at once."""
    if sys.platform != "win32":
        fcntl.flock(descriptor, fcntl.LOCK_SH)


def retry_while_in_use[Result](operation: Callable[[], Result]) -> Result:
    """Windows refuses to replace a file that another process is reading, and to open one that is being replaced."""
    for _ in range(0 if POSIX else _IN_USE_RETRIES):
        with suppress(PermissionError):
            return operation()
        time.sleep(_IN_USE_PAUSE_S)
    return operation()


def use_utf8_output() -> None:
    """On Windows, redirected output has a legacy code page, which lacks most characters."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(encoding="utf-8", errors=stream.errors)


class FileWatch(NamedTuple):
    """`descriptor` becomes readable when the file is written or deleted, and stays so until `clear` is called."""

    descriptor: int
    clear: Callable[[], object]


@contextmanager
def watch_file(path: Path) -> Iterator[FileWatch]:
    """Watch a file with kqueue on macOS and inotify on Linux. Raises OSError."""
    with ExitStack() as stack:
        yield _kqueue_watch(path, stack) if hasattr(select, "kqueue") else _inotify_watch(path, stack)


def _kqueue_watch(path: Path, stack: ExitStack) -> FileWatch:
    bsd: Any = select
    file = os.open(path, READ_FLAGS)
    stack.callback(os.close, file)
    queue = stack.enter_context(closing(bsd.kqueue()))
    changes = bsd.KQ_NOTE_WRITE | bsd.KQ_NOTE_EXTEND | bsd.KQ_NOTE_DELETE
    queue.control([bsd.kevent(file, bsd.KQ_FILTER_VNODE, bsd.KQ_EV_ADD | bsd.KQ_EV_CLEAR, changes)], 0, 0)
    return FileWatch(queue.fileno(), lambda: queue.control(None, 1, 0))


def _inotify_watch(path: Path, stack: ExitStack) -> FileWatch:
    create, add = _libc_function("inotify_init1"), _libc_function("inotify_add_watch")
    if create is None or add is None:
        raise OSError("this system cannot watch files")
    if (descriptor := create(os.O_NONBLOCK | os.O_CLOEXEC)) < 0:
        raise OSError("cannot watch another file; raise fs.inotify.max_user_instances")
    stack.callback(os.close, descriptor)
    if add(descriptor, os.fsencode(path), _IN_MODIFY | _IN_ATTRIB) < 0:
        raise OSError("cannot watch the file; check fs.inotify.max_user_watches")

    def drain_events() -> None:
        with suppress(BlockingIOError):
            os.read(descriptor, 4096)

    return FileWatch(descriptor, drain_events)


def duplicate(descriptor: int) -> int:
    """Copy a descriptor to a number above the standard streams. Child processes do not inherit the copy."""
    return fcntl.fcntl(descriptor, fcntl.F_DUPFD_CLOEXEC, 3) if POSIX else os.dup(descriptor)


def user_name(uid: int) -> str | None:
    """Return a user's login name, or None if the user database has no entry, as is common in containers."""
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return None


def on_termination(callback: Callable[[], None]) -> None:
    """Call `callback` in the running event loop on SIGTERM or Ctrl-C."""
    import asyncio

    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        if POSIX:
            loop.add_signal_handler(number, callback)
        else:
            signal.signal(number, lambda *_: loop.call_soon_threadsafe(callback))


def has_hung_up(descriptor: int) -> bool:
    """Return whether the other end of a pipe or socket was closed, without reading from it."""
    closed, poller = select.POLLHUP | getattr(select, "POLLRDHUP", 0), select.poll()
    poller.register(descriptor, closed)
    return any(events & closed for _, events in poller.poll(0))


def terminate_with_parent() -> None:
    """Ask for SIGTERM when the parent process dies. Only Linux supports this; elsewhere it does nothing."""
    if (prctl := _libc_function("prctl")) is not None:
        prctl(_PR_SET_PDEATHSIG, signal.SIGTERM, 0, 0, 0)


def terminate_at_end_of_input() -> None:
    """Send this process SIGTERM when stdin closes, so that it cannot outlive a killed parent."""
    import threading

    def wait_and_terminate() -> None:
        os.read(0, 1)
        os.kill(os.getpid(), signal.SIGTERM)

    threading.Thread(target=wait_and_terminate, daemon=True).start()


def birth_time_ns(descriptor: int) -> int | None:
    """Return when a file was created, or None if the file system does not record it."""
    if (seconds := getattr(os.fstat(descriptor), "st_birthtime", 0)) > 0:
        return int(seconds * 1e9)
    statx, result = _libc_function("statx"), _c_buffer(_STATX.size)
    if statx is None or statx(descriptor, b"", _AT_EMPTY_PATH, _STATX_BTIME, result) != 0:
        return None
    mask, seconds, nanoseconds = _STATX.unpack(result)
    return int(seconds * 1_000_000_000 + nanoseconds) if mask & _STATX_BTIME and seconds > 0 else None


def is_append_only(path: Path) -> bool:
    """Return whether a file has an append-only flag that only root can clear."""
    with suppress(OSError):  # not every file system has flags
        if (flags := getattr(path.stat(), "st_flags", None)) is not None:
            return bool(flags & stat.SF_APPEND)
        with path.open("rb") as file:
            return bool(int.from_bytes(fcntl.ioctl(file, GET_FLAGS, bytes(8))[:4], sys.byteorder) & APPEND_ONLY)
    return False


def append_only_command() -> str:
    """Return the shell command that sets the flag which `is_append_only` checks."""
    return "chflags sappend" if hasattr(os, "chflags") else "chattr +a"


def ntp_status() -> tuple[bool, float] | None:
    """Return whether the clock is synchronized and its maximum error in seconds, or None if the kernel does not say."""
    adjtimex, result = _libc_function("adjtimex"), _c_buffer(_TIMEX.size)
    if adjtimex is None or (state := adjtimex(result)) < 0:  # with no mode set, the call only reads
        return None
    _, _, _, error_us, _, status = _TIMEX.unpack(result)
    return state != _TIME_ERROR and not status & _STA_UNSYNC, error_us / 1_000_000


def boot_id() -> str:
    """Return an ID that changes at every boot, or an empty string if the system has none."""
    return _proc_text(BOOT_ID).strip()


def filesystem_type(folder: Path) -> str:
    """Return the type of the file system that holds `folder`, or an empty string if it is unknown."""
    longest, kind, resolved = "", "", folder.resolve()
    for line in _proc_text(MOUNTS).splitlines():
        before, _, after = line.partition(" - ")
        point = before.split()[4].replace("\\040", " ")
        if resolved.is_relative_to(point) and len(point) >= len(longest):
            longest, kind = point, after.split()[0]
    return kind


def _proc_text(path: Path) -> str:
    try:
        return path.read_text(encoding="utf-8", errors="replace")
    except OSError:
        return ""


@cache
def _libc_function(name: str) -> Any:
    """Return a function of the C library, or None where it does not exist."""
    import ctypes

    return getattr(ctypes.CDLL(None), name, None)


def _c_buffer(size: int) -> Any:
    import ctypes

    return ctypes.create_string_buffer(size)
