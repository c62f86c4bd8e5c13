"""Writes an exported hub into an installed one.

The coordinator is stopped meanwhile. Otherwise it would start a training before its status is there, and
tell an edge that its trainings are gone. Each step can be repeated, so a second call completes an
interrupted import. What the new hub has done itself is never overwritten.
"""

from __future__ import annotations

import asyncio
import dataclasses
from collections.abc import Mapping
from typing import Any

from coordinator.models.training_view import Training
from coordinator.operator import config
from coordinator.operator.enrollment import ca_secrets
from coordinator.operator.planning import run_identity, snapshot
from coordinator.operator.storage import cluster_objects, restored_trainings
from federation.api import cluster
from federation.api.training import CREATOR_ANNOTATION
from federation.kube import client, errors, stores
from federation.system import releases, version
from hanse.common import pods
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.hub import hub_settings
from hanse.upkeep.backup import archives, contents, exporting, statuses
from hanse.upkeep.backup.exporting import CLUSTER, TRAINING
from hanse.upkeep.doctor import findings

REPLICAS = "hanse.dev/replicas-before-import"
"""An annotation of the coordinator's Deployment while an import is incomplete."""
STOP_SECONDS = 120

_CONTENT = ("data", "binaryData")
_UNOBSERVED = {
    CLUSTER: statuses.of_cluster,
    TRAINING: statuses.of_training,
    exporting.SERVICE: statuses.of_service,
}


@dataclasses.dataclass
class ImportPlan:
    """Describes what an import will do.

    restarted: unfinished trainings without their journal. missing: claims and Secrets.
    """

    authority: stores.Key
    restarted: list[stores.Key]
    missing: list[stores.Key]
    notes: list[str]


async def plan(
    session: Session, archive: archives.Archive, namespace: str, *, may_restart: bool
) -> ImportPlan:
    """Check that the hub can take the archive. Changes nothing. Raises: Refused, KubernetesError."""
    settings = await hub_settings.read(session.api, namespace)
    authority = stores.Key("Secret", hub_settings.kubernetes_setting(settings, "ca_secret"), namespace)
    await _check_hub(session.api, archive, authority)
    _check_names(archive.settings, settings)
    restarted = []
    for training in archive.of_kind(TRAINING):
        key, status = stores.key_of(training), Training(training).status
        if (live := await stores.find(session.api, *key)) and not _is_same(training, live):
            raise Refused(f"this hub has another {exporting.title(key)}; delete it first")
        claim = exporting.journal_claim(training, settings)
        if status.started_at and not snapshot.is_over(status) and not await stores.find(session.api, *claim):
            if not may_restart:
                raise Refused(
                    f"{key.namespace}/{key.name} continues from its journal on {exporting.title(claim)}, "
                    "which this cluster does not have; copy the volume first, or add --restart-unfinished"
                )
            restarted.append(key)
    missing = [key for key in exporting.not_included(archive) if await stores.find(session.api, *key) is None]
    notes = _changed_settings(archive.settings, settings)
    if not hub_settings.kubernetes_setting(settings, "create_ca"):
        notes.append("cert-manager manages this hub's CA; its Certificate must keep the imported key")
    if "next.key" in archive.authority:
        notes.append("the exported hub was rotating its CA; this hub continues with that")
    return ImportPlan(authority, restarted, missing, notes)


async def _check_hub(api: client.Client, archive: archives.Archive, authority: stores.Key) -> None:
    if releases.read_minor(archive.version) > releases.read_minor(version.version()):
        raise Refused(f"the file is from Hanse {archive.version}; import it with that version")
    contents.check(archive)
    if not await api.may("patch", TRAINING, subresource="status"):
        raise Refused("you may not write statuses; ask the cluster's administrator to run this")
    secret = await stores.find(api, *authority) or {}
    if secret.get("data", {}).get("tls.key") not in (None, archive.authority["tls.key"]):
        edges = (await api.list(CLUSTER)).items
        if joined := [edge["metadata"]["name"] for edge in edges if _has_own_state(edge)]:
            raise Refused(
                f"this hub has another CA, on which these clusters depend: {findings.some(joined)}; choose a "
                "newly installed hub with --context. If this hub has changed its CA since the export, "
                "its edges no longer trust the one in the file"
            )


def _check_names(exported: Mapping[str, Any], current: Mapping[str, Any]) -> None:
    """Certificates contain the trust domain, and edges' policies match the hub's name."""
    for name in ("trust_domain", "hub"):
        default = config.CoordinatorConfig.model_fields[name].default
        if (value := exported.get(name, default)) != current.get(name, default):
            raise Refused(f'edges know the exported hub by {name} "{value}"; set that in this hub first')


def _changed_settings(exported: Mapping[str, Any], current: Mapping[str, Any], parent: str = "") -> list[str]:
    notes = []
    for name, value in exported.items():
        if isinstance(value, dict) and isinstance(current.get(name) or {}, dict):
            notes += _changed_settings(value, current.get(name) or {}, f"{parent}{name}.")
        elif value != current.get(name):
            notes.append(f"the exported hub had the setting {parent}{name} = {value}; this one keeps its own")
    return notes


def _is_same(training: client.Object, live: client.Object) -> bool:
    """Whether an earlier import or a GitOps tool has created this training already."""
    has_same_spec = restored_trainings.spec_digest(training) == restored_trainings.spec_digest(live)
    return (
        has_same_spec
        or run_identity.read_run(live).original_uid == run_identity.read_run(training).original_uid
    )


