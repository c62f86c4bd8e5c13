"""Trains each cluster's own model on a hub, and reads what all clusters have measured.

Each model comes from an ordinary FederatedTraining with the run's app, so the owners' rules decide about it
as about any other. Its purpose tells them that a cluster's own model travels to the others. The trainings
stay on the hub until the run is deleted, and a later report reads them again.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
from typing import Any, Final

from coordinator.models import training_status
from coordinator.models.runs import Record
from coordinator.models.training_view import KIND, Training
from federation.api import meta, sentences
from federation.api import training as training_api
from federation.api.fields import queues
from federation.api.owner_rules import comparisons
from federation.api.statuses import reasons
from federation.api.statuses.reasons import TrainingPhase
from federation.kube import errors
from federation.models import stored_models
from federation.models.cards import Card
from federation.system import scratch
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Error, Refused
from hanse.common.session.session import Session
from hanse.hub import trainings
from hanse.hub.storage import downloads
from hanse.hub.submitting import applying
from hanse.projects.reports import model_matrix, own_models
from hanse.projects.reports.model_matrix import EvaluatedModel, Rivals

MODEL_ANNOTATION: Final = f"{meta.GROUP}/compared-with"
"""The SHA-256 of the federated model."""
ABSENT_ANNOTATION: Final = f"{meta.GROUP}/absent-clusters"
"""As JSON: the reason of each cluster without which the training went on."""

_State = reasons.ClusterState
_ABSENT_STATES: Final = frozenset({_State.EXCLUDED, _State.REFUSED, _State.FAILED, _State.LEFT})
_NO_POOL: Final = "Only a simulation has a model of the pooled data."


async def compare(
    session: Session, run: Record, hub_namespace: str, *, starts: bool, timeout: float | None
) -> Rivals:
    """Return the own models of a training's clusters, or why they are missing.

    starts: run the trainings that are missing or have failed, one after the other.
    timeout: stop waiting after this many seconds. The current training continues.

    Raises: Refused, KubernetesError.
    """
    if not run.training.uid:
        return Rivals(note="There is no comparison with training alone, because the training was deleted.")
    if obstacle := own_models.obstacle(run):
        return Rivals(note=obstacle)
    if promises := own_models.promises(run.training):
        return Rivals(
            note="All local-only baselines are missing, because this training promises "
            f"{' and '.join(promises)}. A cluster's baseline would show the hub and the other clusters what "
            "that promise hides."
        )
    clusters = model_matrix.clusters_of(run)
    if len(clusters) > meta.MAXIMUM_SELECTOR_VALUES:
        return Rivals(
            note=f"A hub compares the local-only baselines of at most {meta.MAXIMUM_SELECTOR_VALUES} "
            "clusters."
        )
    if starts:
        try:
            async with asyncio.timeout(timeout):
                for number, trainer in enumerate(clusters, start=1):
                    await _train(session, run, trainer, f"{number} of {len(clusters)}")
        except TimeoutError:
            session.note(f"stopped waiting after {timeout:g} s; the same command continues the comparison")
    existing = {
        trainer: local_training
        for trainer in clusters
        if (local_training := await _existing(session, run, trainer))
    }
    if not existing:
        command = session.command("report", run.training.full_name, "--compare")
        return Rivals(
            note=f"There is no comparison with training alone. `{command}` asks the owners for one."
        )
    models = {
        trainer: await _model(session, run, existing[trainer], trainer, hub_namespace)
        if trainer in existing
        else EvaluatedModel(problem="Its training has not been started.")
        for trainer in clusters
    }
    return Rivals(models, note=_NO_POOL)


def manifest_of(run: Record, trainer: str) -> dict[str, Any]:
    """Return the training of one cluster's own model. Only the clusters of the run are asked."""
    federated, spec = run.training, own_models.spec_of(run, trainer, {"training": run.training.name})
    names = {"key": meta.CLUSTER_LABEL, "operator": "In", "values": model_matrix.clusters_of(run)}
    spec["clusters"]["selector"] = {"matchExpressions": [names]}
    if run.app is not None:  # the ConfigMap may have got another app since
        spec["app"] = {**spec["app"], "digest": run.card["app_digest"]}
    addition = f"Comparison: only {trainer} trains, and the other clusters get its model to evaluate it."
    room = training_api.MAXIMUM_PURPOSE_CHARACTERS - len(addition) - 1
    spec["purpose"] = f"{spec.get('purpose', '')[:room]} {addition}".strip()
    owner = {"apiVersion": meta.API_VERSION, "kind": KIND, "name": federated.name, "uid": federated.uid}
    metadata = {
        "name": comparisons.name_baseline(federated.name, trainer),
        "namespace": federated.namespace,
        "labels": queues.labels_in(federated.resource["metadata"].get("labels")),
        "annotations": {MODEL_ANNOTATION: run.card["sha256"]},
        "ownerReferences": [owner],
    }
    return {"apiVersion": meta.API_VERSION, "kind": KIND, "metadata": metadata, "spec": spec}


def _annotation(training: Training, key: str) -> str:
    return str((training.resource["metadata"].get("annotations") or {}).get(key, ""))


async def _named(session: Session, run: Record, trainer: str) -> Training | None:
    name, namespace = comparisons.name_baseline(run.training.name, trainer), run.training.namespace
    resource = await kube_api.absent_is_none(session.api.get(KIND, name, namespace))
    return None if resource is None else Training(resource)


