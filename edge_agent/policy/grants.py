"""Builds the terms on which an allowed training runs: its resources, and the protections of all rules."""

from __future__ import annotations

import dataclasses
import datetime as dt
from collections.abc import Sequence

from edge_agent.policy import (
    checks,
    idle_clients,
    rules,
    selection,
    verdicts,
)
from edge_agent.policy.decision import Allowed, Decision, Refused, Request, Use
from edge_agent.policy.findings import name_rule, quote
from federation.api import meta
from federation.api import training as training_api
from federation.api.statuses import reasons
from federation.policy import aggregators, members

_Reason = reasons.ClusterReason


def build_grant(
    request: Request, allowing: Sequence[rules.Rule], binding: Sequence[rules.Rule], now: dt.datetime
) -> Decision:
    """Return the terms on which a training runs, or a refusal if it cannot have one of the protections.

    allowing: the rules that allow it. binding: the Allow rules that select it, including those.
    """
    decided = _decide_by_strictest(request, allowing, binding, now)
    decided = _add_masks(request, binding, decided)
    decided = _add_attestation(request, binding, decided)
    return idle_clients.add_terms(request, binding, decided)


def _decide_by_strictest(
    request: Request, allowing: Sequence[rules.Rule], binding: Sequence[rules.Rule], now: dt.datetime
) -> Decision:
    """Choose among the rules that allow a training, and add the limits of all that select it."""
    by_egress = sorted(
        binding, key=lambda rule: (rule.egress_bytes_per_day is None, rule.egress_bytes_per_day or 0)
    )
    filtering = [rule for rule in by_egress if rule.release is not None]
    rule = next(rule for rule in (*filtering, *by_egress) if rule in allowing)
    strictest = filtering[0] if filtering else rule
    release = strictest.release
    if rival := next((selecting for selecting in filtering if selecting.release != release), None):
        message = (
            f"Rules {quote(strictest.name)} and {quote(rival.name)} on {request.cluster} both apply to this "
            "training, but each has a different release. Ask the edge's owner to narrow one of them"
        )
        return Refused(_Reason.POLICY_DENIED, strictest.name, message)
    # This is not one of the checks, or a rule without `release` could allow a small dataset.
    if release and (
        finding := checks.check_minimum_examples(request, release.minimum_examples or 1, "release")
    ):
        message = f"{name_rule(strictest.name, request.cluster)} {finding.message}"
        return Refused(finding.reason, strictest.name, message)
    limiting = rule if by_egress[0].egress_bytes_per_day is None else by_egress[0]
    verdict = verdicts.find_valid_approval(request, rule, now) if rule.manual_approval else None
    is_approved = request.use is not Use.SERVICE and all(candidate.manual_approval for candidate in allowing)
    approved_rounds = request.rounds
    if request.use is Use.EVALUATION:  # each approved round makes a model that may be evaluated
        approved_rounds = 0 if verdict is None else verdict.terms.rounds
    return Allowed(
        rule.name,
        _grant_resources(request, rule),
        policy=rule.policy,
        signed_by=selection.verify_signatures(request, rule),
        verdict=verdict,
        is_approved_by_name=rule.manual_approval and verdict is None,
        trusts_trainer=rule.trusts_trainer,
        hub_wheels=rule.hub_wheels,
        approved_replies=release.replies_in(approved_rounds)
        if release and is_approved and approved_rounds
        else None,
        approval=verdicts.identify_approval(request, verdict) if release and is_approved else None,
        egress_bytes_per_day=limiting.egress_bytes_per_day,
        egress_rule=None if limiting is rule else (limiting.policy, limiting.name),
        higher_limits=tuple(
            (selecting.policy, selecting.name, selecting.egress_bytes_per_day)
            for selecting in by_egress[1:]
            if selecting.egress_bytes_per_day is not None
        ),
        release=release,
        allows_output=all(selecting.allows_output for selecting in binding) and not request.promises_privacy,
        queue=next((candidate.queue for candidate in allowing if candidate.queue is not None), None),
        other_rules=tuple(selecting.name for selecting in binding if selecting is not rule),
        maximum_replicas=min(
            filter(None, (selecting.maximum_replicas for selecting in binding)), default=None
        ),
        tls_secret=next(filter(None, (selecting.tls_secret for selecting in binding)), None),
    )


