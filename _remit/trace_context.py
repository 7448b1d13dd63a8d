"""Carries a proposal's W3C `traceparent` from the engine to the clients that call a system."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import Final

_TRACEPARENT: Final = ContextVar[str | None]("traceparent", default=None)


@contextmanager
def passing_on(traceparent: str | None) -> Iterator[None]:
    """Send this value with the requests that are built inside the block. None sends nothing."""
    token = _TRACEPARENT.set(traceparent)
    try:
        yield
    finally:
        # Abandoned work is finalized in another context, where the token is not valid.
        with suppress(ValueError):
            _TRACEPARENT.reset(token)


def trace_fields() -> dict[str, str]:
    """Return the HTTP headers, or the members of an MCP request's `_meta`, for the current work."""
    traceparent = _TRACEPARENT.get()
    return {} if traceparent is None else {"traceparent": traceparent}


def trace_id(kept: str | None) -> str | None:
    """Return the 32-digit trace ID of a stored context."""
    return None if kept is None else kept[3:35]
