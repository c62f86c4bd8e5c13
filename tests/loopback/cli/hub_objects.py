"""A hub's objects on a real API server, for an operator's commands."""

from __future__ import annotations

import contextlib
import datetime as dt
import pathlib
from collections.abc import Iterator
from typing import Any

import pytest

from coordinator.operator.enrollment import authority
from coordinator.operator.storage import cluster_objects
from federation.kube import stores
from hanse.hub.administration import teams
from tests.fakes import controlplane, kubectl, resources
from tests.fakes.resources import namespace
from tests.fakes.terminal import Terminal

ROOT = pathlib.Path(__file__).parents[3]
HUB, TEAM, TRAINING = "hanse-system", "harbour", "FederatedTraining"
THEN = "2026-03-01T12:00:00Z"
BINDINGS = (
    ("scientist", "hanse-data-scientist", TEAM),
    ("scientist", "hanse-clusters-view", ""),
    ("operator", "hanse-hub-operator", ""),
    # These two make up the role `edit`, which a controller would assemble.
    ("operator", "system:aggregate-to-edit", HUB),
    ("operator", "system:aggregate-to-view", HUB),
    ("auditor", "hanse-auditor", ""),
)
USERS = ("scientist", "operator", "auditor")


def resource(kind: str, name: str, spec: dict[str, Any], **status: Any) -> dict[str, Any]:
    return resources.resource(kind, name, "" if kind == "EdgeCluster" else TEAM, spec, status)


def core(kind: str, name: str, place: str = TEAM, component: str = "", **fields: Any) -> dict[str, Any]:
    return cluster_objects.manifest(stores.Key(kind, name, place), component) | fields


@contextlib.contextmanager
def installed_hub(ca_age: dt.timedelta = dt.timedelta()) -> Iterator[Terminal]:
    if lacking := controlplane.missing():
        pytest.skip(lacking)
    plane = controlplane.start(controllers=False, users=dict.fromkeys(USERS, ()))
    try:
        hub = Terminal(plane.kubeconfig)
        for part in ("setup", "base"):
            manifests = kubectl.rendered(ROOT / "manifests/hub" / part)
            hub.put(*(manifest for manifest in manifests if manifest["kind"] != "CustomResourceDefinition"))
        files = authority.new_ca("hanse.local", dt.datetime.now(dt.UTC) - ca_age).files
        texts = {name: pem.decode() for name, pem in files.items()}
        hub.put(core("Secret", "hanse-ca", HUB, type="kubernetes.io/tls", stringData=texts))
        yield hub
    finally:
        plane.stop()


@pytest.fixture(scope="module")
def hub() -> Iterator[Terminal]:
    with installed_hub() as hub:
        labels = {teams.TEAM_LABEL: "true", teams.ENFORCE_LABEL: teams.RESTRICTED}
        hub.put(namespace(TEAM) | {"metadata": {"name": TEAM, "labels": labels}})
        for user, role, place in BINDINGS:
            hub.put(
                {
                    "apiVersion": "rbac.authorization.k8s.io/v1",
                    "kind": "RoleBinding" if place else "ClusterRoleBinding",
                    "metadata": {"name": role, "namespace": place},
                    "roleRef": {"kind": "ClusterRole", "name": role},
                    "subjects": [{"kind": "User", "name": user}],
                }
            )
        yield hub
