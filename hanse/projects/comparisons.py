"""Measures how different the data of the edges are, without seeing a row.

It runs the app `federation/apps/comparison` as an ordinary training, on a hub or in a simulation. The owners'
policies decide about it as about any other. The training's model is the document with all answers.
"""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import itertools
import json
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import safetensors
import safetensors.numpy

from coordinator.models import model_store, training_status
from coordinator.models.training_view import KIND, Training
from federation.analytics.reader import notation
from federation.api import training as training_api
from federation.api.owner_rules import comparisons
from federation.api.schemas import validation
from federation.api.statuses import reasons
from federation.api.statuses.reasons import TrainingPhase
from federation.apps import comparison as comparison_app
from federation.apps.comparison.dataset_statistics import cells, comparison, grouping, stability
from federation.models import data_use
from federation.system import scratch
from hanse.apps import case_apps, packing
from hanse.apps.checks import readiness
from hanse.apps.packages import locking
from hanse.common.api_server import kube_api
from hanse.common.display import failure_report
from hanse.common.session.errors import Error, Failed, Refused
from hanse.common.session.session import Session
from hanse.hub import trainings
from hanse.hub.storage import downloads
from hanse.hub.submitting import applying, selectors, submission
from hanse.results import column_orders, earlier_runs
from hanse.simulation import app_environments, examples, local_run
from hanse.simulation.local import scenario, shared_folders

LABEL: Final = "hanse.dev/comparison"
"""The label of trainings that this command has created, and may replace."""

_NOT_ASKED: Final = (reasons.ClusterReason.NOT_SELECTED, reasons.ClusterReason.DATASET_NOT_OFFERED)

STATISTICS_FILE: Final = earlier_runs.STATISTICS_FILE
"""The file with the answers, in the results of a simulation."""


@dataclasses.dataclass(frozen=True)
class Comparison:
    """A comparison that has ended.

    document: see `comparison`.
    before: the document of the last comparison, if there is one.
    clusters: `status.clusters` of the training, with the reasons of those that took no part.
    """

    document: Mapping[str, Any]
    before: Mapping[str, Any] | None = None
    clusters: Sequence[training_api.ClusterStatus] = ()


def training_for(
    dataset: str, namespace: str, bins: Sequence[str], file: str, labels: str
) -> training_api.FederatedTraining:
    """Return the training that compares a dataset. Raises: Refused if the options are wrong."""
    name = comparisons.name_dataset_comparison(dataset)
    document = {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": KIND,
        "metadata": {"name": name, "namespace": namespace, "labels": {LABEL: "true"}},
        "spec": {
            "app": {
                "source": {"path": str(comparison_app.DIRECTORY)},
                "runConfig": {**comparisons.DATASET_SETTINGS, "bins": json.dumps(_bins(bins)), "file": file},
            },
            "dataset": dataset,
            "round": {"minimumFraction": "0"},  # a site that cannot answer is shown as such
            "clusters": {"selector": selectors.read(labels).manifest()},
        },
    }
    training = validation.parse(document, "the comparison")
    assert isinstance(training, training_api.FederatedTraining)
    return training


@contextlib.contextmanager
def for_cases(
    training: training_api.FederatedTraining, project: scenario.Scenario, lock: Callable[[Path], None]
) -> Iterator[training_api.FederatedTraining]:
    """Yield the comparison of the cases that a project's app declares, or else the one of tables.

    lock: locks the project's app, so that each comparison has the same packages and the same digest.

    Raises: Refused, AppError, OSError.
    """
    app = project.app_directory
    if app is None or (declaration := case_apps.read(app)) is None:
        yield training
        return
    document = training.manifest(defaults=False)
    settings = document["spec"]["app"]["runConfig"]
    if settings["file"]:
        raise Refused("`files` in [tool.hanse.cases] chooses this project's cases; omit --file")
    declared_bins = {notation.name(fact): values for fact, values in declaration.values.items()}
    for fact, values in declared_bins.items():
        try:
            cells.named(values)
        except ValueError as error:
            raise Refused(f"values.{fact} in [tool.hanse.cases]: {error}") from error
    settings["bins"] = json.dumps(declared_bins | json.loads(settings["bins"]))
    client = project.training.spec.client.manifest(defaults=False)
    document["spec"]["client"] = {key: client[key] for key in ("image", "resources") if key in client}
    lock(app)
    with scratch.directory("comparison") as place:
        case_apps.write(app, declaration, place / "app")
        document["spec"]["app"]["source"] = {"path": str(place / "app")}
        yield training_api.FederatedTraining.model_validate(document)


def of_project_on_hub(
    session: Session, training: training_api.FederatedTraining, place: Path, timeout: float
) -> Comparison:
    """Compare the hub's edges by the cases that a project declares. Raises: Refused, Failed."""
    project = scenario.read(examples.federation(session, place))
    target = readiness.place_of(project.training.spec.manifest())
    with for_cases(training, project, lambda app: locking.ensure(session, app, target)) as of_cases:
        return session.run(on_hub, of_cases, timeout)


