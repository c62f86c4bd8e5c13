"""Finds the owner's approvals and rejections that cover a request."""

from __future__ import annotations

import dataclasses
import datetime as dt
import hashlib
import itertools
import json
from collections.abc import Iterator, Mapping, Sequence

from edge_agent.policy import (
    findings,
    rules,
)
from edge_agent.policy.decision import Request, Use
from federation.api.owner_rules import approvals, comparisons
from federation.api.statuses import reasons

_Reason = reasons.ClusterReason

_UNKNOWN_TO_SERVICES = {
    "use",
    "strategy",
    "rounds",
    "client_app",
    "run_config",
    "privacy",
    "purpose",
    "creator",
    "project",
    "statement",
}


_NOT_COMPARED: Mapping[tuple[Use, Use], set[str]] = {
    (Use.TRAINING, Use.EVALUATION): {"use", "strategy", "rounds"},
    (Use.TRAINING, Use.SERVICE): _UNKNOWN_TO_SERVICES,
    (Use.EVALUATION, Use.SERVICE): _UNKNOWN_TO_SERVICES,
}
"""The terms that may differ, by the approved and the requested use."""

_OF_ANY_COMPARISON = {"use", "dataset", "creator"}
_OF_BASELINES = set(approvals.Terms.model_fields) - {"training", "purpose"}
"""The terms that a comparison must share with the approved training."""


def check_approval(request: Request, rule: rules.Rule, now: dt.datetime) -> findings.Finding | None:
    training = f"{request.namespace}/{request.training}"
    if not rule.manual_approval or training in rule.approved or find_valid_approval(request, rule, now):
        return None
    cause = ""
    if any(find_verdicts(request, rule, approvals.Result.APPROVED)):
        cause = ", because the last approval has expired"
    elif rule.has_rejected_code:
        cause = ", because the owner has rejected this code before"
    elif any(
        verdict.terms.training == training and verdict.result is approvals.Result.APPROVED
        for verdict in rule.verdicts
    ):
        cause = ", because it differs from what was approved"
    return findings.Finding(
        _Reason.APPROVAL_NEEDED,
        f"requires the owner's approval of {findings.quote(training)}{cause}. "
        f"The owner can give it with `hanse approve {training}`",
        waits=True,
    )


def find_valid_approval(request: Request, rule: rules.Rule, now: dt.datetime) -> approvals.Verdict | None:
    approved = itertools.chain(
        find_verdicts(request, rule, approvals.Result.APPROVED), _find_covering_approvals(request, rule)
    )
    return next((verdict for verdict in approved if not verdict.has_expired(now)), None)


def _find_covering_approvals(request: Request, rule: rules.Rule) -> Iterator[approvals.Verdict]:
    """Yield the approvals of the rule's `approvedWith`, if the request is one of its comparisons."""
    terms = request.terms
    if rule.has_rejected_code or terms.training not in rule.comparisons:
        return
    run_config = json.loads(request.run_config)
    run_configs = [run_config]
    if run_config.get(comparisons.REFERENCE_KEY) is True:
        without = {key: value for key, value in run_config.items() if key != comparisons.REFERENCE_KEY}
        run_configs += [without, without | {comparisons.REFERENCE_KEY: False}]
    variants = [dataclasses.replace(request, run_config=json.dumps(config)).terms for config in run_configs]
    compared = _OF_ANY_COMPARISON if rule.pins_app_and_settings else _OF_BASELINES
    for verdict in rule.verdicts:
        is_approval = verdict.result is approvals.Result.APPROVED
        if is_approval and verdict.terms.training == rule.approved_with and terms.use is Use.TRAINING:
            approved = verdict.terms.model_dump(include=compared)
            if any(variant.model_dump(include=compared) == approved for variant in variants):
                yield verdict


def find_verdicts(
    request: Request, rule: rules.Rule, result: approvals.Result
) -> Iterator[approvals.Verdict]:
    """Yield the verdicts about this request. The approval of a training also covers the use of its model."""
    if not rule.verdicts:
        return
    terms = request.terms
    for verdict in rule.verdicts:
        if verdict.result is not result or verdict.terms.training != terms.training:
            continue
        is_approval = result is approvals.Result.APPROVED
        ignored = _NOT_COMPARED.get((verdict.terms.use, terms.use), set()) if is_approval else set()
        if ignored and terms.use is Use.SERVICE and not terms.image:  # the edge's own brings no other code
            ignored = ignored | {"image"}
        if verdict.terms.model_dump(exclude=ignored) == terms.model_dump(exclude=ignored):
            yield verdict


def identify_approval(request: Request, verdict: approvals.Verdict | None) -> str:
    """Return a digest that changes only if the owner approves again. No verdict: a name is approved.

    Evaluations have their own count, so that a model service cannot use up the replies of its training. So
    does each comparison that the approval covers.
    """
    occasion = request.terms.training if verdict is None else verdict.occasion
    if verdict is not None and verdict.terms.training != request.terms.training:
        occasion += f" {request.terms.training}"
    if request.use is Use.EVALUATION:
        occasion += " evaluations"
    return hashlib.sha256(occasion.encode()).hexdigest()


def find_rejection_of_code(request: Request, candidates: Sequence[rules.Rule]) -> approvals.Verdict | None:
    """Return the latest rejection of the request's code, whatever the other terms were."""
    rejections = (
        verdict
        for rule in candidates
        for verdict in rule.verdicts
        if verdict.result is approvals.Result.REJECTED and _has_same_code(verdict.terms, request.terms)
    )
    return max(rejections, key=lambda verdict: verdict.at, default=None)


def _has_same_code(rejected: approvals.Terms, requested: approvals.Terms) -> bool:
    if requested.use is Use.TRAINING and rejected.use is not Use.TRAINING:
        return False  # the owner has rejected only the use of a model
    if rejected.app_digest or requested.app_digest:
        return rejected.app_digest == requested.app_digest
    # A service does not name the ClientApp of an image.
    return rejected.image == requested.image and requested.client_app in ("", rejected.client_app)


def mark_rejected_code(request: Request, candidates: Sequence[rules.Rule]) -> Sequence[rules.Rule]:
    """Return the rules, each with a need for an approval of exact terms if the code was rejected."""
    if find_rejection_of_code(request, candidates) is None:
        return candidates
    return [
        rule
        if rule.has_rejected_code
        else dataclasses.replace(rule, has_rejected_code=True, manual_approval=True, approved=frozenset())
        for rule in candidates
    ]
