"""Finds replies that a strategy can aggregate together, and averages metrics that some of them lack.

Flower's strategies require the same names from all clients, and otherwise end the run. Here arrays and
metrics are treated separately. A reply is excluded only if its arrays have other names than those of most
replies, or if it lacks the metric by which updates are weighted. A metric that some replies lack, or have as
NaN, is averaged over the other replies, except for a loss that is NaN on real rows.
"""

from __future__ import annotations

import collections
import contextlib
import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from flwr.app import Message, MetricRecord, RecordDict

from coordinator.aggregator.recording import round_metrics
from coordinator.aggregator.updates import checks
from federation.api import sentences
from federation.flower import messages as flower_messages

Outline = tuple[tuple[str, str, tuple[str, ...]], ...]
"""Kind and name of each array record and metric record of a reply, sorted, with the names of its arrays."""

_NAMED_KEYS = 3
_WEIGHT_ATTRIBUTES = ("weighted_by_key", "train_loss_key")
"""The attributes of Flower's strategies with the names of metrics by which they weight updates."""


@dataclass(frozen=True)
class Odd:
    """A reply that cannot be used: its index in the list, and the reason in words."""

    index: int
    how: str


def outline(message: Message) -> Outline:
    """Return the names in a reply. Config records are ignored, because they may differ."""
    content = message.content
    arrays = (("arrays", name, tuple(sorted(record))) for name, record in content.array_records.items())
    measured = (("metrics", name, ()) for name, _ in _records(message))
    return tuple(sorted((*arrays, *measured)))


def odd_ones(replies: Sequence[Message]) -> list[Odd]:
    """Return the replies whose outline differs from that of more than half of all replies with content.

    Empty if all are equal, or if no outline has such a majority, because then no reply is the exception.
    """
    outlines = {index: outline(reply) for index, reply in enumerate(replies) if reply.has_content()}
    if not outlines:
        return []
    common, count = collections.Counter(outlines.values()).most_common(1)[0]
    if count == len(outlines) or 2 * count <= len(outlines):
        return []
    return [
        Odd(index, _difference(reply_outline, common))
        for index, reply_outline in outlines.items()
        if reply_outline != common
    ]


def _difference(reply_outline: Outline, common: Outline) -> str:
    mine, common_keys = _keys(reply_outline), _keys(common)
    missing, extra = sorted(common_keys - mine), sorted(mine - common_keys)
    parts = [f"lacks {sentences.listed(missing, _NAMED_KEYS)}"] if missing else []
    parts += [f"has {sentences.listed(extra, _NAMED_KEYS)} besides"] if extra else []
    return f"its reply {' and '.join(parts) or 'names its records otherwise'}, unlike most others'"


def _keys(reply_outline: Outline) -> set[str]:
    return {f"{kind} {name}.{key}" for kind, name, keys in reply_outline for key in keys}


# -- Weights ------------------------------------------------------------------------------------


def weights_of(strategy: object, *, trains: bool) -> tuple[str, ...]:
    """Return the names of the metrics by which a strategy weights replies. For a wrapper, use the inner
    strategy.
    """
    if (inner := getattr(strategy, "strategy", None)) is not None:
        return weights_of(inner, trains=trains)
    named = _WEIGHT_ATTRIBUTES if trains else _WEIGHT_ATTRIBUTES[:1]
    return tuple(str(getattr(strategy, name)) for name in named if hasattr(strategy, name))


def without_weight(replies: Sequence[Message], names: Iterable[str]) -> list[Odd]:
    """Return the replies without a finite number for their weight.

    A name that no reply has is ignored, because the strategy's own error then says which metric it requires.
    """
    outliers = []
    for name in names:
        has = {index: _value(reply, name) for index, reply in enumerate(replies) if reply.has_content()}
        if all(value is None for value in has.values()):
            continue
        for index, value in has.items():
            if not _is_whole(value):
                has_it = "lacks it" if value is None else f"has {value}"
                outliers.append(Odd(index, f"updates are weighted by metric {name}, and its reply {has_it}"))
    return outliers


