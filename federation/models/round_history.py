"""The history of a training: one record for each round, as JSON lines.

The aggregator writes the records, the hub stores them, and `hanse ui`, trackers and other tools read them:

    {"round": 3, "startedAt": "2026-12-22T10:00:00.120Z", "seconds": 1.21, "phases": {
      "Train": {"startedAt": 0.0, "seconds": 0.9, "aggregationSeconds": 0.01, "metrics": {"loss": 0.41},
        "clusters": {"zurich": {"outcome": "Reported", "examples": 120, "seconds": 0.88, ...}}},
      "Evaluate": {...}, "ServerEvaluate": {"startedAt": 1.2, "seconds": 0.0, "metrics": {"accuracy": 0.8}}}}

A later line for the same round replaces the earlier one and all rounds after it, because an app may repeat
rounds after a restart. Fields without a value are left out, and readers ignore fields that they do not know.
`metrics` has only single numbers, because released readers expect that. Lists are beside it, in `lists`.
"""

from __future__ import annotations

import dataclasses
import datetime as dt
import hashlib
import json
import math
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from federation.models import app_metrics, figure_coverage, metric_noise

DIGEST_BYTES: Final = 16

PHASES: Final = ("Train", "Evaluate", "Query", "ServerEvaluate")

REPORTED: Final = "Reported"
"""The outcome of a reply that counts."""

FILE: Final = "rounds.jsonl"
"""The name of the file with a training's history, in the results of a simulation and beside a model."""


@dataclasses.dataclass(frozen=True, slots=True)
class Reply:
    """One cluster's part in a phase of a round. Durations are in seconds, sizes in bytes.

    outcome: `Reported`, or the ClusterReason why the reply did not count; empty while it is awaited.
    started_at: when the message was sent, in seconds after the start of the round.
    seconds: from then until the whole reply was there.
    working_seconds: how long the ClientApp ran, as the client measured it.
    upload_seconds: from the first to the last byte of the reply.
    drift: how far the update points away from the others', from 0 (same direction) to 2 (opposite). Rounds
        of more than 100 clusters have none.
    filters: those that the reply passed at its edge's gate, by the edge's word.
    notices: what those filters did to it, as words of `api.release.Notice`.
    data_revision: how often the cluster's data had changed during the training, by the edge's word.
    is_unchanged: all its arrays are ones that the cluster was sent. See `unchanged_replies`.
    is_repeated: its arrays are those of the cluster's previous training reply to the same aggregator process.
    messages: how many the cluster was sent in this phase.
    """

    outcome: str = ""
    message: str = ""
    started_at: float = 0.0
    seconds: float | None = None
    working_seconds: float | None = None
    upload_seconds: float | None = None
    checks_seconds: float | None = None
    examples: int | None = None
    metrics: Mapping[str, float] = dataclasses.field(default_factory=dict)
    bytes_sent: int = 0
    bytes_received: int = 0
    drift: float | None = None
    lists: Mapping[str, Sequence[float]] = dataclasses.field(default_factory=dict)
    filters: tuple[str, ...] = ()
    notices: tuple[str, ...] = ()
    data_revision: int = 0
    is_unchanged: bool = False
    is_repeated: bool = False
    messages: int = 1


@dataclasses.dataclass(frozen=True)
class Phase:
    """One phase of a round: `Train`, `Evaluate`, `Query` or `ServerEvaluate`, which has no clusters.

    started_at: in seconds after the start of the round.
    metrics, lists: those that the app aggregated, or the average over the clusters.
    intervals: the 95 % interval of each of these metrics that has privacy noise of a known size.
    """

    started_at: float = 0.0
    seconds: float | None = None
    aggregation_seconds: float | None = None
    metrics: Mapping[str, float] = dataclasses.field(default_factory=dict)
    clusters: Mapping[str, Reply] = dataclasses.field(default_factory=dict)
    lists: Mapping[str, Sequence[float]] = dataclasses.field(default_factory=dict)
    intervals: Mapping[str, metric_noise.Limits] = dataclasses.field(default_factory=dict)
    coverage: figure_coverage.Coverage = figure_coverage.FULL


@dataclasses.dataclass(frozen=True)
class Round:
    """One round.

    started_at: Unix seconds; 0 if unknown.
    seconds: until the next round started or the training ended.
    details_omitted: the clusters' parts were left out, because the history has reached its largest size.
    left_out: a sentence about metrics that the app measured and this record lacks.
    stopped_seconds: by cluster, for how much of the round the edge had stopped its idle client.
    """

    round: int
    started_at: float = 0.0
    seconds: float | None = None
    phases: Mapping[str, Phase] = dataclasses.field(default_factory=dict)
    details_omitted: bool = False
    left_out: str = ""
    stopped_seconds: Mapping[str, float] = dataclasses.field(default_factory=dict)


