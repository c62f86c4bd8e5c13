"""Describes a `release` in plain words, with upper bounds of the data that an app can still send. Pure."""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping, Sequence

from federation.api import sentences
from federation.api.owner_rules import release as api

_METRIC_BYTES = 8
_LISTED_METRICS = 12
"""More names would push the end of their sentence out of a review."""

NOTICES: Mapping[str, str] = {
    api.Notice.ARRAYS_WITHHELD: "release.arrays omits arrays of the model, which come back unchanged",
    api.Notice.CLIPPED: "updates reach release.clipNorm, which scales larger ones down",
    api.Notice.INTEGERS_CLIPPED: "release.integerClipNorm may hold back integer arrays, such as counters",
    api.Notice.NOISE_ADDED: (
        "the dataset is private, so the change of each copy or person is clipped (by default to a norm of "
        "0.1) and their average gets noise, as do metrics"
    ),
    api.Notice.COUNTERS_UNCHANGED: "integer arrays, such as counters, do not change on a private dataset",
    api.Notice.ROUNDED: "most values of an update are unchanged after release.roundTo",
    api.Notice.METRICS_WITHHELD: "the egress policy withholds all metrics",
    api.Notice.METRICS_POSTPONED: "the egress policy withholds all metrics until the last round",
    api.Notice.SOME_METRICS_POSTPONED: "only release.eachRoundMetrics leave before the last round",
    api.Notice.PRIVATE_METRICS_WITHHELD: (
        "no metric leaves, because the dataset's spec.privacy.metrics lists none, or none of "
        "release.metricNames"
    ),
    api.Notice.PRIVATE_METRICS_POSTPONED: "the dataset is private, and metrics leave only in the last round",
    api.Notice.METRICS_NEED_ROUNDS: (
        "the egress policy withholds all metrics, because the training states no last round "
        "(num-server-rounds)"
    ),
    api.Notice.METRICS_UNLISTED: "no metric leaves, because the app reports none of release.metricNames",
    api.Notice.QUERY_FILTERED: "replies to queries keep only the numbers in release.metricNames",
    api.Notice.METRICS_LIMITED: (
        "the owner's knownMembers lets metrics leave only in the last round that the training states"
    ),
    api.Notice.FILTERED_UNDER_MASKS: (
        "the egress policy clips, rounds or filters arrays, and secure aggregation hides how much that "
        "changes averages and sums"
    ),
    api.Notice.VALUES_DROPPED: (
        "secure aggregation drops the app's lists, config records or arrays of evaluations; to add up "
        "counts, return them as arrays in replies to a query"
    ),
    api.Notice.UNDECLARED_OMITTED: (
        "the evaluation's lists, text or arrays were omitted, because the app does not list their records in "
        "`sends` under [tool.hanse]"
    ),
}
"""What each word of a gate means for the data scientist. Words of a later version are ignored."""

LIMITS_OF_UPDATES = (
    api.Notice.ARRAYS_WITHHELD,
    api.Notice.CLIPPED,
    api.Notice.NOISE_ADDED,
    api.Notice.ROUNDED,
)
"""With these notices, the hub's model learns less from an edge than its app has."""

AWAITING_THE_LAST_ROUND = frozenset(
    {
        api.Notice.METRICS_POSTPONED,
        api.Notice.SOME_METRICS_POSTPONED,
        api.Notice.PRIVATE_METRICS_POSTPONED,
        api.Notice.METRICS_LIMITED,
    }
)
"""With these notices, an edge has metrics that never leave if the training stops early."""

OUTPUT_LEAVES = "What the app prints and logs leaves too, because of `appOutput: Allow`."


def about_notices(notices: Collection[tuple[str, str]]) -> list[str]:
    """Return one sentence for each kind of notice. notices: pairs of a word and its cluster's name."""
    return [
        f"At {sentences.listed(clusters, 3)}, {text}."
        for word, text in NOTICES.items()
        if (clusters := sorted(cluster for notice, cluster in notices if notice == word))
    ]


def signal_bits(release: api.Release) -> int | None:
    """Return the bits in the moment of one reply and in whether it failed; None without a time grid."""
    if not release.reply_interval_seconds:
        return None
    moments = release.reply_deadline_seconds // release.reply_interval_seconds + 1
    return math.ceil(math.log2(2 * moments))


