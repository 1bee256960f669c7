"""OpenTelemetry spans and W3C trace context, if the application has installed OpenTelemetry."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import cache
from typing import Any


class Tracing:
    def __init__(self) -> None:
        from opentelemetry import context, trace
        from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

        self._context: Any = context
        self._trace: Any = trace
        self._tracer: Any = trace.get_tracer("holdfast")
        # Avoid the global propagator: baggage and other formats would use up the few metadata entries that a job may
        # have.
        self._propagator: Any = TraceContextTextMapPropagator()

    def current(self) -> dict[str, str]:
        """Returns `traceparent` and `tracestate` of the current span, or an empty dict outside a trace."""
        carrier: dict[str, str] = {}
        self._propagator.inject(carrier)
        return carrier

    @contextmanager
    def resume(self, carrier: Mapping[str, str]) -> Iterator[None]:
        """Makes the remote span in `carrier` the parent of the spans that start in the block."""
        token = self._context.attach(self._propagator.extract(carrier))
        try:
            yield
        finally:
            self._context.detach(token)

    @contextmanager
    def span(self, operation: str, queue: str, attributes: Mapping[str, Any], parent: Mapping[str, str] | None = None) -> Iterator[Any]:
        """Opens a `send` or `process` span. Exceptions are not recorded, since their messages may quote a payload."""
        common = {"messaging.system": "holdfast", "messaging.operation.name": operation, "messaging.destination.name": queue}
        with self._tracer.start_as_current_span(
            f"{operation} {queue}",
            context=None if parent is None else self._propagator.extract(parent),
            kind=self._trace.SpanKind.PRODUCER if operation == "send" else self._trace.SpanKind.CONSUMER,
            attributes={**common, **{name: value for name, value in attributes.items() if value is not None}},
            record_exception=False,
            set_status_on_exception=False,
        ) as span:
            try:
                yield span
            except Exception as error:
                self.fail(span, getattr(error, "code", None) or type(error).__name__)
                raise

    def fail(self, span: Any, code: str) -> None:
        span.set_attribute("error.type", code)
        span.set_status(self._trace.Status(self._trace.StatusCode.ERROR))


@cache
def installed() -> Tracing | None:
    try:
        return Tracing()
    except ImportError:
        return None
