"""Bus messages between the processes that share a SQLite journal, as lines appended to a file beside it.

The operating system reports each write to every listener. Unlike a socket, a plain file has no limit on the length of
its path, leaves nothing stale after a crash, and does not get in the way of copying the home. It is never flushed to
disk, and it may be deleted at any time.
"""

import os
import stat
from collections.abc import AsyncIterator, Sequence
from contextlib import ExitStack, asynccontextmanager
from pathlib import Path
from typing import Final

import anyio

from _remit import platform

SUFFIX: Final = ".wake"
FILE_BYTES_MAX: Final = 256 * 1024
"""A sender empties a longer file. A listener that is behind at that moment loses messages."""
FILE_MODE: Final = 0o600


class FileChannel:
    """An open file. `watch` is None for a process that only sends."""

    is_queue = False

    def __init__(self, path: Path, descriptor: int, watch: platform.FileWatch | None) -> None:
        self._path = path
        self._descriptor = descriptor
        self._watch = watch
        self._offset = os.fstat(descriptor).st_size

    async def send(self, messages: Sequence[bytes]) -> None:
        """Append the messages in one write."""
        if self._file_size() > FILE_BYTES_MAX:
            os.ftruncate(self._descriptor, 0)
        os.write(self._descriptor, b"".join(message + b"\n" for message in messages))

    async def receive(self, wait_s: float) -> Sequence[bytes]:
        """Return the complete lines that were appended since the last call."""
        assert self._watch is not None, "the channel was opened for sending only"
        with anyio.move_on_after(wait_s):
            await anyio.wait_readable(self._watch.descriptor)
        self._watch.clear()
        size = self._file_size()
        if not 0 <= size - self._offset <= 2 * FILE_BYTES_MAX:  # emptied, or filled by something else
            self._offset = max(0, size - 2 * FILE_BYTES_MAX)
        lines, newline, _ = os.pread(self._descriptor, size - self._offset, self._offset).rpartition(b"\n")
        self._offset += len(lines + newline)
        return lines.splitlines()

    def _file_size(self) -> int:
        status = os.fstat(self._descriptor)
        if not os.path.samestat(status, self._path.lstat()):
            raise ConnectionError("the file was replaced")
        return status.st_size


@asynccontextmanager
async def connect(journal: Path, *, listen: bool) -> AsyncIterator[FileChannel]:
    """Open the journal's file. Only a listener creates it. Raises OSError."""
    with ExitStack() as stack:
        yield _open_channel(journal, stack, listen=listen)


def _open_channel(journal: Path, stack: ExitStack, *, listen: bool) -> FileChannel:
    path = Path(f"{journal.resolve()}{SUFFIX}")
    flags = os.O_RDWR | os.O_APPEND | os.O_NOFOLLOW | os.O_NONBLOCK
    descriptor = (
        _create_signal_file(path, flags, journal.stat()) if listen and not path.exists() else os.open(path, flags)
    )
    stack.callback(os.close, descriptor)
    status = os.fstat(descriptor)
    if not stat.S_ISREG(status.st_mode) or status.st_nlink > 1:  # a hard link could lead to a file that matters
        raise ConnectionError(f"{path} is not a plain file; delete it")
    return FileChannel(path, descriptor, stack.enter_context(platform.watch_file(path)) if listen else None)


def _create_signal_file(path: Path, flags: int, journal: os.stat_result) -> int:
    try:
        descriptor = os.open(path, flags | os.O_CREAT | os.O_EXCL, FILE_MODE)
    except FileExistsError:
        return os.open(path, flags)
    if os.geteuid() == 0 and journal.st_uid != 0:  # as SQLite does, so that root does not lock the owner out
        os.fchown(descriptor, journal.st_uid, journal.st_gid)
    return descriptor
