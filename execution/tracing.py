"""OpenTelemetry tracing. A proposal's trace context is stored with its command, and later work links to it.

A saga can run for days and across restarts, so each piece of work is its own trace with a span link to the proposing
call. Without an SDK nothing is recorded and spans are nearly free. Attributes hold only IDs and names, never user text.

The context is W3C Trace Context (`traceparent` and `tracestate`). Malformed values are ignored, as it requires.
"""

import re
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import TYPE_CHECKING, Any, Final

from opentelemetry.context import Context
from opentelemetry.trace import (
    Link,
    Span,
    SpanContext,
    SpanKind,
    Status,
    StatusCode,
    TraceFlags,
    TraceState,
    get_tracer,
    use_span,
)

if TYPE_CHECKING:
    from execution.core.command import Command


STATE_CHARS_MAX: Final = 512
STATE_MEMBERS_MAX: Final = 32
_PARENT: Final = re.compile(r"([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-.*)?")
_KEY: Final = r"(?:[a-z][a-z0-9_\-*/]{0,255}|[a-z0-9][a-z0-9_\-*/]{0,240}@[a-z][a-z0-9_\-*/]{0,13})"
_MEMBER: Final = re.compile(_KEY + r"=[\x20-\x2b\x2d-\x3c\x3e-\x7e]{0,255}[\x21-\x2b\x2d-\x3c\x3e-\x7e]")
_TRACER: Final = get_tracer("remit")


def trace_context_to_store(meta: Mapping[str, Any]) -> str | None:
    """Return the context to store from a call's `_meta`: `traceparent`, then a space and any `tracestate`."""
    parent = _parse_traceparent(meta.get("traceparent"))
    if parent is None:
        return None
    state = _valid_tracestate(meta.get("tracestate"))
    return f"{parent} {state}" if state else parent


def work_span(what: str, root: Command, row: Command) -> AbstractContextManager[None]:
    """A span of work on one row of a saga, linked to the call that proposed it."""
    attributes = {
        "remit.command_id": root.command_id,
        "remit.step": row.command_type,
        "remit.system": row.target_system,
        "remit.state": row.state.value,
    }
    span = _TRACER.start_span(
        f"remit {what}",
        context=Context(),
        kind=SpanKind.INTERNAL,
        attributes=attributes,
        links=_span_links(root.trace_id),
    )
    if not span.is_recording():  # no SDK, so no context to attach, or to detach from abandoned work
        return nullcontext()
    return _as_current(span)


@contextmanager
def _as_current(span: Span) -> Iterator[None]:
    with use_span(span, end_on_exit=True, record_exception=False, set_status_on_exception=False):
        try:
            yield
        except BaseException as error:  # cancellation also marks the span as failed, and is re-raised
            span.set_status(Status(StatusCode.ERROR, type(error).__name__))
            raise


def _span_links(kept: str | None) -> list[Link]:
    if kept is None:
        return []
    parent, _, state = kept.partition(" ")
    _, trace, span, flags = parent.split("-")
    context = SpanContext(
        int(trace, 16),
        int(span, 16),
        True,
        TraceFlags(int(flags, 16)),
        TraceState.from_header([state] if state else []),
    )
    return [Link(context)]


def _parse_traceparent(given: Any) -> str | None:
    """Parse a traceparent of version 00, or the compatible fields of a later version."""
    found = _PARENT.fullmatch(given) if isinstance(given, str) and len(given) <= STATE_CHARS_MAX else None
    if found is None:
        return None
    version, trace, span, flags, more = found.groups()
    if version == "ff" or (version == "00" and more) or not int(trace, 16) or not int(span, 16):
        return None
    return f"00-{trace}-{span}-{flags}"


def _valid_tracestate(given: Any) -> str | None:
    if not isinstance(given, str) or len(given) > STATE_CHARS_MAX:
        return None
    members = [member.strip(" \t") for member in given.split(",")]
    kept = [member for member in members if member]
    keys = [member.partition("=")[0] for member in kept]
    if len(kept) > STATE_MEMBERS_MAX or len(set(keys)) != len(keys):
        return None
    return ",".join(kept) if all(_MEMBER.fullmatch(member) for member in kept) else None