def shortened(record: Round, cause: str, *, only_clusters: bool = False) -> Round:
    """Return a record without lists, and with no more metrics than a status has.

    cause: completes the sentence in `left_out`. only_clusters: the aggregates stay whole.
    """
    phases = {}
    for name, phase in record.phases.items():
        clusters = {
            cluster: dataclasses.replace(reply, metrics=app_metrics.for_status(reply.metrics), lists={})
            for cluster, reply in phase.clusters.items()
        }
        metrics = phase.metrics if only_clusters else app_metrics.for_status(phase.metrics)
        lists = phase.lists if only_clusters else {}
        coverage = phase.coverage if only_clusters else phase.coverage.restrict_to(metrics)
        phases[name] = dataclasses.replace(
            phase, clusters=clusters, metrics=metrics, lists=lists, coverage=coverage
        )
    if phases == record.phases:
        return record
    subject = "Each cluster's lists" if only_clusters else "Lists"
    sentence = f"{subject} and all but {app_metrics.STATUS_METRICS} metrics are left out, because {cause}."
    return dataclasses.replace(record, phases=phases, left_out=f"{record.left_out} {sentence}".lstrip())


def to_line(record: Round) -> str:
    """Return a record as one line of JSON, without a line break."""
    document: dict[str, Any] = {"round": record.round}
    if record.started_at:
        started = dt.datetime.fromtimestamp(record.started_at, dt.UTC)
        document["startedAt"] = started.isoformat(timespec="milliseconds").replace("+00:00", "Z")
    if record.seconds is not None:
        document["seconds"] = _short(record.seconds)
    document["phases"] = {name: _phase_document(phase) for name, phase in record.phases.items()}
    if record.details_omitted:
        document["detailsOmitted"] = True
    if record.left_out:
        document["leftOut"] = record.left_out
    if record.stopped_seconds:
        document["stoppedSeconds"] = {name: _short(time) for name, time in record.stopped_seconds.items()}
    return json.dumps(document, separators=(",", ":"), ensure_ascii=False, allow_nan=False)


def from_line(line: str) -> Round:
    """Read one line. Raises: ValueError if it is not a record."""
    try:
        document = json.loads(line)
        started = document.get("startedAt")
        return Round(
            round=int(document["round"]),
            started_at=dt.datetime.fromisoformat(started).timestamp() if started else 0.0,
            seconds=_number(document.get("seconds")),
            phases={name: phase_from(phase) for name, phase in document.get("phases", {}).items()},
            details_omitted=bool(document.get("detailsOmitted", False)),
            left_out=str(document.get("leftOut", "")),
            stopped_seconds={
                name: _number(time) or 0.0 for name, time in document.get("stoppedSeconds", {}).items()
            },
        )
    except (AttributeError, KeyError, OverflowError, RecursionError, TypeError) as error:
        raise ValueError(f"not a record of a round: {line[:80]!r}") from error


def digest(line: str) -> bytes:
    """Return the digest of a line without its line break."""
    return hashlib.blake2b(line.encode(), digest_size=DIGEST_BYTES).digest()


def read(lines: Iterable[str]) -> list[Round]:
    """Return the rounds in order. A line that is not a record, such as an incomplete last one, is skipped."""
    rounds: dict[int, Round] = {}
    for line in lines:
        try:
            record = from_line(line)
        except ValueError:
            continue
        while rounds and next(reversed(rounds)) >= record.round:
            rounds.popitem()
        rounds[record.round] = record
    return list(rounds.values())


def notices_of(record: Round) -> set[tuple[str, str]]:
    """Return each notice of a gate in this round, with the name of its cluster."""
    replies = (item for phase in record.phases.values() for item in phase.clusters.items())
    return {(notice, cluster) for cluster, reply in replies for notice in reply.notices}


_REPLY_KEYS: Final = {
    "outcome": "outcome",
    "message": "message",
    "started_at": "startedAt",
    "seconds": "seconds",
    "working_seconds": "workingSeconds",
    "upload_seconds": "uploadSeconds",
    "checks_seconds": "checksSeconds",
    "examples": "examples",
    "bytes_sent": "bytesSent",
    "bytes_received": "bytesReceived",
    "drift": "drift",
    "filters": "filters",
    "notices": "notices",
    "data_revision": "dataRevision",
    "is_unchanged": "unchanged",
    "is_repeated": "repeated",
    "messages": "messages",
}

_NO_REPLY: Final = Reply()


