"""Combines the owner's rules into one decision: may this training run here now, and if not, why?

A training may run if one rule allows it and no rule denies it. Without a policy nothing may run. An
additional Deny rule never allows more, and the order of policies and rules does not matter. `now` is an
argument.

A rule has three kinds of fields. Its selectors (trainings, creators, purposes, datasets, images, apps,
strategies) say which trainings it is about. Its conditions (schedule, approval, most limits) say whether it
allows them now. Its protections (release, masks, attestation, the daily limit, the idle limit) hold for
every training that it selects, whichever rule allows it. Otherwise a hub could shed a protection by breaking
a condition, or by waiting for the night.

The owner's rejection of a training holds against all rules. It also holds for the code: with another name,
purpose or setting, that code needs the owner's approval under every rule.

The hub says whether it asks for an evaluation, which needs no approval of its own. So an evaluation gets less
than a training: one round, no message but `evaluate`, and under a `release` no arrays.

A rule with `release.limitsFrom` is a protection too. Each training that it selects needs the approval of its
project, which takes the place of any other rule's approval; see `projects`.

Trust in a trainer is a permission: only a rule that allows the training gives it. While such a rule waits, no
other rule starts the training, because copies of the app would then spend the budget.
"""

from __future__ import annotations

import collections
import dataclasses
import datetime as dt
from collections.abc import Sequence

from edge_agent.policy import (
    ceilings,
    checks,
    grants,
    kept_approvals,
    projects,
    rules,
    selection,
    shortfalls,
    verdicts,
)
from edge_agent.policy.decision import Allowed, Decision, Refused, Request, Use, Waiting
from edge_agent.policy.findings import name_rule, quote_training
from federation.api import policy as api
from federation.api import training as training_api
from federation.api.owner_rules import approvals, statements
from federation.api.statuses import reasons

_Reason = reasons.ClusterReason


def decide(request: Request, policies: Sequence[api.EdgePolicy], now: dt.datetime) -> Decision:
    """Decide by all rules of all policies. `now` has a time zone.

    Invariant: an additional Deny rule never turns Refused or Waiting into Allowed, and order does not matter.
    """
    return decide_by_rules(
        request, [rule for policy in policies for rule in rules.read(policy)], now, len(policies)
    )


def decide_by_rules(
    request: Request, candidates: Sequence[rules.Rule], now: dt.datetime, policies: int = 1
) -> Decision:
    """Decide by rules that were already parsed. `policies` is the number of policies that they came from."""
    decided = _decide_without_halts(request, candidates, now, policies)
    for rule in _sort_rules([rule for rule in candidates if rule.halts]):
        if isinstance(decided, Allowed) and selection.applies(request, rule, now):
            message = (
                f"The owner of {request.cluster} has halted the edge. "
                "The training continues when the owner lifts the halt"
            )
            return Waiting(_Reason.HALTED, rule.name, None, message)
    return decided


def _decide_without_halts(
    request: Request, candidates: Sequence[rules.Rule], now: dt.datetime, policies: int
) -> Decision:
    if policies == 0:
        message = (
            f"{request.cluster} has no EdgePolicy, so it does not run any training. "
            f"Ask the edge's owner to create one that allows {quote_training(request)}"
        )
        return Refused(_Reason.NO_POLICY, "", message)
    if request.use is Use.EVALUATION and (request.strategy, request.rounds) != (training_api.EVALUATION, 1):
        message = (
            f"{request.cluster} evaluates a model only in a single round of the {training_api.EVALUATION} "
            "strategy. Remove the hanse.dev/evaluates annotation from the training"
        )
        return Refused(_Reason.POLICY_DENIED, "", message)
    ordered = _sort_rules(verdicts.mark_rejected_code(request, kept_approvals.waive(request, candidates)))
    request = projects.add_project(request, ordered, now)
    # 1. A denial or a rejection overrides all other rules.
    if (veto := _find_veto(request, ordered, now)) is not None:
        return veto
    permitting = [rule for rule in ordered if not rule.denies]
    if (project_rule := projects.find_rule(request, permitting, now)) is not None:
        return _decide_in_project(request, project_rule, ordered, now)
    decided, binding, needs_approval = _decide_by_permitting(request, permitting, now)
    # 4. Nobody is asked or kept waiting for a training that the gate would not carry to its end.
    filtering = next((rule for rule in binding if rule.release is not None), None)
    if isinstance(decided, Refused) or filtering is None:
        return decided
    return shortfalls.find(request, filtering, needs_approval=needs_approval) or decided


def _decide_in_project(
    request: Request, project_rule: rules.Rule, ordered: Sequence[rules.Rule], now: dt.datetime
) -> Decision:
    """Decide as if all rules had the one egress policy that follows from the statement."""
    statement = request.statement or statements.Statement(app_digest=f"sha256:{0:064}")
    limiting = [
        dataclasses.replace(rule, release=ceilings.read(rule.release, statement))
        for rule in sorted(ordered, key=lambda rule: rule is not project_rule)
        if rule.release is not None and not rule.denies and selection.binds(request, rule, now)
    ]
    limits = [rule.release for rule in limiting if rule.release is not None]
    release, is_service = ceilings.combine(statement, limits), request.use is Use.SERVICE
    permitting = [
        dataclasses.replace(
            rule, release=rule.release and release, manual_approval=rule.manual_approval and is_service
        )
        for rule in ordered
        if not rule.denies
    ]
    decided, _, _ = _decide_by_permitting(request, permitting, now)
    if isinstance(decided, Refused) or is_service:
        return decided
    if obstacle := projects.check_statement(request, project_rule):
        return obstacle
    for rule in limiting:
        if shortfall := shortfalls.find(request, rule, needs_approval=True):
            return shortfall
    if not isinstance(decided, Allowed):
        return decided
    decided = projects.add_approval(request, project_rule, ordered, decided, now)
    if not isinstance(decided, Allowed) or not request.rounds:
        return decided
    most_replies = min(decided.approved_replies or 1, *(limit.replies_in(request.rounds) for limit in limits))
    return dataclasses.replace(decided, approved_replies=most_replies)


