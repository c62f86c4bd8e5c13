"""A real OTLP receiver: keeps the spans that arrive over gRPC."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Iterator
from concurrent import futures

import grpc
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2 as pb
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2_grpc as pb_grpc
from opentelemetry.proto.trace.v1.trace_pb2 import Span


class Receiver(pb_grpc.TraceServiceServicer):
    """What has arrived. delay_seconds: how long the collector needs for a request."""

    def __init__(self) -> None:
        self.url = ""
        self.delay_seconds = 0.0
        self.spans: list[Span] = []
        self._arrived = threading.Condition()

    def Export(self, request: pb.ExportTraceServiceRequest, context: grpc.ServicerContext) -> object:
        time.sleep(self.delay_seconds)
        with self._arrived:
            for resource in request.resource_spans:
                for scope in resource.scope_spans:
                    self.spans += scope.spans
            self._arrived.notify_all()
        return pb.ExportTraceServiceResponse()

    def wait_for(self, name: str) -> Span:
        with self._arrived:
            self._arrived.wait_for(lambda: any(span.name == name for span in self.spans))
            return next(span for span in self.spans if span.name == name)

    def parts(self, parent: Span) -> dict[str, Span]:
        """The spans below one, by name."""
        return {span.name: span for span in self.spans if span.parent_span_id == parent.span_id}


@contextlib.contextmanager
def receiving() -> Iterator[Receiver]:
    """Run one on a free port."""
    receiver = Receiver()
    server = grpc.server(futures.ThreadPoolExecutor(2))
    pb_grpc.add_TraceServiceServicer_to_server(receiver, server)
    receiver.url = f"http://127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
    server.start()
    try:
        yield receiver
    finally:
        server.stop(None).wait()
