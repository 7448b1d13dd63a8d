"""Remembers the outcomes that a person has seen in a terminal, which therefore need no alert.

Each is an empty file in the home. A worker that cannot see the file sends its alert, which is the safe mistake.
"""

from contextlib import suppress
from pathlib import Path
from typing import Final

FOLDER: Final = "seen-outcomes"
KEPT_MAX: Final = 200


def note_seen(home: Path, command_id: str) -> None:
    """Record that a person has seen how the command ended."""
    folder = home / FOLDER
    with suppress(OSError):
        folder.mkdir(mode=0o700, exist_ok=True)
        (folder / command_id).touch(mode=0o600)
        oldest_first = sorted(folder.iterdir(), key=lambda file: file.stat().st_mtime)
        for file in oldest_first[:-KEPT_MAX]:
            file.unlink()


def seen_outcomes(home: Path) -> set[str]:
    """Return the IDs of those commands."""
    try:
        return {file.name for file in (home / FOLDER).iterdir()}
    except OSError:
        return set()
