"""Sends MLflow what it does not have yet of a training. It can be repeated at any time, from any machine.

The run in MLflow has a tag with the training's uid and one with the last complete round. So nothing is
logged twice, and no other place has to remember what was sent.
"""

from __future__ import annotations

import dataclasses
import pathlib
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from coordinator.models.runs import Record
from coordinator.tracker import mlflow_client, mlflow_records, model_loader, run_files
from federation.api import sentences
from federation.api.statuses import reasons
from federation.apps import lock as locks
from federation.models import stored_models
from federation.serving import table_imports
from federation.telemetry import logs

log = logs.get_logger(__name__)

_STATUSES: Final = {
    reasons.TrainingPhase.COMPLETED: "FINISHED",
    reasons.TrainingPhase.FAILED: "FAILED",
    reasons.TrainingPhase.STOPPED: "KILLED",
}

_METRICS_PER_REQUEST: Final = mlflow_client.MAXIMUM_ENTRIES - 1
"""One entry of each request is reserved for the tag with the last complete round."""

MODEL_FILES: Final = (stored_models.MODEL, stored_models.CARD, stored_models.APP)

MAXIMUM_DECLARED_BYTES: Final = 10**9
"""The limit for the total size of the app's declared files that are logged with a model."""


@dataclasses.dataclass(frozen=True)
class Target:
    """Where a training is logged.

    experiment: the experiment's name.
    registered_model: the name under which its model becomes a version.
    """

    experiment: str
    registered_model: str

    @classmethod
    def of(cls, training: str, experiment: str | None = None, registered_model: str | None = None) -> Target:
        """Return the target for the training NAMESPACE/NAME.

        The experiment defaults to NAMESPACE, and the registered model to NAMESPACE.NAME.
        """
        namespace, _, name = training.partition("/")
        return cls(experiment or namespace, registered_model or f"{namespace}.{name}")


@dataclasses.dataclass(frozen=True)
class Logged:
    """What the tracker has.

    url: the run's page.
    round: the last round.
    version: the version of the registered model; empty without one.
    note: what could not be logged, and what to do; empty if all was.
    """

    url: str
    round: int = 0
    version: str = ""
    note: str = ""


async def export(
    client: mlflow_client.Client,
    target: Target,
    trained: Record,
    directory: pathlib.Path,
    configuration: Mapping[str, Any],
    blobs: pathlib.Path | None = None,
) -> Logged:
    """Log what is missing: the configuration, the metrics of further rounds, and after the end the model.

    directory: see `run_files`.
    configuration: what the run consists of (coordinator/models/run_record.py), unless the card has it.
    blobs: the directory that has the files of the app's lock, by hash.

    Raises: TrackerFailed, OSError.
    """
    experiment = await client.experiment(target.experiment)
    card = run_files.card(directory)
    configuration = card.get("configuration") or configuration
    uid = str(card.get("uid") or trained.training.uid)  # a restored training has another uid than its model
    run = await client.find_run(experiment, mlflow_records.RUN_TAG, uid)
    if run is None:
        hanse_tags = {
            mlflow_records.RUN_TAG: uid,
            "hanse.training": trained.training.full_name,
            "hanse.dataset": trained.training.dataset or "",
        }
        tags = hanse_tags | mlflow_records.tags(configuration)
        name = trained.notes.name or trained.training.name
        run = await client.create_run(experiment, name, run_files.started_at(trained) or time.time(), tags)
    await _log_parameters(
        client, run, mlflow_records.settings(configuration, run_files.model_settings(trained))
    )
    await _log_notes(client, run, trained)
    last = await _log_rounds(client, run, trained, directory)
    version, note = "", ""
    if (ended_at := run_files.ended_at(trained)) is not None:
        version, note = await _log_model(client, target, run, trained, directory, blobs)
        await client.end_run(run, _STATUSES.get(trained.training.phase, "FINISHED"), ended_at)  # type: ignore[call-overload]
    url = f"{client.url}/#/experiments/{run.experiment}/runs/{run.id}"
    if client.workspace:
        url += f"?workspace={client.workspace}"
    log.info("training logged in MLflow", uri=url, round=last)
    return Logged(url, last, version, note)


async def _log_parameters(
    client: mlflow_client.Client, run: mlflow_client.Run, settings: Mapping[str, Any]
) -> None:
    """Log the parameters that the run does not have yet, because MLflow refuses to change one."""
    parameters = mlflow_records.parameters(settings)
    missing = sorted(parameters.keys() - run.parameters)
    await client.log(run, parameters={name: parameters[name] for name in missing})


async def _log_notes(client: mlflow_client.Client, run: mlflow_client.Run, trained: Record) -> None:
    """Update the run's name, description and tags. The description defaults to why the training ended."""
    tags = mlflow_records.note_tags(trained.notes.name, run_files.description(trained), trained.notes.tags)
    tags.setdefault(mlflow_records.USER_TAGS, "")
    if changed := {key: value for key, value in tags.items() if run.tags.get(key, "") != value}:
        await client.log(run, tags=changed)


