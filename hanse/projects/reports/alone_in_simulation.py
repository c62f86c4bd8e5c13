"""Trains each cluster's own model and the pooled one in simulations, and stores what all clusters measure.

    RESULTS/alone.json  {"sha256": of the federation's model,
                         "own": {NAME: {"clusters": evaluations, "missing": why}}, "pooled": the same,
                         "without": like "own"}

Release 0.2.0 wrote `"clusters": {NAME: metrics}`, each own model on its own rows. These figures are shown if
the models cannot be trained again.
"""

from __future__ import annotations

import contextlib
import dataclasses
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from coordinator.models import training_status
from coordinator.models.runs import Record
from federation.api import sentences, training
from federation.api.dataset import EdgeDataset
from federation.api.errors import ManifestError
from federation.api.policy import EdgePolicy
from federation.apps import bundle
from federation.models import round_history
from federation.system import durable, scratch
from hanse.apps.partitions import recipes
from hanse.common.display import view
from hanse.common.session.errors import Interrupted, Refused, SimulationError
from hanse.common.session.reporter import Reporter
from hanse.common.session.session import Session
from hanse.projects.reports import model_matrix, own_models, pooled_data
from hanse.projects.reports.model_matrix import EvaluatedModel, Rivals
from hanse.results import earlier_runs, outcomes, records
from hanse.simulation import local_run
from hanse.simulation.local import engine, fingerprints, preflight, repartition, scenario

FILE: Final = "alone.json"

_WITHOUT_PROMISES: Final = (
    "The other models were trained without spec.privacy, spec.confidential and --private, which only a "
    "simulation can do."
)
_POOLED: Final = ""
"""The key of the pooled model among the clusters' names."""
_WITHOUT: Final = "without "
"""Begins the key of a model that all other clusters have trained. No name has a blank."""


def compare(
    session: Session, run: Record, federation: Path | None, *, is_asked: bool, leaves_out: bool = False
) -> Rivals:
    """Return the other models of a run, or why they are missing. Earlier results are used again.

    federation: the directory with the run's edges (default: the one around its app).
    is_asked: train them even for many clusters. leaves_out: also train a model without each cluster.

    Raises: SimulationError or ManifestError if `federation` is unusable; Refused after Ctrl-C, or if the data
        have changed.
    """
    if obstacle := own_models.obstacle(run):
        return Rivals(note=obstacle)
    clusters, pools = model_matrix.clusters_of(run), pooled_data.is_supported(run)
    models, older_models = _stored(run)
    note = "" if pools else pooled_data.UNSUPPORTED
    if own_models.promises(run.training) or run.report.privacy:
        note = f"{_WITHOUT_PROMISES} {note}".strip()
    if leaves_out and own_models.WITHOUT_KEY not in run.run_config:
        raise Refused(
            f"--leave-out needs an app with {own_models.WITHOUT_KEY} in its run config, as the templates for "
            "tables have it"
        )
    wanted = list(clusters)
    if pools:
        wanted.append(_POOLED)
    if leaves_out:
        wanted += [_WITHOUT + name for name in clusters]
    missing = [name for name in wanted if name not in models]
    try:
        if missing and len(clusters) > own_models.MAXIMUM_CLUSTERS and not is_asked:
            raise SimulationError(f"It takes {len(missing)} further trainings; --compare starts them")
        plan = _scenario(run, federation or _federation_of(run)) if missing else None
    except (SimulationError, ManifestError) as error:
        if federation is not None:
            raise
        plan, models = None, older_models | models
        note = f"The comparison with training alone is {'incomplete' if models else 'missing'}. {error}."
    if plan and (changed := fingerprints.edges_with_other_data(plan, run.files)):
        raise Refused(
            f"the data of {sentences.listed(changed)} have changed since this run, so no other model can be "
            "compared with it; simulate again, or leave the comparison out with --no-alone"
        )
    for number, name in enumerate(missing if plan else (), start=1):
        assert plan is not None
        title = name if name.startswith(_WITHOUT) else f"{name} alone" if name else "on the pooled data"
        session.note(f"training {title} ({number} of {len(missing)}); --no-alone skips this")
        try:
            models[name] = _train(session, run, plan, name)
        except SimulationError as error:
            models[name] = EvaluatedModel(problem=sentences.of_error(str(error)))
        _store(run, models)
    local_models = {name: models[name] for name in clusters if name in models}
    without = {name: models[_WITHOUT + name] for name in clusters if _WITHOUT + name in models}
    return Rivals(local_models, models.get(_POOLED), note, without)


