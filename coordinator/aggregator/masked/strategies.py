"""Which ServerApps cannot work with an average alone."""

from __future__ import annotations

from typing import NoReturn

from coordinator.aggregator import driver
from coordinator.aggregator.updates import checks
from federation.api import reasons

_NEED_SINGLE_UPDATES = frozenset(
    {
        "Bulyan",
        "DifferentialPrivacyServerSideAdaptiveClipping",
        "DifferentialPrivacyServerSideFixedClipping",
        "FedBuff",
        "FedMedian",
        "FedTrimmedAvg",
        "FedXgbBagging",
        "FedXgbCyclic",
        "Krum",
        "MultiKrum",
        "QFedAvg",
    }
)


def check(strategy: object) -> None:
    """Raises: TrainingOver, also for a subclass of such a strategy and for a wrapper around it."""
    name = type(strategy).__name__
    if any(cls.__name__ in _NEED_SINGLE_UPDATES for cls in type(strategy).__mro__):
        refuse(f"{name} needs each cluster's own update")
    if (weight := getattr(strategy, "weighted_by_key", checks.EXAMPLES_KEY)) != checks.EXAMPLES_KEY:
        refuse(f"{name} weights updates by {weight} instead of {checks.EXAMPLES_KEY}")
    if (inner := getattr(strategy, "strategy", None)) is not None:
        check(inner)


def refuse(cause: str) -> NoReturn:
    raise driver.TrainingOver(
        reasons.TrainingReason.SINGLE_UPDATES_NEEDED,
        f"{cause}, but secure aggregation gives only the average of a whole round; use FedAvg, FedProx or "
        "FedAdam of flwr.serverapp.strategy, or leave out spec.privacy.secureAggregation",
    )
