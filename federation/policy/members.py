"""What an owner demands of secure aggregation, and which gates they know."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Mapping

from federation.api import gate_terms
from federation.api.owner_rules import release

_KEY = re.compile(r"sha256:[0-9a-f]{64}")

UNLIMITED = release.Release(
    arrays=("*",),
    maximum_array_bytes="1Ti",
    maximum_replies=10_000_000,
    metrics=release.MetricRounds.EACH_ROUND,
    metric_decimals=15,
    reply_interval_seconds=0,
    reply_deadline_seconds=gate_terms.LONGEST_ROUND_SECONDS,
)
"""For masks under a rule without `release`: the gate must build the reply, but has nothing to withhold."""


def with_few_metrics(terms: release.Release) -> release.Release:
    """Return terms whose metrics leave no more often and no more exactly than a `release` lets by default.

    Metrics are not masked, and exact losses of models that the hub chooses reveal whole rows.
    """
    default = release.Release()
    rounds = default.metrics if terms.metrics is release.MetricRounds.EACH_ROUND else terms.metrics
    decimals = min(terms.metric_decimals, default.metric_decimals)
    return terms.model_copy(
        update={"metrics": rounds, "metric_decimals": decimals, "each_round_metrics": None}
    )


@dataclasses.dataclass(frozen=True, slots=True)
class Masks:
    """How a gate masks.

    known_keys: None if the owner demands nothing, and so believes the hub's list of members.
    has_all_metrics: the rule has no `release`, so the app chooses the names of metrics and of further arrays.
    """

    known_members: int = gate_terms.MINIMUM_MEMBERS
    known_keys: tuple[str, ...] | None = None
    has_all_metrics: bool = False

    @property
    def is_demanded(self) -> bool:
        """Whether the owner demands the masks. Otherwise the hub may have invented the other members."""
        return self.known_keys is not None

    def describe(self, *, shares_noise: bool) -> str:
        """Say what is masked. shares_noise: The dataset's owner has agreed to share the noise."""
        which = "that you know"
        if not self.is_demanded:
            which = "that the hub may have invented (privacy.secureAggregation in the rule prevents that)"
        unmasked = "Metrics and the declared examples are not masked."
        if shares_noise:
            unmasked = (
                "You have agreed to share the noise (spec.privacy.noise), so metrics are masked too in each "
                "round in which all members do. The declared examples are not masked."
            )
        return (
            f"Arrays leave masked, for a sum with those of at least {self.known_members - 1} gates {which}. "
            f"{unmasked}"
        )


def describe_without_release(terms: release.Release) -> list[str]:
    """Return what leaves with masks under a rule without `release`."""
    rounds = "each round" if terms.metrics is release.MetricRounds.EACH_ROUND else "the last round"
    return [
        "All arrays of updates and of replies to queries leave, with the app's names and shapes.",
        f"Metrics of any name leave in {rounds}, with {terms.metric_decimals} decimal places.",
        "Lists, config records, error texts and log lines stay at the edge.",
    ]


def known_keys(config_maps: Mapping[str, Mapping[str, str]], known_members: int) -> tuple[str, ...]:
    """Return the keys of the gates that the owner knows.

    Raises: ValueError, as a part of a sentence that the hub may read.
    """
    entries = config_maps.get(gate_terms.KNOWN_MEMBERS, {})
    fingerprints = {name: text.lstrip("\ufeff").strip().lower() for name, text in sorted(entries.items())}
    for name, fingerprint in fingerprints.items():
        if not _KEY.fullmatch(fingerprint):
            raise ValueError(f"entry {name} of its ConfigMap {gate_terms.KNOWN_MEMBERS} is not a key")
    keys = tuple(sorted(set(fingerprints.values())))
    if len(keys) < known_members - 1:
        raise ValueError(
            f"its ConfigMap {gate_terms.KNOWN_MEMBERS} has {len(keys)} of {known_members - 1} keys"
        )
    return keys
