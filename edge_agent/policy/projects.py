"""Decides about trainings under `release.limitsFrom: Approval`, where one approval covers many runs.

A project is the trainings NAME and NAME-* of one namespace. Its latest approval covers every run that differs
from the reviewed one only in its name, its rounds, the settings that the review showed as varied, or by being
an evaluation, and whose statement lies within the reviewed one. These runs share one allowance of replies.

The hub must gain nothing by deleting, renaming or restoring a training. So the allowance is counted by the
approval and not by a training, an earlier approval serves only the runs that it has already admitted, and a
rejection or a stop of one training suspends the approval for all.
"""

from __future__ import annotations

import dataclasses
import datetime as dt
import json
from collections.abc import Sequence

from edge_agent.policy import rules, run_configs, selection, verdicts
from edge_agent.policy.decision import Allowed, Decision, Refused, Request, Use, Waiting
from edge_agent.policy.findings import name_rule, quote
from federation.api import sentences
from federation.api import training as training_api
from federation.api.owner_rules import approvals, statements
from federation.api.statuses import reasons

_Reason = reasons.ClusterReason

_SAME_IN_ALL_RUNS = set(approvals.Terms.model_fields) - {
    "training",
    "use",
    "strategy",
    "rounds",
    "run_config",
    "statement",
}
"""A term that a later version adds must be the same too."""


def find_rule(request: Request, candidates: Sequence[rules.Rule], now: dt.datetime) -> rules.Rule | None:
    """Return the first rule that selects the request and takes its limits from an approval."""
    switched = (rule for rule in candidates if rule.has_approved_limits and not rule.denies)
    return next((rule for rule in switched if selection.binds(request, rule, now)), None)


def add_project(request: Request, candidates: Sequence[rules.Rule], now: dt.datetime) -> Request:
    """Return the request with its project, which makes its statement a term of the approval."""
    ordered = sorted(candidates, key=lambda rule: (rule.policy, rule.name))
    if request.use is Use.SERVICE or (rule := find_rule(request, ordered, now)) is None:
        return request
    names = {pattern.name for pattern in rule.trainings or ()}
    roots = (name for name in sorted(names) if "*" not in name and f"{name}-*" in names)
    root = next((name for name in roots if approvals.is_in_project(request.training, name)), request.training)
    return dataclasses.replace(request, project=f"{request.namespace}/{root}")


def check_statement(request: Request, rule: rules.Rule) -> Waiting | Refused | None:
    """Return why the owner cannot be asked about a request."""
    subject = f"{name_rule(rule.name, request.cluster)} takes its limits from an approved spec.statement"
    if request.statement is None:
        message = (
            f"{subject}, but this training has none for this version of its app. Simulate the app, run "
            "`hanse handout` again, and apply that training"
        )
        return Waiting(_Reason.STATEMENT_NEEDED, rule.name, None, message)
    if not request.statement.can_be_reviewed:
        message = f"{subject}, but this one is too long to review. Use `hanse handout --fixed-limits`"
        return Refused(_Reason.POLICY_DENIED, rule.name, message)
    return None


def add_approval(
    request: Request, rule: rules.Rule, candidates: Sequence[rules.Rule], allowed: Allowed, now: dt.datetime
) -> Decision:
    """Return the grant with the allowance of the approval that covers it, or what it waits for."""
    if stopped := _find_stopped(request, candidates, now):
        message = (
            f"The owner of {request.cluster} has stopped {quote(stopped)}, which suspends the approval for "
            f"all trainings of {quote(request.project)}. The training continues when the owner lifts the stop"
        )
        return Waiting(_Reason.HALTED, rule.name, None, message)
    needed = request.terms.count_replies()
    allowed = dataclasses.replace(allowed, approved_replies=needed, approval_policy=rule.policy)
    if request.statement is not None and (model := request.statement.shared_model) is not None:
        sharing = statements.Sharing(project=request.project, model=model, run_config=request.run_config)
        allowed = dataclasses.replace(allowed, sharing=sharing)
    if rule.assumes_approval:
        return dataclasses.replace(allowed, allowance=count_runs(request) * needed)
    of_project = [
        verdict
        for verdict in sorted(rule.verdicts, key=lambda verdict: verdict.at)
        if verdict.result is approvals.Result.APPROVED and verdict.terms.project == request.project
    ]
    admitted, admitted_replies = request.admission
    has_begun = [verdict for verdict in of_project if verdict.id == admitted and needed <= admitted_replies]
    obstacle = ""
    for verdict in (*has_begun, *of_project[-1:]):
        if not (obstacle := _find_obstacle(request, verdict, candidates, now)):
            return dataclasses.replace(
                allowed, verdict=verdict, approval=verdict.id, allowance=verdict.allowance
            )
    return ask_owner(request, rule.policy, rule.name, obstacle)


def count_runs(request: Request) -> int:
    """Return how many runs an approval of this request allows, unless the owner grants fewer."""
    return 1 if request.is_single_run else approvals.DEFAULT_RUNS


