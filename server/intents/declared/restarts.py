"""Records when a worker last had to start a local server again, for the processes that show approval pages.

The record is a file in the home, so a gateway with a home of its own does not see it.
"""

from contextlib import suppress
from pathlib import Path
from typing import Final

from capabilities.errors import KeyFileError
from capabilities.keyfile import replace_file
from server.machine import SystemClock

_FILE_NAME: Final = "restarted-at"


def record_restart(history: Path, server: str) -> None:
    """`history` is the folder of the intents' earlier versions. A failure must not keep the server from starting."""
    with suppress(OSError, KeyFileError):
        replace_file(history / server / _FILE_NAME, str(SystemClock().now_ms()).encode(), mode=0o600)


def restarted_at_ms(history: Path, server: str) -> int:
    """Return 0 if no restart is known."""
    try:
        return int((history / server / _FILE_NAME).read_text())
    except OSError, ValueError:
        return 0
