"""Finds wrapped servers that use folders for which macOS asks the user. A launchd job lacks the terminal's grants."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from server._clients.moved_entries import wrapped_connections
from server.configuration.loader import Config

_IN_HOME: Final = ("Desktop", "Documents", "Downloads", "Library/Mobile Documents", "Library/CloudStorage")


def protected_folder_warnings(config: Config) -> Iterator[str]:
    """Yield a sentence for each such server."""
    program = os.path.realpath(sys.executable)
    protected = [*(Path.home() / name for name in _IN_HOME), Path("/Volumes")]
    for name, connection in wrapped_connections(config):
        words = (*connection.command, *connection.env.values())
        paths = [Path(os.path.expanduser(word.rpartition("=")[2])) for word in words]
        named = [path for path in paths if path.is_absolute() and path != Path("/")]
        inside = [*named, connection.directory or Path()]
        used = [
            str(folder)
            for folder in protected
            if any(path.is_relative_to(folder) for path in inside) or any(map(folder.is_relative_to, named))
        ]
        if used:
            yield (
                f"The server {name} uses {', '.join(used)}. macOS does not give a service your terminal's access, so "
                f'calls may fail with "Operation not permitted" (EPERM). Use another folder, or add {program} to Full '
                "Disk Access under Privacy & Security in System Settings."
            )
