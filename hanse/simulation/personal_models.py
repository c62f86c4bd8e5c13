"""Ends a simulation as a ModelService would begin: each edge evaluates the stored model from an empty state.

For an app with `personal-state`, what an edge has fitted is kept among the results. For another app that
keeps arrays in `context.state`, the evaluation shows whether the training's figures apply to the model.

The evaluation is the training that a hub would start, in a second simulation. Its edges allow serving,
because the owners' rules for a simulation rarely say anything about it.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from coordinator.operator.model_services.planning import evaluations
from federation.api import meta, policy, service
from federation.api.dataset import EdgeDataset
from federation.api.statuses.reasons import TrainingPhase
from federation.api.training import FederatedTraining
from federation.models import cards, personal_state, round_history
from federation.system import durable, scratch
from hanse.common.session.errors import SimulationError
from hanse.results import outcomes, records, shared_figures
from hanse.simulation.local import scenario

Simulate = Callable[[scenario.Scenario, Path], Awaitable[outcomes.Outcome]]
"""Runs a scenario, with its results in a directory."""


async def evaluate(
    plan: scenario.Scenario, outcome: outcomes.Outcome, results: Path, simulate: Simulate
) -> dict[str, Any]:
    """Store each edge's state among a completed run's results, and return `Outcome.personalState`."""
    card = outcomes.card(results)
    names = [cluster["name"] for cluster in outcome.clusters if cluster["state"] == TrainingPhase.COMPLETED]
    edges = _list_edges(plan, outcome)
    missing = dict.fromkeys(names, "an edge with a private dataset evaluates no model for serving")
    measured, empty = round_history.Phase(), []
    if edges:
        with scratch.directory("personal") as place:
            try:
                evaluation = await simulate(_plan_evaluation(plan, edges, results, card), place / "run")
                causes = {cluster["name"]: cluster["message"] for cluster in evaluation.clusters}
                measured, cause = _read_evaluation(place / "run"), evaluation.message
            except SimulationError as error:
                causes, cause = {}, str(error)
            for edge in edges:
                missing[edge.name] = causes.get(edge.name) or cause
                file = place / "run" / outcomes.EDGE_FILES / edge.name / personal_state.FILE
                if file.is_file():
                    state = personal_state.read(file, "", "")
                    _keep(state, personal_state.locate_in_run(results, edge.name), card)
                    if not personal_state.select_for_predictor(state):
                        empty.append(edge.name)
                    del missing[edge.name]
    by_edge = {name: dict(reply.metrics) for name, reply in measured.clusters.items() if name not in missing}
    return {"metrics": dict(measured.metrics), "clusters": by_edge, "missing": missing, "empty": empty}


async def measure_shared(
    plan: scenario.Scenario, outcome: outcomes.Outcome, results: Path, simulate: Simulate
) -> dict[str, Any]:
    """Return `Outcome.sharedModel` of a completed run."""
    edges = _list_edges(plan, outcome)
    if not edges:
        return {}
    failure = (
        "its figures were measured with the edges' context.state, and an evaluation without it has failed"
    )
    with scratch.directory("personal") as place:
        try:
            evaluation = await simulate(
                _plan_evaluation(plan, edges, results, outcomes.card(results)), place / "run"
            )
        except SimulationError as error:
            return {"doubt": f"{failure} ({error})"}
        measured = _read_evaluation(place / "run")
        has_fitted = outcomes.has_kept_arrays(place / "run", of_floats=True)
    replies = {
        name: reply for name, reply in measured.clusters.items() if reply.outcome == round_history.REPORTED
    }
    if missing := [edge.name for edge in edges if edge.name not in replies]:
        causes = {cluster["name"]: cluster["message"] for cluster in evaluation.clusters}
        cause = (causes.get(missing[0]) or evaluation.message).partition("\n")[0].removesuffix(".")
        return {"doubt": f"{failure} ({missing[0]}: {cause})"}
    if has_fitted:
        return {"doubt": "its figures were measured with arrays that each evaluation leaves in context.state"}
    return {
        "metrics": dict(measured.metrics),
        "clusters": {name: dict(reply.metrics) for name, reply in replies.items()},
        "doubt": shared_figures.describe_decline(records.of_directory(results), replies),
    }


def _list_edges(plan: scenario.Scenario, outcome: outcomes.Outcome) -> list[scenario.Edge]:
    """Return the edges that have taken part, and may evaluate a model for serving."""
    names = {cluster["name"] for cluster in outcome.clusters if cluster["state"] == TrainingPhase.COMPLETED}
    return [edge for edge in plan.edges if edge.name in names and not _is_private(edge, plan)]


def _is_private(edge: scenario.Edge, plan: scenario.Scenario) -> bool:
    return any(data.spec.name == plan.training.spec.dataset and data.spec.privacy for data in edge.datasets)


def _plan_evaluation(
    plan: scenario.Scenario, edges: list[scenario.Edge], results: Path, card: cards.Card
) -> scenario.Scenario:
    trained, metadata = plan.training.manifest(), plan.training.metadata
    uri = (results / outcomes.MODEL_FILE).as_uri()
    model = service.ModelInService(training=metadata.name, version=str(card["round"]), uri=uri)
    names = [edge.name for edge in edges]
    owner = {"metadata": {"name": metadata.name, "namespace": metadata.namespace, "uid": ""}}
    manifest = evaluations.training(owner, trained, model, meta.LabelSelector(), names, 1, 0, card["sha256"])
    del manifest["metadata"]["ownerReferences"]
    # The same name gives each client the node id that it had in the training.
    manifest["metadata"]["name"] = metadata.name
    spec = manifest["spec"]
    spec |= {"clusters": {"minimum": len(names)}, "model": {"from": spec["model"]["from"]}, "privacy": {}}
    spec["app"]["digest"] = card["app_digest"]  # the user may have edited the app in the meantime
    serving = (
        dataclasses.replace(edge, resources=tuple(map(_for_serving, edge.resources))) for edge in edges
    )
    return dataclasses.replace(
        plan, training=FederatedTraining.model_validate(manifest), edges=tuple(serving), clusters=()
    )


def _for_serving(resource: scenario.EdgeResource) -> scenario.EdgeResource:
    if isinstance(resource, EdgeDataset):
        return resource.model_copy(update={"spec": resource.spec.model_copy(update={"results": None})})
    if not isinstance(resource, policy.EdgePolicy):
        return resource
    allowance = {"serve": policy.Effect.ALLOW, "approval": policy.Approval.AUTOMATIC, "privacy": None}
    rules = tuple(
        rule.model_copy(update=allowance) if rule.effect is policy.Effect.ALLOW else rule
        for rule in resource.spec.rules
    )
    return resource.model_copy(update={"spec": resource.spec.model_copy(update={"rules": rules})})


def _read_evaluation(results: Path) -> round_history.Phase:
    file = results / round_history.FILE
    lines = file.read_text("utf-8").splitlines() if file.is_file() else []
    phases = (round_history.from_line(line).phases.get("Evaluate") for line in lines)
    return next(filter(None, phases), round_history.Phase())


def _keep(arrays: personal_state.Records, target: Path, card: cards.Card) -> None:
    state = personal_state.State(arrays, card["sha256"], card["dataset"])
    target.parent.mkdir(exist_ok=True)
    durable.replace(target, personal_state.encode(state))
