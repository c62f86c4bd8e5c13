"""Secure aggregation on four edges, of which one is killed in each step of a round."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import load_file

from hanse.simulation.clusters import federation
from hanse.simulation.lab import choose
from hanse.simulation.lab.bare import provider
from tests.cluster import searching
from tests.cluster.federation import conftest, killing, trainings
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters
from tests.process import masked

pytestmark = [pytest.mark.cluster, pytest.mark.full]

NAME = "masked"
EXAMPLES = {"north": 100, "east": 250, "south": 40, "west": 700}


@pytest.fixture(scope="module")
def clusters(machine: choose.Machine, kubectl: Path) -> Iterator[Clusters]:
    """The session's federation has three edges, and could lose none."""
    yield from conftest.federated("masks", tuple(EXAMPLES), kubectl)


def in_aggregator(clusters: Clusters, code: str) -> str:
    pods = clusters.get(HUB, "pods", NAMESPACE, "-l", "app.kubernetes.io/component=aggregator")
    commands = (
        ("exec", "-n", NAMESPACE, pod["metadata"]["name"], "--", "python3", "-Sc", code) for pod in pods
    )
    return "".join(clusters.kubectl(HUB, *command, check=False) for command in commands)


def reach(clusters: Clusters, pause: str) -> None:
    def is_there(status: trainings.Manifest) -> bool:
        assert not trainings.over(status), status
        return bool(in_aggregator(clusters, f"print(open('/tmp/{pause}'))"))

    clusters.until(NAME, is_there, every=2.0)


def go_on(clusters: Clusters, pause: str) -> None:
    in_aggregator(clusters, f"open('/tmp/{pause}.go', 'w')")


def scale_agent(clusters: Clusters, edge: str, replicas: int) -> None:
    clusters.kubectl(edge, "scale", "deployment/hanse-agent", "-n", "hanse", f"--replicas={replicas}")


def test_the_model_is_that_of_those_that_count_and_the_hub_has_no_update(
    clusters: Clusters, bare: provider.Bare, tmp_path: Path
) -> None:
    trainings.shorten_link_grace(clusters)
    keys = {}
    for edge, examples in EXAMPLES.items():
        clusters.offer(edge, NAME, rules=[masked.RULE])
        declared = json.dumps({"spec": {"declare": {"examples": examples}}})
        clusters.kubectl(edge, "patch", "edgedataset", NAME, "-n", "hanse", "--type=merge", "-p", declared)
        keys[edge] = asyncio.run(federation.Federation(bare, print).gate_key(edge))
    for edge in EXAMPLES:
        entries = (f"--from-literal={member}={key}" for member, key in keys.items() if member != edge)
        clusters.kubectl(edge, "-n", "hanse", "create", "configmap", "hanse-known-members", *entries)
    pauses = [(f"{number}-{step}", f"{number}-End") for number, step in enumerate(masked.STEPS, 1)]
    clusters.train(
        NAME,
        rounds=5,
        client_app=masked.CLIENT_APP,
        server_app=masked.SERVER_APP,
        pyproject=masked.PYPROJECT,
        run_config={"signals": "/tmp", "wait-for": 4, "pauses": " ".join(sum(pauses, ("5-End",)))},
        privacy=masked.PRIVACY,
        round={"deadlineSeconds": 900, "minimumFraction": "0"},
    )
    reach(clusters, "1-Invitation")
    clusters.change(NAME, {"spec": {"clusters": {"minimum": 3}}})

    for edge, (step, end) in zip(EXAMPLES, pauses, strict=True):
        reach(clusters, step)
        killing.kill_in_pod(clusters, edge, *killing.AGENT, "edge_agent.gate")
        scale_agent(clusters, edge, 0)
        trainings.eventually(
            lambda edge=edge: not clusters.get(edge, "pods", "hanse", "-l", killing.AGENT[1]),
            "the gate's end",
        )
        go_on(clusters, step)
        reach(clusters, end)
        scale_agent(clusters, edge, 1)
        go_on(clusters, end)

    reach(clusters, "5-End")
    counted = [[edge for edge in EXAMPLES if edge != absent] for absent in ("north", "east", "", "", "")]
    masked.assert_hidden(searching.files(bare.kubeconfig(HUB).parent), counted, EXAMPLES)
    go_on(clusters, "5-End")
    status = clusters.ended(NAME)
    assert status["phase"] == "Completed", status
    assert "cannot check their norms" in trainings.condition(status, "Masked")["message"]
    trainings.hanse("models", f"{NAMESPACE}/{NAME}", "--to", tmp_path, kubeconfig=bare.kubeconfig(HUB))
    weights = load_file(tmp_path / "model.safetensors")["weights"]
    assert np.abs(weights - masked.model(counted, EXAMPLES)).max() < 1e-5