def _bins(arguments: Sequence[str]) -> dict[str, list[float] | list[str]]:
    """Read `age=40,60,80` and `sex=f,m`. Raises: Refused for anything else."""
    bins: dict[str, list[float] | list[str]] = {}
    for text in arguments:
        column, equals, listed = text.partition("=")
        words = [word.strip() for word in listed.split(",")]
        numbers = [number for word in words if (number := notation.number(word)) is not None]
        bins[notation.name(column)] = numbers if len(numbers) == len(words) else words
        try:
            if not equals or not column.strip():
                raise ValueError("want COLUMN=LIST, such as age=40,60,80 or sex=f,m")
            cells.named(bins[notation.name(column)])
        except ValueError as error:
            raise Refused(f"--bins {text}: {error}") from error
    return bins


async def on_hub(session: Session, training: training_api.FederatedTraining, timeout: float) -> Comparison:
    """Run the training on the hub. Raises: Refused."""
    metadata = training.metadata
    name = f"{metadata.namespace}/{metadata.name}"
    before = await _delete_previous(session, name)
    objects = packing.for_cluster(session, training.manifest(defaults=False), Path())
    await submission.create_namespaces(session, objects)
    for manifest in objects:
        await applying.apply_as_user(session, manifest)
    ended = await trainings.follow(session, name, timeout, until=_is_refused)
    if _is_refused(ended):  # it would wait for ever, and stand in the way of the next comparison
        await kube_api.existed(session.api.delete(KIND, ended.name, ended.namespace, uid=ended.uid))
        refusals = [cluster for cluster in ended.clusters if cluster.state == reasons.ClusterState.REFUSED]
        raise Failed(
            f"{name} was deleted, because too few owners allow it. {refusals[0].message} Owners allow it "
            "with the files of `hanse handout --compare`."
        )
    if ended.phase != TrainingPhase.COMPLETED:
        cause = failure_report.in_one_line(training_status.explanation(ended.status).message, ended.clusters)
        raise Failed(f"{name}: {ended.phase}: {cause}")
    document = await _document(session, ended)
    if document is None:
        raise Failed(f"{name} has stored no result; see `{session.command('logs', name)}`")
    return Comparison(document, before, ended.clusters)


def _is_refused(training: Training) -> bool:
    """Whether so many edges have refused a waiting training that it cannot start."""
    states = [cluster.state for cluster in training.clusters if cluster.reason not in _NOT_ASKED]
    willing_count = sum(state != reasons.ClusterState.REFUSED for state in states)
    minimum = training.spec.clusters.required
    return training.phase == TrainingPhase.WAITING and willing_count < min(minimum, len(states))


async def _delete_previous(session: Session, name: str) -> dict[str, Any] | None:
    """Delete the training of the last comparison, and return its document. Raises: Refused."""
    namespace, training_name = kube_api.namespaced(name)
    existing = await kube_api.absent_is_none(session.api.get(KIND, training_name, namespace))
    if existing is None:
        return None
    if LABEL not in (existing["metadata"].get("labels") or {}):
        raise Refused(f"there is another training {name}; delete it, or compare in another namespace")
    if not Training(existing).has_ended:
        raise Refused(
            f"{name} is still running; follow it with `{session.command('watch', name)}`, or end it with "
            f"`{session.command('trainings', 'delete', name)}`"
        )
    try:
        before = await _document(session, Training(existing))
    except Error as error:
        session.note(f"the last comparison cannot be read, so changes since then are not shown: {error}")
        before = None
    await kube_api.existed(
        session.api.delete(KIND, training_name, namespace, uid=existing["metadata"]["uid"])
    )
    return before


async def _document(session: Session, training: Training) -> dict[str, Any] | None:
    """Fetch a comparison's result; None if there is none. Raises: Refused."""
    if not training.model:
        return None
    with tempfile.TemporaryDirectory(prefix="hanse-compare-") as directory:
        await downloads.fetch(session, training, Path(directory), kube_api.HUB_NAMESPACE)
        return read(Path(directory, model_store.MODEL))


def read(file: Path) -> dict[str, Any]:
    """Return the document in a model file. Raises: Refused if it is none."""
    try:
        document: dict[str, Any] = json.loads(safetensors.numpy.load_file(file)[comparison.RECORD].tobytes())
        for answer in comparison.read_answers(document):
            data_use.groups(answer.files)
    except (KeyError, ValueError, safetensors.SafetensorError) as error:
        raise Failed(f"{file} does not contain a comparison") from error
    return document


