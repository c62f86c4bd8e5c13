"""A typed view of a FederatedTraining as an API server or a simulation has stored it. Pure.

The object may come from an older or a newer hub, and a training that has not begun has no status, so the view
reads spec and status tolerantly, and has a value for each missing field.
"""

from __future__ import annotations

import dataclasses
import datetime as dt
import functools
from collections.abc import Mapping, Sequence
from typing import Any, Final

from coordinator.models import training_status
from federation.api import training as training_api
from federation.api.fields import metric_directions

KIND: Final = "FederatedTraining"

Fields = Mapping[str, Any]


@dataclasses.dataclass(frozen=True)
class Training:
    """Reads the fields of one training.

    resource: the whole object. It is empty for a simulation that has not begun.
    """

    resource: Fields

    # ---- metadata ----

    @property
    def name(self) -> str:
        return str(self._metadata.get("name") or "")

    @property
    def namespace(self) -> str:
        return str(self._metadata.get("namespace") or "default")

    @property
    def full_name(self) -> str:
        """NAMESPACE/NAME; empty without a name."""
        return f"{self.namespace}/{self.name}" if self.name else ""

    @property
    def uid(self) -> str:
        return str(self._metadata.get("uid") or "")

    @property
    def created_at(self) -> str | None:
        """RFC 3339, as all times here."""
        created_at = self._metadata.get("creationTimestamp")
        return None if created_at is None else str(created_at)

    # ---- spec ----

    @functools.cached_property
    def spec(self) -> training_api.FederatedTrainingSpec:
        """The fields that this release can read, and the defaults of the others."""
        return training_api.read_partial_spec(self.stored_spec)

    @property
    def stored_spec(self) -> Fields:
        """The spec with all its values, for code that copies or lists them, or that must not miss one."""
        return self.resource.get("spec") or {}

    @property
    def dataset(self) -> str | None:
        return self.spec.dataset or None

    @property
    def app_config_map(self) -> str | None:
        """The name of the ConfigMap with the packed app, if the app comes from one."""
        config_map = self.spec.app.source.config_map
        return config_map.name if config_map else None

    @property
    def is_confidential(self) -> bool:
        """It is also true for a kind of protection that only a newer release knows."""
        return bool(self.stored_spec.get("confidential"))

    @property
    def deciding_metric(self) -> str:
        """spec.model.keep.metric; empty if the training keeps its last round."""
        return self.spec.model.keep.metric if self.spec.model.keep else ""

    def direction(self, metric: str) -> metric_directions.Direction:
        """Return which value of a metric is the best in this training."""
        keep = self.spec.model.keep
        return metric_directions.of(metric, keep.mode if keep and keep.metric == metric else None)

    # ---- status ----

    @functools.cached_property
    def status(self) -> training_status.Status:
        return training_api.read_status(self.resource.get("status"))

    @property
    def trains_again(self) -> bool:
        """Whether the spec starts another run or a retry, which the status does not show yet."""
        is_blocked = self.status.condition(training_status.Condition.BLOCKED).status == "True"
        if self.may_retry and not is_blocked and (self.spec.retry or 0) > (self.status.retry or 0):
            return True
        is_observed = self.status.observed_generation == self._metadata.get("generation")
        return self.spec.retrain_policy is training_api.RetrainPolicy.ON_CHANGE and not is_observed

    @property
    def may_retry(self) -> bool:
        """Whether it has failed, and can continue in its round."""
        return training_status.may_retry(self.status) and not self.spec.stop

    @property
    def phase(self) -> str:
        return training_status.phase(self.status)

    @property
    def has_ended(self) -> bool:
        return training_status.has_ended(self.status)

    @property
    def message(self) -> str:
        """The sentence that says what the training does, what it waits for, or how it ended."""
        return training_status.message(self.status)

    @property
    def current_round(self) -> int:
        return self.status.current_round

    @property
    def total_rounds(self) -> int | None:
        return training_status.total_rounds(self.status)

    @property
    def started_at(self) -> str | None:
        return _time_text(self.status.started_at)

    @property
    def ended_at(self) -> str | None:
        return _time_text(self.status.completed_at)

    @property
    def clusters(self) -> Sequence[training_api.ClusterStatus]:
        return self.status.clusters

    @property
    def columns(self) -> training_api.TrainingSummary:
        """The texts that `kubectl get` shows: round, clusters, metric and reason."""
        return self.status.summary or training_api.TrainingSummary()

    @property
    def metric_entries(self) -> Sequence[training_status.Entry]:
        return [training_status.numbers(entry) for entry in self.status.metrics]

    @property
    def main_entry(self) -> training_status.Entry | None:
        """The metrics that stand for the training: the newest, and after the end those of its model."""
        return training_status.metrics(self.status, self.deciding_metric)

    @property
    def model(self) -> training_api.ModelStatus | None:
        return self.status.model

    @property
    def model_uri(self) -> str | None:
        return self.model.uri if self.model else None

    @property
    def kept_round(self) -> int | None:
        return self.model.round if self.model else None

    @property
    def _metadata(self) -> Fields:
        return self.resource.get("metadata") or {}


def _time_text(moment: dt.datetime | None) -> str | None:
    return moment.isoformat().replace("+00:00", "Z") if moment else None
