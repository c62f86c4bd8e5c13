"""What an aggregator tells the hub about the privacy noise of its gates, for `status.privacy`."""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Mapping

from federation.api import gate_terms, meta
from federation.api.statuses import training_privacy
from federation.api.statuses.training_privacy import NoiseReason
from federation.api.text import untrusted_text
from federation.models import app_metrics, metric_noise
from federation.wire import hanse_pb2 as pb


@dataclasses.dataclass(frozen=True)
class Sharing:
    """Why the gates share their noise or not. clusters: those that prevent it."""

    reason: NoiseReason = NoiseReason.NO_SECURE_AGGREGATION
    clusters: tuple[str, ...] = ()


@dataclasses.dataclass(frozen=True)
class NoiseReport:
    """Exists once a gate has added noise. intervals: by round and metric."""

    sharing: Sharing
    intervals: Mapping[tuple[int, str], metric_noise.Limits]

    def to_status(self) -> training_privacy.TrainingPrivacyStatus:
        reason = self.sharing.reason
        return training_privacy.TrainingPrivacyStatus(
            noise=reason.sharing,
            reason=reason,
            message=training_privacy.explain(reason, self.sharing.clusters),
            intervals=tuple(
                training_privacy.NoiseInterval(round=number, metric=metric, low=repr(low), high=repr(high))
                for (number, metric), (low, high) in self.intervals.items()
            ),
        )


def to_wire(report: NoiseReport) -> pb.NoiseReport:
    return pb.NoiseReport(
        reason=report.sharing.reason,
        clusters=report.sharing.clusters,
        intervals=[
            pb.NoiseInterval(round=number, metric=metric, low=low, high=high)
            for (number, metric), (low, high) in report.intervals.items()
        ],
    )


def from_wire(message: pb.NoiseReport) -> NoiseReport | None:
    """Return the report within the limits of a status; None if it is empty, or its reason is unknown."""
    if message.reason not in list(NoiseReason):
        return None
    clusters = tuple(filter(meta.is_dns_label, message.clusters[: gate_terms.MAXIMUM_MEMBERS]))
    intervals = {}
    for entry in message.intervals[: training_privacy.MAXIMUM_INTERVALS]:
        if entry.round >= 0 and math.isfinite(entry.low) and math.isfinite(entry.high):
            metric = untrusted_text.text(entry.metric, app_metrics.MAXIMUM_NAME_CHARACTERS)
            intervals[entry.round, metric] = entry.low, entry.high
    return NoiseReport(Sharing(NoiseReason(message.reason), clusters), intervals)
