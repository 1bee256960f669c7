"""Spans and trace context, with the OpenTelemetry SDK."""

import in_child
import pytest
from holdfast import Client, RetryAfter, Worker
from holdfast._client import tracing as _tracing
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from waiting import LIMIT


@pytest.fixture
def spans(monkeypatch):
    exporter, provider = InMemorySpanExporter(), TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    # The global provider can be set only once, and the other tests must run without one.
    monkeypatch.setattr(_tracing.installed(), "_tracer", provider.get_tracer("holdfast"))
    return exporter


def test_one_trace_runs_through_attempts_follow_ups_and_child_processes(client, start, spans):
    worker = Worker(client, "q")
    worker.on("act", process=True, output=True)(in_child.act)

    @worker.on("flaky")
    def flaky(job):
        if job.attempt == 1:
            raise RetryAfter(0, "SECRET")
        job.follow_up("act", {"do": "trace"}, id="next")

    start(worker)
    client.submit("q", "a", "flaky").result(LIMIT)
    trace_in_child = client.job("q", "next").result(LIMIT)
    send, first, second, follow_up = sorted(spans.get_finished_spans(), key=lambda span: span.start_time)
    assert (send.name, send.kind) == ("send q", trace.SpanKind.PRODUCER)
    assert (first.name, first.kind) == ("process q", trace.SpanKind.CONSUMER)
    assert first.parent.span_id == second.parent.span_id == send.context.span_id and follow_up.parent.span_id == second.context.span_id
    assert trace_in_child == f"{send.context.trace_id:032x}"
    assert (first.attributes["error.type"], first.status.is_ok, second.status.is_ok) == ("retry_after", False, True)
    assert (second.attributes["holdfast.job.attempt"], second.attributes["messaging.message.id"]) == (2, "a")
    assert "SECRET" not in first.to_json()


def test_a_trace_never_gets_a_job_refused(client, spans):
    assert client.submit("q", kind="full", metadata={f"key{number}": "x" for number in range(7)})["state"] == "queued"


def test_tracing_can_be_turned_off(client, front, spans):
    Client(front.url, tracing=False).submit("q", kind="quiet")
    assert "metadata" not in front.requests[0][1] and not spans.get_finished_spans()
