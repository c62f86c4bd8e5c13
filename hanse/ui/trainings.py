"""What the page shows of trainings and clusters, as JSON. Without I/O.

Both sources describe a training by its FederatedTraining object and a cluster by its EdgeCluster object, as
an API server returns them. So the page shows the same of a simulation and of a training on a hub.
"""

from __future__ import annotations

import dataclasses
import functools
import math
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from coordinator.models import run_outcome, training_status
from coordinator.models.runs import Record
from coordinator.models.training_view import Training
from federation.api import cluster as cluster_api
from federation.api import meta, sentences
from federation.api.statuses import ending_words, failures, reasons
from federation.api.training import ClusterStatus, RoundStatus
from federation.models import app_metrics, figure_coverage, stored_models
from federation.models.cards import Card
from hanse.common.display import class_metrics, failure_report, noise_intervals
from hanse.hub.administration import clusters as hub_clusters
from hanse.results import simulation_advice
from hanse.ui import failure_cards, settings

Object = Mapping[str, Any]


@dataclasses.dataclass(frozen=True)
class Entry:
    """A run as the page lists it.

    key: identifies it in requests: `run:PATH` or `hub:NAMESPACE/NAME`.
    version: another one after each change.
    place: the directory of a simulation, for people; empty for a training on a hub.
    model: where the model is, for people; empty if there is none.
    processes: the names of the logs that can be shown.
    clusters: the hub's EdgeClusters.
    failed_earlier: the clusters with a failed reply in a completed simulation's history.
    is_resuming: whether a simulation with earlier rounds is starting again.
    """

    key: str
    record: Record
    version: str = ""
    place: str = ""
    model: str = ""
    processes: tuple[str, ...] = ()
    clusters: tuple[Object, ...] = ()
    failed_earlier: tuple[str, ...] = ()
    is_resuming: bool = False

    @functools.cached_property
    def training(self) -> Training:
        """The messages of a simulation have its own next steps."""
        training = self.record.training
        if not self.place:
            return training
        return Training({**training.resource, "status": simulation_advice.adapt_status(training.status)})

    @functools.cached_property
    def keyed_record(self) -> Record:
        """The record with `key` as its name. Runs in two directories can have the same name."""
        return dataclasses.replace(self.record, simulation=self.key)

    @functools.cached_property
    def card(self) -> Card:
        """Empty if it is damaged, or on a hub."""
        try:
            return self.record.card if self.model else {}
        except (stored_models.ModelUnreadable, OSError, RecursionError):
            return {}

    @functools.cached_property
    def settings(self) -> dict[str, str]:
        configuration = self.record.report.configuration or self.card.get("configuration") or {}
        return settings.flatten(
            self.training.stored_spec, {**configuration, "partition": self.record.report.partition}
        )

    @functools.cached_property
    def row(self) -> Mapping[str, Any]:
        """The training in the list, with its settings and the metrics of its model."""
        return _build_row(self)

    @property
    def stored_model(self) -> Object:
        """The `sha256` and `round` of the model; empty without one. After Ctrl-C, only its card has them."""
        if {"sha256", "round"} <= self.card.keys():
            return self.card
        return self.training.model.stored() if self.training.model else {}

    @property
    def kept_round(self) -> int | None:
        return self.stored_model.get("round")

    @property
    def file_name(self) -> str:
        """A name for the downloaded model, without its ending."""
        return f"{self.training.name or 'model'}-{self.kept_round or 0}"


def _ending(entry: Entry) -> tuple[str, str]:
    """Return the phase and the message that replace those of the status; empty texts if they hold."""
    record = entry.record
    if record.has_report:
        message = str(record.report.message)
        return record.state, _capitalize(sentences.sentence(message)) if _was_cut_short(entry) else message
    if record.has_exited:
        return run_outcome.INTERRUPTED, "The command that ran this simulation ended before the training."
    if entry.is_resuming:
        return (
            "Preparing",
            "The simulation is resuming, and continues once the hub and the edges have started.",
        )
    return ("", "") if record.training.resource else ("Preparing", "The hub and the edges are starting.")


def _was_cut_short(entry: Entry) -> bool:
    """Whether a simulation has ended before its training, whose status then still shows it at work."""
    return entry.record.is_over and not entry.training.has_ended


def _capitalize(text: str) -> str:
    return text[:1].upper() + text[1:]


def summary(entry: Entry) -> dict[str, Any]:
    """Return what each page shows of a training."""
    training, (phase, message) = entry.training, _ending(entry)
    clusters, divergence = training.clusters, entry.record.divergence
    return {
        "key": entry.key,
        "name": training.full_name,
        "place": entry.place,
        "notes": vars(entry.record.notes) if entry.place else None,
        "phase": phase or training.phase,
        "divergence": entry.record.diverged,
        "hasRunAllRounds": entry.record.has_run_all_rounds,
        "lossCourse": divergence.details if divergence else "",
        "divergenceAdvice": ending_words.describe_divergence(divergence) if divergence else "",
        "hasNoise": entry.record.has_noise,
        "partial": _list_partial_figures(entry),
        "unevaluated": training_status.unevaluated(training.status),
        "message": message.partition("\n")[0] or training.message,
        "cause": next((cause.line() for cause in _causes(entry)), ""),
        "failedClusters": sorted(
            {
                *entry.failed_earlier,
                *(cluster.name for cluster in clusters if failure_report.has_failed(cluster)),
            }
        ),
        "round": training.current_round,
        "rounds": training.total_rounds,
        "metric": _main_metric(entry),
        "clusters": training.columns.clusters or (str(len(clusters)) if clusters else ""),
        "createdAt": training.created_at,
        "startedAt": training.started_at,
        "endedAt": training.ended_at,
    }


