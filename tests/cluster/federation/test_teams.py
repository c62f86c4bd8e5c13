"""Two teams with their own kubeconfigs share two edges, whose admission policy demands a label."""

from __future__ import annotations

import base64
import json
import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from tests.cluster.federation import counting, trainings
from tests.cluster.federation.team_setup import core, set_up_team
from tests.cluster.federation.trainings import HUB, Clusters, eventually, hanse
from tests.process import federations

pytestmark = [pytest.mark.cluster, pytest.mark.full]

EDGES = ("budapest", "cleveland")
TEAMS = ("heart", "lungs")
ADMISSION = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: cost-center}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}]
  matchConditions:
    - name: of-teams-and-clients
      expression: >-
        request.namespace in ["hanse", "heart", "lungs"] &&
        object.metadata.?labels[?"app.kubernetes.io/component"].orValue("") != "agent"
  validations:
    - expression: '"cost-center" in object.metadata.?labels.orValue({})'
      message: each pod needs the label cost-center
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: cost-center}
spec: {policyName: cost-center, validationActions: [Deny]}
"""


@pytest.fixture
def strict_clusters(clusters: Clusters) -> Iterator[None]:
    """Each pod needs a label, which the pod defaults add. Each of the two edges has one slot."""

    def set_slots(count: int | None) -> None:
        change = json.dumps({"spec": {"maximumTrainings": count}})
        clusters.kubectl(HUB, "patch", "edgecluster", *EDGES, "--type=merge", "-p", change)

    objects = {}
    for cluster, namespace in ((HUB, "hanse-system"), *((edge, "hanse") for edge in EDGES)):
        settings = {"pods.yaml": f"labels: {{cost-center: {cluster}}}"}
        defaults = core("ConfigMap", "hanse-pod-defaults", namespace, data=settings)
        objects[cluster] = [defaults, *yaml.safe_load_all(ADMISSION)]
        clusters.apply(cluster, *objects[cluster])
    clusters.allow_deletion("--all", "-A")
    clusters.kubectl(HUB, "delete", "ft", "--all", "-A")
    set_slots(1)
    yield
    set_slots(None)
    for cluster, manifests in objects.items():
        clusters.kubectl(cluster, "delete", "-f-", stdin=yaml.safe_dump_all(manifests))


def apply_as(clusters: Clusters, kubeconfig: Path, team: str, names: list[str], **spec: object) -> None:
    packed = trainings.packed(counting.CLIENT_APP, federations.SERVER_APP)
    objects = [core("ConfigMap", "app", team, binaryData={"app.fab": base64.b64encode(packed).decode()})]
    app = {"source": {"configMap": {"name": "app"}}, "runConfig": {"rounds": 1}}
    spec = {"app": app, "dataset": team, "clusters": {"minimum": len(EDGES)}, **spec}
    for name in names:
        objects.append(core("FederatedTraining", name, team, spec=spec) | {"apiVersion": federations.API})
    clusters.kubectl(HUB, f"--kubeconfig={kubeconfig}", "create", "-f-", stdin=yaml.safe_dump_all(objects))


@pytest.mark.promise("One team's trainings do not keep another team from the edges")
@pytest.mark.usefixtures("strict_clusters")
def test_two_teams_share_two_edges(clusters: Clusters, tmp_path: Path) -> None:
    for edge in EDGES:
        clusters.offer(edge, "heart", {"held-1": True})
        clusters.offer(edge, "lungs")
    heart, lungs = (set_up_team(clusters, team, tmp_path) for team in TEAMS)
    limits = {"limits": [{"type": "Container", "min": {"memory": "200Mi"}}]}
    clusters.apply(HUB, core("LimitRange", "minimum", "lungs", spec=limits))

    apply_as(clusters, heart, "heart", [f"many-{number:02}" for number in range(20)])
    clusters.until("many-00", lambda status: status.get("phase") == "Running", "heart", every=2)
    apply_as(clusters, lungs, "lungs", ["single"], ttlSecondsAfterFinished=1)
    clusters.until(
        "single", lambda status: "a training of another team" in json.dumps(status), "lungs", every=2
    )
    assert "many-" not in hanse("clusters", "list", "-o", "json", kubeconfig=lungs)
    assert "many-" not in clusters.kubectl(HUB, f"--kubeconfig={lungs}", "get", "edgeclusters", "-o", "json")
    for edge in EDGES:
        (client,) = clusters.get(edge, "pods", "hanse", "-l", "app.kubernetes.io/component=client")
        assert client["metadata"]["labels"]["cost-center"] == edge

    # The clients of `heart` wait in their first round, so `single` ends only if it gets the next slot.
    clusters.release("many-00", EDGES)
    eventually(lambda: not clusters.get(HUB, "ft", "lungs"), "the end of lungs/single and of its TTL")
    assert clusters.status("many-00", "heart")["phase"] == "Completed"
    clusters.until("many-01", lambda status: status["phase"] != "Waiting", "heart", every=2)
    clusters.allow_deletion(f"--kubeconfig={heart}", "--all", "-n", "heart")
    clusters.kubectl(HUB, f"--kubeconfig={heart}", "delete", "ft", "--all", "-n", "heart")

    hanse("models", "lungs/single", "--to", tmp_path / "model", kubeconfig=lungs)
    assert json.loads((tmp_path / "model/card.json").read_text())["training"] == "lungs/single"
    deleted = json.loads(hanse("models", "delete", "lungs/single", "--yes", "-o", "json", kubeconfig=lungs))
    assert deleted["models"] == ["pvc://hanse-models/lungs/single/1"] and deleted["bytes"] > 0
    assert (
        json.loads(hanse("models", "list", "--stored", "-n", "lungs", "-o", "json", kubeconfig=lungs)) == []
    )
    eventually(lambda: not clusters.get(HUB, "jobs", "lungs"), "the end of the Job that deletes the journal")
    tidied = json.loads(hanse("models", "tidy", "-n", "lungs", "--yes", "-o", "json", kubeconfig=lungs))
    assert tidied["journals"] == []

    hanse("support-bundle", "--to", tmp_path / "edge.tar.gz", kubeconfig=clusters.lab.kubeconfig(EDGES[0]))
    with tarfile.open(tmp_path / "edge.tar.gz") as archive:
        text = b"".join(archive.extractfile(entry).read() for entry in archive).decode()
    assert "client-single-" in text and "PRIVATE KEY" not in text and "works on round" not in text
