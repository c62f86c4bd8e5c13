"""Kueue on the clusters of a lab, from its own manifests, and the objects of its queues."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import yaml

from hanse.installation.distribution import cache
from hanse.installation.distribution.images import archive
from hanse.simulation.lab import gobuild, programs
from tests.cluster.federation.trainings import HUB, Clusters, Manifest, eventually
from tests.fakes import fast_yaml
from tests.programs import KUEUE

IMAGE = "hanse.dev/lab/kueue:1"
GPU = "amd.com/gpu"
"""A client with a GPU from NVIDIA would check its driver, and a lab has none."""
NODE_LABELS = {"kubernetes.io/os": "linux"}
"""Those of the only ResourceFlavor."""


def install(clusters: Clusters, directory: Path, names: tuple[str, ...] = ()) -> None:
    """Install it on these clusters, or on all, with the priority class `urgent`. directory: for the image."""
    names, image = names or (HUB, *clusters.edges), directory / "kueue.tar"
    program = programs.ensure_program(KUEUE, print)
    image.write_bytes(archive.of_program(IMAGE, program.read_bytes(), ("/bin/kueue",)))
    clusters.lab.load([image], names)
    go = gobuild.toolchain(cache.directory(os.environ), os.environ, print)
    overlay = gobuild.source_directory(KUEUE, go) / "config" / "default"
    manifests = list(fast_yaml.load_all(clusters.kubectl(HUB, "kustomize", str(overlay))))
    (pod,) = (item["spec"]["template"]["spec"] for item in manifests if item["kind"] == "Deployment")
    pod["securityContext"]["runAsUser"] = 65532
    (manager,) = pod["containers"]
    manager |= {"image": IMAGE, "imagePullPolicy": "Never", "command": ["/bin/kueue"], "resources": {}}
    del manager["livenessProbe"]  # a busy machine would fail it
    for name in names:
        clusters.apply(name, *manifests)
    flavor = yaml.safe_dump(_object("ResourceFlavor", "lab", spec={"nodeLabels": NODE_LABELS}))
    for name in names:
        eventually(
            lambda name=name: clusters.kubectl(name, "apply", "-f", "-", stdin=flavor, check=False),
            lambda name=name: clusters.kubectl(name, "describe", "pods", "-n", "kueue-system"),
        )
        clusters.apply(name, _object("WorkloadPriorityClass", "urgent", value=1000))


def queue(name: str, namespace: str, quota: dict[str, int], **spec: Any) -> tuple[Manifest, Manifest]:
    """Return a ClusterQueue and its LocalQueue. CPU and memory are plentiful."""
    amounts = {"cpu": 100, "memory": "100Gi", **quota}
    resources = [{"name": resource, "nominalQuota": amount} for resource, amount in amounts.items()]
    spec |= {
        "namespaceSelector": {},
        "preemption": {"reclaimWithinCohort": "Any", "withinClusterQueue": "LowerPriority"},
        "resourceGroups": [
            {"coveredResources": list(amounts), "flavors": [{"name": "lab", "resources": resources}]}
        ],
    }
    local = _object("LocalQueue", name, spec={"clusterQueue": name})
    local["metadata"]["namespace"] = namespace
    return _object("ClusterQueue", name, spec=spec), local


def _object(kind: str, name: str, **content: Any) -> Manifest:
    return {"apiVersion": "kueue.x-k8s.io/v1beta2", "kind": kind, "metadata": {"name": name}, **content}
