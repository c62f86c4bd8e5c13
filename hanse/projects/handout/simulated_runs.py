"""Finds the simulation from which a handout is derived, and reads what its edges have sent."""

from __future__ import annotations

import dataclasses
import functools
import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from edge_agent.client.replies import forms
from federation.api import sentences
from federation.api.owner_rules import release
from federation.api.statuses.reasons import TrainingPhase
from federation.apps import config as app_config
from federation.models import cards, round_history
from hanse.apps.analytics import template_promises
from hanse.common.display import intervals
from hanse.common.session.errors import Refused
from hanse.projects.handout import gate_trial, templates_behind_gates
from hanse.results import earlier_runs, outcomes
from hanse.simulation.local import private, scenario

TABLE_TEMPLATES = ("sklearn", "torch", "xgboost")

_SHOWN_CHARACTERS = 60
_NO_MODEL = "An app that stores no model gets no handout, so its owners write their own policy"


@dataclasses.dataclass(frozen=True)
class Simulation:
    """A project and its completed run.

    template: the name of the closest template; empty for an app of the user. files: those of the app.
    record: the forms of the replies.
    """

    plan: scenario.Scenario
    run: Path
    template: str
    files: Mapping[str, bytes]
    record: forms.Record

    @functools.cached_property
    def replies(self) -> Sequence[forms.Form]:
        """The forms that the app's replies have behind a gate."""
        if not self.template or self.is_private:
            return self.record.forms
        return templates_behind_gates.adapt(self.record.forms, sends_sums=self.sends_sums)

    @functools.cached_property
    def card(self) -> cards.Card:
        return outcomes.card(self.run)

    @functools.cached_property
    def rounds(self) -> Sequence[round_history.Round]:
        return round_history.read((self.run / round_history.FILE).read_text().splitlines())

    @functools.cached_property
    def run_config(self) -> Mapping[str, Any]:
        return dict(scenario.configuration(self.plan)["runConfig"])

    @property
    def stated_rounds(self) -> int:
        """The rounds that edges learn of; 0 if only the app's code has them."""
        strategy = self.plan.training.spec.strategy
        rounds = strategy.rounds if strategy else self.run_config.get("num-server-rounds", 0)
        return rounds if isinstance(rounds, int) else 0

    @property
    def is_private(self) -> bool:
        return any(private.protections(self.plan))

    @property
    def sends_sums(self) -> bool:
        """Whether the app is a linear template that sends the shapes of its sums."""
        return self.template == "sklearn" and template_promises.SUMS_MODULE in self.files

    @property
    def has_scores(self) -> bool:
        """Whether a table template has computed an auc from the edges' histograms."""
        evaluations = self.list_phases("Evaluate")
        return self.template in TABLE_TEMPLATES and any("auc" in phase.metrics for phase in evaluations)

    @functools.cached_property
    def declared_records(self) -> frozenset[str]:
        """The app's `sends`."""
        assert self.plan.app_directory is not None
        return frozenset(app_config.load(self.plan.app_directory).sends)

    @property
    def judged_metric(self) -> str:
        """The metric by which a report will say who gains."""
        keep, reported = self.plan.training.spec.model.keep, self.list_metrics("Evaluate")
        return intervals.choose_metric(dict.fromkeys(reported, 0.0), keep.metric if keep else "")

    def list_phases(self, name: str = "") -> list[round_history.Phase]:
        """Return the phases of all rounds, or those with this name."""
        return [phase for record in self.rounds for key, phase in record.phases.items() if name in ("", key)]

    def list_metrics(self, phase_name: str = "") -> set[str]:
        """Return the single numbers that the edges have reported."""
        if not self.is_private:
            replies = (form for form in self.replies if phase_name.lower() in ("", form.category))
            return {name for form in replies for name in gate_trial.read_numbers(form)}
        metrics: set[str] = set()  # only those with a range have passed the gates
        for phase in self.list_phases(phase_name):
            reported = {metric for reply in phase.clusters.values() for metric in reply.metrics}
            # With shared noise, the hub reads no metric of a single edge.
            metrics.update(reported or (phase.metrics if phase.clusters else ()))
        return metrics - {release.EXAMPLES_METRIC}


def find(plan: scenario.Scenario, runs: Sequence[Path]) -> Path:
    """Return the last run that has completed with the project's app and settings, or raise Refused."""
    current, closest = scenario.configuration(plan), ""
    for run in reversed(runs):
        if not (obstacle := _find_obstacle(run, current)):
            return run
        if not closest and earlier_runs.read_report(run).training == plan.title:
            closest = f"the latest simulation, {run.name}, {obstacle}"
    if closest:
        raise Refused(f"no handout was written, because {closest}{_advise(plan, closest)}")
    raise Refused(
        f"no handout was written, because {earlier_runs.RUNS} has no simulation of {plan.title}; run `hanse "
        f"simulate {plan.directory}` first, or pass its results with --run"
    )


def check(plan: scenario.Scenario, run: Path) -> Path:
    """Return a run that the user has chosen, or raise Refused with what differs from the project."""
    if obstacle := _find_obstacle(run, scenario.configuration(plan)):
        raise Refused(f"no handout was written, because {run} {obstacle}{_advise(plan, obstacle)}")
    return run


def read_forms(plan: scenario.Scenario, run: Path) -> forms.Record:
    """Return what a run has recorded of its replies, or raise Refused."""
    if (record := forms.read(run / outcomes.REPLIES_FILE)) is None:
        raise Refused(
            f"no handout was written, because {run.name} has not recorded the form of its replies, which "
            "only a simulation with local processes does; simulate again with `hanse simulate "
            f"{plan.directory}`"
        )
    return record


def _advise(plan: scenario.Scenario, obstacle: str) -> str:
    if obstacle.endswith(_NO_MODEL):
        return ""
    return f". Run `hanse simulate {plan.directory}` with exactly the project that you want to hand out"


def _find_obstacle(run: Path, current: Mapping[str, Any]) -> str:
    """Return what completes a sentence about the run; empty if it can be handed out."""
    state = earlier_runs.read_report(run).state
    if state != TrainingPhase.COMPLETED:
        return f"has ended as {state}" if state else "does not contain the results of a finished simulation"
    if not (simulated := outcomes.card(run).get("configuration")):
        return f"has stored no model. {_NO_MODEL}"
    differences = list(_list_differences(simulated, current))
    return f"had {sentences.listed(differences, 3)}" if differences else ""


def _list_differences(simulated: Mapping[str, Any], current: Mapping[str, Any]) -> Iterator[str]:
    before, after = _flatten(simulated), _flatten(current)
    for field in sorted(before.keys() | after.keys()):
        if before.get(field) != after.get(field):
            yield f"{field} {_show(before.get(field))} (the project has {_show(after.get(field))})"
    if simulated.get("appDigest") != current["appDigest"]:
        yield "different files in its app"


def _flatten(configuration: Mapping[str, Any]) -> dict[str, Any]:
    """Return the settings that decide what a run computes, by their fields in training.yaml."""
    return {
        **{f"spec.app.runConfig.{key}": value for key, value in configuration.get("runConfig", {}).items()},
        **{f"spec.strategy.{key}": value for key, value in configuration.get("strategy", {}).items()},
        "spec.communication.updatePrecision": configuration.get("updatePrecision"),
    }


def _show(value: object) -> str:
    return (
        "unset"
        if value is None
        else sentences.bounded(json.dumps(value, ensure_ascii=False), _SHOWN_CHARACTERS)
    )
