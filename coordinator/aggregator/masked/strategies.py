"""Refuses ServerApps that cannot work with an average or a sum alone.

`supervision` decides by what an app does, which takes one round. `check` spares that round, and its part of a
privacy budget, where Flower's own code is known to need single updates.
"""

from __future__ import annotations

import inspect
from typing import NoReturn

from flwr.serverapp import strategy as flowers

from coordinator.aggregator.driver import mailbox
from coordinator.aggregator.updates import checks
from federation.api.statuses import reasons

_NEED_SINGLE_UPDATES = (
    flowers.Bulyan,
    flowers.DifferentialPrivacyServerSideAdaptiveClipping,
    flowers.DifferentialPrivacyServerSideFixedClipping,
    flowers.FedMedian,
    flowers.FedTrimmedAvg,
    flowers.FedXgbBagging,
    flowers.FedXgbCyclic,
    flowers.MultiKrum,
    flowers.QFedAvg,
)
_WITHOUT_MASKS = "or leave out spec.privacy.secureAggregation"


def check(strategy: object) -> None:
    """Refuse a strategy that needs single updates.

    Raises: TrainingOverError, also for a wrapper around such a strategy.
    """
    name = type(strategy).__name__
    if has_flowers_aggregation(strategy) and isinstance(strategy, _NEED_SINGLE_UPDATES):
        refuse(f"{name} needs each cluster's own update")
    if (weight := getattr(strategy, "weighted_by_key", checks.EXAMPLES_KEY)) != checks.EXAMPLES_KEY:
        refuse(f"{name} weights updates by {weight} instead of {checks.EXAMPLES_KEY}")
    if (inner := getattr(strategy, "strategy", None)) is not None:
        check(inner)


def has_flowers_aggregation(strategy: object) -> bool:
    """Whether the app has left `aggregate_train` as Flower has written it."""
    method = getattr(strategy, "aggregate_train", None)
    return method is not None and str(inspect.unwrap(method).__module__).startswith(flowers.__name__)


def refuse(cause: str) -> NoReturn:
    raise mailbox.TrainingOverError(
        reasons.TrainingReason.SINGLE_UPDATES_NEEDED,
        f"{cause}, but secure aggregation gives only the average of a whole round; start from the result of "
        f"FedAvg or Flower's aggregate_arrayrecords, {_WITHOUT_MASKS}",
    )


def refuse_messages(cause: str) -> NoReturn:
    raise mailbox.TrainingOverError(
        reasons.TrainingReason.SINGLE_UPDATES_NEEDED,
        f"{cause}, but secure aggregation gives only the average of a whole round; use FedAvg, FedProx or "
        f"FedAdam of flwr.serverapp.strategy, {_WITHOUT_MASKS}",
    )


def refuse_for_sum(cause: str) -> NoReturn:
    raise mailbox.TrainingOverError(
        reasons.TrainingReason.SINGLE_UPDATES_NEEDED,
        f"{cause}, but secure aggregation gives only its sum; let the clients apply any weights and add the "
        f"replies up, {_WITHOUT_MASKS}",
    )
