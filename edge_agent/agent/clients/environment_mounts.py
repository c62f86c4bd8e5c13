"""Gives a client or a model server an environment from the edge's claim for packages. Pure."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Mapping
from typing import Any

from edge_agent.agent.clients import client_workloads
from federation.apps import layout
from federation.runtime import interface

CLAIM = "hanse-packages"
SOURCE = {"persistentVolumeClaim": {"claimName": CLAIM}}

_ENVIRONMENTS = f"{layout.ENVIRONMENTS}/"


def with_environment(workload: interface.Workload, key: str) -> interface.Workload:
    """Return a workload that mounts one environment, read-only."""
    mount = interface.Mount(client_workloads.ENVIRONMENT, SOURCE, sub_path=_ENVIRONMENTS + key, one_node=True)
    return dataclasses.replace(
        workload,
        environment={**workload.environment, layout.ENVIRONMENT_VARIABLE: str(mount.path)},
        pod=dataclasses.replace(workload.pod, mounts=(*workload.pod.mounts, mount)),
    )


def mounted_keys(jobs: Iterable[Mapping[str, Any]]) -> set[str]:
    """Return the keys of the environments that these Jobs mount."""
    return {
        mount.get("subPath", "").removeprefix(_ENVIRONMENTS)
        for job in jobs
        for container in job["spec"]["template"]["spec"]["containers"]
        for mount in container.get("volumeMounts") or ()
        if mount["mountPath"] == str(client_workloads.ENVIRONMENT)
    }
