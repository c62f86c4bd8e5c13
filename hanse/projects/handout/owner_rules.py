"""Derives the rule that lets a training send what its statement needs, and little more."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

from federation.api import policy
from federation.api.owner_rules import comparisons, release, statements
from hanse.common.session.errors import Refused
from hanse.projects.handout import gate_trial
from hanse.projects.handout.simulated_runs import Simulation
from hanse.simulation.local import reviewed_apps, scenario

_TRAININGS_PER_DAY = 2
"""A limit on the bytes of a day leaves room for a second try."""
_DEFAULTS = release.Release()
_COVERED_QUESTIONS = release.SPARE_REPLIES // 2
"""The other half of the spare replies remains for repeated rounds."""


def derive(
    simulation: Simulation,
    statement: statements.Statement | None,
    *,
    baselines: Sequence[str] = (),
) -> dict[str, Any]:
    """Return the rule without masks, or raise Refused if its gate would change the training.

    statement: None for a rule with a daily limit on bytes instead of an egress policy.
    baselines: the clusters whose local-only baselines the training's approval covers.
    """
    training = simulation.plan.training
    name, namespace = training.name, training.metadata.namespace or "default"
    names = [name, *(comparisons.name_baseline(name, cluster) for cluster in baselines)]
    trainings = [{"namespace": namespace, "name": each_name} for each_name in names]
    rule: dict[str, Any] = {"name": name, "trainings": trainings, "datasets": [name], "approval": "Manual"}
    if baselines:
        rule["approvedWith"] = f"{namespace}/{name}"

    if statement is None:
        daily_bytes = _TRAININGS_PER_DAY * len(names) * _count_training_bytes(simulation)
        return rule | {"limits": {"egressBytesPerDay": str(daily_bytes)}}

    bounds = _bound_replies(simulation, statement) | _bound_metrics(simulation, statement)
    if statement.reply_deadline_seconds != _DEFAULTS.reply_deadline_seconds:
        bounds["replyDeadlineSeconds"] = statement.reply_deadline_seconds
    if loss := _find_loss(simulation, release.Release.model_validate(bounds)):
        raise Refused(
            f"no handout was written, because under an egress policy, {loss}. If the replies must stay as "
            "they are, add --daily-limit, which limits only the bytes that leave an edge in a day"
        )
    return rule | _find_trainer(simulation.plan) | {"release": bounds}


def needs_open_replies(simulation: Simulation) -> bool:
    """Whether the app's replies have arrays that grow, or records that no release carries."""
    has_own_records = simulation.declared_records - {release.METRIC_RECORD} and not simulation.is_private
    return simulation.plan.training.spec.update_checks.structure == "Any" or bool(has_own_records)


def _count_training_bytes(simulation: Simulation) -> int:
    phases = simulation.list_phases()
    largest_bytes = max(reply.bytes_received for phase in phases for reply in phase.clusters.values())
    # A simulation that has stopped early has fewer phases than the real training may need.
    phases_per_round = max(release.REPLIES_PER_ROUND, *(len(record.phases) for record in simulation.rounds))
    return max(len(phases), phases_per_round * simulation.stated_rounds) * largest_bytes


def leave_to_approvals(rule: dict[str, Any], statement: statements.Statement) -> dict[str, Any]:
    """Return the rule for the whole project, without limits of its own. Raises: Refused."""
    if not statement.can_be_reviewed:
        raise Refused(
            "no handout was written, because the app has more names of metrics than a review can show; "
            "report fewer, or add --fixed-limits"
        )
    (training,) = rule["trainings"]
    trainings = [training, training | {"name": f"{training['name']}-*"}]
    return rule | {"trainings": trainings, "release": {"limitsFrom": release.LimitSource.APPROVAL.value}}


def _bound_replies(simulation: Simulation, statement: statements.Statement) -> dict[str, Any]:
    rounds = simulation.stated_rounds
    replies = statement.count_replies(rounds)
    if simulation.template != "study":  # its statement has a margin
        # The spare replies are for a few questions before the first round too.
        replies += release.SPARE_REPLIES - min(statement.other_replies, _COVERED_QUESTIONS if rounds else 0)
    bounds = {
        "arrays": list(statement.arrays),
        "maximumArrayBytes": str(statement.array_bytes),
        "maximumReplies": replies,
    }
    if rounds and replies > _DEFAULTS.count_approved_replies(rounds):
        per_round = math.ceil((replies - release.SPARE_REPLIES) / rounds)
        bounds["repliesPerRound"] = min(per_round, release.MAXIMUM_REPLIES_PER_ROUND)
    return bounds


def _bound_metrics(simulation: Simulation, statement: statements.Statement) -> dict[str, Any]:
    """Fields with their defaults are omitted, because an edge refuses a file with a field that it lacks."""
    bounds: dict[str, Any] = {"metricNames": list(statement.metric_names)}
    late = {*statement.last_round_metrics}
    if not late and not simulation.is_private:
        bounds["metrics"] = release.MetricRounds.EACH_ROUND.value
    elif early := [name for name in statement.metric_names if name not in late]:
        bounds["eachRoundMetrics"] = early
    if statement.integer_metrics:
        bounds["integerMetrics"] = list(statement.integer_metrics)
    if statement.metric_record != release.METRIC_RECORD:
        bounds["metricRecord"] = statement.metric_record
    if statement.metric_decimals != _DEFAULTS.metric_decimals:
        bounds["metricDecimals"] = statement.metric_decimals
    return bounds


def _find_loss(simulation: Simulation, terms: release.Release) -> str:
    """Return the first way in which the gate would change a reply; empty if there is none."""
    if simulation.is_private:  # its gates have filtered the simulation in the same way
        return ""
    if simulation.record.is_incomplete:
        return "the names of the arrays must be known, and this app's replies keep bringing new ones"
    if simulation.template:  # it does without the cells of a large confusion matrix, and a note says so
        terms = terms.model_copy(update={"metric_names": tuple(simulation.list_metrics())})
    return next(filter(None, (gate_trial.find_loss(form, terms) for form in simulation.replies)), "")


def _find_trainer(plan: scenario.Scenario) -> dict[str, Any]:
    """Return the fields by which the simulated owner trusts a reviewed trainer, if there are any."""
    for resource in reviewed_apps.filled_in(plan).selected_edges[0].resources:
        if not isinstance(resource, policy.EdgePolicy):
            continue
        for rule in resource.spec.rules:
            if rule.privacy and rule.privacy.trainer:
                fields = rule.manifest(defaults=False)
                return {key: fields[key] for key in ("apps", "packages", "privacy") if key in fields}
    return {}
