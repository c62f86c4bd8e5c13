"""Lists the edges, trainings and served versions that a hub of this command's version refuses.

The hub learns a peer's version only when the peer connects. Before an upgrade, these checks therefore use the
last version that an agent has reported, a running aggregator's condition UpToDate, and the tag of one of
Hanse's own images. The tag of a user's image says nothing about the Hanse inside it.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping

from coordinator.models import training_status
from federation.api import cluster
from federation.api.owner_rules import images
from federation.api.statuses import conditions, reasons
from federation.kube import stores
from federation.system import releases
from federation.system.version import VERSION
from hanse.upkeep.doctor import common_checks, findings
from hanse.upkeep.doctor.installations import Installation

_STOCK_IMAGE = re.compile(r"(.*/)?(coordinator|aggregator(-[a-z]+)?):[^/]+")
_MODELS_IN_STATUS = ("model", "accepted", "offered", "trial", "beforePin")


async def check(hub: Installation) -> common_checks.Findings:
    hub_version = await common_checks.find_version(hub)
    clusters = (await hub.api.list("EdgeCluster")).items
    trainings = (await hub.api.list("FederatedTraining", consume=_drop_details)).items
    services = (await hub.api.list("ModelService")).items
    for finding in judge(hub_version, clusters, trainings, services):
        yield finding
    yield findings.ok(f"no edge, training or served version is known to be older than {releases.OLDEST}")


def _drop_details(training: stores.Object) -> stores.Object:
    """Keep only what `judge` reads, because a hub may have thousands of trainings."""
    status = training.get("status") or {}
    return {
        "metadata": {field: training["metadata"][field] for field in ("namespace", "name")},
        "spec": {"server": training["spec"].get("server") or {}},
        "status": {"phase": status.get("phase"), "conditions": status.get("conditions") or []},
    }


def judge(
    hub_version: str,
    clusters: Iterable[stores.Object],
    trainings: Iterable[stores.Object],
    services: Iterable[stores.Object],
) -> Iterator[findings.Finding]:
    """Yield a finding for each kind of peer that is too old, and for images whose version is unknown."""
    refuses = f"a hub of {VERSION} refuses"
    is_before_upgrade = releases.NO_VERSION < releases.read_minor(hub_version) < releases.OWN_MINOR
    if edges := _list_older_edges(clusters):
        yield findings.failed(
            f"{refuses} these edges: {', '.join(edges)}",
            f"ask their owners to upgrade to {releases.OLDEST}, one minor version at a time",
        )

    unfinished = {
        _make_full_name(training): training
        for training in trainings
        if (training.get("status") or {}).get("phase") not in training_status.FINAL_PHASES
    }
    training_images = {
        name: image
        for name, training in unfinished.items()
        if (image := (training["spec"].get("server") or {}).get("image"))
    }
    outdated = {name for name, training in unfinished.items() if is_before_upgrade and _is_outdated(training)}
    refused_trainings = sorted(outdated | set(_list_older_images(training_images)))
    if refused_trainings:
        yield findings.failed(
            f"{refuses} the aggregators of these trainings: {', '.join(refused_trainings)}",
            f"suspend each one, change its spec.server.image to {releases.OLDEST} or later if it is set, and "
            "resume it; a confidential training cannot resume, so wait until it ends",
        )

    version_images = dict(_list_served_images(services))
    if refused_versions := _list_older_images(version_images):
        yield findings.failed(
            f"{refuses} the aggregators that send these served versions to edges and evaluate them: "
            f"{', '.join(refused_versions)}",
            f"train again with a spec.server.image of {releases.OLDEST} or later, and serve that version",
        )

    unknown = [
        name
        for name, image in (training_images | version_images).items()
        if not _read_stock_version(image) and name not in outdated
    ]
    if is_before_upgrade and unknown:
        yield findings.warning(
            f"the version of Hanse in the server image is unknown for {', '.join(sorted(unknown))}",
            f"ask their teams to rebuild each image whose Hanse is older than {releases.OLDEST}",
        )


def _list_older_edges(clusters: Iterable[stores.Object]) -> list[str]:
    return [
        f"{edge.name} ({edge.status.agent.version})"
        for edge in map(cluster.read_cluster, clusters)
        if edge.acceptance != cluster.Acceptance.EXPELLED
        and not edge.status.has_left
        and edge.status.agent is not None
        and not releases.is_supported(edge.status.agent.version)
    ]


def _is_outdated(training: stores.Object) -> bool:
    """Return whether the training's aggregator is older than the hub."""
    return conditions.get(training.get("status"), reasons.TrainingCondition.UP_TO_DATE)["status"] == "False"


def _list_served_images(services: Iterable[stores.Object]) -> Iterator[tuple[str, str]]:
    """Yield the name and the server image of each version at edges. The hub's pods need no aggregator."""
    for service in services:
        status = service.get("status") or {}
        if service["spec"].get("clusters") is None:
            continue
        for model in (status.get(field) or {} for field in _MODELS_IN_STATUS):
            if model.get("image"):
                yield f"{_make_full_name(service)} version {model['version']}", model["image"]


def _list_older_images(images_by_name: Mapping[str, str]) -> list[str]:
    return sorted(
        name
        for name, image in images_by_name.items()
        if releases.is_known_to_be_too_old(_read_stock_version(image))
    )


def _read_stock_version(image: str) -> str:
    """Return the tag of one of Hanse's own images if it shows a version, and otherwise an empty string."""
    tag = images.tag_of(image) if _STOCK_IMAGE.fullmatch(image) else ""
    return "" if releases.read_minor(tag) == releases.NO_VERSION else tag


def _make_full_name(resource: stores.Object) -> str:
    return f"{resource['metadata']['namespace']}/{resource['metadata']['name']}"