def _stored(run: Record) -> tuple[dict[str, EvaluatedModel], dict[str, EvaluatedModel]]:
    """Return the models in FILE, and those of release 0.2.0."""
    document = earlier_runs.read_json(run.files / FILE)
    with contextlib.suppress(*earlier_runs.MALFORMED):
        if document["sha256"] == run.card["sha256"]:
            entries = document.get("own", {}) | (
                {_POOLED: document["pooled"]} if "pooled" in document else {}
            )
            entries |= {_WITHOUT + name: entry for name, entry in document.get("without", {}).items()}
            models = {name: _stored_model(entry) for name, entry in entries.items()}
            older = document.get("clusters", {})
            return models, {name: _older_model(run, name, entry) for name, entry in older.items()}
    return {}, {}


def _stored_model(entry: Mapping[str, Any]) -> EvaluatedModel:
    phase, limits = round_history.phase_from(entry), tuple(entry.get("limits", ()))
    return EvaluatedModel(
        phase.clusters, dict(entry.get("missing", {})), limits=limits, overall=phase.metrics
    )


def _older_model(run: Record, name: str, entry: Mapping[str, Any]) -> EvaluatedModel:
    reply = dataclasses.replace(
        run.evaluations[name], metrics=round_history.phase_from(entry).metrics, lists={}
    )
    why = "An earlier version of Hanse has measured this model only on the rows of its own cluster."
    return EvaluatedModel({name: reply}, dict.fromkeys(model_matrix.clusters_of(run), why))


def _store(run: Record, models: Mapping[str, EvaluatedModel]) -> None:
    """Store the models that have all evaluations of the run. The next report trains the others again."""
    entries = {
        name: round_history.measurements_document(
            round_history.Phase(metrics=model.overall, clusters=model.evaluations)
        )
        | {"missing": dict(model.missing), "limits": list(model.limits)}
        for name, model in models.items()
        if model.evaluations.keys() >= run.evaluations.keys()
    }
    local_entries = {name: entries[name] for name in model_matrix.clusters_of(run) if name in entries}
    without = {name.removeprefix(_WITHOUT): entries[name] for name in entries if name.startswith(_WITHOUT)}
    document = {"sha256": run.card["sha256"], "own": local_entries} | (
        {"without": without} if without else {}
    )
    document |= {"pooled": entries[_POOLED]} if _POOLED in entries else {}
    earlier = earlier_runs.read_json(run.files / FILE)
    if earlier.get("sha256") == document["sha256"]:
        document = earlier | document
    with contextlib.suppress(OSError):  # a run of another user is trained again each time
        durable.replace(run.files / FILE, json.dumps(document).encode())


def _federation_of(run: Record) -> Path:
    app = run.training.spec.app.source.path
    app = run.report.sweep.get("app") or app  # a sweep runs a temporary copy
    for directory in (Path(app), *Path(app).parents) if app else ():
        if (directory / scenario.EDGES).is_dir():
            return directory
    raise SimulationError("The edges' data were not found; --federation DIR names their manifests")