def _build_row(entry: Entry) -> dict[str, Any]:
    deciding = entry.training.deciding_metric
    main = training_status.metrics(entry.training.status, deciding) or {"round": None, "values": {}}
    metrics = {
        f"{measured['phase']}/{name}": value
        for measured in entry.training.metric_entries
        if measured["round"] == main["round"]
        for name, value in measured["values"].items()
        if math.isfinite(value) and not app_metrics.is_auxiliary(name)
    }
    general_names = app_metrics.shown(class_metrics.general(main["values"]), deciding)
    leading = dict.fromkeys(filter(None, [app_metrics.main(main["values"], deciding), *general_names]))
    return summary(entry) | {
        "canBeBest": entry.record.can_be_best,
        "metrics": metrics,
        "noise": _describe_noise(entry),
        "directions": directions(entry, metrics),
        "leadingMetrics": [f"{main['phase']}/{name}" for name in leading],
        "settings": entry.settings,
    }


def detail(entry: Entry, missed: Iterable[failure_cards.MissedReply] = ()) -> dict[str, Any]:
    """Return everything about a training but its curves. missed: from the history of its rounds."""
    status, totals = entry.training.status, entry.record.totals
    rounds, overview = status.round or RoundStatus(), summary(entry)
    report = failure_cards.describe(
        _causes(entry),
        status.clusters,
        missed,
        current_round=status.current_round,
        ending=_describe_failure(entry, overview["message"]) if overview["phase"] == "Failed" else None,
        restart=_describe_restart(entry),
    )
    return {
        **overview,
        "headline": report.headline,
        "wasCutShort": _was_cut_short(entry),
        "isOver": entry.record.is_over,
        "isResuming": entry.is_resuming,
        "dataset": entry.training.dataset or entry.card.get("dataset"),
        "diverged": training_status.diverged(status),
        "warnings": training_status.list_warnings(status),
        "awaited": [] if entry.record.is_over else list(rounds.awaited or ()),
        "roundStartedAt": rounds.stored().get("startedAt"),
        "memberships": [_describe_membership(entry, cluster) for cluster in status.clusters],
        "failures": report.cards,
        "appDirectory": failure_report.app_directory(entry.training.resource) if entry.place else "",
        "seconds": totals.seconds,
        "transfer": {"bytesUp": totals.bytes_up, "bytesDown": totals.bytes_down},
        "model": _model(entry),
        "noise": _describe_noise(entry),
        "noiseSharing": status.privacy and status.privacy.message,
        "settings": [{"name": name, "value": value} for name, value in entry.settings.items()],
        "processes": list(entry.processes),
    }


def _describe_noise(entry: Entry) -> dict[str, str]:
    """Return the intervals of the kept model's noisy metrics, by their series."""
    intervals = noise_intervals.describe(entry.record, entry.record.measured_round)
    return {f"Evaluate/{metric}": interval for metric, interval in intervals.items()}


def _describe_membership(entry: Entry, membership: ClusterStatus) -> Object:
    """A client outlives its app's exception, and a status outlives Ctrl-C, so neither state is the truth."""
    if failure_report.has_failed(membership):
        return {**membership.stored(), "state": reasons.ClusterState.FAILED, "hasFailed": True}
    if _was_cut_short(entry) and membership.state in training_status.ACTIVE_STATES:
        return {**membership.stored(), "state": run_outcome.INTERRUPTED, "hasFailed": False}
    return {**_while_joining(entry, membership), "hasFailed": False}


def _while_joining(entry: Entry, membership: ClusterStatus) -> Object:
    """The hub of a simulation starts before its edges, and excludes each until it is there."""
    is_starting = bool(entry.place) and not entry.record.is_over and not entry.training.started_at
    reason, name = membership.reason, membership.name
    has_offers = any(
        edge["metadata"]["name"] == name and cluster_api.read_status(edge).datasets
        for edge in (entry.clusters if is_starting else ())
    )
    is_expected = reason in ("NotConnected", "NotAccepted") or (
        reason == "DatasetNotOffered" and not has_offers
    )
    return {"name": name, "state": "Starting"} if is_starting and is_expected else membership.stored()


def _causes(entry: Entry) -> list[failures.Cause]:
    if entry.training.status.conditions:
        return failure_report.causes_in(entry.training.status)
    # The run has only its report.
    return failure_report.causes("", _ending(entry)[1], entry.training.clusters)


