"""The result of a simulation, as its report.json has it. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from typing import Any, Final

from federation.api import training as training_api
from federation.api.statuses.reasons import TrainingPhase

INTERRUPTED: Final = "Interrupted"
TIMED_OUT: Final = "TimedOut"
"""The states of a simulation whose command has ended before its training."""


@dataclass
class Outcome:
    """The result of a simulation. Its fields are the keys of `-o json`.

    Units: seconds and bytes, as in the names. Metric values are numbers. A field that an earlier release did
    not write is empty, and so is `state` for a run that has no report.
    """

    state: str = ""
    reason: str = ""
    message: str = ""
    rounds: int = 0
    metrics: list[dict[str, Any]] = field(default_factory=list)
    clusters: list[dict[str, Any]] = field(default_factory=list)
    model: dict[str, Any] | None = None
    seconds: dict[str, float] = field(default_factory=dict)
    bytes: dict[str, int] = field(default_factory=dict)
    phaseSeconds: dict[str, float] = field(default_factory=dict)
    peakMemoryBytes: dict[str, int] = field(default_factory=dict)
    results: str = ""
    training: str = ""
    configuration: dict[str, Any] = field(default_factory=dict)
    """What the run consisted of, see coordinator/models/run_record.py. The model card contains the same."""

    tracking: dict[str, Any] = field(default_factory=dict)
    """With `--track`: `url` of the run in the tracker, and `message` if something is missing there."""

    privacy: dict[str, Any] = field(default_factory=dict)
    """For private datasets: `budgets`, their `meaning`, and the metrics' `noise`. With `--private` also
    the model's `exactMetrics`, and those `withoutPrivacy`.
    """

    advice: str = ""
    """What Hanse itself has done that may have caused the app's errors, with the next step."""

    partition: dict[str, Any] = field(default_factory=dict)
    """How Hanse has divided the data among the edges, if it has."""

    basis: dict[str, Any] = field(default_factory=dict)
    """On which `data` the model's metrics rest, and which edges were `asked` and have `failed`."""

    dataUse: dict[str, Any] = field(default_factory=dict)
    """The edges whose dataset the app's source leaves `unused`, and a `warning`. `used` is always empty."""

    datasetWrites: dict[str, list[str]] = field(default_factory=dict)
    """By edge, the first files that this run or an earlier one has written into the dataset."""

    undeclaredRecords: list[str] = field(default_factory=list)
    """What the app's `sends` must list before real edges accept its replies; empty if it is complete."""

    personalState: dict[str, Any] = field(default_factory=dict)
    """With `personal-state`: the `metrics` of the stored model with each edge's own state, the same
    for each of the `clusters`, why the state of others is `missing`, and whose state is `empty`.
    """

    sharedModel: dict[str, Any] = field(default_factory=dict)
    """For another app that keeps arrays in `context.state`: the `metrics` of the stored model from an empty
    state, the same for each of the `clusters`, and a `doubt` if the training's figures may not apply to it.
    """

    sweep: dict[str, Any] = field(default_factory=dict)
    """In a sweep: its `tag`, this run's `settings`, the `app`'s directory, and a digest of all `inputs`."""

    @property
    def succeeded(self) -> bool:
        return self.state == TrainingPhase.COMPLETED

    @property
    def is_unfinished(self) -> bool:
        """Whether the command ended the training, because of a signal or a time limit."""
        return self.state in (INTERRUPTED, TIMED_OUT)

    @property
    def kept_round(self) -> int | None:
        return self.model.get("round") if self.model else None

    @property
    def cluster_statuses(self) -> list[training_api.ClusterStatus]:
        return [training_api.ClusterStatus.model_validate(cluster) for cluster in self.clusters]

    def fail(self, reason: str, message: str) -> None:
        """Turn a completed training into a failed simulation, for a cause that only a simulation can know."""
        self.state, self.reason, self.message = TrainingPhase.FAILED, reason, message


def read(report: Mapping[str, Any]) -> Outcome:
    """Return the outcome in a report.json of any release. Damaged values raise when they are used."""
    names = (outcome_field.name for outcome_field in fields(Outcome))
    return Outcome(**{name: report[name] for name in names if report.get(name) is not None})
