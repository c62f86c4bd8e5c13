"""Unchanged Flower scripts train with a cluster and a machine as edges, each behind a release."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from safetensors.numpy import load_file

from tests.cluster.federation import machine_sites, trainings
from tests.cluster.federation.trainings import HUB, Clusters
from tests.process import federations
from tests.process import machines as sites
from tests.process.apps import script_projects as scripts

pytestmark = [pytest.mark.cluster, pytest.mark.full]

CLUSTER, MACHINE = "budapest", machine_sites.MACHINE
RULE = federations.allow_all() | {"release": scripts.RELEASE}

behind_nat, site = machine_sites.behind_nat, machine_sites.site


@pytest.fixture(autouse=True)
def _withdraw_offers(clusters: Clusters) -> Iterator[None]:
    """The rule would also hold for the trainings of other files."""
    yield
    clusters.withdraw_offers()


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
    assert trainings.participants(status) == {CLUSTER: "Completed", MACHINE: "Completed"}
    trainings.hanse("models", f"{namespace}/mine", "--to", str(tmp_path / "fetched"), kubeconfig=kubeconfig)
    (model,) = (tmp_path / "fetched").rglob("model.safetensors")
    assert load_file(model)["0"] == pytest.approx(scripts.compute_model(2), abs=1e-12)
