"""The trace of a proposal is kept when it is well-formed, and the work that follows is linked to it."""

from collections.abc import Iterator

import pytest
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import StatusCode

from _remit.trace_context import trace_id
from execution import tracing
from execution.core.frozen import fast_replace
from execution.tracing import trace_context_to_store, work_span
from tests.execution.core.rows import row

TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"
PARENT = f"00-{TRACE}-00f067aa0ba902b7-01"


@pytest.fixture
def spans(monkeypatch: pytest.MonkeyPatch) -> Iterator[InMemorySpanExporter]:
    exporter, provider = InMemorySpanExporter(), TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    monkeypatch.setattr(tracing, "_TRACER", provider.get_tracer("test"))
    yield exporter
    provider.shutdown()


@pytest.mark.parametrize(
    ("parent", "kept"),
    [
        (PARENT, PARENT),
        (PARENT.replace("-01", "-00"), PARENT.replace("-01", "-00")),
        (f"cc-{TRACE}-00f067aa0ba902b7-01-what-comes-later", PARENT),
        (PARENT + "-more", None),
        (f"ff-{TRACE}-00f067aa0ba902b7-01", None),
        (f"00-{'0' * 32}-00f067aa0ba902b7-01", None),
        (f"00-{TRACE}-{'0' * 16}-01", None),
        (PARENT.upper(), None),
        (PARENT + "\n", None),
        (" " + PARENT, None),
        ("x" * 10_000, None),
        ("", None),
        (7, None),
        (None, None),
        (["00"], None),
    ],
)
def test_valid_traceparent_is_stored_and_invalid_one_is_ignored(parent: object, kept: str | None) -> None:
    assert trace_context_to_store({"traceparent": parent}) == kept


@pytest.mark.parametrize(
    ("state", "kept"),
    [
        ("congo=t61rcWkgMzE,rojo=00f067aa0ba902b7", "congo=t61rcWkgMzE,rojo=00f067aa0ba902b7"),
        ("a=1, b=2 ,", "a=1,b=2"),
        ("fw529a3039@dt=FfAAEA", "fw529a3039@dt=FfAAEA"),
        ("a=1,a=2", ""),
        ("A=1", ""),
        ("a", ""),
        ("a=\x00", ""),
        ("a=é", ""),
        (",".join(f"k{number}=1" for number in range(33)), ""),
        ("a=" + "x" * 600, ""),
        (7, ""),
    ],
)
def test_tracestate_is_stored_only_if_valid_and_with_a_traceparent(state: object, kept: str) -> None:
    assert trace_context_to_store({"traceparent": PARENT, "tracestate": state}) == f"{PARENT} {kept}".rstrip()
    assert trace_context_to_store({"tracestate": state}) is None


def test_worker_span_starts_a_new_trace_linked_to_the_proposal(spans: InMemorySpanExporter) -> None:
    root = fast_replace(
        row("cmd_root"), {"trace_id": trace_context_to_store({"traceparent": PARENT, "tracestate": "a=1"})}
    )
    with work_span("Execute", root, root):
        pass
    [span] = spans.get_finished_spans()
    [link] = span.links
    assert f"{link.context.trace_id:032x}" == trace_id(root.trace_id) == TRACE
    assert dict(link.context.trace_state) == {"a": "1"}
    assert span.parent is None
    assert span.context is not None
    assert f"{span.context.trace_id:032x}" != TRACE
    assert (span.attributes or {})["remit.command_id"] == root.command_id


def test_worker_span_without_trace_context_has_no_link(spans: InMemorySpanExporter) -> None:
    with work_span("Execute", row("cmd_root"), row("cmd_1", 1)):
        pass
    assert spans.get_finished_spans()[0].links == ()


def test_span_records_the_exception_type_but_not_its_message(spans: InMemorySpanExporter) -> None:
    with pytest.raises(ValueError, match="canary"), work_span("Execute", row("cmd_root"), row("cmd_1", 1)):
        raise ValueError("canary")
    [span] = spans.get_finished_spans()
    assert (span.status.status_code, span.status.description) == (StatusCode.ERROR, "ValueError")
    assert "canary" not in span.to_json()
