"""Checks a packed training against a hub, and applies it there."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence

from coordinator.models.training_view import KIND
from federation.api import cluster as cluster_api
from federation.api import training as training_api
from federation.api.fields import client_settings, noiseless_fields
from federation.apps import contents
from federation.apps import lock as locks
from federation.kube import client, errors, stores
from hanse.apps import packing
from hanse.apps.checks import readiness
from hanse.apps.packages import blobs
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Error, Refused
from hanse.common.session.session import Session
from hanse.hub.submitting import (
    allowed_images,
    applying,
    owners_rules,
    package_uploads,
    restarts,
    volume_needs,
)
from hanse.results import earlier_runs, personalization


def check(
    session: Session, submission: packing.Submission, subject: object, *, asks_hub: bool = True
) -> None:
    """Refuse a submission with problems. First report what hub and owners will refuse, as `send` would.

    subject: the manifest, for the message. Raises: NotReady.
    """
    runs = earlier_runs.below(earlier_runs.RUNS).directories
    apps = (training.app for training in submission.candidates.values() if training.app)
    refusals = filter(None, (personalization.describe_refusal(app, runs) for app in apps))
    if not (problems := [*submission.problems, *refusals]):
        return
    if asks_hub:
        with contextlib.suppress(Error, errors.KubernetesError):  # the problems matter more
            session.run(_warn, submission)
    raise readiness.NotReady(subject, problems)


async def list_clusters(session: Session) -> list[cluster_api.ClusterView] | None:
    """Return None if the user may not list them."""
    try:
        return list(map(cluster_api.read_cluster, (await session.api.list("EdgeCluster")).items))
    except (errors.Forbidden, errors.NotFound):
        return None


async def _warn(session: Session, submission: packing.Submission) -> Sequence[cluster_api.ClusterView]:
    """Report what hub and owners will refuse. Return the clusters, if the user may list them."""
    trainings = submission.candidates.values()
    for warning in await allowed_images.warnings(session, [training.spec for training in trainings]):
        session.note(warning)
    edge_clusters = await list_clusters(session)
    for name, training in submission.candidates.items():
        notes = [*owners_rules.warnings(edge_clusters, training), *_check_clients(edge_clusters, training)]
        if (lock := training.lock) is not None:
            notes.append(volume_needs.describe(lock, *_list_targets(lock, training, edge_clusters or ())))
        for warning in filter(None, notes):
            session.note(f"{name}: {warning}" if len(trainings) > 1 else warning)
    return edge_clusters or ()


def _check_clients(
    edge_clusters: Sequence[cluster_api.ClusterView] | None, training: packing.Candidate
) -> list[str]:
    resolver = client_settings.Resolver(training_api.Client.model_validate(training.spec.get("client") or {}))
    selected = owners_rules.selected(edge_clusters or (), training)
    if not selected:  # the training's status reports it later
        return []
    matched = [resolver.match(cluster.selectable_labels) for cluster in selected]
    return [finding.message for finding in (*resolver.find_unused(matched), *resolver.check_ranks(matched))]


def _fetch(
    session: Session, training: packing.Candidate, edge_clusters: Sequence[cluster_api.ClusterView]
) -> None:
    """Bring what the clusters need into this machine's cache, so that a missing wheel stops the command."""
    if training.app is not None and (lock := training.lock) is not None:
        blobs.fetch(
            session, training.app, contents.blobs_for(lock, *_list_targets(lock, training, edge_clusters))
        )


def _list_targets(
    lock: locks.Lock, training: packing.Candidate, edge_clusters: Sequence[cluster_api.ClusterView]
) -> tuple[list[str], list[str], tuple[bool, ...]]:
    """Return the architectures, Pythons and GPUs for which the clusters need wheels."""
    selected = owners_rules.selected(edge_clusters, training)
    processors = {cluster.status.processor for cluster in selected}
    machines = processors.intersection(lock.machines) or lock.machines[:1]
    pythons = sorted({cluster.status.python for cluster in selected} - {""})
    gpus = contents.gpu_kinds(training.spec)
    return sorted(machines), pythons, gpus


async def send(
    session: Session,
    submission: packing.Submission,
    agreed: Sequence[restarts.Restart] = (),
    *,
    dry_run: bool = False,
    all_processors: bool = False,
) -> None:
    """Apply the objects, and upload what their apps bring. Raises: Refused, Failed, KubernetesError.

    agreed: the result of `restarts.needed`.
    """
    await _check_new_trainings(session, submission.objects)
    objects, edge_clusters = submission.objects, await _warn(session, submission)
    replaced = {stores.key_of(restart.earlier.resource) for restart in agreed}  # they are checked already
    if not dry_run:
        for training in submission.candidates.values():
            await package_uploads.interruptibly(_fetch, session, training, edge_clusters)
        await create_namespaces(session, objects)
        for manifest in objects:
            # One that is refused shall not have changed its app.
            if manifest["kind"] == KIND and stores.key_of(manifest) not in replaced:
                await applying.apply_as_user(session, manifest, dry_run=True)
    earlier_logs = [] if dry_run else [await restarts.end(session, restart) for restart in agreed]
    for manifest in objects:
        if not (dry_run and stores.key_of(manifest) in replaced):
            await applying.apply_as_user(session, manifest, dry_run=dry_run)
    if not dry_run:
        for restart, log in zip(agreed, earlier_logs, strict=True):
            await restarts.hand_over_log(session, restart, log)
        apps = {name: training.app for name, training in submission.candidates.items() if training.app}
        await package_uploads.upload(session, objects, apps, all_processors=all_processors)


async def _check_new_trainings(session: Session, objects: Sequence[client.Object]) -> None:
    """Refuse fields that suggest noise. A training that exists may keep them, because they cannot change."""
    for training in (manifest for manifest in objects if manifest["kind"] == KIND):
        refusal = noiseless_fields.describe_refusal(training["spec"].get("privacy") or {})
        key = stores.key_of(training)
        if refusal and await stores.find(session.api, *key) is None:
            raise Refused(f"{key.namespace}/{key.name} was not applied, because {refusal}")


async def visible_namespaces(session: Session) -> list[str]:
    with contextlib.suppress(errors.Forbidden):
        return [namespace["metadata"]["name"] for namespace in (await session.api.list("Namespace")).items]
    return []


async def missing_namespaces(session: Session, objects: Sequence[client.Object]) -> list[str]:
    missing = []
    for name in dict.fromkeys(manifest["metadata"].get("namespace") or "" for manifest in objects):
        with contextlib.suppress(errors.Forbidden):
            if name and await kube_api.absent_is_none(session.api.get("Namespace", name)) is None:
                missing.append(name)
    return missing


async def create_namespaces(session: Session, objects: Sequence[client.Object]) -> None:
    for name in await missing_namespaces(session, objects):
        # If another user has to create it, the next request fails.
        with contextlib.suppress(errors.Forbidden, errors.AlreadyExists):
            await session.api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
            session.note(f"namespace {name} is new")