async def _log_rounds(
    client: mlflow_client.Client,
    run: mlflow_client.Run,
    trained: Record,
    directory: pathlib.Path,
) -> int:
    """Log the metrics of the rounds that the run lacks. Return the last round that it has."""
    tagged_round = run.tags.get(mlflow_records.ROUNDS_TAG, "")
    last = int(tagged_round) if tagged_round.isdecimal() else -1  # people can edit tags
    metrics_by_round = (
        (record.round, mlflow_records.metrics(record, run_files.started_at(trained)))
        for record in run_files.rounds(directory, last)
    )
    for metrics, complete in _requests(metrics_by_round):
        tags = {} if complete is None else {mlflow_records.ROUNDS_TAG: str(complete)}
        await client.log(run, metrics, tags=tags)
        last = last if complete is None else complete
    if run_files.may_repeat_last_round(trained) and last >= 0:
        await client.log(run, tags={mlflow_records.ROUNDS_TAG: str(last - 1)})
    return max(last, 0)


def _requests(
    rounds: Iterator[tuple[int, Sequence[Mapping[str, Any]]]],
) -> Iterator[tuple[list[Mapping[str, Any]], int | None]]:
    """Group the metrics of rounds into requests, each with the last round that it completes, if any.

    That round is stored as a tag in the same request, so an interrupted export never skips a metric. For
    example, if round 7 has 1,500 metrics, the first 999 are sent without a tag, and the rest with the tag 7.
    """
    waiting: list[Mapping[str, Any]] = []
    complete: int | None = None
    for number, metrics in rounds:
        if waiting and len(waiting) + len(metrics) > _METRICS_PER_REQUEST:
            yield waiting, complete
            waiting = []
        unsent = list(metrics)
        while len(unsent) > _METRICS_PER_REQUEST:
            yield unsent[:_METRICS_PER_REQUEST], None
            unsent = unsent[_METRICS_PER_REQUEST:]
        waiting, complete = waiting + unsent, number
    if complete is not None:
        yield waiting, complete


async def _log_model(
    client: mlflow_client.Client,
    target: Target,
    run: mlflow_client.Run,
    trained: Record,
    directory: pathlib.Path,
    blobs: pathlib.Path | None,
) -> tuple[str, str]:
    """Upload the model and register it. Return its version, and a sentence about what was not possible."""
    card = run_files.card(directory)
    files = [name for name in MODEL_FILES if (directory / name).is_file()]
    if stored_models.MODEL not in files or not card:
        return "", ""
    if not run.artifacts.startswith("mlflow-artifacts:"):
        return "", (
            f"MLflow keeps files at {run.artifacts.partition('?')[0]}, where Hanse does not write, so the "
            "model is not logged; start the server with --serve-artifacts and name another experiment"
        )
    project = run_files.project(directory)
    notes = []
    try:
        declared = mlflow_records.signature(project)
    except mlflow_records.SignatureInvalid as error:
        declared = None
        notes.append(f"the model has no signature: {error}")
    with_tables = table_imports.are_in(run_files.app_files(directory))
    loader = model_loader.loader(with_tables=with_tables) if mlflow_records.has_predictor(project) else None
    if loader and (left_out := mlflow_records.dependencies(project)[1]):
        notes.append(
            f"the model's requirements.txt lacks {sentences.listed(left_out)}, because it names only "
            "packages of an index; install what the predictor imports where you load the model"
        )
    lock = run_files.lock(directory) if loader else None
    declared_files = _declared_files(lock, blobs)
    notes += _about_lock(lock, declared_files)
    place = mlflow_records.MODEL_DIRECTORY
    if run.tags.get(mlflow_records.MODEL_TAG) != card.get("sha256"):
        for name in files:
            await client.upload(run, f"{place}/{name}", directory / name)
        await client.upload(run, f"{place}/README.md", mlflow_records.read_me(card))
        if loader:
            configuration = card.get("configuration") or {}
            for name, content in mlflow_records.pyfunc_files(project, configuration, loader, lock).items():
                await client.upload(run, f"{place}/{name}", content)
        for name, file in declared_files.items():
            await client.upload(run, f"{place}/{stored_models.DECLARED_FILES}/{name}", file)
        described = mlflow_records.ml_model(
            run.id, card, files, declared, run_files.ended_at(trained) or 0.0, loader=loader
        )
        await client.upload(run, f"{place}/MLmodel", described)
        await client.log(run, tags={mlflow_records.MODEL_TAG: str(card.get("sha256"))})
    description = f"Round {card.get('round')} of {trained.training.full_name}."
    version = await client.register(run, target.registered_model, f"{run.artifacts}/{place}", description)
    return version, "; ".join(notes)


def _declared_files(lock: locks.Lock | None, blobs: pathlib.Path | None) -> dict[str, pathlib.Path]:
    """Return the app's files that can be logged, by their paths in the app."""
    if lock is None or blobs is None or sum(file.size for file in lock.files) > MAXIMUM_DECLARED_BYTES:
        return {}
    return {file.name: blobs / file.sha256 for file in lock.files if (blobs / file.sha256).is_file()}


def _about_lock(lock: locks.Lock | None, logged: Mapping[str, pathlib.Path]) -> Iterator[str]:
    """Yield a note for the locked files and pretrained models that are missing from the model's folder."""
    if lock is None:
        return
    if absent := [file.name for file in lock.files if file.name not in logged]:
        yield (
            f"the model lacks the app's files {sentences.listed(absent, 3)}, which are no longer stored or "
            f"have more than {sentences.size(MAXIMUM_DECLARED_BYTES)} together; copy them to "
            f"{stored_models.DECLARED_FILES} in the model's folder"
        )
    if pretrained := [f"{model.name} (commit {model.commit[:12]})" for model in lock.models]:
        yield (
            f"the model lacks the pretrained {sentences.listed(pretrained, 3)}, which the predictor "
            "downloads where you load it; `hanse serve` has the locked commit"
        )