def _decide_by_permitting(
    request: Request, permitting: Sequence[rules.Rule], now: dt.datetime
) -> tuple[Decision, list[rules.Rule], bool]:
    """Return the decision, the rules that select the training, and whether all ways need an approval."""
    # 2. One rule must allow the training. If some trust it as a trainer, only those count.
    trusting = [rule for rule in permitting if _trusts(request, rule, now)]
    allowing, obstacles = [], []
    for rule in trusting or permitting:
        if (obstacle := checks.find_first_obstacle(request, rule, now)) is None:
            allowing.append(rule)
        else:
            obstacles.append(obstacle)
    # 3. Every rule that selects the training adds its protections.
    binding = [rule for rule in permitting if selection.binds(request, rule, now)]
    if allowing:
        decided = grants.build_grant(request, allowing, binding, now)
    else:
        decided = _report_closest_rule(request, obstacles)
    possible = allowing or [obstacle.rule for obstacle in obstacles if obstacle.finding.waits]
    return decided, binding, all(rule.manual_approval for rule in possible)


def _find_veto(request: Request, ordered: Sequence[rules.Rule], now: dt.datetime) -> Refused | None:
    """Return the refusal by a Deny rule or by the owner's rejection. No other rule lifts it."""
    for rule in ordered:
        if selection.denies(request, rule) and (
            rule.unusable or (not rule.halts and selection.applies(request, rule, now))
        ):
            return Refused(_Reason.POLICY_DENIED, rule.name, selection.describe_denial(request, rule))
    for rule in ordered:
        if rejection := next(verdicts.find_verdicts(request, rule, approvals.Result.REJECTED), None):
            message = approvals.introduce_rejection(request.cluster)
            message += f"{quote_training(request)}: {rejection.reason}"
            return Refused(_Reason.POLICY_DENIED, "", message, rejection)
    return None


def _trusts(request: Request, rule: rules.Rule, now: dt.datetime) -> bool:
    """Whether an Allow rule allows the training as a reviewed trainer, now or after a wait."""
    if not rule.trusts_trainer:
        return False
    obstacle = checks.find_first_obstacle(request, rule, now)
    return obstacle is None or obstacle.finding.waits


def _report_closest_rule(request: Request, obstacles: Sequence[checks.Obstacle]) -> Refused | Waiting:
    """Answer by the rule that has passed the most checks. Of two that wait, take the one that opens first."""
    if not obstacles:
        message = (
            f"No EdgePolicy on {request.cluster} has an Allow rule. "
            f"Ask the edge's owner to add one for {quote_training(request)}"
        )
        return Refused(_Reason.POLICY_DENIED, "", message)
    never = dt.datetime.max.replace(tzinfo=dt.UTC)
    closest = min(obstacles, key=lambda obstacle: (-obstacle.passed_checks, obstacle.finding.until or never))
    rule, finding = closest.rule, closest.finding
    message = f"{name_rule(rule.name, request.cluster)} {finding.message}"
    if finding.waits:
        terms = request.terms if finding.reason is _Reason.APPROVAL_NEEDED else None
        return Waiting(finding.reason, rule.name, finding.until, message, rule.policy, terms)
    return Refused(finding.reason, rule.name, message)


def _sort_rules(candidates: Sequence[rules.Rule]) -> list[rules.Rule]:
    """Sort by names. The content decides only among equal names, because comparing it is slow."""
    counts = collections.Counter((rule.policy, rule.name) for rule in candidates)
    return sorted(
        candidates,
        key=lambda rule: (rule.policy, rule.name, repr(rule) if counts[rule.policy, rule.name] > 1 else ""),
    )


def decide_after_waiting(request: Request, policies: Sequence[api.EdgePolicy], now: dt.datetime) -> Decision:
    """Return the decision once the owner has approved the training, at the next time at which it may run."""
    names = frozenset({f"{request.namespace}/{request.training}"})
    approved = [
        dataclasses.replace(rule, approved=names, assumes_approval=True)
        for rule in _read_rules(request, policies)
    ]
    return _decide_at_next_opening(request, approved, now, len(policies))


def decide_without_approval(
    request: Request, policies: Sequence[api.EdgePolicy], now: dt.datetime
) -> Decision:
    """Like `decide_after_waiting`, by the rules that need no approval."""
    automatic = [
        rule
        for rule in _read_rules(request, policies)
        if rule.denies or rule.has_approved_limits or not rule.manual_approval
    ]
    return _decide_at_next_opening(request, automatic, now, len(policies))


def _read_rules(request: Request, policies: Sequence[api.EdgePolicy]) -> Sequence[rules.Rule]:
    """Return the rules as they will be after a halt."""
    lasting = [rule for policy in policies for rule in rules.read(policy) if not rule.halts]
    return verdicts.mark_rejected_code(request, lasting)


def _decide_at_next_opening(
    request: Request, candidates: Sequence[rules.Rule], now: dt.datetime, policies: int
) -> Decision:
    decided = decide_by_rules(request, candidates, now, policies)
    if isinstance(decided, Waiting) and decided.until is not None:
        return decide_by_rules(request, candidates, decided.until, policies)
    return decided