def _describe_failure(entry: Entry, message: str) -> failure_cards.Ending:
    """Divide the message of a failed training. It begins with the cause, and its steps suit the place."""
    ending = training_status.read_ending(entry.training.status)
    cause = ending.cause.rstrip(".")
    if not cause or not message.startswith(cause):
        return failure_cards.Ending("", message)
    steps = _capitalize(message.removeprefix(cause).lstrip(";. "))
    offers_retry = ending.retry_round is not None and not entry.place
    if not ending.remedy and not offers_retry:  # then only notices follow
        steps = f"Remove the cause, then {_describe_restart(entry)}. {steps}".rstrip()
    return failure_cards.Ending(sentences.sentence(cause), steps)


def _describe_restart(entry: Entry) -> str:
    return ending_words.RESTART_OF_SIMULATION if entry.place else "create another training"


def _model(entry: Entry) -> dict[str, Any] | None:
    """Return the stored model with its lineage: the app, and the clusters with their examples."""
    model, app = entry.stored_model, entry.training.status.app
    if not model or not entry.model:
        return None
    card = entry.card
    examples = card.get("examples") or {
        cluster.name: cluster.examples for cluster in entry.training.clusters if cluster.examples
    }
    return {
        "place": entry.model,
        "sha256": model.get("sha256"),
        "round": model.get("round"),
        "appDigest": card.get("app_digest") or (app.digest if app else None),
        "examples": examples,
        "arrays": {name: array.get("shape") for name, array in (card.get("arrays") or {}).items()},
        "versions": (card.get("configuration") or {}).get("versions") or {},
    }


def _list_partial_figures(entry: Entry) -> dict[str, str]:
    """Return a text such as `2 of 3 clusters` for each series whose result lacks a member."""
    main = training_status.metrics(entry.training.status, entry.training.deciding_metric)
    return {
        f"{measured['phase']}/{name}": text
        for measured in entry.training.metric_entries
        if main and measured["round"] == main["round"]
        for name in measured["values"]
        if (text := figure_coverage.read(measured).describe(name))
    }


def _main_metric(entry: Entry) -> dict[str, Any] | None:
    metric = training_status.main_metric(entry.training.status, entry.training.deciding_metric)
    if metric is None:
        return None
    name, value = metric
    return {"name": name, "value": value if math.isfinite(value) else None}


def directions(entry: Entry, series: Iterable[str]) -> dict[str, dict[str, Any]]:
    """Return which value of each metric is the best, and why. series: names such as `Evaluate/auc`."""
    by_series = {name: entry.training.direction(name.partition("/")[2]) for name in series if "/" in name}
    return {
        name: {"mode": direction.mode, "source": direction.source, "sentence": direction.sentence()}
        for name, direction in by_series.items()
    }


def main_series(entry: Entry, names: Sequence[str]) -> str:
    """Return the curve that the page shows first. names: see `RoundTable.names`."""
    deciding = entry.training.deciding_metric
    by_phase: dict[str, list[str]] = {}
    for phase, metric in (name.split("/", 1) for name in names if "/" in name):
        by_phase.setdefault(phase, []).append(metric)
    entries = ({"round": 0, "phase": phase, "values": metrics} for phase, metrics in by_phase.items())
    main = training_status.metrics(entry.training.status, deciding)
    if main is None or main["phase"] not in by_phase:
        main = training_status.main_entry(entries, deciding)
    if main is None:
        return next(iter(names), "")
    return f"{main['phase']}/{app_metrics.main(by_phase[main['phase']], deciding)}"


def comparison(entries: Sequence[Entry], series: Sequence[Sequence[str]]) -> dict[str, Any]:
    """Return the trainings' rows, and the settings that differ. series: the names of each one's curves."""
    return {
        "series": series,
        "mainSeries": next(filter(None, map(main_series, entries, series)), ""),
        "trainings": [summary(entry) for entry in entries],
        "settings": settings.differing(
            [entry.settings for entry in entries],
            [not entry.training.stored_spec for entry in entries],
        ),
    }


def cluster(resource: Object, visible: Sequence[Training] = ()) -> dict[str, Any]:
    """Return what the page shows of an EdgeCluster. visible: the trainings that the user may see."""
    view = cluster_api.read_cluster(hub_clusters.with_trainings(dict(resource), visible))
    status = view.status
    connected = status.condition(reasons.EdgeClusterCondition.CONNECTED)
    return {
        "name": view.name,
        "acceptance": view.acceptance,
        "connected": status.is_connected,
        "message": connected.message,
        "since": meta.timestamp(connected.last_transition_time) if connected.type else None,
        "lastSeenAt": meta.timestamp(status.last_heartbeat_at) if status.last_heartbeat_at else None,
        "joinedAt": meta.timestamp(status.joined_at) if status.joined_at else None,
        "version": status.agent.version if status.agent else None,
        "certificateExpiresAt": meta.timestamp(status.certificate.expires_at) if status.certificate else None,
        "datasets": [
            {"name": dataset.name, "examples": dataset.examples, "rules": list(dataset.rules)}
            for dataset in status.datasets
        ],
        "trainings": [f"{training.namespace}/{training.name}" for training in status.trainings],
        "labels": view.labels,
    }
