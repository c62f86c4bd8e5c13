"""Derives the rule that lets a training send what its simulation and its spec need, and little more."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

import numpy as np

from federation.analytics.disclosure import training as disclosure
from federation.analytics.training import model_metrics, newton
from federation.api import policy, sentences
from federation.api.owner_rules import comparisons, release
from federation.models import app_metrics
from hanse.common.display import intervals
from hanse.common.session.errors import Refused
from hanse.projects.handout.simulated_runs import TABLE_TEMPLATES, Simulation
from hanse.simulation.local import reviewed_apps, scenario

SPARE = 1.5
"""A study's sums follow from its plan. But real rows can have more levels, and need more steps."""
SCORE_METRICS = ("auc", "average-precision")
"""The table templates compute these from histograms, which are arrays of an evaluation."""

_MOST_ARRAYS = 256
"""A release lists at most so many names."""
_TRAININGS_PER_DAY = 2
"""A limit on the bytes of a day leaves room for a second try."""
_DEFAULTS = release.Release()
_SIGNIFICANT_DIGITS = 3
_PROBE = ("probe-integer", "probe-float")
_SUMS = ("check", "loss", "gradient", "curvature", "counts", "scores")
"""The arrays of the linear template's `sums` module, which all have 8 bytes for a number."""
_INTEGERS_PER_FLOAT = 4
_PAIRED_SUMS = (app_metrics.SQUARES, app_metrics.CUBES)


def derive(simulation: Simulation, *, growth: float, baselines: Sequence[str] = ()) -> dict[str, Any]:
    """Return the rule without masks, or raise Refused.

    growth: by this factor a study's sums are larger on the real edges.
    baselines: the clusters whose local-only baselines the training's approval covers.
    """
    training = simulation.plan.training
    name, namespace = training.name, training.metadata.namespace or "default"
    names = [name, *(comparisons.name_baseline(name, cluster) for cluster in baselines)]
    trainings = [{"namespace": namespace, "name": each_name} for each_name in names]
    rule: dict[str, Any] = {"name": name, "trainings": trainings, "datasets": [name], "approval": "Manual"}
    if baselines:
        rule["approvedWith"] = f"{namespace}/{name}"

    phases = simulation.list_phases()
    largest_bytes = max(reply.bytes_received for phase in phases for reply in phase.clusters.values())
    if needs_open_replies(simulation):
        # A simulation that has stopped early has fewer phases than the real training may need.
        replies = max(len(phases), release.REPLIES_PER_ROUND * simulation.stated_rounds)
        daily_bytes = _TRAININGS_PER_DAY * len(names) * replies * largest_bytes
        return rule | {"limits": {"egressBytesPerDay": str(daily_bytes)}}

    if simulation.template == "study":
        bounds = {
            "arrays": ["*"],
            "maximumArrayBytes": str(math.ceil(SPARE * growth * largest_bytes)),
            "maximumReplies": math.ceil(SPARE * len(phases)),
            "metrics": "EachRound",
        }
    else:
        bounds = _bound_arrays(simulation) | _bound_replies(simulation)
    bounds |= _choose_metrics(simulation, compares=bool(baselines))
    if (deadline_seconds := training.spec.round.deadline_seconds) > _DEFAULTS.reply_deadline_seconds:
        bounds["replyDeadlineSeconds"] = deadline_seconds
    return rule | _find_trainer(simulation.plan) | {"release": bounds}


def needs_open_replies(simulation: Simulation) -> bool:
    """Whether the app's replies have arrays that grow, or records that no release carries."""
    has_own_records = simulation.declared_records - {_DEFAULTS.metric_record} and not simulation.is_private
    return simulation.plan.training.spec.update_checks.structure == "Any" or bool(has_own_records)


def _bound_arrays(simulation: Simulation) -> dict[str, Any]:
    """Return the fields of a release that allow the model's arrays, and the sums of the linear template."""
    arrays = simulation.card["arrays"]
    names = list(arrays)
    most_bytes = sum(
        math.prod(array["shape"]) * np.dtype(array["dtype"]).itemsize for array in arrays.values()
    )
    if simulation.sends_sums:
        names, most_bytes = [*names, *_PROBE], most_bytes + 8 * len(_PROBE)
    if simulation.sends_sums and not simulation.is_private:
        outputs, inputs = arrays["coef"]["shape"]
        size = outputs * (inputs + 1)
        floats = 1 + size + (size if size > newton.MAXIMUM_COEFFICIENTS else size * size)
        integers = max(_INTEGERS_PER_FLOAT * (floats + 1) + outputs, 2 * model_metrics.BINS)
        names, most_bytes = [*names, *_SUMS], max(most_bytes, 8 * (1 + integers))
    return {
        "arrays": sorted(names) if len(names) <= _MOST_ARRAYS else ["*"],
        "maximumArrayBytes": str(most_bytes),
    }


def _bound_replies(simulation: Simulation) -> dict[str, Any]:
    # A simulation that has converged ends early, and real edges may need all rounds.
    rounds = max(simulation.stated_rounds, len(simulation.rounds))
    return {"maximumReplies": release.REPLIES_PER_ROUND * rounds + release.SPARE_REPLIES}