def _phase_document(phase: Phase) -> dict[str, Any]:
    document: dict[str, Any] = {"startedAt": _short(phase.started_at)}
    if phase.seconds is not None:
        document["seconds"] = _short(phase.seconds)
    if phase.aggregation_seconds is not None:
        document["aggregationSeconds"] = _short(phase.aggregation_seconds)
    return document | measurements_document(phase)


def measurements_document(phase: Phase) -> dict[str, Any]:
    """Return a phase without its times, for JSON."""
    document: dict[str, Any] = {}
    if phase.metrics:
        document["metrics"] = _metrics_document(phase.metrics)
    if phase.lists:
        document["lists"] = _lists_document(phase.lists)
    if phase.intervals:
        document["intervals"] = {name: list(limits) for name, limits in phase.intervals.items()}
    if phase.clusters:
        document["clusters"] = {name: _reply_document(reply) for name, reply in phase.clusters.items()}
    return document | phase.coverage.to_fields()


def _reply_document(reply: Reply) -> dict[str, Any]:
    document: dict[str, Any] = {}
    for name, key in _REPLY_KEYS.items():
        value = getattr(reply, name)
        if value != getattr(_NO_REPLY, name):
            document[key] = _short(value) if isinstance(value, float) else value
    if reply.metrics:
        document["metrics"] = _metrics_document(reply.metrics)
    if reply.lists:
        document["lists"] = _lists_document(reply.lists)
    return document


def _metrics_document(metrics: Mapping[str, float]) -> dict[str, float | None]:
    """Return metrics for JSON, which has no NaN and no infinity: these become null."""
    return {name: value if math.isfinite(value) else None for name, value in metrics.items()}


def _lists_document(lists: Mapping[str, Sequence[float]]) -> dict[str, list[float | None]]:
    return {name: [item if math.isfinite(item) else None for item in items] for name, items in lists.items()}


def phase_from(document: Mapping[str, Any]) -> Phase:
    """Read a phase of a line, or the result of `measurements_document`."""
    return Phase(
        started_at=_number(document.get("startedAt")) or 0.0,
        seconds=_number(document.get("seconds")),
        aggregation_seconds=_number(document.get("aggregationSeconds")),
        metrics=_metrics(document.get("metrics", {})),
        lists=_lists(document.get("lists", {})),
        clusters={name: _reply(reply) for name, reply in document.get("clusters", {}).items()},
        intervals=_intervals(document.get("intervals", {})),
        coverage=figure_coverage.read(document),
    )


def _intervals(document: Mapping[str, Any]) -> dict[str, metric_noise.Limits]:
    return {
        name[: app_metrics.MAXIMUM_NAME_CHARACTERS]: (float(low), float(high))
        for name, (low, high) in list(document.items())[: metric_noise.MAXIMUM_METRICS]
        if math.isfinite(low) and math.isfinite(high)
    }


def _reply(document: Mapping[str, Any]) -> Reply:
    examples = document.get("examples")
    return Reply(
        outcome=str(document.get("outcome", "")),
        message=str(document.get("message", "")),
        started_at=_number(document.get("startedAt")) or 0.0,
        seconds=_number(document.get("seconds")),
        working_seconds=_number(document.get("workingSeconds")),
        upload_seconds=_number(document.get("uploadSeconds")),
        checks_seconds=_number(document.get("checksSeconds")),
        examples=None if examples is None else int(examples),
        metrics=_metrics(document.get("metrics", {})),
        bytes_sent=int(document.get("bytesSent", 0)),
        bytes_received=int(document.get("bytesReceived", 0)),
        drift=_number(document.get("drift")),
        filters=tuple(map(str, document.get("filters", ()))),
        notices=tuple(map(str, document.get("notices", ()))),
        data_revision=int(document.get("dataRevision", 0)),
        lists=_lists(document.get("lists", {})),
        is_unchanged=document.get("unchanged") is True,
        is_repeated=document.get("repeated") is True,
        messages=int(document.get("messages", 1)),
    )


def _metrics(document: Mapping[str, Any]) -> dict[str, float]:
    return {name: math.nan if value is None else float(value) for name, value in document.items()}


def _lists(document: Mapping[str, Any]) -> dict[str, list[float]]:
    return {name: [_list_item(item) for item in items] for name, items in document.items()}


def _list_item(value: Any) -> float:
    """Counts stay integers, so that a line is written again as it was read."""
    number = math.nan if value is None else float(value)
    return value if type(value) is int else number


def _number(value: Any) -> float | None:
    return None if value is None else float(value)


def _short(value: float) -> float:
    """Round to four decimals: a tenth of a millisecond."""
    return round(value, 4)
