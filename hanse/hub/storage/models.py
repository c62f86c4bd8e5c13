"""Lists the models of a hub and of simulations, and reads their cards."""

from __future__ import annotations

import dataclasses
import datetime as dt
import os
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Any

from coordinator.models import training_status
from coordinator.models.runs import Record
from coordinator.models.training_view import Training
from federation.api import meta
from federation.api import training as training_api
from federation.models import figure_coverage, stored_models
from federation.models.cards import Card
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.hub.storage import downloads, stored_versions
from hanse.results import earlier_runs, records, run_finder


@dataclasses.dataclass(frozen=True)
class Listed:
    """A model in `hanse models list`. deciding_metric: spec.model.keep.metric of its training."""

    document: dict[str, Any]
    deciding_metric: str


def of_simulations(session: Session) -> list[Listed]:
    listed, damaged = [], []
    for run in records.with_models(records.readable(session)):
        try:
            listed.append(_of_run(run))
        except earlier_runs.MALFORMED:
            damaged.append(f"{earlier_runs.shown(run.files / stored_models.CARD)} is damaged")
    if damaged:
        session.note(earlier_runs.about_skipped(damaged))
    return listed


def find_simulation(session: Session, typed: str, namespace: str) -> Path | None:
    """Return the simulation whose model `hanse models fetch` copies; None for a training on the hub.

    With a cluster, only a path means a simulation, so that no simulated model passes for the hub's. A
    KUBECONFIG counts as a cluster even if its file is missing.
    """
    if namespace:
        return None
    if not (session.names_cluster or os.environ.get("KUBECONFIG") or session.has_cluster()):
        source = run_finder.find(session, typed, "", with_model=True)
        return source if isinstance(source, Path) else None
    # A directory that was fetched before often has the training's name.
    is_path = "/" in typed or typed.startswith(".")
    directory = run_finder.exact(typed) if is_path else None
    return directory if directory and earlier_runs.is_run(directory) else None


def copy_simulated(session: Session, run: Path, to: Path | None) -> tuple[Path, training_api.ModelStatus]:
    """Copy a simulation's model into `to` (default: NAME-ROUND). Return that directory and the model."""
    if not (run / stored_models.MODEL).is_file():
        raise Refused(f"{run} has no model; list the models with: {session.command('models', 'list')}")
    card = stored_models.read_card(run)
    model = training_api.ModelStatus(uri=run.resolve().as_uri(), sha256=card["sha256"], round=card["round"])
    where = to or Path(f"{Path(card['training']).name}-{model.round}")
    try:
        downloads.copy_from_run(session, run, where, model)
    except OSError as error:
        raise Refused(f"{error.filename or where}: {error.strerror or error}") from error
    return where, model


def _of_run(run: Record) -> Listed:
    card = run.card
    deciding = str((card.get("kept") or {}).get("metric", ""))
    document = {
        "run": run.simulation,
        "training": card.get("training"),
        "round": card.get("round"),
        **_metrics(card.get("metrics") or (), card.get("round"), deciding),
        "sha256": card.get("sha256"),
        "storedAt": meta.timestamp(dt.datetime.fromtimestamp(run.stored_at, dt.UTC)),
        "uri": str(run.files / stored_models.MODEL),
    }
    return Listed(document, deciding)


def _metrics(
    all_entries: Iterable[training_status.Entry], number: int | None, deciding: str
) -> dict[str, Any]:
    entries = [entry for entry in all_entries if entry["round"] == number]
    entry = training_status.main_entry(entries, deciding) or {}
    coverage = figure_coverage.read(entry).to_fields()
    return {"metrics": dict(entry.get("values", {})), "metricsPhase": entry.get("phase", ""), **coverage}


def of_training(training: Training) -> Listed:
    model, deciding = training.model, training.deciding_metric
    assert model is not None
    document = {
        "training": training.full_name,
        "round": model.round,
        **_metrics(training.metric_entries, model.round, deciding),
        "sha256": model.sha256,
        "storedAt": training.ended_at,
        "uri": model.uri,
    }
    return Listed(document, deciding)


def cards(
    session: Session,
    names: Sequence[str],
    in_namespace: str,
    hub_namespace: str,
    read: Callable[[Path], Card],
    choice: stored_versions.Choice = stored_versions.NEWEST,
) -> list[tuple[str, Card]]:
    """Return the title and the card of each model. Raises: Refused if one does not exist."""
    sources = {
        name: run_finder.find(session, name, in_namespace, with_model=True, in_context=True) for name in names
    }
    if choice != stored_versions.NEWEST and any(isinstance(source, Path) for source in sources.values()):
        raise Refused("--version and --store are for models on a hub; add -n NAMESPACE")
    cards = {name: read(source) for name, source in sources.items() if isinstance(source, Path)}
    remote = {name: source for name, source in sources.items() if isinstance(source, str)}

    async def work(connected: Session) -> dict[str, Card]:
        return {
            name: await downloads.card_of(
                connected.api,
                await stored_versions.trained(connected, training, hub_namespace, choice),
                hub_namespace,
            )
            for name, training in remote.items()
        }

    cards |= session.run(work) if remote else {}
    return [(earlier_runs.shown(name), cards[name]) for name in names]


def card_for_comparison(directory: Path) -> Card:
    """Return a card whose configuration also has what only a simulation knows: its partition and its data."""
    card, report = stored_models.read_card(directory), earlier_runs.read_report(directory)
    inputs = {"partition": report.partition, "data": report.basis.get("data", "")[:12]}
    return {**card, "configuration": {**(card.get("configuration") or {}), **inputs}}
