"""Remembers into which clients' files a home was installed, so that `remit doctor` notices a lost entry."""

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from capabilities.errors import KeyFileError
from capabilities.keyfile import PRIVATE_MODE, replace_file
from server.setup.clients.profiles import McpHost

FOLDER: Final = "installed-clients"


def record_of(home: Path, client: McpHost) -> Path:
    """Return the file that holds the path of the client's configuration."""
    return home / FOLDER / client.value


def record_installation(home: Path, client: McpHost, file: Path) -> None:
    """A failure is ignored, because the entry works without this record."""
    with suppress(KeyFileError, OSError):
        (home / FOLDER).mkdir(mode=0o700, exist_ok=True)
        replace_file(record_of(home, client), bytes(file), mode=PRIVATE_MODE)


def installed_files(home: Path) -> dict[Path, McpHost]:
    """Return the file of each client's latest installation."""
    files = {}
    for client in McpHost:
        with suppress(OSError):
            files[Path(os.fsdecode(record_of(home, client).read_bytes()))] = client
    return files
