"""The folder in which a restore unpacks every key and secret. It must not outlive the restore, however that ends."""

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from _remit import platform

PREFIX: Final = ".remit-restore-"
_REMOVE_AT_END_OF_INPUT: Final = "import shutil, sys; sys.stdin.read(); shutil.rmtree(sys.argv[1], ignore_errors=True)"


@contextmanager
def restore_folder(parent: Path) -> Iterator[Path]:
    """Yield an empty private folder. A second process removes it if this one is killed."""
    remove_abandoned(parent)
    with tempfile.TemporaryDirectory(prefix=PREFIX, dir=parent) as folder, _locked(Path(folder)):
        command = [sys.executable, "-I", "-S", "-c", _REMOVE_AT_END_OF_INPUT, folder]
        with subprocess.Popen(command, stdin=subprocess.PIPE, start_new_session=True):  # noqa: S603 (our own code)
            yield Path(folder)


def remove_abandoned(parent: Path) -> None:
    """Remove the folders that no restore is using, such as after a power cut."""
    for folder in parent.glob(f"{PREFIX}*"):
        with suppress(OSError), _locked(folder):
            shutil.rmtree(folder)


@contextmanager
def _locked(folder: Path) -> Iterator[None]:
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        platform.lock_file(descriptor, wait=False)
        yield
    finally:
        os.close(descriptor)
