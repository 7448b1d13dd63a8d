"""Caches parsed files until they change.

Edits to configuration and keys apply without a restart, and unauthenticated requests cannot force repeated parsing.
"""

import os
from collections.abc import Callable
from functools import lru_cache
from pathlib import Path


def file_stamp(path: Path) -> tuple[int, ...]:
    """Return a value that changes when the file is modified or replaced; empty if the file is missing."""
    try:
        found = os.stat(path)
    except OSError:
        return ()
    return found.st_ino, found.st_size, found.st_mtime_ns, found.st_ctime_ns


def cache_until_changed[T](*, files_max: int) -> Callable[[Callable[[Path], T]], Callable[[Path], T]]:
    """Cache a file reader's immutable result until the file changes.

    Exceptions are not cached. `files_max` limits the number of cached files.
    """

    def cached_read(read: Callable[[Path], T]) -> Callable[[Path], T]:
        as_stamped = lru_cache(maxsize=files_max)(lambda path, _: read(path))
        return lambda path: as_stamped(path, file_stamp(path))

    return cached_read