def ask_for_more(request: Request, allowed: Allowed, remaining: int | None, needed: int) -> Waiting:
    """Return the wait of a run that the allowance does not admit. remaining: None if the count is damaged."""
    cause = "the edge has lost the count of the last one"
    if remaining is not None:
        cause = (
            f"other runs have left {max(remaining, 0):,} replies of the last one, and this run needs "
            f"{needed:,}"
        )
    return ask_owner(request, allowed.approval_policy, allowed.rule, cause)


def ask_owner(request: Request, policy: str, rule: str, cause: str) -> Waiting:
    """Return the wait for an approval. cause: why the last one does not do; empty if there is none."""
    training = request.terms.training
    demand = (
        f"a new approval of {quote(training)}, because {cause}"
        if cause
        else f"the owner's approval of {quote(training)}"
    )
    message = (
        f"{name_rule(rule, request.cluster)} requires {demand}. "
        f"The owner can give it with `hanse approve {training}`"
    )
    return Waiting(_Reason.APPROVAL_NEEDED, rule, None, message, policy, request.terms)


def _find_stopped(request: Request, candidates: Sequence[rules.Rule], now: dt.datetime) -> str:
    """Return a training of the project that a rule denies by its name; empty if there is none."""
    root = request.project.partition("/")[2]
    for rule in candidates:
        for pattern in (rule.trainings or ()) if rule.denies else ():
            is_of_project = "*" not in pattern.name and approvals.is_in_project(pattern.name, root)
            if is_of_project and selection.applies(
                dataclasses.replace(request, training=pattern.name), rule, now
            ):
                return f"{request.namespace}/{pattern.name}"
    return ""


def _find_obstacle(
    request: Request, verdict: approvals.Verdict, candidates: Sequence[rules.Rule], now: dt.datetime
) -> str:
    """Return why an approval of the project does not cover a request; empty if it does."""
    if verdict.has_expired(now):
        return "the last one has expired"
    if request.ledger is not None and (verdict.ledger or "") != request.ledger:
        return "the edge has lost the count of the last one"
    rejections = [
        other
        for rule in candidates
        for other in rule.verdicts
        if other.result is approvals.Result.REJECTED and other.terms.project == request.project
    ]
    rejections += filter(None, [verdicts.find_rejection_of_code(request, candidates)])
    if later := [rejection for rejection in rejections if rejection.at >= verdict.at]:
        return f"the owner has rejected {quote(later[-1].terms.training)} since the last one"
    return _find_difference(request, verdict.terms)


def _find_difference(request: Request, approved: approvals.Terms) -> str:
    terms = request.terms
    before, after = (each.model_dump(include=_SAME_IN_ALL_RUNS, by_alias=True) for each in (approved, terms))
    changed = [name for name in after if before[name] != after[name]]
    if terms.strategy not in (approved.strategy, training_api.EVALUATION):
        changed.append("strategy")
    if approved.use is not Use.TRAINING and terms.use is not approved.use:
        changed.append("use")
    if request.is_single_run and terms.use is approved.use:
        changed += [
            name
            for name in ("training", "rounds", "strategy")
            if getattr(terms, name) != getattr(approved, name)
        ]
    if changed:
        return f"it differs from the last one in its {sentences.listed(list(dict.fromkeys(changed)))}"
    assert approved.statement is not None
    assert terms.statement is not None
    if wider := terms.statement.list_excesses(approved.statement):
        return f"its spec.statement needs more than the last one allows ({sentences.listed(wider)})"
    return _compare_settings(request, approved, approved.statement)


def _compare_settings(request: Request, approved: approvals.Terms, statement: statements.Statement) -> str:
    if request.terms.run_config == approved.run_config:
        return ""
    if request.is_single_run or approvals.is_cut(approved.run_config):
        return "it differs from the last one in its settings"
    before, after = json.loads(approved.run_config), json.loads(request.run_config)
    varied = {demand.name: demand for demand in run_configs.list_bounds(statement.choices, statement.ranges)}
    # As text, because 1, 1.0 and true are equal numbers, and an app can tell them apart.
    changed = [
        name
        for name in sorted((before.keys() | after.keys()) - {approvals.ROUNDS_KEY})
        if (name in before, json.dumps(before.get(name))) != (name in after, json.dumps(after.get(name)))
        and not (name in varied and varied[name].is_met_by(after.get(name)))
    ]
    stated_rounds = after.get(approvals.ROUNDS_KEY, 0)
    if isinstance(stated_rounds, bool) or not isinstance(stated_rounds, int):  # it could select anything
        changed.append(approvals.ROUNDS_KEY)
    if not changed:
        return ""
    names = sentences.bounded(sentences.listed([quote(name) for name in changed], 3), 200)
    return f"the last one does not cover this value of {names} (`hanse handout --vary` asks for a range)"
