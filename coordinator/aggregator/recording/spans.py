"""Makes the trace of a round from its record. Pure.

    round 3
      Train
        zurich
          download  training  upload  checks  waiting
        aggregation
      Evaluate ...

`waiting` is the time from a cluster's reply to that of the last one. Clients measure how long the app ran.
The other times are those of the aggregator, so that the clocks of edges need not agree.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Mapping

from federation.models import round_history

Value = str | int | float


@dataclasses.dataclass(frozen=True)
class Span:
    """A part of a round. Times are in Unix seconds. error: why the part failed; empty if it did not."""

    name: str
    started_at: float
    ended_at: float
    attributes: Mapping[str, Value] = dataclasses.field(default_factory=dict)
    error: str = ""
    parts: tuple[Span, ...] = ()


def of_round(record: round_history.Round, training: str) -> Span | None:
    """Return a round's trace; None for a round without times, as after a restart.

    training: NAMESPACE/NAME.
    """
    if not record.started_at or record.seconds is None:
        return None
    about: Mapping[str, Value] = {"hanse.training": training, "hanse.round": record.round}
    return Span(
        f"round {record.round}",
        record.started_at,
        record.started_at + record.seconds,
        about,
        parts=tuple(_phase(name, phase, record.started_at, about) for name, phase in record.phases.items()),
    )


def _phase(name: str, phase: round_history.Phase, origin: float, about: Mapping[str, Value]) -> Span:
    start = origin + phase.started_at
    settled = start + (phase.seconds or 0.0)
    end = settled + (phase.aggregation_seconds or 0.0)
    parts = [_cluster(cluster, reply, origin, settled, about) for cluster, reply in phase.clusters.items()]
    if phase.aggregation_seconds is not None:
        parts.append(Span("aggregation", settled, end, about))
    metrics = {f"hanse.metric.{key}": value for key, value in phase.metrics.items()}
    return Span(name, start, end, {**about, "hanse.phase": name, **metrics}, parts=tuple(parts))


def _cluster(
    name: str, reply: round_history.Reply, origin: float, settled: float, about: Mapping[str, Value]
) -> Span:
    start = origin + reply.started_at
    received = start + reply.seconds if reply.seconds is not None else settled
    figures = {
        "hanse.cluster": name,
        "hanse.outcome": reply.outcome,
        "hanse.examples": reply.examples,
        "hanse.bytes_sent": reply.bytes_sent,
        "hanse.bytes_received": reply.bytes_received,
        "hanse.drift": reply.drift,
    }
    attributes = {**about, **{key: value for key, value in figures.items() if value not in (None, "")}}
    error = "" if reply.outcome in (round_history.REPORTED, "") else reply.message or reply.outcome
    cluster_attributes = {**about, "hanse.cluster": name}
    parts = tuple(
        Span(part, *times, cluster_attributes) for part, times in _parts(reply, start, received, settled)
    )
    return Span(name, start, max(received, start), attributes, error, parts)


def _parts(
    reply: round_history.Reply, start: float, received: float, settled: float
) -> Iterator[tuple[str, tuple[float, float]]]:
    """Yield the parts of a cluster's work with their start and end."""
    if reply.seconds is None:
        yield "waiting", (start, settled)
        return
    uploading = max(received - (reply.upload_seconds or 0.0), start)
    if reply.working_seconds is not None:
        working = max(uploading - reply.working_seconds, start)
        yield "download", (start, working)
        yield "training", (working, uploading)
    if reply.upload_seconds is not None:
        yield "upload", (uploading, received)
    checked = received + (reply.checks_seconds or 0.0)
    if reply.checks_seconds is not None:
        yield "checks", (received, checked)
    if settled > checked:
        yield "waiting", (checked, settled)
