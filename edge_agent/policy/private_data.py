"""Decides what a training that the policy allows may do with a private dataset."""

from __future__ import annotations

import dataclasses
import math
import posixpath
from collections.abc import Mapping

from edge_agent.policy import decision, sources
from edge_agent.policy.findings import name_rule, quote
from edge_agent.policy.privacy import accountant, budget
from federation.api import dataset
from federation.api.owner_rules import comparisons, dataset_privacy, release
from federation.api.statuses import reasons

DEFAULT_CLIP_NORM = 0.1
MINIMUM_EPSILON = 0.01
MAXIMUM_ROUNDS = 10_000
"""The budget file has a line for each round."""

_Reason = reasons.ClusterReason


def restrict(
    request: decision.Request,
    allowed: decision.Allowed,
    protection: budget.Protection | None,
    available: float,
) -> decision.Allowed | decision.Refused:
    """Return the decision with its privacy terms, and with the release that applies to each copy.

    available: the budget less what other trainings have spent or will spend, as a cost.
    """
    title = f"dataset {request.dataset} of {request.cluster}"
    if protection is None:
        if not allowed.trusts_trainer and (allowed.release is None or allowed.release.epsilon is None):
            return allowed
        field = "privacy.trainer" if allowed.trusts_trainer else "release.epsilon"
        subject = name_rule(allowed.rule, request.cluster)
        message = (
            f"{subject} sets {field}, but dataset {quote(request.dataset)} has no spec.privacy. "
            "Ask the edge's owner to fix the rule or the dataset"
        )
        return decision.Refused(_Reason.PRIVACY_INSUFFICIENT, allowed.rule, message)
    if allowed.masks is not None and allowed.masks.has_all_metrics:  # its release only stands for "no limits"
        allowed = dataclasses.replace(
            allowed, release=None, masks=dataclasses.replace(allowed.masks, has_all_metrics=False)
        )
    rule = allowed.release or _make_default_release(protection)
    epsilon = _find_smallest(
        rule.epsilon, _read_promise(request, "epsilon"), default=float(protection.privacy.epsilon)
    )
    clip_norm = _find_smallest(
        rule.clip_norm, _read_promise(request, "clippingNorm"), default=DEFAULT_CLIP_NORM
    )
    if cause := _find_obstacle(request, epsilon, clip_norm):
        return decision.Refused(_Reason.PRIVACY_INSUFFICIENT, allowed.rule, f"{title} is private, {cause}")
    if allowed.trusts_trainer and rule.filters:
        message = (
            f"{name_rule(allowed.rule, request.cluster)} trusts a trainer, but release.filters would see "
            "everyone's records before the noise. Ask the edge's owner to remove them for this app"
        )
        return decision.Refused(_Reason.POLICY_DENIED, allowed.rule, message)
    allowance = accountant.compute_cost(epsilon, protection.delta)
    if allowance > available + budget.TOLERANCE:
        message = f"{title} {_describe_shortfall(request.rounds, allowance, available, protection)}"
        return decision.Refused(_Reason.PRIVACY_BUDGET_EXCEEDED, allowed.rule, message)
    if protection.privacy.reply_time is dataset_privacy.ReplyTime.FIXED and not rule.reply_interval_seconds:
        # After the turns, the gate removes the copies' files. The grid hides how long that takes.
        rule = rule.model_copy(update={"reply_interval_seconds": 1})
    return dataclasses.replace(
        allowed,
        # The minimum is about the whole dataset. Each copy reports only the examples of its part.
        release=limit_metrics(rule, protection.privacy).model_copy(update={"minimum_examples": None}),
        privacy=budget.PrivateTraining(
            privacy=protection.privacy,
            marks=protection.marks,
            trainer_persons=request.declared_examples if allowed.trusts_trainer else None,
            allowance=allowance,
            clip_norm=clip_norm,
        ),
    )


def limit_metrics(rule: release.Release, privacy: dataset_privacy.DatasetPrivacy) -> release.Release:
    """Return the rule with the metrics that have a range. The budget pays for all once, or in each round."""
    names = tuple(metric.name for metric in privacy.metrics if metric.name in rule.app_metrics)
    return rule.model_copy(update={"metric_names": names, "each_round_metrics": None})


def describe(terms: budget.PrivateTraining, rule: release.Release) -> list[str]:
    """Return what leaves, as sentences for the owner."""
    privacy, epsilon = terms.privacy, accountant.format_spent(terms.allowance, terms.delta)
    source = (
        f"Only the noisy average of {privacy.parts} copies of the app, each of which sees its own part of "
        "the data."
    )
    caution = (
        "A malicious app can also signal to the hub through load, so list the apps that you allow in your "
        "rule."
    )
    if terms.has_trainer:
        source = (
            f"Only the app's sum over all {privacy.unit_name}s, with noise, divided by the {terms.divisor:,} "
            "that the dataset declares."
        )
        caution = (
            "You trust this app to run DP-SGD: it sees everyone's records, and the gate cannot check that it "
            "clips each one's change. If it does not, this epsilon does not hold."
        )
    return [
        source,
        f"Arrays: {', '.join(rule.arrays) or 'none'}. Metrics: {', '.join(rule.app_metrics) or 'none'}.",
        "Arrays of integers do not change in a model that has floats.",
        f"This spends epsilon {epsilon} of {privacy.epsilon} per {privacy.unit_name}: "
        f"{accountant.explain_cost(terms.allowance, privacy.unit_name)}.",
        f"Each reply takes {len(terms.turns) * privacy.turn_seconds} s; a round's deadline must be longer."
        if privacy.reply_time is dataset_privacy.ReplyTime.FIXED
        else "The time of each reply, which the app can choose: spec.privacy.replyTime is WhenReady.",
        caution,
    ]


