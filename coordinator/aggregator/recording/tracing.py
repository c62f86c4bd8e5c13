"""Writes a trace of each round to an OpenTelemetry collector, after the round.

It is used only if the standard environment variables name a collector. Otherwise the packages, which are an
optional extra, are not imported.
"""

from __future__ import annotations

import collections
import os
import random
import sys
import threading
import time
from typing import TYPE_CHECKING, Any, Final

from coordinator.aggregator.recording import spans
from coordinator.telemetry import trace_ids
from federation.models import round_history
from federation.system import version
from federation.telemetry import logs

if TYPE_CHECKING:
    from opentelemetry.sdk.trace import ReadableSpan
    from opentelemetry.sdk.trace.export import SpanExporter

log = logs.get_logger(__name__)

TIMEOUT_SECONDS: Final = 1
"""How long a collector may take for a request, and how long the end of a training waits for the last one."""

RETRY_DELAY_SECONDS: Final = 30.0
"""If the collector does not answer, the rounds of this time have no trace."""

WAITING_ROUNDS: Final = 1000
"""The most rounds that wait for a slow collector. Older ones are dropped."""

SPANS: Final = 1000
"""A request ends with the round that brings it above this number of spans."""


class Tracer:
    """Writes the traces of one training in a separate thread. Call it with each finished round."""

    def __init__(self, uid: str, training: str) -> None:
        """Start the thread, which imports the packages. Create it after the process was forked."""
        self._uid, self._training = uid, training
        self._waiting: collections.deque[round_history.Round] = collections.deque(maxlen=WAITING_ROUNDS)
        self._due = threading.Event()
        self._ended = False
        self._thread = threading.Thread(target=self._run, name="traces", daemon=True)
        self._thread.start()

    def __call__(self, record: round_history.Round) -> None:
        """Write the trace of a round soon."""
        self._waiting.append(record)
        self._due.set()

    def finish(self) -> None:
        """The training has ended. Wait for the last traces, at most TIMEOUT_SECONDS."""
        self._ended = True
        self._due.set()
        self._thread.join(TIMEOUT_SECONDS)

    def _run(self) -> None:
        try:
            exporter = _exporter()
            factory = _SpanFactory()
        except ImportError as error:
            log.warning(
                "no traces, although an OTLP endpoint is set; "
                "run: pip install opentelemetry-sdk opentelemetry-exporter-otlp",
                error=str(error),
            )
            return
        except Exception as error:  # such as an invalid variable
            log.warning("no traces", error=str(error))
            return
        while not self._ended or self._waiting:
            self._due.wait()
            self._due.clear()
            while self._waiting:
                if not self._write(exporter, factory):
                    log.warning("rounds without a trace, the collector does not answer")
                    if self._ended:
                        return
                    time.sleep(RETRY_DELAY_SECONDS)
                    self._waiting.clear()

    def _write(self, exporter: SpanExporter, factory: _SpanFactory) -> bool:
        """Write some of the waiting rounds. Return whether the collector has them."""
        from opentelemetry.sdk.trace.export import SpanExportResult

        finished_spans: list[ReadableSpan] = []
        while self._waiting and len(finished_spans) < SPANS:
            record = self._waiting.popleft()
            if (round_span := spans.of_round(record, self._training)) is not None:
                finished_spans += factory.make(round_span, trace_ids.of_round(self._uid, record.round))
        return not finished_spans or exporter.export(finished_spans) is SpanExportResult.SUCCESS


class _SpanFactory:
    """Makes OpenTelemetry's spans. The global provider belongs to the app, so it has its own."""

    def __init__(self) -> None:
        from opentelemetry.sdk.resources import Resource
        from opentelemetry.sdk.trace import TracerProvider, id_generator, sampling

        class Ids(id_generator.IdGenerator):
            """Returns the id of the round's trace. The usual generator shares Python's with the app."""

            trace_id = ""

            def generate_trace_id(self) -> int:
                return int(self.trace_id, 16)

            def generate_span_id(self) -> int:
                return _system_random.getrandbits(64) or 1

        service = os.environ.get("OTEL_SERVICE_NAME", "hanse-aggregator")
        self._ids = Ids()
        self._tracer = TracerProvider(
            sampler=sampling.ALWAYS_ON,
            resource=Resource.create({"service.name": service, "service.version": version.version()}),
            id_generator=self._ids,
            shutdown_on_exit=False,
        ).get_tracer("hanse")

    def make(self, span: spans.Span, trace_id: str) -> list[ReadableSpan]:
        self._ids.trace_id = trace_id
        finished_spans: list[ReadableSpan] = []
        self._add(span, None, finished_spans)
        return finished_spans

    def _add(self, span: spans.Span, parent: Any, finished_spans: list[ReadableSpan]) -> None:
        from opentelemetry import context, trace

        none = context.Context()
        started_span: Any = self._tracer.start_span(
            span.name,
            context=none if parent is None else trace.set_span_in_context(parent, none),
            attributes=dict(span.attributes),
            start_time=int(span.started_at * 1e9),
        )
        if span.error:
            started_span.set_status(trace.Status(trace.StatusCode.ERROR, span.error))
        for part in span.parts:
            self._add(part, started_span, finished_spans)
        started_span.end(int(span.ended_at * 1e9))
        finished_spans.append(started_span)


_system_random = random.SystemRandom()


def _exporter() -> SpanExporter:
    """Return the exporter for the protocol in the environment. Raises: ImportError."""
    protocol = os.environ.get("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL") or os.environ.get(
        "OTEL_EXPORTER_OTLP_PROTOCOL", "grpc"
    )
    exporter: SpanExporter
    if protocol.startswith("http"):
        from opentelemetry.exporter.otlp.proto.http import trace_exporter as over_http

        exporter = over_http.OTLPSpanExporter(timeout=TIMEOUT_SECONDS)
    else:
        from opentelemetry.exporter.otlp.proto.grpc import trace_exporter as over_grpc

        exporter = over_grpc.OTLPSpanExporter(timeout=TIMEOUT_SECONDS)
    # After a failure, the exporters draw random numbers from Python's generator, which the app uses too. The
    # model must not depend on the collector.
    for name, module in list(sys.modules.items()):
        if name.startswith("opentelemetry.exporter.") and getattr(module, "random", None) is random:
            module.random = _system_random  # type: ignore[attr-defined]
    return exporter
