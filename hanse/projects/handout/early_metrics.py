"""Chooses the metrics of a handout, and those of them that leave before the last round."""

from __future__ import annotations

from federation.analytics.disclosure import training as disclosure
from federation.api import sentences
from federation.api.owner_rules import comparisons, release
from federation.models import app_metrics
from hanse.common.display import intervals
from hanse.common.session.errors import Refused
from hanse.projects.handout.simulated_runs import TABLE_TEMPLATES, Simulation

SCORE_METRICS = ("auc", "average-precision")
"""The table templates compute these from histograms, which are arrays of an evaluation."""

_PAIRED_SUMS = (app_metrics.SQUARES, app_metrics.CUBES)


def choose(simulation: Simulation, *, masks: bool, compares: bool) -> tuple[list[str], set[str]]:
    """Return the names for a release, and those that are needed in each round. Raises: Refused."""
    names = simulation.list_metrics()
    if compares and comparisons.REFERENCE_KEY in simulation.run_config:  # a baseline is paired row by row
        names |= {
            prefix + app_metrics.PAIRED + name.removeprefix(prefix)
            for prefix in _PAIRED_SUMS
            for name in names
            if name.startswith(prefix)
        }
    early = _list_strategy_metrics(simulation) & names
    if (keep := simulation.plan.training.spec.model.keep) is not None:
        early |= _list_kept_metrics(simulation, keep.metric, names, compares=compares)
        names.add(keep.metric)
    # Names with a slash, such as the cells of a confusion matrix, are the first to be left out.
    ordered = sorted(filter(release.is_name, names), key=lambda name: (name not in early, "/" in name, name))
    del ordered[release.MAXIMUM_METRIC_NAMES :]
    if simulation.template == "study":
        return ordered, names
    if simulation.is_private:
        return ordered, set()
    if masks or simulation.plan.training.spec.confidential:  # the hub would learn each edge's exact curve
        return ordered, early
    if simulation.sends_sums and simulation.has_scores:
        # That template ends as soon as it has all metrics, and would then never ask for its scores.
        return ordered, early | (names - simulation.list_metrics("Train"))
    return ordered, names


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
