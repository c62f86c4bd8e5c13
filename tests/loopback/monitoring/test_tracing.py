"""Traces of rounds, as a collector receives them."""

from __future__ import annotations

import random
import subprocess
import sys

import pytest

from coordinator.aggregator.recording import spans, tracing
from coordinator.telemetry import trace_ids
from federation.models import round_history
from tests.fakes import otlp, ports

STARTED = 1_766_000_000.0
ZURICH = round_history.Reply(
    "Reported", started_at=0.1, seconds=2.0, working_seconds=1.2, upload_seconds=0.5, checks_seconds=0.1,
    examples=120,
)  # fmt: skip
BUDAPEST = round_history.Reply("UpdateRefused", "array bias has NaN", started_at=0.1, seconds=2.9)
TRAIN = round_history.Phase(0.1, 2.9, 0.2, {"loss": 0.4}, {"zurich": ZURICH, "budapest": BUDAPEST})
RECORD = round_history.Round(3, STARTED, 3.4, {"Train": TRAIN})


def test_the_parts_of_a_clusters_work_follow_each_other() -> None:
    """Only the app's time was measured at the edge. The others are those of the aggregator."""
    round_span = spans.of_round(RECORD, "cardiology/hospitals")
    assert round_span is not None
    (train,) = round_span.parts
    zurich, _, aggregation = train.parts
    times = [
        (part.name, round(part.started_at - STARTED, 3), round(part.ended_at - STARTED, 3))
        for part in zurich.parts
    ]
    assert times == [
        ("download", 0.1, 0.4),
        ("training", 0.4, 1.6),
        ("upload", 1.6, 2.1),
        ("checks", 2.1, 2.2),
        ("waiting", 2.2, 3.0),
    ]
    assert round(aggregation.ended_at - aggregation.started_at, 3) == 0.2
    assert spans.of_round(round_history.Round(3), "cardiology/hospitals") is None


def test_a_collector_receives_one_trace_for_each_round(monkeypatch: pytest.MonkeyPatch) -> None:
    """Its id is the one in the log's lines, and a cluster that failed is marked with the reason."""
    with otlp.receiving() as collector:
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.url)
        tracer = tracing.Tracer("uid-1", "cardiology/hospitals")
        tracer(RECORD)
        root = collector.wait_for("round 3")
        tracer.finish()
    assert root.trace_id.hex() == trace_ids.of_round("uid-1", 3)
    assert {span.trace_id for span in collector.spans} == {root.trace_id}
    assert root.start_time_unix_nano == int(STARTED * 1e9)
    clusters = collector.parts(collector.parts(root)["Train"])
    assert set(clusters) == {"zurich", "budapest", "aggregation"}
    assert clusters["budapest"].status.message == "array bias has NaN"
    assert list(collector.parts(clusters["zurich"])) == [
        "download",
        "training",
        "upload",
        "checks",
        "waiting",
    ]


@pytest.mark.parametrize("protocol", ["grpc", "http/protobuf"])
def test_a_collector_that_is_down_changes_no_model(protocol: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The exporters draw random numbers after a failure, and apps choose clients with Python's generator."""
    port = ports.reserve()
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_ENDPOINT", f"http://127.0.0.1:{port}")
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_PROTOCOL", protocol)
    before = random.getstate()
    tracer = tracing.Tracer("uid-1", "cardiology/hospitals")
    tracer(RECORD)
    tracer.finish()
    assert random.getstate() == before


@pytest.mark.slow
def test_without_an_endpoint_nothing_is_imported() -> None:
    """The packages are an optional extra."""
    assert not trace_ids.are_written({})
    assert not trace_ids.are_written(
        {"OTEL_EXPORTER_OTLP_ENDPOINT": "http://a:4317", "OTEL_SDK_DISABLED": "true"}
    )
    program = "import coordinator.aggregator.app, sys; sys.exit('opentelemetry' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", program]).returncode == 0
