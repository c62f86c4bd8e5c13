"""Compares the federated model with each cluster's own model and with the pooled one. Pure.

Each model is a row of the matrix, and each cluster's evaluation rows are a column. A cluster *gains* only if
the interval of the difference to its own model excludes 0.
"""

from __future__ import annotations

import dataclasses
import enum
import functools
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from coordinator.models.runs import Record
from federation.api import sentences
from federation.models import app_metrics, round_history
from hanse.common.display import class_metrics, intervals

NO_EVALUATION: Final = (
    "No evaluation has arrived from it. Its owner's egress policy may withhold all metrics."
)
_NO_ROWS: Final = "It has evaluated no row. An edge with few people holds out none."


@dataclasses.dataclass(frozen=True)
class EvaluatedModel:
    """A model's evaluations by cluster. missing: why a cluster has none. problem: why there is no model.

    limits: what the gate of its only trainer has held back, as words of `release_words.LIMITS_OF_UPDATES`.
    overall: the app's own metrics for the rows of all these clusters.
    """

    evaluations: Mapping[str, round_history.Reply] = dataclasses.field(default_factory=dict)
    missing: Mapping[str, str] = dataclasses.field(default_factory=dict)
    problem: str = ""
    limits: tuple[str, ...] = ()
    overall: Mapping[str, float] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass(frozen=True)
class Rivals:
    """The models beside the federated one. note: why all or some are missing.

    local_models, without: by cluster, the model that only it has trained, and the one that all others have.
    """

    local_models: Mapping[str, EvaluatedModel] = dataclasses.field(default_factory=dict)
    pooled: EvaluatedModel | None = None
    note: str = ""
    without: Mapping[str, EvaluatedModel] = dataclasses.field(default_factory=dict)


class Verdict(enum.Enum):
    """How the federated model compares with another. UNKNOWN: there is no interval or no direction."""

    BETTER = enum.auto()
    WORSE = enum.auto()
    UNCLEAR = enum.auto()
    UNKNOWN = enum.auto()


@dataclasses.dataclass(frozen=True)
class Gain:
    """Compares the federated model with another one.

    difference: the federated model's value less the other's.
    """

    difference: intervals.Estimate
    verdict: Verdict


def clusters_of(run: Record) -> list[str]:
    """Return the clusters that have trained or evaluated a run's model."""
    return sorted(run.evaluations.keys() | run.examples.keys())


def overall_of(run: Record) -> dict[str, float]:
    metrics = run.kept_phases.get("Evaluate", round_history.Phase()).metrics
    return {name: metrics[name] for name in class_metrics.general(metrics)}


