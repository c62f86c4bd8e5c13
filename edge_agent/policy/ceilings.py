"""Builds the egress policy of a training whose limits come from an approval.

The gate enforces the training's statement, which an approval must cover, and no more than any rule allows
that selects the training.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from federation.api.owner_rules import release as api
from federation.api.owner_rules import statements
from federation.api.text import globs


def read(release: api.Release, statement: statements.Statement) -> api.Release:
    """Return what a rule allows at most. With `limitsFrom`, a limit that the owner has omitted is open."""
    if release.limits_from is None:
        return release
    open_limits = {
        "arrays": ("*",),
        "maximum_array_bytes": str(statement.array_bytes),
        "maximum_replies": api.MAXIMUM_REPLIES,
        "replies_per_round": api.MAXIMUM_REPLIES,
        "metrics": api.MetricRounds.EACH_ROUND if release.each_round_metrics is None else release.metrics,
        "metric_names": statement.metric_names,
        "metric_decimals": statement.metric_decimals,
        "metric_record": statement.metric_record,
        "reply_deadline_seconds": statement.reply_deadline_seconds,
    }
    written = {field for field in release.model_fields_set if getattr(release, field) is not None}
    return release.model_copy(update={field: open_limits[field] for field in open_limits.keys() - written})


def combine(statement: statements.Statement, ceilings: Sequence[api.Release]) -> api.Release:
    """Return the strictest of the statement and the results of `read`, in each field."""
    names = {*statement.metric_names}.intersection(*(ceiling.app_metrics for ceiling in ceilings))
    early = names.difference(statement.last_round_metrics)
    early.intersection_update(*(ceiling.early_metrics for ceiling in ceilings))
    is_each_round = bool(names) and early == names
    integers = {*statement.integer_metrics}.union(*(ceiling.integer_metrics or () for ceiling in ceilings))
    filters = [custom for ceiling in ceilings for custom in ceiling.filters]
    return api.Release(
        arrays=tuple(name for name in statement.arrays if all(allows_array(each, name) for each in ceilings)),
        maximum_array_bytes=str(min(statement.array_bytes, *(ceiling.maximum_bytes for ceiling in ceilings))),
        maximum_replies=min(ceiling.maximum_replies for ceiling in ceilings),
        metrics=api.MetricRounds.EACH_ROUND if is_each_round else api.MetricRounds.LAST_ROUND,
        metric_names=tuple(sorted(names)),
        each_round_metrics=None if is_each_round else tuple(sorted(early)) or None,
        integer_metrics=tuple(sorted(integers & names)) or None,
        metric_decimals=min(statement.metric_decimals, *(ceiling.metric_decimals for ceiling in ceilings)),
        metric_record=ceilings[0].metric_record,
        minimum_examples=max(ceiling.minimum_examples or 0 for ceiling in ceilings) or None,
        clip_norm=min(_list_set(ceiling.clip_norm for ceiling in ceilings), key=float, default=None),
        integer_clip_norm=min(
            _list_set(ceiling.integer_norm for ceiling in ceilings), key=float, default=None
        ),
        epsilon=min(_list_set(ceiling.epsilon for ceiling in ceilings), key=float, default=None),
        round_to=max(_list_set(ceiling.round_to for ceiling in ceilings), key=float, default=None),
        reply_interval_seconds=max(ceiling.reply_interval_seconds for ceiling in ceilings),
        reply_deadline_seconds=min(
            statement.reply_deadline_seconds, *(ceiling.reply_deadline_seconds for ceiling in ceilings)
        ),
        filters=tuple(custom for place, custom in enumerate(filters) if custom not in filters[:place]),
    )


def allows_array(release: api.Release, name: str) -> bool:
    """A * in the name matches only a * in a pattern, so the pattern allows all that the name stands for."""
    return any(globs.matches(pattern, name) for pattern in release.arrays)


def _list_set(values: Iterable[str | None]) -> list[str]:
    return [value for value in values if value is not None]