async def _existing(session: Session, run: Record, trainer: str) -> Training | None:
    with contextlib.suppress(errors.Forbidden):
        local_training = await _named(session, run, trainer)
        if local_training and _annotation(local_training, MODEL_ANNOTATION) == run.card["sha256"]:
            return local_training
    return None


async def _train(session: Session, run: Record, trainer: str, place: str) -> None:
    local_training = await _named(session, run, trainer)
    if local_training and not _annotation(local_training, MODEL_ANNOTATION):
        raise Refused(f"there is another training {local_training.full_name}; delete it to compare")
    is_current = (
        local_training is not None and _annotation(local_training, MODEL_ANNOTATION) == run.card["sha256"]
    )
    if local_training and is_current and local_training.phase == TrainingPhase.COMPLETED:
        return
    if local_training and (local_training.has_ended or not is_current):
        await _delete(session, local_training)
        local_training = None
    name = f"{run.training.namespace}/{comparisons.name_baseline(run.training.name, trainer)}"
    if local_training is None:
        await applying.apply_as_user(session, manifest_of(run, trainer))
    session.note(f"training {trainer} alone as {name} ({place})")
    await _steer(session, name, trainer, model_matrix.clusters_of(run))


async def _delete(session: Session, local_training: Training) -> None:
    """Return when the training is gone, so that its name is free."""
    await kube_api.existed(
        session.api.delete(KIND, local_training.name, local_training.namespace, uid=local_training.uid)
    )
    with contextlib.suppress(Refused):
        async with contextlib.aclosing(trainings.changes(session, local_training.full_name)) as stream:
            async for _ in stream:
                pass


async def _steer(session: Session, name: str, trainer: str, clusters: list[str]) -> None:
    """Follow a training to its end. It goes on without clusters that refuse, and ends without its trainer."""
    reported: set[str] = set()
    async with contextlib.aclosing(trainings.changes(session, name)) as stream:
        async for local_training in stream:
            if local_training.has_ended:
                if local_training.phase == TrainingPhase.FAILED:
                    session.note(
                        f"{name} has failed: {training_status.message_with_errors(local_training.status)}"
                    )
                return
            before = _absent_before(local_training)
            absent = before | _absent_now(local_training, clusters)
            for cluster in local_training.clusters:
                is_waiting = cluster.state == _State.WAITING or cluster.name in absent
                line = f"{name}: {cluster.name}: {cluster.message}"
                if is_waiting and cluster.message and line not in reported:
                    reported.add(line)
                    session.note(line)
            if absent != before:
                spec = {"clusters": {"minimum": max(len(clusters) - len(absent), 1)}}
                change = {
                    "metadata": {"annotations": {ABSENT_ANNOTATION: json.dumps(absent, sort_keys=True)}},
                    "spec": {"stop": True} if trainer in absent else spec,
                }
                await session.api.patch(KIND, local_training.name, local_training.namespace, change)


def _absent_now(local_training: Training, clusters: list[str]) -> dict[str, str]:
    """Return the reasons of clusters that will not take part. One that waits for approval or a slot may."""
    if not local_training.clusters:
        return {}
    listed = {cluster.name: (cluster.state, cluster.reason) for cluster in local_training.clusters}
    has_left = _State.LEFT, reasons.ClusterReason.CLUSTER_LEFT
    standing = {name: listed.get(name, has_left) for name in clusters}
    return {
        name: str(reason or state)
        for name, (state, reason) in standing.items()
        if state in _ABSENT_STATES and reason != reasons.ClusterReason.TOO_MANY_TRAININGS
    }


def _absent_before(local_training: Training) -> dict[str, str]:
    with contextlib.suppress(AttributeError, ValueError):
        return {
            name: str(reason)
            for name, reason in json.loads(_annotation(local_training, ABSENT_ANNOTATION)).items()
        }
    return {}


async def _model(
    session: Session, run: Record, local_training: Training, trainer: str, hub_namespace: str
) -> EvaluatedModel:
    absent = _absent_before(local_training)
    if trainer in absent:
        return EvaluatedModel(problem=f"Its cluster takes no part. {own_models.explained(absent[trainer])}")
    if not local_training.has_ended:
        waiting = [
            f"{cluster.name} ({cluster.reason})"
            for cluster in local_training.clusters
            if cluster.state == _State.WAITING
        ]
        cause = f" It waits for {sentences.listed(waiting)}." if waiting else ""
        return EvaluatedModel(problem=f"Its training {local_training.full_name} has not ended.{cause}")
    if local_training.phase != TrainingPhase.COMPLETED or not local_training.model:
        reason = own_models.explained(training_status.explanation(local_training.status).reason)
        return EvaluatedModel(problem=f"Its training {local_training.full_name} has no result. {reason}")
    try:
        card = await downloads.card_of(session.api, local_training, hub_namespace)
    except Error as error:
        session.note(f"{local_training.full_name}: {error}")
        return EvaluatedModel(problem=f"The card of {local_training.full_name} cannot be read.")
    return own_models.measured(
        run, _record(local_training, card), trainer, absent, examples=run.examples.get(trainer)
    )


def _record(local_training: Training, card: Card) -> Record:
    with scratch.directory("alone") as place:
        (place / stored_models.CARD).write_text(json.dumps(card), encoding="utf-8")
        return Record(local_training, directory=place).with_model()
