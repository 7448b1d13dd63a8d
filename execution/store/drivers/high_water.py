"""A home's high-water record: proof, kept outside PostgreSQL, of how far the journal had got.

Each home has a counter in the table `host_marks`. It raises the counter, and once that is committed it writes the value
to its own disk. PostgreSQL can only lose a suffix of its commits, so a database with a lower counter has lost that
commit, and one with the same counter has all earlier ones. Unlike a journal position, the counter cannot be overtaken
by new writes, because no other home raises it.
"""

import json
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from _remit import platform
from capabilities.errors import KeyFileError
from capabilities.keyfile import PRIVATE_MODE, replace_file
from execution.store.errors import StoreUnavailable

FILE_NAME: Final = "remit.db.highwater"
LOCK_NAME: Final = f"{FILE_NAME}.lock"


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class HighWaterRecord:
    """A committed value of a home's counter.

    generation: rises with every recovery from a restore.
    folder: the home's inode. A copy of the home must not share the original's counter.
    progress: the journal's position and authority revision, so that an idle journal is not marked again.
    """

    generation: int = 0
    serial: int = 0
    host: str = ""
    folder: int = 0
    progress: str = ""


class HighWaterFile:
    """The record in a home, shared by its processes. Without a home it lasts only as long as the process."""

    def __init__(self, home: Path | None, new_host: str) -> None:
        self.home = home
        self._saved = HighWaterRecord()
        self._latest = HighWaterRecord(host=new_host, folder=0 if home is None else home.stat().st_ino)
        self._own = self._latest

    def read(self) -> HighWaterRecord:
        """Return the highest known record. In a copied home, that is at first the original's."""
        stored = self._read_file()
        if stored is None or (self._latest.serial and stored.host != self._latest.host):
            return self._latest
        return max(stored, self._latest)

    def own(self) -> HighWaterRecord:
        """Return a record that names this home's counter, after agreeing on it with the home's other processes."""
        if not self._latest.serial and self.home is not None:
            with suppress(StoreUnavailable), _lock_home(self.home):
                stored = self._read_file()
                if stored is not None and stored.folder == self._own.folder:
                    self._own = stored
                else:
                    _replace_file(self.home, self._own)
        return self._own

    def save(self, record: HighWaterRecord) -> None:
        """Raise the record durably. Raises StoreUnavailable, but remembers it in this process even then."""
        self._latest = max(self._latest, record)
        if self.home is None or record <= self._saved:
            return
        with _lock_home(self.home):
            stored = self._read_file()
            if stored is None or stored.host != record.host or stored < record:
                _replace_file(self.home, record)
            self._saved = record

    def _read_file(self) -> HighWaterRecord | None:
        if self.home is None:
            return None
        try:
            data = json.loads((self.home / FILE_NAME).read_bytes())
            return HighWaterRecord(
                **{name: type(default)(data[name]) for name, default in asdict(HighWaterRecord()).items()}
            )
        except OSError, ValueError, TypeError, KeyError:
            return None


def _replace_file(home: Path, record: HighWaterRecord) -> None:
    replace_file(home / FILE_NAME, json.dumps(asdict(record)).encode(), mode=PRIVATE_MODE)
    give_to_owner(home / FILE_NAME)


def give_to_owner(file: Path) -> None:
    """After `sudo remit ...`, the home's owner must still be able to use a file that was created in it."""
    if os.geteuid() == 0:
        owner = file.parent.stat()
        with suppress(PermissionError):
            os.chown(file, owner.st_uid, owner.st_gid, follow_symlinks=False)


@contextmanager
def _lock_home(home: Path) -> Iterator[None]:
    try:
        descriptor = os.open(home / LOCK_NAME, os.O_RDONLY | os.O_CREAT | os.O_CLOEXEC, PRIVATE_MODE)
        try:
            give_to_owner(home / LOCK_NAME)
            platform.lock_file(descriptor, wait=True)
            yield
        finally:
            os.close(descriptor)
    except OSError, KeyFileError:
        fix = "check that the home is writable and that its disk has free space"
        raise StoreUnavailable(f"{home / FILE_NAME} cannot be written", fix) from None
