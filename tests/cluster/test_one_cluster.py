"""Tests a trial on a single cluster, which is the hub and an edge, with both charts."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from hanse.installation.distribution import images
from hanse.simulation.clusters import engine, federation
from hanse.simulation.lab import choose, interface
from tests.cluster.conftest import CHECKOUT, MINOR, print_step
from tests.cluster.federation.trainings import HUB, Clusters, condition, hanse
from tests.fakes import helm

pytestmark = pytest.mark.full

ROOT = Path(__file__).resolve().parents[2]
NAME = f"one-{CHECKOUT}"
DOOR = "hanse-door.hanse-system.svc"
IMAGES = ("--set", f"registry={federation.REGISTRY}")


@pytest.fixture
def cluster(machine: choose.Machine, kubectl: Path) -> Iterator[Clusters]:
    """A cluster with Hanse's images.

    Not named `lab`: what uses the session's goes after what brings up its own.
    """
    lab = choose.lab(NAME)
    lab.down(print_step)
    try:
        lab.up(interface.LabSpec(NAME, (), MINOR), print_step)
        archive, _ = images.ready(engine.TARGETS, lambda text: print_step("images", text))
        lab.load([archive], [HUB])
        yield Clusters(lab, kubectl, [HUB], f"{DOOR}:443")
    finally:
        lab.down(print_step)


def test_one_cluster_is_a_hub_and_an_edge(cluster: Clusters) -> None:
    """Agent and gate reach the hub behind its Service. Uninstalling keeps trainings and datasets."""
    kubeconfig = cluster.lab.kubeconfig(HUB)
    hub, edge = ("hanse", "-n", "hanse-system"), ("hanse", "-n", "hanse")
    helm.run(
        "install", *hub, str(ROOT / "charts" / "hub"), *IMAGES, "--create-namespace", "--wait",
        "--timeout", "15m", kubeconfig=kubeconfig,
    )  # fmt: skip
    token = json.loads(
        hanse("token", "create", "--cluster", "own", "--hub", cluster.door, "--approve", "-o", "json",
              kubeconfig=kubeconfig)
    )  # fmt: skip
    invitation = hanse(
        "join", cluster.door, "--token", token["token"], "--ca-hash", token["caHash"], "--name", "own",
        "--only-invitation",
    )  # fmt: skip
    namespace = str(ROOT / "manifests" / "edge" / "setup" / "namespace.yaml")
    cluster.kubectl(HUB, "apply", "--server-side", "-f", namespace)
    cluster.kubectl(HUB, "apply", "--server-side", "-f", "-", stdin=invitation)
    helm.run("install", *edge, str(ROOT / "charts" / "edge"), *IMAGES, kubeconfig=kubeconfig)
    service = ("get", "service", "hanse-door", "-n", "hanse-system", "-o", "jsonpath={.spec.clusterIP}")
    aliases = [{"ip": cluster.kubectl(HUB, *service), "hostnames": [DOOR]}]  # a lab has no name server
    patch = json.dumps({"spec": {"template": {"spec": {"hostAliases": aliases}}}})
    cluster.kubectl(HUB, "patch", "deployment", "hanse-agent", "-n", "hanse", "-p", patch)

    cluster.offer(HUB, "trial")
    cluster.train("trial")
    status = cluster.ended("trial")
    assert status["phase"] == "Completed", condition(status, "Failed")
    assert [(entry["name"], entry["state"]) for entry in status["clusters"]] == [("own", "Completed")]

    for release in (edge, hub):
        helm.run("uninstall", *release, "--wait", kubeconfig=kubeconfig)
    assert cluster.status("trial")["phase"] == "Completed"
    assert cluster.get(HUB, "edgedatasets", "hanse")
    (claim,) = cluster.get(HUB, "pvc", "hanse", "--field-selector=metadata.name=hanse-gate")
    assert "deletionTimestamp" not in claim["metadata"], "the audit log stays"
    assert not cluster.get(HUB, "deployments", "hanse") + cluster.get(HUB, "deployments", "hanse-system")