def _has_own_state(live: client.Object) -> bool:
    return bool({"joinedAt", "startedAt", "completedAt", "model"} & live.get("status", {}).keys())


async def carry_out(session: Session, archive: archives.Archive, steps: ImportPlan) -> None:
    """Stop the hub, write the archive's objects, and start it again. Raises: Refused, KubernetesError."""
    deployment_key = stores.Key("Deployment", kube_api.COORDINATOR, steps.authority.namespace)
    deployment = await session.api.get(*deployment_key)
    replicas = int(
        deployment["metadata"].get("annotations", {}).get(REPLICAS, deployment["spec"]["replicas"])
    )
    await session.api.patch(*deployment_key, _scaled(0, str(replicas)))
    session.note(
        "the coordinator is stopped until the import is complete; if it is interrupted, run it again"
    )
    try:
        await _wait_for_stop(session.api, deployment)
        # The state of a rotation belongs to its CA, so none of this hub's may stay.
        data = dict.fromkeys(ca_secrets.OWN_KEYS) | archive.authority
        if not await kube_api.existed(session.api.patch(*steps.authority, {"data": data})):
            secret = {"type": "kubernetes.io/tls", "data": archive.authority}
            await session.api.create(cluster_objects.manifest(steps.authority) | secret)
        await _write_objects(session, archive, steps)
        await session.api.patch(*deployment_key, _scaled(replicas, None))
        if not replicas:
            session.note(
                "the coordinator was scaled to 0 before, and stays so; scale it up when you are ready"
            )
    except errors.KubernetesError as error:
        raise Failed(
            f"{kube_api.sentence(error)}; the coordinator stays stopped: correct this, and import again"
        ) from error


def _scaled(replicas: int, annotation: str | None) -> client.Object:
    return {"metadata": {"annotations": {REPLICAS: annotation}}, "spec": {"replicas": replicas}}


async def _wait_for_stop(api: client.Client, deployment: client.Object) -> None:
    labels = ",".join(map("=".join, deployment["spec"]["selector"]["matchLabels"].items()))
    try:
        async with asyncio.timeout(STOP_SECONDS):
            await pods.wait_until_gone(api, deployment["metadata"]["namespace"], labels)
    except TimeoutError as error:
        raise Failed(
            f"the coordinator still has pods after {STOP_SECONDS} s; suspend the GitOps tool that starts "
            "them, or delete them, and import again"
        ) from error


async def _write_objects(session: Session, archive: archives.Archive, steps: ImportPlan) -> None:
    owners: dict[str, client.Object] = {}  # by their exported uids
    for exported in archive.objects:
        manifest = _manifest(exported, owners, steps.authority.namespace)
        if manifest is None:
            continue
        key = stores.key_of(manifest)
        live = await stores.find(session.api, *key) or await session.api.create(manifest)
        if key.kind in (TRAINING, CLUSTER, exporting.SERVICE) and not (
            _has_own_state(live) or key in steps.restarted
        ):
            owners[exported["metadata"]["uid"]] = live
        elif key.kind == "ConfigMap" and any(live.get(part) != manifest.get(part) for part in _CONTENT):
            session.note(f"{exporting.title(key)} exists with other content, which is kept")
    # The status is last, because it marks an object as complete. Owners follow what they own.
    for exported in reversed(archive.objects):
        if (owner := owners.get(exported["metadata"]["uid"])) is not None:
            await _write_state(session.api, exported, owner)


async def _write_state(api: client.Client, exported: client.Object, live: client.Object) -> None:
    key, status = stores.key_of(live), exported.get("status", {})
    # The cluster's clock counts, because the coordinator compares this time with its own.
    status = _UNOBSERVED[key.kind](status, snapshot.moment(live["metadata"]["creationTimestamp"]))
    if key.kind == TRAINING:
        await restored_trainings.adopt_history(api, live, exported["metadata"]["uid"])
        status = status | run_identity.read_run(exported).describe_origin()
    elif key.kind == CLUSTER and live["spec"]["acceptance"] != cluster.Acceptance.EXPELLED:
        live = await api.patch(*key, {"spec": {"acceptance": exported["spec"]["acceptance"]}})
    await api.replace_status(*key, restored_trainings.for_generation(status, live["metadata"]["generation"]))


def _manifest(
    exported: client.Object, owners: Mapping[str, client.Object], hub_namespace: str
) -> client.Object | None:
    """Return the object to create; None if it belongs to a training or service that keeps its own state."""
    before = exported["metadata"]
    metadata = {
        name: before[name] for name in ("name", "namespace", "labels", "annotations") if name in before
    }
    if exported["kind"] == "Secret":
        metadata["namespace"] = hub_namespace
    elif exported["kind"] == "Namespace":
        metadata.pop("annotations", None)  # they are the old cluster's, such as OpenShift's range of users
    elif exported["kind"] == TRAINING:  # otherwise the hub could record the operator as its creator
        metadata["annotations"] = {CREATOR_ANNOTATION: ""} | metadata.get("annotations", {})
    for reference in before.get("ownerReferences", ()):
        if reference["uid"] in owners:
            metadata["ownerReferences"] = [restored_trainings.owner_reference(owners[reference["uid"]])]
        elif reference["kind"] in (TRAINING, exporting.SERVICE):
            return None
    return {name: value for name, value in exported.items() if name != "status"} | {"metadata": metadata}
