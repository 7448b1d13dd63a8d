"""Remembers what was computed from recent documents, because a publication examines the same ones at several steps."""

from collections.abc import Callable
from functools import lru_cache, wraps
from typing import Any, Final, cast

ENTRIES_MAX: Final = 8
CHARS_MAX: Final = 150_000


def document_cache[F: Callable[..., Any]](function: F) -> F:
    """Cache a pure function of texts, unless they are large. Callers share the result and must not modify it."""
    cached = lru_cache(maxsize=ENTRIES_MAX)(function)

    @wraps(function)
    def call_cached_if_small(*args: Any, **kwargs: Any) -> Any:
        chars = sum(len(value) for value in (*args, *kwargs.values()) if isinstance(value, str))
        return (cached if chars <= CHARS_MAX else function)(*args, **kwargs)

    return cast(F, call_cached_if_small)
