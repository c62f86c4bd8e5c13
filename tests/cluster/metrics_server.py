"""metrics-server on a cluster of a lab. Autoscalers ask it for the CPU use of pods."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from hanse.installation.distribution.images import archive
from hanse.simulation.lab import base, programs
from tests.cluster import labs
from tests.programs import METRICS_SERVER

IMAGE = "hanse.dev/lab/metrics-server:1"
NAME, NAMESPACE = "metrics-server", "kube-system"
API = "v1beta1.metrics.k8s.io"
PORT = 10250
_RBAC = "rbac.authorization.k8s.io"
_READ = ["get", "list", "watch"]
_RULES = [
    {"apiGroups": [""], "resources": ["nodes/metrics"], "verbs": ["get"]},
    {"apiGroups": [""], "resources": ["pods", "nodes"], "verbs": _READ},
]


@contextlib.contextmanager
def running(lab: base.Lab, cluster: labs.Cluster, directory: Path) -> Iterator[None]:
    """Install it within a block, and wait until it answers. A cluster cannot delete a namespace while the API
    of a lost pod is registered, so it is removed afterwards.

    directory: for the image.
    """
    program = programs.ensure_program(METRICS_SERVER, print)
    image = directory / f"{NAME}.tar"
    image.write_bytes(archive.of_program(IMAGE, program.read_bytes(), (f"/bin/{NAME}",)))
    lab.load([image], [cluster.name])
    cluster.apply(*objects())
    try:
        labs.wait_for(lambda: _answers(cluster), "metrics-server")
        yield
    finally:
        cluster.kubectl("delete", "apiservice", API)
        cluster.kubectl("delete", "deployment,service", NAME, "-n", NAMESPACE)


def _answers(cluster: labs.Cluster) -> bool:
    """Whether it has measured the cluster's node."""
    return bool(cluster.kubectl("get", "--raw", "/apis/metrics.k8s.io/v1beta1/nodes", check=False))


def objects() -> list[dict[str, Any]]:
    """Return its objects. Those for permissions remain on the cluster."""
    pod = {
        "serviceAccountName": NAME,
        "containers": [
            {
                "name": NAME,
                "image": IMAGE,
                "imagePullPolicy": "Never",
                "args": [
                    "--cert-dir=/tmp",
                    f"--secure-port={PORT}",
                    "--kubelet-preferred-address-types=InternalIP",
                    "--kubelet-insecure-tls",  # a lab's kubelet signs its certificate itself
                    "--metric-resolution=15s",
                ],
                "readinessProbe": {"httpGet": {"path": "/readyz", "port": PORT, "scheme": "HTTPS"}},
                "volumeMounts": [{"name": "tmp", "mountPath": "/tmp"}],
            }
        ],
        "volumes": [{"name": "tmp", "emptyDir": {}}],
    }
    labels = {"app": NAME}
    return [
        _object("v1", "ServiceAccount", NAME, NAMESPACE),
        _object(f"{_RBAC}/v1", "ClusterRole", f"system:{NAME}", rules=_RULES),
        _bound(f"system:{NAME}"),
        _bound("system:auth-delegator"),
        _bound("extension-apiserver-authentication-reader", NAMESPACE),
        _object(
            "apps/v1", "Deployment", NAME, NAMESPACE,
            spec={
                "selector": {"matchLabels": labels},
                "template": {"metadata": {"labels": labels}, "spec": pod},
            },
        ),
        _object(
            "v1", "Service", NAME, NAMESPACE,
            spec={"selector": labels, "ports": [{"port": 443, "targetPort": PORT}]},
        ),
        _object(
            "apiregistration.k8s.io/v1", "APIService", API,
            spec={
                "group": "metrics.k8s.io", "version": "v1beta1", "insecureSkipTLSVerify": True,
                "groupPriorityMinimum": 100, "versionPriority": 100,
                "service": {"name": NAME, "namespace": NAMESPACE},
            },
        ),
    ]  # fmt: skip


def _object(api: str, kind: str, name: str, namespace: str = "", **content: Any) -> dict[str, Any]:
    metadata = {"name": name} | ({"namespace": namespace} if namespace else {})
    return {"apiVersion": api, "kind": kind, "metadata": metadata, **content}


def _bound(role: str, namespace: str = "") -> dict[str, Any]:
    """Return the binding of a role to its service account, in a namespace or in the whole cluster."""
    kind = "Role" if namespace else "ClusterRole"
    return _object(
        f"{_RBAC}/v1", f"{kind}Binding", f"{NAME}:{role.removeprefix('system:')}", namespace,
        roleRef={"apiGroup": _RBAC, "kind": kind, "name": role},
        subjects=[{"kind": "ServiceAccount", "name": NAME, "namespace": NAMESPACE}],
    )  # fmt: skip