def bytes_per_round(release: api.Release) -> int:
    """Return the most bytes that the app chooses in one train reply and one evaluate reply."""
    return release.array_bytes + api.REPLIES_PER_ROUND * _METRIC_BYTES * len(release.app_metrics)


def bytes_per_training(release: api.Release, replies: int | None = None) -> int:
    """Return the most bytes that the app chooses in all replies, if the hub sends only train messages.

    replies: the bound of an approval, if there is one.
    """
    replies = replies or release.maximum_replies
    early_count = len(release.early_metrics)
    late_values = min(replies, api.REPLIES_PER_ROUND) * (len(release.app_metrics) - early_count)
    return replies * release.array_bytes + _METRIC_BYTES * (replies * early_count + late_values)


def bytes_in_allowance(release: api.Release, replies: int) -> int:
    """Return the most bytes in the replies of many runs, in which the hub can call every round the last."""
    return replies * (release.array_bytes + _METRIC_BYTES * len(release.app_metrics))


def describe(
    release: api.Release | None, *, states_rounds: bool = True, replies: int | None = None
) -> list[str]:
    """Return sentences about what leaves the edge. None is a rule without `release`."""
    if release is None:
        return ["The model, single numbers and the records that the app declares can leave."]
    lines = [*_arrays(release), _metrics(release, states_rounds)]
    if release.metrics is api.MetricRounds.LAST_ROUND and release.early_metrics:
        lines.append(f"In each earlier round, only {_list_metrics(release.early_metrics)} can leave.")
    lines.append("The example count is the one that the dataset declares.")
    if release.minimum_examples:
        lines.append(f"Nothing leaves with fewer than {release.minimum_examples:,} examples.")
    if release.filters:
        lines.append(f"Replies must pass the filters {', '.join(custom.name for custom in release.filters)}.")
    return [
        *lines,
        "Other values, names, error messages and log lines stay at the edge.",
        f"Up to {bytes_per_round(release):,} bytes per round can carry data, and "
        f"{bytes_per_training(release, replies):,} bytes in the {replies or release.maximum_replies:,} "
        "replies of a training.",
        _timing(release),
    ]


def _arrays(release: api.Release) -> list[str]:
    if not release.arrays:
        return ["No arrays leave."]
    subject = "All arrays" if "*" in release.arrays else f"Arrays named {', '.join(release.arrays)}"
    limit = f"up to {release.array_bytes:,} bytes (release.maximumArrayBytes)"
    lines = [f"{subject} leave, in the shapes that the hub sent, {limit}."]
    if release.clip_norm:
        lines.append(f"Their change is clipped to a norm of {release.clip_norm}.")
    if release.integer_norm:
        lines.append(f"The change of integer arrays has its own norm of at most {release.integer_norm}.")
    if release.round_to:
        lines.append(f"Their change is rounded to steps of {release.round_to}.")
    return lines


def _metrics(release: api.Release, states_rounds: bool) -> str:
    if not release.app_metrics:
        return "No metrics leave."
    if release.metrics is api.MetricRounds.LAST_ROUND and not states_rounds:
        return (
            f"Metrics named {_list_metrics(release.app_metrics)} may leave in the last round, but the "
            "training states no rounds, so none do; set num-server-rounds in spec.app.runConfig."
        )
    rounds = "each round" if release.metrics is api.MetricRounds.EACH_ROUND else "the last round"
    return (
        f"Metrics named {_list_metrics(release.app_metrics)} leave in {rounds}, "
        f"with {release.metric_decimals} decimal places."
    )


def _list_metrics(names: Sequence[str]) -> str:
    """Names with a slash, such as the cells of a confusion matrix, are the first to be only counted."""
    if len(names) > _LISTED_METRICS:
        names = sorted(names, key=lambda name: ("/" in name, name))
    return sentences.listed(names, _LISTED_METRICS)


def _timing(release: api.Release) -> str:
    bits = signal_bits(release)
    if bits is None:
        return "Replies leave immediately, so their timing can carry more data."
    return (
        f"Replies leave on a grid of {release.reply_interval_seconds} s, so the timing and success of each "
        f"reply can carry {bits} more {'bit' if bits == 1 else 'bits'}."
    )
