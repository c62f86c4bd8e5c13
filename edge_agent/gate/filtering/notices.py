"""Chooses the notices of a reply, which tell the data scientist what a `release` does to the training. Pure.

A notice follows from the rule, the hub's message and the values that the hub reads in the reply. So it
carries nothing new. What the app sent before the filters must never reach this module. A flag such as
"clipped by more than half" would be one more bit that the app controls.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

import numpy as np

from edge_agent.gate.filtering import reading
from edge_agent.gate.filters import replies
from federation.api.owner_rules import release as api
from federation.wire.encoding import codec

_NEAR_LIMIT = 0.98

Changes = Callable[[replies.Array], Iterable[replies.Block]]
"""Yields the blocks of an array's change, exactly as the hub will compute them from the reply."""


def check_form(
    request: reading.Request, metrics: Mapping[str, float], *, is_private: bool
) -> Iterator[api.Notice]:
    """Yield the notices about what a reply lacks. metrics: those that leave."""
    header, release = request.message.header, request.release
    if request.has_all_metrics:
        if not request.metric_names:
            yield api.Notice.METRICS_LIMITED
        return
    if reading.is_training(header) and len(request.unchanged.arrays) < len(list(codec.entries_of(header))):
        yield api.Notice.ARRAYS_WITHHELD
    if request.masked_round is not None and (release.integer_norm or release.round_to or release.filters):
        yield api.Notice.FILTERED_UNDER_MASKS
    if header.message_type.partition(".")[0] == "query":
        yield api.Notice.QUERY_FILTERED
    if request.metric_names and request.metric_names != release.app_metrics:
        yield api.Notice.SOME_METRICS_POSTPONED
    if metrics:
        return
    if is_private and release.metrics is not api.MetricRounds.NEVER:  # the rule may have no release at all
        if not release.app_metrics:
            yield api.Notice.PRIVATE_METRICS_WITHHELD
        elif not request.metric_names:
            yield api.Notice.PRIVATE_METRICS_POSTPONED
    elif not release.app_metrics:
        yield api.Notice.METRICS_WITHHELD
    elif not request.metric_names:
        yield api.Notice.METRICS_POSTPONED if request.states_rounds else api.Notice.METRICS_NEED_ROUNDS
    # Many apps measure nothing while they train, and the last round may release further names.
    elif not reading.is_training(header) and request.metric_names == release.app_metrics:
        yield api.Notice.METRICS_UNLISTED


def check_private_update(arrays: Sequence[replies.Array]) -> Iterator[api.Notice]:
    """Yield the notices about a private dataset's update. They follow from the hub's message alone."""
    if arrays:
        yield api.Notice.NOISE_ADDED
    if len({array.is_counter for array in arrays}) > 1:
        yield api.Notice.COUNTERS_UNCHANGED


def check_values(
    release: api.Release, arrays: Sequence[replies.Array], changes: Changes
) -> Iterator[api.Notice]:
    """Yield the notices about an update whose values the hub can read. Not for masked or noisy ones."""
    step = float(release.round_to or 0)
    floats = [array for array in arrays if not array.is_counter]
    if floats and (release.clip_norm or step):
        squares, unchanged = 0.0, 0
        for change in (change for array in floats for change in changes(array)):
            moved = np.abs(change[change != 0])
            squares += float(np.square(moved + step / 2).sum())  # rounding has taken half a step on average
            unchanged += change.size - moved.size
        if release.clip_norm and math.sqrt(squares) >= _NEAR_LIMIT * float(release.clip_norm):
            yield api.Notice.CLIPPED
        if step and 2 * unchanged > sum(array.size for array in floats):
            yield api.Notice.ROUNDED
    if release.integer_norm:
        blocks = (change for array in arrays if array.is_counter for change in changes(array))
        # Each value may have lost almost a whole step.
        squares = sum(float(np.square(np.abs(change) + max(step, 1)).sum()) for change in blocks)
        if math.sqrt(squares) >= float(release.integer_norm):
            yield api.Notice.INTEGERS_CLIPPED
