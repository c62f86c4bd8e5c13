"""The rules of a round: their values from the manifest, and whether a round meets them. Pure.

`check` is the only place that decides this, for every kind of app. The round state machine calls it whenever
the numbers of a round change. The hub calls it to pause a training before owners make a round fail.
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Callable, Collection
from fractions import Fraction
from typing import Any

from coordinator.aggregator.rounds import refusal_remedies, sentences
from federation.api import training
from federation.api.statuses import reasons


@dataclasses.dataclass(frozen=True, slots=True)
class RoundRules:
    """The rules of every round. The hub sends them again when the manifest changes.

    quorum: how many clusters, at least 1, are needed to start, and for every Train batch (at most as many as
        were asked).
    minimum_fraction: the part of the asked clusters, 0 to 1, that must send a valid reply to a Train batch.
    needs_members: the manifest allows no dropouts; see `members`.
    deadline_seconds: above 0, for every batch and every wait for clusters; None for no deadline.
    late_replies: what to do with a valid Train reply that arrives after its batch was closed.
    grace_seconds: how long a batch with enough replies waits for the others; None: until the deadline.
    over_provision_fraction: 0 to 1, how many more clusters are asked than a batch uses; 0: it uses all.
    rounds: from spec.strategy; 0 if only the app's ServerApp knows the number.
    deadline_from: when a batch's deadline begins; None: when it is sent.
    maximum_retries: from spec.client.maximumRestarts, see `retries`.

    The hub administrator sets the others, and they do not change:
    link_grace_seconds: how long a cluster may be disconnected before it counts as lost.
    start_grace_seconds: how long the start waits for further clusters once the quorum is connected.
    start_deadline_seconds: how long the start waits for a quorum, because importing an app may take minutes;
        None: as long as a round. After a restart, the clusters that took part have at least this time too.
    """

    quorum: int = 1
    minimum_fraction: Fraction = Fraction(0)
    deadline_seconds: float | None = None
    late_replies: training.LateReplies = training.LateReplies.DISCARD
    grace_seconds: float | None = None
    over_provision_fraction: Fraction = Fraction(0)
    rounds: int = 0
    deadline_from: training.DeadlineFrom | None = None
    link_grace_seconds: float = 30.0
    start_grace_seconds: float = 10.0
    start_deadline_seconds: float | None = None
    maximum_retries: int = 0
    needs_members: bool = False

    def needed(self, recipients: int, *, tolerant: bool = False) -> int:
        """Return how many of the `recipients` clusters must report. tolerant: see `Tally`."""
        if tolerant and self.quorum == 1 and not self.minimum_fraction:
            return 0
        return max(math.ceil(self.minimum_fraction * recipients), min(self.quorum, recipients))

    def taken(self, recipients: int) -> int:
        """Return how many clusters' valid replies are used: ceil(asked / (1 + f)), or more if more are
        needed.

        Source: over-selection of devices, Bonawitz et al. 2019, arXiv:1902.01046, section 2.2.
        """
        if not self.over_provision_fraction:  # this runs for each reply, and fractions are slow
            return recipients
        return max(math.ceil(recipients / (1 + self.over_provision_fraction)), self.needed(recipients))

    def with_lower_quorum(self, rules: RoundRules, recipients: int) -> RoundRules:
        """Return these rules with the quorum of `rules`, if that needs fewer of the recipients."""
        if rules.needed(recipients) >= self.needed(recipients):
            return self
        return dataclasses.replace(self, quorum=rules.quorum, minimum_fraction=rules.minimum_fraction)


def of_spec(spec: training.FederatedTrainingSpec, rounds: int = 0) -> RoundRules:
    """Return the rules in a manifest, without those of spec.round that only the hub applies."""
    names = {field.name for field in dataclasses.fields(RoundRules)} & type(spec.round).model_fields.keys()
    round_fields: dict[str, Any] = {name: getattr(spec.round, name) for name in names}
    for name in ("minimum_fraction", "over_provision_fraction"):
        round_fields[name] = Fraction(round_fields[name] or 0)
    return RoundRules(
        quorum=spec.clusters.required,
        rounds=rounds,
        maximum_retries=spec.client.maximum_restarts,
        needs_members=not spec.allows_dropouts,
        **round_fields,
    )


@dataclasses.dataclass(frozen=True, slots=True)
class Failure:
    """Why a cluster's reply does not count.

    cluster: its name, or `3 clusters` if names are unknown. why: part of a sentence.
    cause: the training's reason if such failures alone break the quorum.
    violation: the check that its update has failed; empty if it was not refused.
    is_stopped, public_cause: its gate has stopped the reply, and the cause if the gate has stated one.
    """

    cluster: str
    why: str
    cause: reasons.TrainingReason = reasons.TrainingReason.QUORUM_LOST
    violation: str = ""
    is_stopped: bool = False
    public_cause: str = ""


@dataclasses.dataclass(frozen=True, slots=True)
class Tally:
    """The numbers of clusters in the training phase of one round.

    pending: those that may still report.
    failures: only for messages, because they may be incomplete. Decide by `failed`.
    tolerant: the app may continue without any reply, unless the manifest raises the default quorum.
    """

    recipients: int
    reported: int
    pending: int = 0
    failures: Collection[Failure] = ()
    tolerant: bool = False

    @property
    def failed(self) -> int:
        return self.recipients - self.reported - self.pending


@dataclasses.dataclass(frozen=True, slots=True)
class Violation:
    """A rule that a round does not meet. message: the facts. remedy: the step after a failure.

    blocks: the round waits until it meets the rule, for example after a change of the manifest. Otherwise the
        training fails.
    """

    reason: reasons.TrainingReason
    message: str
    remedy: str = ""
    blocks: bool = False


_REMEDIES = {
    reasons.TrainingReason.CLIENT_APP_FAILED: "correct the ClientApp",
    reasons.TrainingReason.APP_TIMEOUT_EXCEEDED: sentences.RAISE_TIMEOUT,
    reasons.TrainingReason.DEADLINE_EXCEEDED: "raise spec.round.deadlineSeconds",
    reasons.TrainingReason.QUORUM_LOST: (
        "check these clusters, or lower spec.clusters.minimum or spec.round.minimumFraction"
    ),
}


def quorum_lost(rules: RoundRules, tally: Tally) -> Violation | None:
    """Too few clusters can still report. The reason is the first cause that alone explains it."""
    needed = rules.needed(tally.recipients, tolerant=tally.tolerant)
    lacking = needed - tally.reported - tally.pending
    if lacking <= 0:
        return None
    causes = [failure.cause for failure in tally.failures]
    reason = next(
        (cause for cause in _REMEDIES if causes.count(cause) >= lacking), reasons.TrainingReason.QUORUM_LOST
    )
    missing = sorted((failure.cluster, failure.why) for failure in tally.failures)
    facts = sentences.quorum_lost(tally.reported, tally.recipients, needed, missing, tally.pending)
    violations = [failure.violation for failure in tally.failures if failure.violation]
    if reason is reasons.TrainingReason.QUORUM_LOST and len(violations) >= lacking:
        return Violation(reason, facts, refusal_remedies.choose(violations) or _REMEDIES[reason])
    return Violation(reason, facts, _REMEDIES[reason])


CHECKS: tuple[Callable[[RoundRules, Tally], Violation | None], ...] = (quorum_lost,)
"""The first violation counts, so checks that fail a training come before those that block a round."""


def check(tally: Tally, at_start: RoundRules, current: RoundRules) -> Violation | None:
    """Return the first rule that a round violates, both with its value at the round's start and now.

    So a user who loosens a rule also means the current round, and a stricter rule applies from the next one.
    """
    for rule in CHECKS:
        if rule(at_start, tally) and (
            violation := rule(current.with_lower_quorum(at_start, tally.recipients), tally)
        ):
            return violation
    return None
