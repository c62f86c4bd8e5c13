"""Writes a model's card for people, as one HTML file."""

from __future__ import annotations

import dataclasses
import functools
from pathlib import Path
from typing import Any

from coordinator.models.runs import Record
from federation.api import sentences
from federation.models import app_metrics, data_use
from federation.system import durable, scratch
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.hub.storage import stored_versions
from hanse.projects.reports import (
    alone_in_simulation,
    alone_on_hub,
    fairness,
    model_matrix,
    report_comparison,
    report_page,
    report_sentence,
)
from hanse.results import outcomes, records

FILE = "report.html"


@dataclasses.dataclass(frozen=True)
class Report:
    """Describes a written report.

    summary: the sentences with which it begins; empty without a model.
    metric: the one that decides who gains.
    clusters: each one's verdict and figures on its own rows, as JSON.
    """

    path: Path
    summary: str
    metric: str
    clusters: list[dict[str, Any]]


def write(
    session: Session,
    source: Path | str,
    to: Path | None,
    *,
    alone: bool,
    copies: int | None,
    federation: Path | None,
    compare: bool = False,
    leave_out: bool = False,
    timeout: float | None = None,
    metric: str = "",
    hub_namespace: str = kube_api.HUB_NAMESPACE,
) -> Report:
    """Write the report about a simulation or about NAMESPACE/NAME.

    alone: show each cluster's own model. compare: train these even on a hub, or for many clusters.
    leave_out: also measure each cluster with a model that was trained without it.
    copies: any number counts as `compare`. timeout: for the trainings on a hub.
    metric: the one that decides who gains (default: the main one, or one with an interval).
    """
    path = to or (source / FILE if isinstance(source, Path) else Path(f"{source.partition('/')[2]}-{FILE}"))
    if to is not None and (
        to.suffix.lower() not in (".html", ".htm") or to.is_dir() or not to.parent.is_dir()
    ):
        raise Refused(f"--to {to}: name a file that ends with .html, in a directory that exists")
    if copies is not None and not 1 <= copies <= 1000:
        raise Refused(f"--copies {copies}: give a number from 1 to 1000")
    if (copies or federation or leave_out) and not (alone and isinstance(source, Path)):
        raise Refused(
            "--leave-out, --copies and --federation are for a simulation whose clusters train alone"
        )
    if compare and not alone:
        raise Refused(
            "--compare trains each cluster alone, and --no-alone forbids that; pass only one of them"
        )
    if timeout is not None and (isinstance(source, Path) or not compare):
        raise Refused("--timeout is for --compare on a hub")
    if copies:
        session.note("--copies has the effect of --compare; a cluster now trains alone without copies")
    with scratch.directory("report") as place:
        run = (
            _simulation(source)
            if isinstance(source, Path)
            else _fetched(session, source, place, hub_namespace)
        )
        _check_metric(run, metric)
        if not alone or data_use.of_card(run.card).summary:  # a study has no model to compare
            rivals = model_matrix.Rivals()
        elif isinstance(source, Path):
            rivals = alone_in_simulation.compare(
                session, run, federation, is_asked=compare or leave_out or bool(copies), leaves_out=leave_out
            )
        else:
            comparison = functools.partial(alone_on_hub.compare, starts=compare, timeout=timeout)
            rivals = session.run(comparison, run, hub_namespace)
        _note_gaps(session, rivals)
        fair_rivals = fairness.drop_unfair_figures(run, rivals)
        if fair_rivals != rivals:
            session.note(fair_rivals.note)
        matrix = model_matrix.Matrix(run, fair_rivals, metric)
        text, summary = report_page.html(matrix), report_sentence.summarize(matrix)
    try:
        durable.replace(path, text.encode(errors="replace"))
    except OSError as error:
        raise Refused(f"{path}: {error.strerror}; choose another file with --to") from error
    return Report(path, summary, matrix.metric, report_comparison.list_verdicts(matrix))


def _check_metric(run: Record, metric: str) -> None:
    reported = {name for reply in run.evaluations.values() for name in reply.metrics}
    choices = sorted(name for name in reported if not app_metrics.is_detail(name))
    if metric and metric not in choices:
        raise Refused(
            f'no report was written, because no cluster has reported "{metric}" for this model; '
            + (f"pass one of {sentences.listed(choices)} to --metric" if choices else "omit --metric")
        )


def _simulation(directory: Path) -> Record:
    if outcomes.is_running(directory):
        raise Refused(f"{directory} is still running; wait for its end")
    run = records.read(directory)
    if not run.training.resource.get("status"):
        raise Refused(
            f"{directory} has no training; give the directory of a run, as hanse simulate prints it"
        )
    return run.with_model()


def _fetched(session: Session, name: str, place: Path, hub_namespace: str) -> Record:
    directory, training = session.run(stored_versions.into_directory, name, place / "model", hub_namespace)
    return Record(training, directory=directory).with_model()


def _note_gaps(session: Session, rivals: model_matrix.Rivals) -> None:
    if rivals.note and not rivals.local_models:
        session.note(rivals.note)
    for cluster, model in rivals.local_models.items():
        if model.problem:
            session.note(f"there is no model of {cluster} alone. {model.problem}")
    if rivals.pooled and rivals.pooled.problem:
        session.note(f"there is no model of the pooled data. {rivals.pooled.problem}")
