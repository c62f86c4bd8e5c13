"""Summarises an owner's rules for the hub, where all data scientists can read them.

A summary has what an app must adapt to: what may leave, and which kinds of conditions exist. It has no names
of rules, trainings, keys or images, no digests, no hours, and no rule that denies. Only with
`publish: Requirements` does the hub also learn the allowed images and packages.
"""

from __future__ import annotations

from collections.abc import Sequence

from edge_agent.policy import rules
from edge_agent.policy.privacy import budget
from federation.api import cluster, sentences
from federation.api import policy as api
from federation.api.owner_rules import release as release_api
from federation.api.owner_rules import release_words


def describe_rules(
    dataset: str, policies: Sequence[api.EdgePolicy], protection: budget.Protection | None
) -> tuple[str, ...]:
    """Return one sentence for each published rule that can allow a training on the dataset."""
    summaries = sorted(
        {
            sentences.bounded(_describe_rule(rule, protection), cluster.MAXIMUM_RULE_CHARACTERS)
            for _, rule in _list_published_rules(dataset, policies)
        }
    )
    if len(summaries) > cluster.MAXIMUM_RULES:
        listed_count = cluster.MAXIMUM_RULES - 1
        summaries[listed_count:] = [f"There are {len(summaries) - listed_count} more rules."]
    return tuple(summaries)


def list_requirements(dataset: str, policies: Sequence[api.EdgePolicy]) -> tuple[cluster.Requirements, ...]:
    """Return what `hanse apply` can check of the published rules; nothing if they are too many."""
    entries = dict.fromkeys(
        _read_requirements(rule, is_detailed=policy.spec.publish is api.Publication.REQUIREMENTS)
        for policy, rule in _list_published_rules(dataset, policies)
    )
    return tuple(sorted(entries, key=repr)) if len(entries) <= cluster.MAXIMUM_RULES else ()


def _list_published_rules(
    dataset: str, policies: Sequence[api.EdgePolicy]
) -> list[tuple[api.EdgePolicy, rules.Rule]]:
    if any(_denies_all(rule, dataset) for policy in policies for rule in rules.read(policy)):
        return []
    return [
        (policy, rule)
        for policy in policies
        if policy.spec.publish is not api.Publication.NOTHING
        for rule in rules.read(policy)
        if _covers(rule, dataset) and not rule.denies and not rule.unusable
    ]


def _read_requirements(rule: rules.Rule, *, is_detailed: bool) -> cluster.Requirements:
    """Without details, it has only what follows from the rule's sentence."""

    def publish_patterns(patterns: tuple[str, ...] | None) -> tuple[str, ...] | None:
        fits = len(patterns or ()) <= cluster.MAXIMUM_PATTERNS and all(len(p) <= 256 for p in patterns or ())
        return patterns if is_detailed and fits else None

    names = None if rule.packages is None else rule.packages.names
    size = rule.package_bytes if is_detailed else None
    return cluster.Requirements(
        signature=rule.signers is not None,
        own_image=rule.needs_own_image,
        images=publish_patterns(rule.images),
        package_names=publish_patterns(names),
        package_bytes=0 if rule.relies_on_images else size and min(size, 2**53),
        hides_images=publish_patterns(rule.images) != rule.images,
        hides_packages=(publish_patterns(names), size) != (names, rule.package_bytes),
    )


def describe_release(release: release_api.Release | None) -> str:
    """Return what completes "a training may send"."""
    if release is not None and release.limits_from is not None:
        return "what the owner has approved for the project"
    if release is None:
        return "anything"
    arrays = "no arrays"
    if release.arrays:
        arrays = "all arrays" if "*" in release.arrays else f"the arrays {sentences.listed(release.arrays)}"
        steps = (("clipped to", release.clip_norm), ("rounded to", release.round_to))
        if changes := ", ".join(f"{step} {value}" for step, value in steps if value):
            arrays += f" (changes {changes})"
    rounds = "each round" if release.metrics is release_api.MetricRounds.EACH_ROUND else "the last round"
    metrics = f"{sentences.listed(release.app_metrics)} in {rounds}" if release.app_metrics else "no metrics"
    if release.metrics is release_api.MetricRounds.LAST_ROUND and release.early_metrics:
        metrics += f", and {sentences.listed(release.early_metrics)} in each round"
    return f"{arrays}; {metrics}; up to {release_words.bytes_per_round(release):,} bytes a round"


def describe_privacy(protection: budget.Protection, epsilon: str | None, *, has_trainer: bool) -> str:
    """Describe what leaves a private dataset. epsilon: of one training; None for the whole budget."""
    privacy = protection.privacy
    sums = "noisy sums of a DP-SGD trainer" if has_trainer else f"noisy averages of {privacy.parts} parts"
    turns = 1 if has_trainer else len(protection.turns)
    return (
        f"{sums}, each after up to {turns * privacy.turn_seconds} s, for epsilon "
        f"{epsilon or privacy.epsilon} of a budget of {privacy.epsilon} per {privacy.unit_name}"
    )


def _describe_rule(rule: rules.Rule, protection: budget.Protection | None) -> str:
    conditions = {
        "a listed creator": rule.creators is not None,
        "a listed purpose": rule.purposes is not None,
        "a signed app": rule.signers is not None,
        "a listed app": rule.digests is not None,
        "a listed image": rule.images is not None,
        "limited packages": rule.packages is not None,
        "limited settings": rule.run_config is not None,
        "a listed strategy": rule.strategies is not None,
        "differential privacy": rule.maximum_epsilon is not None,
        f"secure aggregation among {rule.known_members} known members": bool(rule.known_members),
        "an attested aggregator": bool(rule.attested_members),
        f"{rule.attested_members} known members": rule.attested_members > 1,
        f"stopAfterIdleSeconds of at most {rule.maximum_idle_seconds}": bool(rule.maximum_idle_seconds),
        "the owner's approval": rule.manual_approval,
    }
    subject = "Trainings" if rule.trainings is None else "Listed trainings"
    if needs := [need for need, is_needed in conditions.items() if is_needed]:
        subject += f" with {' and '.join(needs)}"
    epsilon = rule.release.epsilon if rule.release else None
    leaves = describe_release(rule.release)
    if protection is not None:
        leaves = describe_privacy(protection, epsilon, has_trainer=rule.trusts_trainer)
    elif rule.trusts_trainer:
        leaves = "nothing, because the rule is for private datasets"
    parts = [f"{subject} may send {leaves}"]
    if rule.egress_bytes_per_day is not None:
        parts.append(f"up to {sentences.size(rule.egress_bytes_per_day, binary=True)} a day")
    if rule.windows is not None:
        parts.append("at certain hours")
    return "; ".join(parts) + "."


def _covers(rule: rules.Rule, dataset: str) -> bool:
    return rule.datasets is None or dataset in rule.datasets


def _denies_all(rule: rules.Rule, dataset: str) -> bool:
    selectors = (rule.trainings, rule.images, rule.digests, rule.signers, rule.strategies, rule.windows)
    is_for_all = all(selector is None for selector in (*selectors, rule.creators, rule.purposes))
    selects_all = _covers(rule, dataset) and is_for_all
    return rule.denies and ((selects_all and not rule.halts) or bool(rule.unusable))