def _scenario(run: Record, federation: Path) -> scenario.Scenario:
    """Return today's manifests of the edges that took part in the run."""
    if not run.training.stored_spec:
        raise SimulationError("This run has no record of its settings; run it again")
    plan, clusters = scenario.read(federation), set(model_matrix.clusters_of(run))
    recorded = run.report.partition
    if recorded and (recipe := recipes.load(federation)) is not None:
        fields = {name: recorded.get(name) for name in repartition.VARIABLE_FIELDS}
        is_changed = any(value != recipe.describe().get(name) for name, value in fields.items())
        plan = repartition.with_partition(plan, fields if is_changed else {}, Reporter())
    if len(run.training.clusters) != len(plan.edges):
        resized = scenario.with_edges(plan, len(run.training.clusters))
        plan = resized if clusters <= {edge.name for edge in resized.edges} else plan
    if missing_edges := sorted(clusters - {edge.name for edge in plan.edges}):
        raise SimulationError(f"{scenario.EDGES}/{missing_edges[0]} does not exist any more")
    edges = tuple(
        dataclasses.replace(edge, resources=tuple(map(_for_comparison, edge.resources)))
        for edge in plan.edges
        if edge.name in clusters
    )
    return dataclasses.replace(plan, edges=edges, clusters=())


def _for_comparison(resource: scenario.EdgeResource) -> scenario.EdgeResource:
    """Keep the run's results at the edge. Masks hide nothing on one machine, so no rule demands them."""
    if isinstance(resource, EdgeDataset):
        return resource.model_copy(update={"spec": resource.spec.model_copy(update={"results": None})})
    if isinstance(resource, EdgePolicy):
        rules = tuple(
            rule.model_copy(update={"privacy": None}) if rule.effect == "Allow" else rule
            for rule in resource.spec.rules
        )
        return resource.model_copy(update={"spec": resource.spec.model_copy(update={"rules": rules})})
    return resource


def _with_trainer(run: Record, plan: scenario.Scenario, trainer: str, place: Path) -> scenario.Scenario:
    """Return the plan with the run's own app and settings. Nothing goes to the user's stores."""
    federated = {"url": f"file://{(run.files / outcomes.MODEL_FILE).resolve()}"}
    cluster = trainer.removeprefix(_WITHOUT)
    spec = own_models.spec_of(run, cluster, federated, is_left_out=cluster != trainer)
    spec |= {"model": {**spec.get("model", {}), "store": None}, "privacy": {}, "confidential": None}
    if run.app is not None:
        bundle.unpack(run.app, place / "app")
        spec["app"] = {**spec["app"], "source": {"path": str(place / "app")}, "digest": None}
    metadata = plan.training.metadata.model_copy(
        update={key: run.training.resource["metadata"][key] for key in ("name", "namespace")}
    )
    resource = plan.training.model_copy(update={"metadata": metadata, "spec": training.read_spec(spec)[0]})
    return scenario.with_training(plan, resource)


def _train(session: Session, run: Record, plan: scenario.Scenario, name: str) -> EvaluatedModel:
    """Simulate one cluster's own model, or the pooled one. Raises: SimulationError."""
    with scratch.directory("alone") as place:
        trainer = name or pooled_data.host_of(plan)
        plan = _with_trainer(run, plan, trainer, place)
        if not name:
            (place / "pooled").mkdir()
            plan = pooled_data.at(plan, trainer, place / "pooled")
        simulation = local_run.LocalRun(session, plan, engine.Options(place / "run"))
        try:
            with simulation.prepared(is_checked=True):
                outcome = session.complete(simulation.train(view.Silent()))
        except Interrupted:
            raise local_run.interruption() from None  # without a hint at logs that are removed
        if outcome.state == outcomes.INTERRUPTED:
            raise local_run.interruption()
        local_record = records.read(simulation.directory)
        if not outcome.succeeded:
            preflight.check(simulation.plan, results=simulation.directory, port=0)  # names a missing package
            session.note(f"its training failed: {local_record.message or outcome.message}")
            reason = training_status.explanation(local_record.training.status).reason or outcome.state
            return EvaluatedModel(problem=f"Its training failed. {own_models.explained(reason)}")
        local_record.with_model()
    if name.startswith(_WITHOUT):
        return own_models.measured(run, local_record, "", {}, examples=None)
    if not name and run.examples and local_record.examples.get(trainer) == run.examples.get(trainer):
        return EvaluatedModel(
            problem=f"The ClientApp has not trained on the edges in {pooled_data.NODES_KEY}."
        )
    return own_models.measured(run, local_record, trainer, {}, examples=run.examples.get(name))