def counts_nothing(replies: Sequence[Message], names: Sequence[str]) -> bool:
    """Whether all replies have the weight 0, so that an average would divide by zero."""
    values = [_value(reply, name) for reply in replies if reply.has_content() for name in names[:1]]
    return bool(values) and all(value == 0 for value in values)


# -- Metrics ------------------------------------------------------------------------------------


def lacking(replies: Sequence[Message]) -> dict[int, list[str]]:
    """Return the metrics that a reply lacks, or has as NaN, while another reply has them, by the reply's
    index.
    """
    complete_metrics = {
        index: _list_measured(reply) for index, reply in enumerate(replies) if reply.has_content()
    }
    all_names: set[str] = set().union(*complete_metrics.values())
    return {index: sorted(all_names - has) for index, has in complete_metrics.items() if all_names - has}


def with_all_metrics(replies: Sequence[Message]) -> list[Message]:
    """Return the replies with the same names in all metric records. Missing metrics are NaN."""
    values: dict[str, dict[str, Any]] = {}
    for reply in replies:
        for name, record in _records(reply):
            values[name] = {**record, **values.get(name, {})}
    return [_completed(reply, values) if reply.has_content() else reply for reply in replies]


def _completed(reply: Message, values: Mapping[str, Mapping[str, Any]]) -> Message:
    records = dict(reply.content)
    for name, record in _records(reply):
        missing = {key: value for key, value in values[name].items() if key not in record}
        nothing = {
            key: [math.nan] * len(value) if isinstance(value, list) else math.nan
            for key, value in missing.items()
        }
        if nothing:
            records[name] = MetricRecord({**record, **nothing})
    if all(records[name] is record for name, record in reply.content.items()):
        return reply
    return flower_messages.with_content(reply, RecordDict(records))


Average = Callable[[list[RecordDict], str], MetricRecord]


def average_of(strategy: object, *, trains: bool) -> tuple[Average, str] | None:
    """Return a strategy's function that averages metrics, and the name of their weight; None if it does not
    define them.
    """
    while (inner := getattr(strategy, "strategy", None)) is not None:
        strategy = inner
    function = getattr(strategy, "train_metrics_aggr_fn" if trains else "evaluate_metrics_aggr_fn", None)
    weight = getattr(strategy, "weighted_by_key", checks.EXAMPLES_KEY)
    return None if function is None else (function, weight)


def average_the_rest(joint: MetricRecord, replies: Sequence[Message], average: Average, weight: str) -> None:
    """Average each metric whose result is NaN again, over the replies that have measured it.

    replies: as the clients have sent them, without the NaN of `with_all_metrics`.
    """
    names = [name for name, value in joint.items() if not _is_whole(value)]
    measured = [_list_measured(reply) for reply in replies] if names else []
    completed = with_all_metrics(replies) if names else []
    for name in names:
        having = [reply.content for reply, has in zip(completed, measured, strict=True) if name in has]
        with contextlib.suppress(ZeroDivisionError):  # all of them have the weight 0
            if having and name in (again := average(having, weight)):
                joint[name] = again[name]


def _list_measured(reply: Message) -> set[str]:
    """Return the metrics of a reply that enter an average."""
    metrics = _metrics(reply)
    has_rows = round_metrics.weigh(metrics) > 0
    return {
        name
        for name, value in metrics.items()
        if (
            _is_whole(value)
            if isinstance(value, list)
            else round_metrics.counts(name, value, has_rows=has_rows)
        )
    }


def _records(reply: Message) -> list[tuple[str, MetricRecord]]:
    """Return the metric records. Flower's own property for them builds a checked dictionary at each call."""
    if not reply.has_content():
        return []
    return [(name, record) for name, record in reply.content.items() if isinstance(record, MetricRecord)]


def _metrics(reply: Message) -> dict[str, Any]:
    return {name: value for _, record in _records(reply) for name, value in record.items()}


def _value(reply: Message, name: str) -> Any:
    return _metrics(reply).get(name)


def _is_whole(value: Any) -> bool:
    """Whether a metric exists and all of its values are finite."""
    numbers = value if isinstance(value, list) else [value]
    return value is not None and all(math.isfinite(number) for number in numbers)