def _add_masks(request: Request, binding: Sequence[rules.Rule], decided: Decision) -> Decision:
    """Add the masks that the training asks for, among as many known members as any of the rules demands."""
    rule = max(binding, key=lambda rule: rule.known_members)
    is_promised = request.privacy.get("secureAggregation") is not None
    is_needed = rule.known_members or (is_promised and request.strategy != training_api.EVALUATION)
    if not isinstance(decided, Allowed) or request.use is Use.SERVICE or not is_needed:
        return decided
    masks = members.Masks(has_all_metrics=decided.release is None)
    if rule.known_members:
        demand = f"{name_rule(rule.name, request.cluster)} requires secure aggregation"
        if not is_promised:
            message = f"{demand}. Set spec.privacy.secureAggregation: Required"
            return Refused(_Reason.PRIVACY_INSUFFICIENT, rule.name, message)
        try:
            keys = members.known_keys(request.config_maps, rule.known_members)
        except ValueError as error:
            message = (
                f"{demand}, but {error}. "
                "The edge's owner must add what `hanse gate key` prints at other edges"
            )
            return Refused(_Reason.POLICY_DENIED, rule.name, message)
        masks = dataclasses.replace(masks, known_members=rule.known_members, known_keys=keys)
    if not request.declared_examples:
        message = (
            f"secure aggregation weights updates by declared examples, and dataset {request.dataset} of "
            f"{request.cluster} declares none; its owner can set spec.declare.examples"
        )
        return Refused(_Reason.TOO_FEW_EXAMPLES, rule.name, message)
    release = decided.release or members.UNLIMITED
    if any(rule.known_members and rule.release is None for rule in binding):
        release = members.with_few_metrics(release)  # another rule's release does not lift this
    return dataclasses.replace(decided, masks=masks, release=release)


def _add_attestation(request: Request, binding: Sequence[rules.Rule], decided: Decision) -> Decision:
    """Have the gate verify the aggregator if the training asks for that. Any of the rules can demand it."""
    rule = max(binding, key=lambda rule: rule.attested_members)
    is_needed = rule.attested_members or request.confidential
    if not isinstance(decided, Allowed) or request.use is Use.SERVICE or not is_needed:
        return decided
    if not request.confidential:
        message = (
            f"{name_rule(rule.name, request.cluster)} requires an attested aggregator. "
            "Set spec.confidential: Required"
        )
        return Refused(_Reason.PRIVACY_INSUFFICIENT, rule.name, message)
    try:
        demand = aggregators.demand_of(request.config_maps, rule.attested_members)
    except ValueError as error:
        message = (
            f"{request.cluster} cannot verify aggregators because {error}. Ask the edge's owner to fix that"
        )
        return Refused(_Reason.POLICY_DENIED, rule.name, message)
    return dataclasses.replace(decided, attestation=demand)


def _grant_resources(request: Request, rule: rules.Rule) -> dict[str, str]:
    """Return the client's limits: the requested ones, or the rule's limits if none were requested.

    A trainer gets only its devices from the hub. With a tight limit, one person could make it fail.
    """
    if rule.trusts_trainer and request.use is Use.TRAINING:
        return {**rule.ceilings, **{name: wish for name, wish in request.limits.items() if "/" in name}}
    requested = {
        name: wish
        for name, wish in request.limits.items()
        # Kubernetes treats a limit of zero as no limit, except for devices.
        if name not in rule.ceilings or name == rules.GPU_RESOURCE or meta.quantity(wish) > 0
    }
    return {**rule.ceilings, **requested}
