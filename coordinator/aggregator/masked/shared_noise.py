"""The hub's part in sharing the noise of private datasets. Pure.

At the start, each gate states whether its owner shares noise at any size. If all do, the hub asks for
undivided sums until the training ends, also of metrics. Otherwise it asks for divided arrays alone. It asks
for even shares only if all gates have stated that they can read that request.

With even shares, each of k members adds 1 / k of the strictest member's variance. If it costs no more noise
in total, each adds 1 / k of its own instead, and the stricter ones make up the shortfall. A gate adds its
share to every float array of the round's message, even a counter, because all members sign that message,
whereas the hub controls what a gate remembers from earlier rounds.

The request for even shares is part of the signed invitation, so no member relies on a share that another gate
was not asked to add.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

import numpy as np
from flwr.app import Message, MetricRecord

from coordinator.aggregator import noise_report
from coordinator.aggregator.masked import updates
from coordinator.aggregator.rounds import events
from federation.api.statuses.training_privacy import NoiseReason
from federation.masks import messages, ring, rules
from federation.models import metric_noise

_SUMS = {events.Kind.TRAIN: messages.Sums.ARRAYS, events.Kind.EVALUATE: messages.Sums.METRICS}
_OLDER_SUMS = {
    events.Kind.TRAIN: messages.Sums.OLDER_ARRAYS,
    events.Kind.EVALUATE: messages.Sums.OLDER_METRICS,
}
_STATEMENTS = (
    NoiseReason.OWNERS_AGREED,
    NoiseReason.DATASET_NOT_PRIVATE,
    NoiseReason.MEMBERS_NOT_KNOWN,
    NoiseReason.UPDATES_ROUNDED,
)


class Agreement:
    """What the members have stated at the start.

    introductions: by cluster, in the order of the members, the reply with its gate's Identity.
    """

    def __init__(self, introductions: Mapping[str, Message]) -> None:
        self._statements = {cluster: _read_statement(reply) for cluster, reply in introductions.items()}
        self.is_unanimous = set(self._statements.values()) == {NoiseReason.OWNERS_AGREED}
        self._knows_even_shares = all(
            reply.content[messages.RECORD].get(messages.EVEN_SHARES_FIELD) is True
            for reply in introductions.values()
        )

    def choose_sums(self, kind: events.Kind) -> messages.Sums | None:
        """Return what the invitation to a round of this kind asks for."""
        if not self.is_unanimous:
            return None
        return (_SUMS if self._knows_even_shares else _OLDER_SUMS).get(kind)

    def explain(self, current: rules.Round) -> noise_report.Sharing:
        """Return why the updates of a round share their noise or not."""
        if current.grid.is_shared:
            return noise_report.Sharing(
                NoiseReason.OWNERS_AGREED if self.is_unanimous else NoiseReason.EQUAL_SIZES
            )
        for reason in NoiseReason:
            clusters = sorted(name for name, stated in self._statements.items() if stated is reason)
            if clusters and reason is not NoiseReason.OWNERS_AGREED:
                return noise_report.Sharing(reason, tuple(clusters))
        names = list(self._statements)
        if changed := sorted(names[offer.member] for offer in current.view.offers if offer.noise is None):
            return noise_report.Sharing(NoiseReason.SETTINGS_CHANGED, tuple(changed))
        return noise_report.Sharing(NoiseReason.CLIPPING_DIFFERS)


def _read_statement(reply: Message) -> NoiseReason:
    stated = reply.content[messages.RECORD].get(messages.SHARING_FIELD)
    if stated is None:
        return NoiseReason.OLDER_GATE
    return next((reason for reason in _STATEMENTS if reason == stated), NoiseReason.OWNER_NOT_AGREED)


def can_sum_metrics(current: rules.Round) -> bool:
    """Whether all offers are for the same metrics, and enough of their members know each other."""
    return bool(current.grid.metrics) and not current.exposed(current.offers)


def unmask_metrics(
    arrived: Sequence[updates.Update], masks: Sequence[ring.Mask], grid: ring.Grid, divisor: int
) -> dict[str, metric_noise.Term]:
    """Return each metric's mean over all members, with its noise. divisor: of all updates together."""
    receipts = [update.receipt for update in arrived if isinstance(update.receipt, messages.MetricsReceipt)]
    scale = grid.metrics_scale()
    total = np.array([receipt.sums for receipt in receipts], scale.dtype).sum(axis=0)
    positions = ring.to_average(grid.create_metrics_masker(masks).apply(total), np.zeros(()), divisor, scale)
    sigma = math.hypot(*(receipt.sigma for receipt in receipts)) * scale.step / divisor
    metrics = {}
    for metric, position in zip(grid.metrics, positions, strict=True):
        value = float(np.interp(position, (-1, 1), (metric.minimum, metric.maximum)))
        deviation = sigma * (metric.maximum - metric.minimum) / 2
        noise = metric_noise.Scale(deviation, metric.minimum, metric.maximum)
        metrics[metric.name] = metric_noise.Term(value, divisor, noise)
    return metrics


def add_metrics(reply: Message, metrics: Mapping[str, metric_noise.Term]) -> Message:
    """Return a reply with the means over all members. So each weighted average of the replies is right."""
    for_app = updates.with_arrays(reply, {})
    values = {name: term.value for name, term in metrics.items()}
    for name, record in list(for_app.content.metric_records.items()):
        for_app.content[name] = MetricRecord({**values, **record})
    return for_app