def _choose_metrics(simulation: Simulation, *, compares: bool) -> dict[str, Any]:
    """Return the fields of a release about metrics. Raises: Refused."""
    names = simulation.list_metrics()
    if compares and comparisons.REFERENCE_KEY in simulation.run_config:  # a baseline is paired row by row
        names |= {
            prefix + app_metrics.PAIRED + name.removeprefix(prefix)
            for prefix in _PAIRED_SUMS
            for name in names
            if name.startswith(prefix)
        }
    early = _list_strategy_metrics(simulation) & names
    fields: dict[str, Any] = {}
    if (keep := simulation.plan.training.spec.model.keep) is not None:
        early |= _list_kept_metrics(simulation, keep.metric, names, compares=compares)
        names.add(keep.metric)
        if (decimals := _count_decimals(simulation, keep.metric)) > _DEFAULTS.metric_decimals:
            fields["metricDecimals"] = decimals
    # Names with a slash, such as the cells of a confusion matrix, are the first to be left out.
    ordered = sorted(names, key=lambda name: (name not in early, "/" in name, name))
    fields["metricNames"] = ordered[: release.MAXIMUM_METRIC_NAMES]
    if early and not simulation.is_private and simulation.template != "study":
        fields["eachRoundMetrics"] = ordered[: min(len(early), release.MAXIMUM_METRIC_NAMES)]
    return fields


def _list_strategy_metrics(simulation: Simulation) -> set[str]:
    """Return the metrics from which spec.strategy computes each round's model."""
    if (strategy := simulation.plan.training.spec.strategy) is None:
        return set()
    keys = {"weighted_by_key": ""} | ({"train_loss_key": "train_loss"} if strategy.name == "QFedAvg" else {})
    return {str(strategy.parameters.get(key, default)) for key, default in keys.items()}


def _list_kept_metrics(simulation: Simulation, metric: str, names: set[str], *, compares: bool) -> set[str]:
    """Return what must leave in each round so that the hub can choose one. Raises: Refused."""
    reported = simulation.list_metrics("Evaluate")
    of_clients, of_server = (
        {name for phase in simulation.list_phases(phase_name) for name in phase.metrics}
        for phase_name in ("Evaluate", "ServerEvaluate")
    )
    if metric not in reported | of_clients | of_server:
        choices = sorted(name for name in of_clients | of_server if not app_metrics.is_detail(name))
        raise Refused(
            f'no handout was written, because the simulation has not measured "{metric}"; set '
            f"spec.model.keep.metric to one of {sentences.listed(choices) or 'its metrics'}"
        )
    if metric in SCORE_METRICS and metric not in of_server and simulation.template in TABLE_TEMPLATES:
        raise Refused(
            f'no handout was written, because real edges send the histograms for "{metric}" only for the '
            "last model; set spec.model.keep.metric to loss, and simulate again"
        )
    early = {metric}
    is_pooled = simulation.template in TABLE_TEMPLATES and not intervals.is_average(metric)
    if (
        is_pooled or metric not in reported
    ) and metric in of_clients:  # the ServerApp computes it from others
        early |= {name for name in reported if not name.startswith(_PAIRED_SUMS)}
    # The gate replaces num-examples, so these counts weight the edges' values.
    early |= names & {app_metrics.ROWS, app_metrics.CASES + metric, "hanse.tokens"}
    if compares:  # the verdicts are about the kept round, which need not be the last
        early |= names & _list_verdict_metrics(simulation.judged_metric)
    if simulation.plan.training.spec.model.stop_after_rounds_without_gain:
        # The last round may never come, and the hub must learn of an edge that uses none of its rows.
        early |= names & {f"{disclosure.METRIC}0", f"{disclosure.METRIC}1"}
    return early


def _list_verdict_metrics(metric: str) -> set[str]:
    """Return the names from which a report can compute the metric's interval."""
    summed = {"rmse": "mse"}.get(metric, metric)
    powers = {prefix + pairing + summed for prefix in _PAIRED_SUMS for pairing in ("", app_metrics.PAIRED)}
    of_cases = {app_metrics.DEVIATION + metric, app_metrics.CASES + metric}
    squared_errors = {"rmse", "mse"} if metric == "mae" else set()
    return (
        {metric, app_metrics.PERSONS, app_metrics.PAIRS, app_metrics.BLOCKS}
        | powers
        | of_cases
        | squared_errors
    )


def _count_decimals(simulation: Simulation, metric: str) -> int:
    """Return the decimals that keep a small metric from being rounded to the same value in all rounds."""
    values = (phase.metrics.get(metric, 0) for phase in simulation.list_phases("Evaluate"))
    smallest = min((abs(value) for value in values if value and math.isfinite(value)), default=1.0)
    return min(_SIGNIFICANT_DIGITS - 1 - math.floor(math.log10(smallest)), release.MAXIMUM_DECIMALS)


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
