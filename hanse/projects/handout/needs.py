"""Derives a training's statement from what the edges of its simulation have sent."""

from __future__ import annotations

import collections
import math

from edge_agent.client.replies import forms
from federation.api.owner_rules import release, statements
from federation.models import app_metrics
from hanse.projects.handout import early_metrics, gate_trial, templates_behind_gates
from hanse.projects.handout.simulated_runs import TABLE_TEMPLATES, Simulation

_STUDY_MARGIN = 1.5
"""A study's sums follow from its plan. But real rows can have more levels, and need more steps."""
_SIGNIFICANT_DIGITS = 3
_DEFAULTS = release.Release()


def derive(
    simulation: Simulation, app_digest: str, *, growth: float, masks: bool, compares: bool
) -> statements.Statement:
    """Return what a real edge must be allowed to send, or raise Refused.

    growth: by this factor a study's sums are larger on the real edges.
    compares: the owners' rule also covers the local-only baselines.
    """
    arrays, array_bytes = _measure_arrays(simulation)
    replies_per_round, other_replies = _count_replies(simulation)
    if simulation.template == "study":
        arrays, array_bytes = ("*",), math.ceil(_STUDY_MARGIN * growth * array_bytes)
        other_replies = math.ceil(_STUDY_MARGIN * other_replies)
    spec = simulation.plan.training.spec
    decimals = _count_decimals(simulation, spec.model.keep.metric) if spec.model.keep else 0
    names, early = early_metrics.choose(simulation, masks=masks, compares=compares)
    return statements.Statement(
        app_digest=app_digest,
        arrays=arrays,
        array_bytes=array_bytes,
        replies_per_round=replies_per_round,
        other_replies=other_replies,
        metric_names=tuple(names),
        last_round_metrics=tuple(name for name in names if name not in early),
        integer_metrics=tuple(sorted(_list_integers(simulation).intersection(names))),
        metric_record=_choose_metric_record(simulation),
        metric_decimals=max(decimals, _DEFAULTS.metric_decimals),
        reply_deadline_seconds=max(spec.round.deadline_seconds, _DEFAULTS.reply_deadline_seconds),
    )


def _measure_arrays(simulation: Simulation) -> tuple[tuple[str, ...], int]:
    """Return the arrays that the hub sends and gets back, and their most bytes in one message."""
    trained = [form for form in simulation.replies if form.category == "train"]
    names = {name for form in trained for name in _list_names(form.sent) & _list_names(form.arrays)}
    can_be_listed = len(names) <= release.MAXIMUM_ARRAY_NAMES and all(map(release.is_name, names))
    sizes = (
        sum(
            array.size_bytes
            for _, name, array in forms.list_arrays(form.sent)
            if name in names or not can_be_listed
        )
        for form in trained
    )
    return tuple(sorted(names)) if can_be_listed else ("*",), max(sizes, default=0)


def _list_names(arrays: forms.Arrays) -> set[str]:
    return {name for _, name, _ in forms.list_arrays(arrays)}


def _count_replies(simulation: Simulation) -> tuple[int, int]:
    """Return the most replies of an edge in one round, and those that do not depend on the rounds."""
    most_by_phase: collections.Counter[str] = collections.Counter()
    other = total = 0
    for record in simulation.rounds:
        for name, phase in record.phases.items():
            # By phase, because a real edge may be sampled for all phases of a round.
            most = max((reply.messages for reply in phase.clusters.values()), default=0)
            total += most
            if record.round == 0 or (simulation.template and name == "Query"):
                other += most
            else:
                most_by_phase[name] = max(most_by_phase[name], most)
    # A study's rounds are only an upper bound, far above the steps that it takes.
    if simulation.template == "study" or not simulation.stated_rounds:
        return 0, total
    per_round = most_by_phase.total()
    if simulation.plan.training.spec.allows_dropouts:  # which edge is asked how often depends on timing
        per_round = max(per_round, release.REPLIES_PER_ROUND)
    if simulation.template in TABLE_TEMPLATES:
        other += templates_behind_gates.FURTHER_REPLIES
    # An app may run more rounds than it states, such as several for each step of its own loop.
    rounds = max(simulation.stated_rounds, *(record.round for record in simulation.rounds))
    return math.ceil(per_round * rounds / simulation.stated_rounds), other


def _list_integers(simulation: Simulation) -> set[str]:
    """Return the metrics that were always integers.

    Hanse reads its own counts as floats too, so a template needs no field that an edge on 0.13.0 lacks.
    A private dataset sends noisy averages.
    """
    if simulation.is_private:
        return set()
    samples = [sample for form in simulation.replies for sample in gate_trial.read_numbers(form).items()]
    reals = {name for name, number in samples if not isinstance(number, int)}
    integers = {name for name, _ in samples if not name.startswith(app_metrics.AUXILIARY)} - reals
    return {name for name in integers if not (simulation.template and app_metrics.is_detail(name))}


def _choose_metric_record(simulation: Simulation) -> str:
    """Return the app's own name if it has only one. The older API has fixed names, with a dot."""
    names = {name for form in simulation.replies for name, kinds in form.metrics.items() if kinds}
    names = {name for name in names if release.is_name(name) and "res." not in name}
    return names.pop() if len(names) == 1 and not simulation.is_private else release.METRIC_RECORD


def _count_decimals(simulation: Simulation, metric: str) -> int:
    """Return the decimals that keep a small metric from being rounded to the same value in all rounds."""
    values = (phase.metrics.get(metric, 0) for phase in simulation.list_phases("Evaluate"))
    smallest = min((abs(value) for value in values if value and math.isfinite(value)), default=1.0)
    return min(_SIGNIFICANT_DIGITS - 1 - math.floor(math.log10(smallest)), release.MAXIMUM_DECIMALS)