@dataclasses.dataclass(frozen=True)
class Matrix:
    """chosen_metric: the one by which the user wants the models compared; empty to let Hanse choose."""

    run: Record
    rivals: Rivals
    chosen_metric: str = ""

    @functools.cached_property
    def clusters(self) -> list[str]:
        return clusters_of(self.run)

    @functools.cached_property
    def lacks_a_cluster(self) -> bool:
        """Whether one was asked to evaluate, and has neither done so nor trained."""
        return bool(
            self.run.kept_phases.get("Evaluate", round_history.Phase()).clusters.keys() - self.clusters
        )

    @functools.cached_property
    def federated(self) -> EvaluatedModel:
        return EvaluatedModel(self.run.evaluations, overall=overall_of(self.run))

    @functools.cached_property
    def is_by_time(self) -> bool:
        """Whether the latest rows were held out, which are not independent."""
        joint = self.run.kept_phases.get("Evaluate", round_history.Phase()).metrics
        return app_metrics.BY_TIME in joint or app_metrics.BLOCKS in self.metrics

    @property
    def models(self) -> list[EvaluatedModel]:
        """Those that a cluster has evaluated."""
        candidates = (self.federated, self.rivals.pooled, *self.rivals.local_models.values())
        return [model for model in candidates if model and model.evaluations]

    @functools.cached_property
    def metrics(self) -> dict[str, float]:
        """All that a cluster has reported about the federated model, each with one of its values."""
        replies = self.run.evaluations.values()
        return {name: value for reply in replies for name, value in reply.metrics.items()}

    @functools.cached_property
    def metric(self) -> str:
        """The one that decides who gains; empty without an evaluation."""
        return self.chosen_metric or intervals.choose_metric(self.metrics, self.run.training.deciding_metric)

    def estimate(
        self, model: EvaluatedModel, clusters: Sequence[str], metric: str
    ) -> intervals.Estimate | None:
        """Return a model's metric on the rows of these clusters; None if one has no value.

        Only the app knows how to combine a metric such as r2, and how to weigh a cluster that hides its rows.
        """
        if not model.evaluations.keys() >= set(clusters):
            return None
        samples = self._samples(model, clusters)
        estimate = intervals.estimate(metric, samples)
        is_average = intervals.is_average(metric) and all(sample.is_counted for sample in samples)
        if len(clusters) < 2 or is_average or intervals.count_cases(metric, samples):
            return estimate
        if metric in model.overall and sorted(clusters) == self.measured_at(model, metric):
            return intervals.Estimate(model.overall[metric])
        return estimate

    @functools.cached_property
    def counts(self) -> dict[tuple[str, str], float]:
        """The federated model's confusion matrix of all clusters; empty unless each has sent its own."""
        matrices = [class_metrics.counts_of(reply) for reply in self.run.evaluations.values()]
        places = {place for cells in matrices for place in cells} if all(matrices) else ()
        return {place: sum(cells.get(place, 0) for cells in matrices) for place in sorted(places)}

    def measured_at(self, model: EvaluatedModel, metric: str) -> list[str]:
        return [name for name in self.clusters if self.estimate(model, [name], metric)]

    def shared(self, metric: str) -> list[str]:
        """Return the clusters that have measured all models. Only sums over these can be compared."""
        columns = [set(names) for model in self.models if (names := self.measured_at(model, metric))]
        return sorted(set.intersection(*columns)) if columns else []

    def rows(self, clusters: Sequence[str]) -> int | None:
        """Return on how many rows these clusters have evaluated; None if that is unknown."""
        if not self.run.evaluations.keys() >= set(clusters):
            return None
        samples = self._samples(self.federated, clusters)
        if all(sample.is_counted for sample in samples):
            return sum(sample.rows for sample in samples)
        return intervals.count_cases(self.metric, samples)

    def gain(self, other: EvaluatedModel, clusters: Sequence[str]) -> Gain | None:
        """Compare the federated model with another on the rows of these clusters."""
        ours, theirs = (self.estimate(model, clusters, self.metric) for model in (self.federated, other))
        if ours is None or theirs is None:
            return None
        samples = [self._samples(model, clusters) for model in (self.federated, other)]
        difference = (
            intervals.difference_of_cases(self.metric, *samples)
            or intervals.paired_difference(self.metric, *samples)
            or intervals.difference(ours, theirs)
        )
        direction = self.run.training.direction(self.metric)
        if difference.limits is None or not direction.is_known:
            return Gain(difference, Verdict.UNKNOWN)
        low, high = difference.limits
        if low <= 0 <= high:
            return Gain(difference, Verdict.UNCLEAR)
        return Gain(difference, Verdict.BETTER if (low > 0) == direction.is_maximised else Verdict.WORSE)

    def gains(self, clusters: Sequence[str] | None) -> dict[str, Gain]:
        """Return the gain over each own model. clusters: on their rows; None: on those of its owner."""
        by_owner = {
            name: self.gain(model, [name] if clusters is None else clusters)
            for name, model in self.rivals.local_models.items()
        }
        return {name: gain for name, gain in by_owner.items() if gain}

    def why_missing(self, model: EvaluatedModel, cluster: str, metric: str) -> str:
        reply = model.evaluations.get(cluster)
        if reply is None and cluster in self.run.without_rows:
            return model.problem or _NO_ROWS
        if reply is None:
            return model.problem or model.missing.get(cluster, NO_EVALUATION)
        if metric in reply.metrics:
            return f"Its {metric} is not a finite number."
        return f"Its reply has no {metric}. Its owner's egress policy withholds it, or the app reports none."

    def class_warnings(self) -> Iterator[str]:
        """Yield sentences about classes that a cluster lacks, as far as confusion matrices show them."""
        counts = {name: class_metrics.counts_of(reply) for name, reply in self.run.evaluations.items()}
        present = sorted({actual for cells in counts.values() for (actual, _), rows in cells.items() if rows})
        for name, cells in sorted(counts.items()):
            rows = class_metrics.rows_by_class(cells)
            if cells and (absent := [label for label in present if not rows.get(label)]):
                yield (
                    f"{name} has no evaluation row of {classes(absent)}, so its figures say nothing about "
                    f"{'it' if len(absent) == 1 else 'them'}."
                )
            if rare := [label for label in present if 0 < rows.get(label, 0) < class_metrics.FEW_ROWS]:
                listed = sentences.listed([f"{label} (only {rows[label]:.0f})" for label in rare], 5)
                yield f"{name} has too few evaluation rows to judge {classes([listed], len(rare))}."
            local_model = self.rivals.local_models.get(name, EvaluatedModel())
            if unknown := never_predicted(local_model):
                place = "on its own rows" if local_model.evaluations.keys() == {name} else "at any cluster"
                yield f"The local-only baseline of {name} never predicts {classes(unknown)}, {place}."

    def _samples(self, model: EvaluatedModel, clusters: Sequence[str]) -> list[intervals.Sample]:
        samples = [self._sample(name, model.evaluations[name]) for name in clusters]
        if not self.is_by_time:
            return samples
        # If a gate withholds the blocks, there must be no interval instead of one from single rows.
        return [
            dataclasses.replace(sample, metrics={app_metrics.BLOCKS: 0, **sample.metrics})
            for sample in samples
        ]

    def _sample(self, cluster: str, reply: round_history.Reply) -> intervals.Sample:
        """A gate that filters reports the declared size of the dataset in each reply, also in those of the
        training. That number would make the intervals too narrow.
        """
        if 1 <= (stated := reply.metrics.get(app_metrics.ROWS, 0)) < 2**53:
            return intervals.Sample(reply.metrics, int(stated))
        examples = reply.examples or 1
        # With Flower's older API, a card has counts of the training only if a gate has set them.
        if reply.examples and (not self.run.examples or self.run.examples.get(cluster, examples) != examples):
            return intervals.Sample(reply.metrics, examples)
        cells = class_metrics.counts_of(reply)
        rows, hits = (
            sum(cells.values()),
            sum(count for (row, column), count in cells.items() if row == column),
        )
        if 0 < rows < examples and abs(hits / rows - reply.metrics.get("accuracy", -1)) < 1e-3:
            return intervals.Sample(reply.metrics, int(rows))
        for model in () if self.run.report.privacy else self.rivals.local_models.values():
            unmasked = model.evaluations.get(cluster, reply).examples  # the same rows, without masks
            if unmasked and unmasked != examples:
                return intervals.Sample(reply.metrics, unmasked)
        return intervals.Sample(reply.metrics, examples, is_counted=False)


def never_predicted(model: EvaluatedModel) -> list[str]:
    """Return the classes that occur in the evaluation rows, and in none of the predictions."""
    actual: dict[str, float] = {}
    predicted = set()
    for reply in model.evaluations.values():
        for (row, column), count in class_metrics.counts_of(reply).items():
            actual[row] = actual.get(row, 0) + count
            predicted |= {column} if count else set()
    return sorted(label for label, rows in actual.items() if rows and label not in predicted)


def classes(labels: Sequence[str], count: int = 0) -> str:
    return f"the class{'es' if (count or len(labels)) > 1 else ''} {sentences.listed(labels, 5)}"
