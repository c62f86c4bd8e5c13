"""Checks that one pod can read what another has written to a PVC, which SELinux prevents by default."""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from typing import Any

from federation.runtime import pod_defaults
from hanse.upkeep.doctor import common_checks, findings, probes
from hanse.upkeep.doctor.installations import Installation

SELINUX_CATEGORIES = 1024


async def shared_volumes(installation: Installation, setting: str) -> common_checks.Findings:
    """Try a PVC of the StorageClass that this setting specifies."""
    await probes.running_pod(installation)
    chosen, classes = await common_checks.find_storage_class(installation, setting)
    if chosen not in classes:
        raise findings.NotChecked("there is no StorageClass for a trial PVC")
    if obstacle := find_obstacle(await installation.api.get("StorageClass", chosen)):
        raise findings.NotChecked(f"StorageClass {chosen} {obstacle}")
    writer, reader = await probes.volume_trial(installation, chosen)
    yield judge(writer, reader, chosen, installation.namespace)


def find_obstacle(storage_class: Mapping[str, Any]) -> str:
    """Return why a trial PVC of this StorageClass would leave something behind; empty if it would not."""
    if storage_class["provisioner"] == "kubernetes.io/no-provisioner":
        return "has no provisioner, so a trial PVC would use up one of your volumes"
    if storage_class.get("reclaimPolicy") == "Retain":
        return "retains its volumes, so a trial PVC would leave one behind"
    return ""


def judge(
    writer: Mapping[str, Any], reader: Mapping[str, Any], storage_class: str, namespace: str
) -> findings.Finding:
    """Judge the reports of `in_pod.write` and `in_pod.read`."""
    if writer["error"]:
        return findings.failed(
            f"a pod cannot write to a new PVC of StorageClass {storage_class}: {writer['error']}",
            "choose a StorageClass whose volumes follow a pod's fsGroup",
        )
    if not reader["error"]:
        return findings.ok("a pod can read what another has written to a PVC")
    fault = f"a pod cannot read what another has written to a PVC: {reader['error']}"
    if not reader["isDenied"]:
        return findings.failed(
            fault, f"check that the volumes of StorageClass {storage_class} follow their pods"
        )
    return findings.failed(
        f"{fault}, probably because SELinux gives each pod its own level",
        f'add `seLinuxOptions: {{level: "{propose_level()}"}}` to {pod_defaults.KEY} in ConfigMap '
        f"{namespace}/{pod_defaults.CONFIG_MAP}, as docs/operate/pod-defaults.md describes",
    )


def propose_level() -> str:
    """Return a random level, because one that every installation used would not separate them."""
    low, high = sorted(secrets.SystemRandom().sample(range(SELINUX_CATEGORIES), 2))
    return f"s0:c{low},c{high}"
