"""Caches parsed files until they change.

Edits to configuration and keys apply without a restart, and unauthenticated requests cannot force repeated parsing.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from functools import lru_cache
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")


def stamp(path: Path) -> tuple[int, ...]:
    """Another one once the file was changed or replaced; empty while there is none."""
    try:
        found = os.stat(path)
    except OSError:
        return ()
    return found.st_ino, found.st_size, found.st_mtime_ns, found.st_ctime_ns


def when_changed(*, files_max: int) -> Callable[[Callable[[Path], T]], Callable[[Path], T]]:
    """For a function that reads a file and gives what never changes: it is asked again once the file did. What it
    raises is not kept. files_max: of how many files what they say is kept."""

    def kept(read: Callable[[Path], T]) -> Callable[[Path], T]:
        as_stamped = lru_cache(maxsize=files_max)(lambda path, _: read(path))
        return lambda path: as_stamped(path, stamp(path))

    return kept
