"""What the page shows of model services, as JSON: their state, and the metrics of their pods. Without I/O."""

from __future__ import annotations

import collections
import dataclasses
import itertools
import math
from collections.abc import Iterable, Mapping
from typing import Any, Final

from prometheus_client import parser

from federation.api.statuses import conditions
from federation.serving import request_metrics

OK: Final = "200"
_TYPES: Final = ("Ready", "Stalled", "Reconciling")


@dataclasses.dataclass(frozen=True)
class Measured:
    """What the pods of a service have counted since they started.

    requests: the answers by HTTP status code.
    within: how many predictions took at most this many seconds. The last limit is infinity.
    """

    requests: Mapping[str, int] = dataclasses.field(default_factory=dict)
    within: Mapping[float, int] = dataclasses.field(default_factory=dict)

    def seconds(self, share: float) -> float | None:
        """Return an estimate of the time that this share of the predictions took at most, from 0 to 1.

        It is exact to the histogram's classes. None without predictions.
        """
        limits = sorted(self.within.items())
        if not limits or not limits[-1][1]:
            return None
        rank = share * limits[-1][1]
        for (lower, fewer), (upper, count) in itertools.pairwise([(0.0, 0), *limits]):
            if count >= rank and count > fewer:
                return (
                    lower if math.isinf(upper) else lower + (upper - lower) * (rank - fewer) / (count - fewer)
                )
        return None


def measured(texts: Iterable[str]) -> Measured:
    """Add up the metrics of pods, in Prometheus' text format. Raises: ValueError if one is not."""
    requests: collections.Counter[str] = collections.Counter()
    within: collections.Counter[float] = collections.Counter()
    for text in texts:
        for family in parser.text_string_to_metric_families(text):
            for sample in family.samples:
                if sample.name == request_metrics.REQUESTS.name:
                    requests[sample.labels["code"]] += int(sample.value)
                elif sample.name == f"{request_metrics.SECONDS.name}_bucket":
                    within[float(sample.labels["le"])] += int(sample.value)
    return Measured(dict(requests), dict(within))


def described(resource: Mapping[str, Any], metrics: Measured | None, note: str) -> dict[str, Any]:
    """Return the row of a ModelService.

    metrics: of its pods; None if they are not known. note: why not; empty before the first request.
    """
    metadata, spec, status = resource["metadata"], resource["spec"], resource.get("status") or {}
    ready = conditions.get(status, "Ready")
    replicas, model = spec.get("replicas") or {}, status.get("model") or {}
    return {
        "name": f"{metadata['namespace']}/{metadata['name']}",
        "state": next((name for name in _TYPES if conditions.is_true(resource, name)), "Pending"),
        "reason": ready["reason"] or "Pending",
        "message": ready["message"],
        "training": model.get("training") or spec["model"]["training"],
        "version": _read_version(status),
        "url": status.get("url"),
        "isAtHub": spec.get("hub", True),
        "clusters": [dict(cluster) for cluster in status.get("clusters") or ()],
        "replicas": status.get("replicas", 0),
        "minimum": replicas.get("minimum", 1),
        "maximum": replicas.get("maximum"),
        "metrics": None if metrics is None else _numbers(metrics),
        "note": note,
    }


def _read_version(status: Mapping[str, Any]) -> str | None:
    """Return the version that answers at the hub, or else at the edges."""
    return status.get("hubVersion") or status.get("versions")


def _numbers(metrics: Measured) -> dict[str, Any]:
    return {
        "requests": sum(metrics.requests.values()),
        "errors": {code: count for code, count in sorted(metrics.requests.items()) if code != OK and count},
        "medianSeconds": metrics.seconds(0.5),
        "slowSeconds": metrics.seconds(0.95),
    }
