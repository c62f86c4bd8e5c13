"""Proposes the next run after a simulation that has diverged."""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path

from coordinator.models import divergence, training_status
from federation.api.statuses.training_ending import NoticeReason
from hanse.results import live_status
from hanse.simulation.local import checkpoints

FACTOR = 10
"""Learning rates are tuned by orders of magnitude."""

_KEY = re.compile(r"(.*[-_.])?(lr|learning[-_]?rate)", re.IGNORECASE)


def has_diverged(run: Path) -> bool:
    """Whether a run's loss has exploded, or non-finite updates have ended it."""
    ending = training_status.read_ending(live_status.read_training(run).status)
    has_failed_by_nan = bool(ending.remedy) and ending.has_notice(NoticeReason.UPDATES_NOT_FINITE)
    return has_failed_by_nan or divergence.read(ending) is not None


def lower(request: checkpoints.Request, run_config: Mapping[str, object]) -> checkpoints.Request | None:
    """Return the request with a lower learning rate; None unless the run config has exactly one."""
    keys = [key for key in run_config if _KEY.fullmatch(key)]
    rate = run_config[keys[0]] if len(keys) == 1 else None
    if not isinstance(rate, int | float) or isinstance(rate, bool) or rate <= 0:
        return None
    field = f"spec.app.runConfig.{keys[0]}"
    others = [setting for setting in request.settings if setting.partition("=")[0] not in (field, keys[0])]
    lowered = f"{rate / FACTOR:.12f}".rstrip("0").rstrip(".")
    return request.model_copy(update={"settings": (*others, f"{field}={lowered}")})
