"""Chooses the round whose model is kept, and decides when more rounds are of no use. Pure.

Only evaluation metrics count: the metrics of a round's training describe the model before it. A round is
judged once it is over, because clients and the server may both evaluate it.

A round replaces the best one if it is better on the clusters that evaluated both. The app's own aggregates
decide if both rounds have the same clusters, or if no cluster has the metric in both.
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Mapping
from typing import Any

from flwr.app import ArrayRecord

from coordinator.models import same_clusters
from federation.api import sentences, training
from federation.api.fields import metric_directions
from federation.models import cards, round_history

_PHASES = (training.MetricPhase.SERVER_EVALUATE, training.MetricPhase.EVALUATE)
"""The phases whose metrics count. If both have the metric, that of the clients is used."""

Phases = dict[str, round_history.Phase]


@dataclasses.dataclass(frozen=True)
class Best:
    """The best round until now, its value of the metric, its model, and all its metrics."""

    round: int
    value: float
    arrays: ArrayRecord
    phases: Phases


@dataclasses.dataclass
class _Open:
    """The newest model, and the metrics of its evaluation by phase."""

    round: int
    arrays: ArrayRecord
    values: dict[str, dict[str, float]]


class RoundChoice:
    """Compares the rounds of one training.

    Invariant: the choice depends only on the models and metrics, in the order of the rounds. So an app that
    runs again after a crash gets the same one.
    """

    def __init__(self, output: training.ModelOutput) -> None:
        self._keep = output.keep
        self._patience = output.stop_after_rounds_without_gain
        self.best: Best | None = None
        """None if no evaluation had the metric, or if the last model is kept."""
        self.evaluated = 0
        """How many rounds had the metric."""
        self.without_gain = 0
        """How many of them came after the best one."""
        self.named: tuple[str, ...] = ()
        """The metrics of the first evaluation."""
        self._open: _Open | None = None
        self._newest_round = 0
        self._newest_phases: Phases = {}
        self._shared_comparisons = 0
        """How many rounds had other clusters than the best one, and were compared on those of both."""
        self._unequal_comparisons = 0
        """How many had other clusters, and could only be compared by their aggregates."""

    @property
    def is_over(self) -> bool:
        """Whether as many rounds were without gain as spec.model.stopAfterRoundsWithoutGain allows."""
        return self._patience is not None and self.without_gain >= self._patience

    @property
    def unknown(self) -> str:
        """Return what is wrong with the metric's name, as one sentence; empty if it is right or not known."""
        if self._keep is None or self.evaluated or not self.named:
            return ""
        metric, choices = self._keep.metric, ", ".join(self.named)
        if any(metric in phase.lists for phase in self._newest_phases.values()):
            return f"spec.model.keep.metric: {metric} is a list; name a single number: {choices}."
        return f"spec.model.keep.metric: the evaluation has no {metric}; it has {choices}."

    def trained(self, number: int, arrays: ArrayRecord) -> None:
        """A round has made this model."""
        if self._open is not None and self._open.round != number:
            self.close()
        if number != self._newest_round:
            self._newest_round, self._newest_phases = number, {}
        if self._keep is not None:
            self._open = _Open(number, arrays, {})

    def declared(self, number: int, arrays: ArrayRecord) -> None:
        """The app says that this is the round's model. The round keeps the metrics that it has."""
        if self._open is not None and self._open.round == number:
            self._open.arrays = arrays
        else:
            self.trained(number, arrays)

    def measured(self, phase: str, measured: round_history.Phase) -> None:
        """A phase of the newest model's round has these metrics."""
        self._newest_phases[phase] = measured
        if self._open is not None and phase in _PHASES:
            self._open.values[phase] = dict(measured.metrics)

    def close(self) -> None:
        """Judge the newest model. Without an evaluation since the last call, nothing changes."""
        if self._keep is None or self._open is None or not self._open.values:
            return
        metrics = {
            name: value for phase in _PHASES for name, value in self._open.values.get(phase, {}).items()
        }
        self._open.values = {}
        self.named = self.named or tuple(sorted(metrics))
        if self._keep.metric not in metrics:
            return
        self.evaluated += 1
        value = metrics[self._keep.metric]
        candidate = Best(self._open.round, value, self._open.arrays, dict(self._newest_phases))
        if math.isfinite(value) and (self.best is None or self._challenge(candidate, self.best)):
            self.best, self.without_gain = candidate, 0
        else:
            self.without_gain += 1

    def _challenge(self, candidate: Best, best: Best) -> bool:
        """Return whether the candidate is better, and count how the two were compared."""
        assert self._keep is not None
        metric, new, old = self._keep.metric, candidate.value, best.value
        evaluations = [
            rival.phases.get(training.MetricPhase.EVALUATE, round_history.Phase())
            for rival in (candidate, best)
        ]
        is_of_clients = all(metric in evaluation.metrics for evaluation in evaluations)
        if is_of_clients and same_clusters.differ(evaluations, metric):
            if shared := same_clusters.shared(evaluations, metric):
                new, old = shared.values
                self._shared_comparisons += 1
            else:
                self._unequal_comparisons += 1
        return new > old if self._keep.mode is training.MetricMode.MAX else new < old

    def _about_clusters(self, metric: str) -> str:
        if self._unequal_comparisons:
            return f" Some pairs of rounds had different clusters, and no cluster reported {metric} in both."
        if self._shared_comparisons:
            return " Rounds with different clusters were compared on the clusters that evaluated both."
        return ""

    def kept_metrics(self) -> dict[str, Any]:
        """Return the metrics of the kept round by phase, with lists and clusters, for the model card."""
        return _documents(self._newest_phases if self.best is None else self.best.phases)

    def record(self, last: int) -> cards.KeptRound:
        """Return which round is kept and why, for the model card. last: the round of the newest model."""
        if self._keep is None:
            return {"round": last, "why": "It is the last model."}
        metric, mode = self._keep.metric, self._keep.mode
        criterion = cards.KeptRound(metric=metric, mode=mode.value)
        if self.best is None:
            return {
                "round": last,
                "why": f"No evaluation had {metric}, so the last model is kept.",
                **criterion,
            }
        extreme = "largest" if mode is training.MetricMode.MAX else "smallest"
        rounds = f"{self.evaluated} evaluated rounds"
        why = f"Its {metric} is the {extreme} of {rounds}.{self._about_clusters(metric)}"
        if self.evaluated == 1:
            why = f"No other round was evaluated by {metric}, so no rounds were compared."
        return {"round": self.best.round, "why": why, **criterion, "value": self.best.value}

    def sentence(self, last: int) -> str:
        """Return which round is kept, for the status; empty without `spec.model.keep`."""
        if self._keep is None:
            return ""
        if self.best is None:
            why = self.unknown or f"No evaluation had a usable {self._keep.metric}."
            return f"{why} The model of round {last} is kept."
        metric, best = self._keep.metric, self.best
        value = sentences.number(best.value)
        if self.evaluated == 1:
            return (
                f"The model of round {best.round} is kept, with {metric} {value}. No other round was "
                f"evaluated by {metric}, so spec.model.keep had nothing to compare."
            )
        among = f" of the {self.evaluated} rounds that had it" if self.evaluated < last else ""
        result = f"The model of round {best.round} is kept, which has the best {metric} ({value}){among}."
        direction = metric_directions.of(metric, self._keep.mode)
        warning = f" {direction.sentence()}." if direction.is_unusual else ""
        return result + self._about_clusters(metric) + warning

    def state(self) -> dict[str, Any]:
        """Return everything that `restore` needs, as plain values and ArrayRecords."""
        best, now = self.best, self._open
        return {
            "best": None if best is None else [best.round, best.value, best.arrays],
            "open": None if now is None else [now.round, now.arrays, now.values],
            "counts": [self.evaluated, self.without_gain],
            "named": list(self.named),
            "best-phases": {} if best is None else _documents(best.phases),
            "newest": [self._newest_round, _documents(self._newest_phases)],
            "comparisons": [self._shared_comparisons, self._unequal_comparisons],
        }

    def restore(self, state: Mapping[str, Any]) -> None:
        """Continue as the object whose `state` this is. States of older releases have no clusters."""
        self.best = None
        if state["best"] is not None:
            number, value, arrays = state["best"]
            self.best = Best(number, value, arrays, _phases(state.get("best-phases", {})))
        self._newest_round, documents = state.get("newest", (0, {}))
        self._newest_phases = _phases(documents)
        self._shared_comparisons, self._unequal_comparisons = state.get("comparisons", (0, 0))
        self._open = None if state["open"] is None else _Open(*state["open"])
        self.evaluated, self.without_gain = state["counts"]
        self.named = tuple(state["named"])


def _documents(phases: Phases) -> dict[str, Any]:
    return {name: round_history.measurements_document(phase) for name, phase in phases.items()}


def _phases(documents: Mapping[str, Any]) -> Phases:
    return {name: round_history.phase_from(document) for name, document in documents.items()}