def simulated(
    session: Session,
    place: Path,
    dataset: str,
    bins: Sequence[str],
    file: str,
    labels: str,
    timeout: float,
    *,
    shows_progress: bool,
) -> Comparison:
    """Run the training in a simulation. Raises: Refused, Failed."""
    directory = examples.federation(session, place)
    plan = scenario.read(directory)
    training = training_for(dataset, plan.training.metadata.namespace or "default", bins, file, labels)
    with for_cases(
        training, plan, lambda _: app_environments.lock(session, plan, on_clusters=False)
    ) as chosen:
        comparing = scenario.with_training(plan, chosen)
        for warning in shared_folders.warnings(comparing):
            session.note(warning)
        outcome = local_run.run(session, comparing, timeout, shows_progress=shows_progress)
    if not outcome.succeeded:
        cause = failure_report.in_one_line(outcome.message, outcome.cluster_statuses)
        raise Failed(f"{outcome.training}: {cause}")
    where = Path(outcome.results)
    document = read(where / model_store.MODEL)
    source = str(directory.resolve())
    before = _previous_document(where, source)
    (where / STATISTICS_FILE).write_text(json.dumps({"source": source, **document}) + "\n", encoding="utf-8")
    return Comparison(document, before, outcome.cluster_statuses)


def _previous_document(run: Path, source: str) -> dict[str, Any] | None:
    """Return the document of the newest earlier comparison of the same dataset and directory."""
    training = run.name.rsplit("-", 3)[0]
    for file in sorted(run.parent.glob(f"{training}-*/{STATISTICS_FILE}"), reverse=True):
        comparison_before: dict[str, Any] = json.loads(file.read_text(encoding="utf-8"))
        if (comparison_before.get("source"), comparison_before.get("format")) == (source, comparison.FORMAT):
            return comparison_before
    return None


def summary(dataset: str, run: Comparison) -> dict[str, Any]:
    """Return what `-o json` shows."""
    answers = comparison.read_answers(run.document)
    named = comparison.read_bins(json.dumps(run.document.get("bins") or {}))
    answered = {answer.name for answer in answers}
    columns = {answer.name: list(answer.columns) for answer in answers}
    absent = [
        {
            "name": cluster.name,
            "rows": 0,
            "problem": cluster.message or str(cluster.state),
            "unreadable": 0,
            "columns": {},
            "files": [],
        }
        for cluster in run.clusters
        if cluster.name not in answered and cluster.reason != reasons.ClusterReason.NOT_SELECTED
    ]
    return {
        "dataset": dataset,
        "minimumRows": grouping.MINIMUM_ROWS,
        "clusters": [
            {
                "name": answer.name,
                "rows": answer.rows,
                "problem": answer.problem,
                "unreadable": int(run.document["clusters"][answer.name].get("unreadable", 0)),
                "columns": {
                    column: _bins_of(
                        named.get(column, cells.STANDARD), groups, integers=column in answer.whole
                    )
                    for column, groups in answer.columns.items()
                },
                "files": [dataclasses.asdict(group) for group in data_use.groups(answer.files)],
            }
            for answer in answers
        ]
        + absent,
        "notCompared": comparison.not_compared(answers, named),
        "unlikeOthers": _find_unlike(answers),
        "differences": [
            {
                "clusters": [pair.one, pair.other],
                **_difference_document(pair.difference),
                "reorderedColumns": column_orders.find_moved(columns[pair.one], columns[pair.other]),
            }
            for pair in comparison.pairs(answers)
        ],
        "sinceLastTime": [
            {"cluster": pair.one, **_difference_document(pair.difference)}
            for pair in (comparison.since(run.before, run.document) if run.before else ())
        ],
    }


def _find_unlike(answers: Sequence[comparison.Answer]) -> dict[str, list[str]]:
    """Return by cluster the columns in which it is Different from more than half of the other clusters."""
    unlike: dict[str, list[str]] = {}
    for column in dict.fromkeys(name for answer in answers for name in answer.columns):
        counted = [answer for answer in answers if any(rows for *_, rows in answer.columns.get(column, ()))]
        votes = collections.Counter[str]()
        for left, right in itertools.combinations(counted, 2):
            shared_count = len(left.columns.keys() & right.columns.keys())
            difference = stability.of_column(
                column, left.columns[column], right.columns[column], shared_count
            )
            if difference.verdict is stability.Verdict.DIFFERENT:
                votes.update((left.name, right.name))
        for name, count in votes.items():
            if 2 * count > len(counted) - 1:
                unlike.setdefault(name, []).append(column)
    return dict(sorted(unlike.items()))


def _bins_of(of: cells.Cells, groups: Sequence[grouping.Group], *, integers: bool) -> list[dict[str, Any]]:
    named = ((of.name(first, last, integers=integers), rows) for first, last, rows in groups)
    return [{"name": name, "rows": rows} for name, rows in named if name]


def _difference_document(difference: stability.Difference) -> dict[str, Any]:
    return {
        "stabilityIndex": difference.index,
        "limit": difference.limit,
        "verdict": str(difference.verdict),
        "column": difference.column,
    }
