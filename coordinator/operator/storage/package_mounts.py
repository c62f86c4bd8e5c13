"""Gives the pod of an aggregator or a model server the packages and files of its app. Pure.

They are on the claim for models, because a second claim could be bound to another node or zone. A container
that runs an app, or an image that a user has chosen, can only read them. Checking each file at each start
would take seconds, and would miss a later change.
"""

from __future__ import annotations

import dataclasses
import pathlib
from collections.abc import Mapping, Sequence

from coordinator.operator.planning import prerequisites
from federation.api.fields import gpus
from federation.apps import layout
from federation.runtime import interface

STORE = pathlib.Path(prerequisites.MOUNT, layout.ON_MODELS_CLAIM)
VOLUME = "models"
"""All mounts of the claim with the store share this volume."""

_PREPARED = pathlib.PurePosixPath("/run/hanse/environment")
_PROGRAM = "coordinator.aggregator.packages.preparation"


def store(claim: str, *, one_node: bool, read_only: bool = True) -> interface.Mount:
    source = {"persistentVolumeClaim": {"claimName": claim}}
    return interface.Mount(STORE, source, read_only, layout.ON_MODELS_CLAIM, one_node, VOLUME)


def with_environment(
    workload: interface.Workload,
    own_image: str,
    options: Sequence[str],
    *,
    files: Mapping[str, bytes] | None = None,
    reads: tuple[pathlib.PurePath, ...] = (),
) -> interface.Workload:
    """Return a workload whose environment is built before it starts. It must already mount `store`.

    options, files, reads: for `coordinator.aggregator.packages.preparation`.
    """
    (readable,) = (mount for mount in workload.pod.mounts if mount.path == STORE)
    link, description, listing = _PREPARED / "current", _PREPARED / "image.json", None
    if workload.image != own_image:
        command = layout.probe_command(description)
        listing = interface.Preparation(
            workload.image, command, fills=_PREPARED, resources=workload.resources
        )
        options = (*options, "--image", str(description))
    if gpus.count(workload.resources.requests, workload.resources.limits):
        options = (*options, "--gpu")
    building = interface.Preparation(
        own_image,
        ("python3", "-P", "-m", _PROGRAM, "--store", str(STORE), "--link", str(link), *options),
        files=files or {},
        mounts=(dataclasses.replace(readable, read_only=False),),
        fills=_PREPARED,
        reads=reads,
        resources=workload.resources,
    )
    mounts = (*workload.pod.mounts, interface.Mount(_PREPARED, {"emptyDir": {"sizeLimit": "4Mi"}}))
    return dataclasses.replace(
        workload,
        environment={**workload.environment, layout.ENVIRONMENT_VARIABLE: str(link)},
        pod=dataclasses.replace(workload.pod, mounts=mounts, check=listing, preparation=building),
    )
