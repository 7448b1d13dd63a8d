"""Decides which systems get a proposal's trace context."""

from collections.abc import Collection, Mapping
from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING

from opentelemetry.trace import get_current_span, use_span
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

if TYPE_CHECKING:
    from execution.core.command import Command


def traceparent_for(root: Command, row: Command, systems: Collection[str]) -> str | None:
    """Return what to pass on during work on this row, if the operator has named its intent or its system.

    `tracestate` stays behind, because it is text from the agent that no approver has seen.
    """
    if root.trace_id is None or not (root.object_kind in systems or row.target_system in systems):
        return None
    return root.trace_id.partition(" ")[0]


def within_trace(fields: Mapping[str, str]) -> AbstractContextManager[object]:
    """Make the trace in these fields the current one, for a library that sends the current span's context by itself."""
    if not fields:
        return nullcontext()
    return use_span(get_current_span(TraceContextTextMapPropagator().extract(fields)))
