"""Unchanged Flower scripts train with a cluster and a machine as edges, each behind a release."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from safetensors.numpy import load_file

from hanse.lab import choose
from hanse.lab.bare import provider, system
from tests.cluster.federation import conftest, trainings
from tests.cluster.federation.trainings import HUB, Clusters
from tests.process import federations
from tests.process import machines as sites
from tests.process import test_scripts as scripts

pytestmark = [pytest.mark.cluster, pytest.mark.full]

CLUSTER, MACHINE = "budapest", "zurich"
RULE = federations.allow_all() | {"release": scripts.RELEASE}


@pytest.fixture(scope="module")
def clusters(machine: choose.Machine, kubectl: Path) -> Iterator[Clusters]:
    yield from conftest.federated("scripts", (CLUSTER,), kubectl, conftest.REUSED_LAB)


@pytest.fixture(scope="module")
def site(
    clusters: Clusters, bare: provider.Bare, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[sites.Site]:
    options = ("--machine", "--cluster", MACHINE, "--approve", "--hub", clusters.door)
    line = trainings.hanse("token", "create", *options, kubeconfig=clusters.lab.kubeconfig(HUB))
    behind_nat = "nsenter", f"--net={system.NETNS / bare.node(CLUSTER).cluster.netns}"
    joined = sites.Site(tmp_path_factory.mktemp("m") / "m", behind_nat)
    try:
        joined.join(shlex.split(line)[-1])
        yield joined
    finally:
        joined.end()


def declare_data(mine: Path, edge: str, number: int) -> dict[str, Any]:
    node_config = {"data": "$(MOUNT_PATH)", "partition-id": number}
    return federations.dataset(mine / "edges" / edge / "data", node_config)


@pytest.mark.promise("Flower scripts train on a cluster and a machine, behind a release")
def test_the_model_is_the_one_that_the_scripts_compute(
    clusters: Clusters, site: sites.Site, tmp_path: Path
) -> None:
    mine = scripts.create_with_data(tmp_path, edges=2)
    scripts.give_first_model(mine)
    training = yaml.safe_load((mine / "training.yaml").read_text())
    training["spec"]["dataset"] = "numbers"
    training["metadata"]["namespace"] = namespace = federations.NAMESPACE
    federations.write_yaml(mine / "training.yaml", training)

    on_cluster = declare_data(mine, "north", 0)
    on_cluster["spec"]["volume"] = {"configMap": {"name": "rows"}}
    rows = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "rows", "namespace": "hanse"},
        "data": {"target.csv": (mine / "edges/north/data/target.csv").read_text()},
    }
    clusters.apply(CLUSTER, rows, on_cluster, federations.policy([RULE]))
    site.declare("data", declare_data(mine, "south", 1))
    site.declare("policy", federations.policy([RULE]))
    clusters.apply(HUB, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})

    kubeconfig = clusters.lab.kubeconfig(HUB)
    trainings.hanse("apply", str(mine), "--no-watch", "--yes", kubeconfig=kubeconfig)
    status = clusters.ended("mine", namespace)
    assert status["phase"] == "Completed", (status, site.diagnostics())
    assert {entry["name"]: entry["state"] for entry in status["clusters"]} == {
        CLUSTER: "Completed",
        MACHINE: "Completed",
    }
    trainings.hanse("models", f"{namespace}/mine", "--to", str(tmp_path / "fetched"), kubeconfig=kubeconfig)
    (model,) = (tmp_path / "fetched").rglob("model.safetensors")
    assert load_file(model)["0"] == pytest.approx(scripts.compute_model(2), abs=1e-12)