def describe_shared_noise(epsilon: float, privacy: dataset_privacy.DatasetPrivacy, members: int) -> str:
    """Return the price of shared noise, as a part of a sentence. members: the rule's knownMembers."""
    against_one, against_all = (
        accountant.compute_epsilon_against_members(epsilon, float(privacy.delta), members, colluding)
        for colluding in (1, members - 1)
    )
    return (
        f"with equal budgets, epsilon {epsilon:.3g} per {privacy.unit_name} becomes {against_one:.3g} "
        f"against one other member, and {against_all:.3g} if {members - 1} of them work together"
    )


def warn_of_row_unit(spec: dataset.EdgeDatasetSpec) -> str:
    """Return a sentence if a dataset names its persons and protects only rows; otherwise an empty one."""
    person = spec.columns.person if spec.columns else None
    if spec.privacy is None or spec.privacy.has_persons or person is None:
        return ""
    return (
        f"spec.columns.person is {person}, but epsilon {spec.privacy.epsilon} holds per row, so a person "
        "with several rows is protected less; set spec.privacy.unit: Person when no training runs"
    )


def _make_default_release(protection: budget.Protection) -> release.Release:
    """Return the release of a rule without one. Budget and turns limit the number and time of replies."""
    return release.Release(
        arrays=("*",),
        metric_names=tuple(metric.name for metric in protection.privacy.metrics),
        maximum_replies=3 * MAXIMUM_ROUNDS,
        reply_interval_seconds=0,
        reply_deadline_seconds=86_400,
    )


def _find_obstacle(request: decision.Request, epsilon: float, clip_norm: float) -> str:
    if request.use is not decision.Use.TRAINING:
        return "so no model service may evaluate on it; ask its owner for another dataset"
    if request.processes > 1:
        return "so a client cannot run on several ranks; remove spec.client.processes"
    # The gate would refuse the queries of `hanse datasets compare`. This spares starting the copies.
    if request.training == comparisons.name_dataset_comparison(request.dataset):
        return "so its statistics do not leave; compare the other clusters"
    if not 0 < request.rounds <= MAXIMUM_ROUNDS:
        return (
            f"so a training must state 1 to {MAXIMUM_ROUNDS} rounds; set num-server-rounds "
            "in spec.app.runConfig"
        )
    if epsilon < MINIMUM_EPSILON or not 1e-12 <= clip_norm <= 1e12:
        return (
            f"and needs an epsilon of at least {MINIMUM_EPSILON} and a clipping norm from 1e-12 to 1e12; fix "
            "spec.privacy.differentialPrivacy or ask its owner"
        )
    if request.declared_examples is None:
        return "so its replies need a public weight; its owner can set a round spec.declare.examples"
    return ""


def _describe_shortfall(
    rounds: int, allowance: float, available: float, protection: budget.Protection
) -> str:
    delta = protection.delta
    left = accountant.format_remaining(available, delta)
    amounts = (
        f"has epsilon {left} left per {protection.privacy.unit_name}, and the training needs "
        f"{accountant.format_spent(allowance, delta)}; at its noise the budget allows "
        f"{max(0, math.floor(rounds * available / allowance))} of {rounds} rounds"
    )
    if float(left) < MINIMUM_EPSILON:
        return f"{amounts}; ask its owner"
    return f'{amounts}; set these rounds and spec.privacy.differentialPrivacy.epsilon: "{left}"'


def _read_promise(request: decision.Request, field: str) -> object:
    promise = request.privacy.get("differentialPrivacy")
    return promise.get(field) if isinstance(promise, Mapping) else None


def _find_smallest(*texts: object, default: float) -> float:
    """Return the smallest of the stated numbers; 0 if the hub has sent something else."""
    try:
        numbers = [float(str(text)) for text in texts if text is not None]
    except ValueError:
        return 0.0
    return min(numbers, default=default) if all(map(math.isfinite, numbers)) else 0.0


def read_protection(spec: dataset.EdgeDatasetSpec) -> budget.Protection | None:
    """Return how a dataset is protected; None if it is not private."""
    if spec.privacy is None:
        return None
    marks = (f"name/{spec.name}", sources.describe(spec.volume).mark)
    privacy = spec.privacy
    if privacy.unit is dataset_privacy.Unit.PERSON and privacy.record_key is None and spec.columns:
        privacy = privacy.model_copy(update={"record_key": spec.columns.person})
    return budget.Protection(privacy=privacy, marks=tuple(f"{posixpath.normpath(mark)}/" for mark in marks))
