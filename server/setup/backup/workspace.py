"""The folder in which a backup is built and checked, and the care that it never fills the home's disk.

It holds plain text, so it is inside the home. Only a backup that will not be encrypted may be built elsewhere.
"""

import io
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, BinaryIO, Final

from _remit import platform
from capabilities.keyfile import PRIVATE_MODE
from execution.store.drivers.high_water import give_to_owner
from server.exits import CommandFailed

FOLDER: Final = "backups"
SPARE_FOLDER: Final = ".backup-workspace"
"""Used instead of a `backups` folder that is a link or a mount, and so leads out of the home."""
PREFIX: Final = ".remit-backup-"
MIB: Final = 1024 * 1024
RESERVE_BYTES: Final = 64 * MIB
"""What a backup leaves free on the home's disk, for the journal's writes."""
PACKED_SHARE: Final = 0.25
"""The usual size of the packed file, compared with its content. `check_room` notices if it is larger."""


@contextmanager
def open_workspace(home: Path, destination: Path, content_bytes: int, *, is_encrypted: bool) -> Iterator[Path]:
    """Yield an empty private folder with room for the work, and delete it afterwards. Raises CommandFailed, OSError."""
    needed_bytes = int(content_bytes * (1 + PACKED_SHARE))
    with ExitStack() as stack:
        try:
            folder = stack.enter_context(_in_home(home, needed_bytes))
        except CommandFailed, OSError:
            if is_encrypted:
                raise
            check_room(home, destination, needed_bytes)
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix=PREFIX, dir=destination))
        yield Path(folder)


@contextmanager
def _in_home(home: Path, needed_bytes: int) -> Iterator[str]:
    parent = home / FOLDER
    if parent.is_symlink() or os.path.ismount(parent):
        parent = home / SPARE_FOLDER
    parent.mkdir(mode=0o700, exist_ok=True)
    give_to_owner(parent)
    lock = os.open(parent, os.O_RDONLY)
    try:
        platform.lock_file(lock, wait=True)
        for abandoned in parent.glob(f"{PREFIX}*"):  # no other backup is running, so one was killed
            shutil.rmtree(abandoned, ignore_errors=True)
        check_room(home, parent, needed_bytes)
        with tempfile.TemporaryDirectory(prefix=PREFIX, dir=parent) as folder:
            yield folder
    finally:
        os.close(lock)


def check_room(home: Path, folder: Path, needed_bytes: int = 0) -> None:
    """Raise CommandFailed if writing that much to the folder would leave too little on the home's disk.

    Another disk reports by itself when it is full, and a mounted bucket does not know its free space.
    """
    if not _is_same_disk(home, folder):
        return
    free_bytes = shutil.disk_usage(folder).free
    if free_bytes < needed_bytes + RESERVE_BYTES:
        needed_mib = -(-(needed_bytes + RESERVE_BYTES) // MIB)
        problem = f"The disk of {home} has {free_bytes // MIB} MiB free, and the backup needs {needed_mib} MiB."
        fix = (
            "Free some space or enlarge the disk. A backup is built in the home, unless it is unencrypted and its "
            "destination is on another disk."
        )
        raise CommandFailed("no_room", problem, fix)


def _is_same_disk(home: Path, folder: Path) -> bool:
    return home.stat().st_dev == folder.stat().st_dev


@contextmanager
def new_file(home: Path, path: Path) -> Iterator[BinaryIO]:
    """Yield a new private file whose writes pass `check_room`. It is on the disk when the block ends."""
    with io.BufferedWriter(_CheckedFile(home, path), buffer_size=MIB) as file:
        yield file
        file.flush()
        platform.full_sync(file.fileno())


class _CheckedFile(io.FileIO):
    def __init__(self, home: Path, path: Path) -> None:
        super().__init__(os.open(path, platform.CREATE_FLAGS, PRIVATE_MODE), "wb")
        self._home = home
        self._folder = path.parent

    def write(self, data: Any, /) -> int:
        check_room(self._home, self._folder, len(data))
        return super().write(data)
