"""The template `text` trains under masks on edges that reach only the hub, and is served there."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from federation.serving import server_objects
from hanse.simulation.clusters import federation
from hanse.simulation.lab import choose
from hanse.simulation.lab.bare import provider
from hanse.simulation.local import scenario
from tests.cluster.federation import conftest, projects
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, condition, eventually
from tests.process import federations, masked

pytestmark = [pytest.mark.cluster, pytest.mark.full, pytest.mark.torch]

NAME = "notes"
CLINIC = Path(__file__).parents[3] / "simulations" / "clinic-lora"
EDGES = ("east", "north", "west")
EXAMPLES = 40
ASK = """
import sys, urllib.request
print(urllib.request.urlopen(sys.argv[1], b'[{"text": "An itching rash on both arms."}]').read().decode())
"""


@pytest.fixture(scope="module")
def clusters(machine: choose.Machine, kubectl: Path) -> Iterator[Clusters]:
    """The owners here know each other's keys, which other tests must not find."""
    yield from conftest.federated("texts", EDGES, kubectl)


class MaskedProject(projects.Project):
    def offer(self, clusters: Clusters, edge: str) -> None:
        clusters.offer(
            edge, NAME, self.node_config, files={"data.csv": self.tables[edge]}, rules=[masked.RULE]
        )
        declared = json.dumps({"spec": {"declare": {"examples": EXAMPLES}}})
        clusters.kubectl(edge, "patch", "edgedataset", NAME, "-n", "hanse", "--type=merge", "-p", declared)


def exchange_keys(clusters: Clusters, bare: provider.Bare) -> None:
    keys = {edge: asyncio.run(federation.Federation(bare, print).gate_key(edge)) for edge in EDGES}
    for edge in EDGES:
        entries = (f"--from-literal={other}={key}" for other, key in keys.items() if other != edge)
        clusters.kubectl(edge, "-n", "hanse", "create", "configmap", "hanse-known-members", *entries)


@pytest.mark.timeout(3 * projects.SECONDS)
@pytest.mark.promise("A declared model of Hugging Face loads in pods without a network")
def test_texts_train_under_masks_and_the_model_is_served_and_fetched(
    clusters: Clusters, bare: provider.Bare, tmp_path: Path
) -> None:
    tables = {edge: (CLINIC / "edges" / edge / "data/notes.csv").read_text() for edge in EDGES}
    projects.hanse("new", tmp_path / "template", "--template", "text")
    (tmp_path / NAME).mkdir()
    (tmp_path / "template/app").rename(tmp_path / NAME / "app")
    run_config = scenario.read(CLINIC).training.spec.app.run_config
    project = MaskedProject(tmp_path / NAME, tables, {"privacy": masked.PRIVACY}, run_config)
    project.write()
    for edge in EDGES:
        project.offer(clusters, edge)
    exchange_keys(clusters, bare)
    project.train(clusters)

    fetched = tmp_path / "fetched"
    projects.hanse(
        "models", f"{NAMESPACE}/{NAME}", "--to", fetched, "--kubeconfig", clusters.lab.kubeconfig(HUB)
    )
    assert json.loads((fetched / "card.json").read_text())["protection"]["masks"]
    assert (fetched / "adapter_model.safetensors").samefile(fetched / "model.safetensors")
    assert "dermatology" in json.loads((fetched / "config.json").read_text())["label2id"]

    metadata, spec = {"name": NAME, "namespace": NAMESPACE}, {"model": {"training": NAME}}
    clusters.apply(
        HUB, {"apiVersion": federations.API, "kind": "ModelService", "metadata": metadata, "spec": spec}
    )

    def read_status() -> dict:
        (service,) = clusters.get(HUB, "modelservices", NAMESPACE)
        return service.get("status") or {}

    eventually(lambda: condition(read_status(), "Ready").get("status") == "True", lambda: str(read_status()))
    url = f"http://127.0.0.1:{server_objects.PORT}/v2/models/{NAME}/infer"
    answer = clusters.kubectl(
        HUB, "exec", f"deployment/{NAME}", "-n", NAMESPACE, "--", "python3", "-c", ASK, url
    )
    assert json.loads(answer)[0]["class"] == "dermatology"
