"""The owners of two clusters and a machine remove rows during a training, and the next round lacks them."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from hanse.simulation.clusters import objects
from hanse.simulation.local import scenario
from tests.cluster.federation import machine_sites, trainings
from tests.cluster.federation.machine_sites import CLUSTERS, MACHINE, NAMESPACE
from tests.cluster.federation.trainings import HUB, Clusters
from tests.process import machines as sites

pytestmark = [pytest.mark.cluster, pytest.mark.full]

own_offers, behind_nat, site = machine_sites.own_offers, machine_sites.behind_nat, machine_sites.site
ON_A_CLAIM, IN_A_CONFIG_MAP = CLUSTERS

READS_ONCE = '''
rows = []


@app.train()
def count(message, context):
    """Report the rows that this process has read at its first message."""
    if not rows:
        rows.extend(pathlib.Path(context.node_config["data"]).read_text().splitlines())
    reply = train(message, context)
    reply.content["metrics"]["rows"] = len(rows)
    return reply
'''


@pytest.mark.promise("An owner can remove rows during a training, and audit log and card name the round")
def test_the_next_round_lacks_the_removed_rows(clusters: Clusters, site: sites.Site, tmp_path: Path) -> None:
    example = machine_sites.write_example(tmp_path, "withdrawn", has_packages=False, has_masks=False)
    client = example / "app" / "heart" / "held.py"
    client.write_text(client.read_text().replace("@app.train()\n", "") + READS_ONCE)
    manifests = {
        edge.name: {item["kind"]: item for item in objects.edge(edge)}
        for edge in scenario.read(example).edges
    }
    tables = {name: next(iter(kinds["ConfigMap"]["data"].items())) for name, kinds in manifests.items()}

    def owner(edge: str, *words: object) -> str:
        return trainings.hanse(*map(str, words), kubeconfig=clusters.lab.kubeconfig(edge))

    def store_rows(count: int) -> None:
        for edge, (file, text) in tables.items():
            (tmp_path / edge).mkdir(exist_ok=True)
            (tmp_path / edge / file).write_text("\n".join(text.splitlines()[:count]) + "\n")
        owner(ON_A_CLAIM, "datasets", "upload", tmp_path / ON_A_CLAIM, "rows", "--replace")
        file = tables[IN_A_CONFIG_MAP][0]
        data = {file: (tmp_path / IN_A_CONFIG_MAP / file).read_text()}
        clusters.apply(IN_A_CONFIG_MAP, manifests[IN_A_CONFIG_MAP]["ConfigMap"] | {"data": data})

    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Mi"}}}
    metadata = {"name": "rows", "namespace": "hanse"}
    clusters.apply(
        ON_A_CLAIM, {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": claim}
    )
    manifests[ON_A_CLAIM]["EdgeDataset"]["spec"]["volume"] = {"persistentVolumeClaim": {"claimName": "rows"}}
    on_machine = manifests[MACHINE]["EdgeDataset"]["spec"]
    on_machine["volume"], on_machine["nodeConfig"]["hold"] = (
        {"hostPath": {"path": str(tmp_path / MACHINE)}},
        3,
    )
    store_rows(100)
    for edge in CLUSTERS:
        clusters.apply(edge, manifests[edge]["EdgeDataset"], manifests[edge]["EdgePolicy"])
    for kind in ("EdgeDataset", "EdgePolicy"):
        site.declare(kind.lower(), manifests[MACHINE][kind])
    clusters.apply(HUB, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}})
    owner(HUB, "apply", example, "--no-watch", "--yes")

    (state,) = site.held()
    (state / "seen.json").unlink()
    store_rows(60)
    owner(ON_A_CLAIM, "datasets", "reload", "heart-disease")
    site.held()  # the machine's agent has seen the change, and has replaced its client

    def has_new_client() -> bool:
        return '\\"revision\\": \\"1\\"' in clusters.kubectl(
            IN_A_CONFIG_MAP, "get", "jobs", "-n", "hanse", "-o", "json"
        )

    trainings.eventually(has_new_client, "a new client beside the ConfigMap")
    (state / "go").touch()
    status = clusters.ended("withdrawn", NAMESPACE)

    assert status["phase"] == "Completed", (status, site.diagnostics())
    owner(HUB, "models", f"{NAMESPACE}/withdrawn", "--to", tmp_path / "model")
    rounds = json.loads(owner(HUB, "trainings", "rounds", f"{NAMESPACE}/withdrawn", "-o", "json"))
    replies = {record["round"]: record["phases"]["Train"]["clusters"] for record in rounds if record["round"]}
    for number, count in ((2, 100), (4, 60), (5, 60)):
        assert {edge: reply["metrics"]["rows"] for edge, reply in replies[number].items()} == dict.fromkeys(
            tables, count
        )
    card = json.loads(next(tmp_path.glob("model/**/card.json")).read_text())
    assert {(change["cluster"], change["round"]) for change in card["data_changes"]} == {
        (edge, 3) for edge in tables
    }
    assert "has started after the change" in owner(ON_A_CLAIM, "audit", "show")
