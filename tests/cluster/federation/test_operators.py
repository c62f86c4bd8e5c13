"""`hanse doctor`, `export` and `import` on a running hub and edge."""

from __future__ import annotations

import base64
import concurrent.futures
import json
import subprocess
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from coordinator.operator.enrollment import authority
from federation.wire.network import addresses
from tests.cluster.federation import conftest, counting
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, eventually, hanse

pytestmark = [pytest.mark.cluster, pytest.mark.full]

EDGE = "bergen"


@pytest.fixture(scope="module")
def own_clusters(kubectl: Path) -> Iterator[Clusters]:
    """A lab that no other file uses afterwards."""
    yield from conftest.federated("doctor", (EDGE,), kubectl)


@pytest.fixture
def repair(own_clusters: Clusters) -> Iterator[None]:
    """Put back what the test damages."""
    of_hub = (
        "-n hanse-system service/hanse-door networkpolicy/hanse-default-deny secret/hanse-ca "
        "cm/hanse-coordinator validatingadmissionpolicybinding/hanse-coordinator"
    )
    of_edge = "-n hanse crd/edgepolicies.hanse.dev role/hanse-agent service/hanse-gate cm/hanse-agent"
    saved = [
        (cluster, json.loads(own_clusters.kubectl(cluster, "get", "-o", "json", *names.split()))["items"])
        for cluster, names in ((HUB, of_hub), (HUB, "storageclasses"), (EDGE, of_edge))
    ]
    yield
    for cluster, objects in saved:
        for resource in objects:
            del resource["metadata"]["uid"], resource["metadata"]["resourceVersion"]
        own_clusters.apply(cluster, *objects)


def faults(clusters: Clusters, *hub_options: str) -> dict[tuple[str, str], str]:
    """Return the text of each warning, failure and skipped check, by side and check."""

    def examine(cluster: str) -> list[dict[str, Any]]:
        command = [sys.executable, "-m", "hanse.cli.main", "doctor", "-o", "json", "--timeout", "10m"]
        command += hub_options if cluster == HUB else ()
        kubeconfig = f"--kubeconfig={clusters.lab.kubeconfig(cluster)}"
        done = subprocess.run([*command, kubeconfig], capture_output=True, text=True, check=False)
        print(done.stdout, done.stderr)
        findings = json.loads(done.stdout)
        assert done.returncode == any(finding["result"] == "failed" for finding in findings)
        assert all(finding["toDo"] for finding in findings if finding["result"] in ("failed", "warning"))
        assert not clusters.kubectl(cluster, "get", "pods", "-A", "-l", "app.kubernetes.io/component=doctor")
        return findings

    with concurrent.futures.ThreadPoolExecutor() as threads:
        return {
            (finding["wantedFor"], finding["name"]): finding["found"]
            for findings in threads.map(examine, (HUB, EDGE))
            for finding in findings
            if not finding["ok"]
        }


@pytest.mark.promise("`hanse doctor` finds the faults of a running hub and edge")
@pytest.mark.usefixtures("repair")
def test_ten_planted_faults_are_found(own_clusters: Clusters) -> None:
    clusters = own_clusters

    def patch(cluster: str, target: str, change: object) -> None:
        namespace = "hanse-system" if cluster == HUB else "hanse"
        form = "json" if isinstance(change, list) else "merge"
        clusters.kubectl(cluster, "-n", namespace, "patch", target, "--type", form, "-p", json.dumps(change))

    def configure(cluster: str, namespace: str, name: str, **changes: str) -> None:
        (config_map,) = clusters.get(cluster, "cm", namespace, f"--field-selector=metadata.name={name}")
        settings = json.loads(config_map["data"]["config.json"])
        settings["kubernetes"] |= changes
        patch(cluster, f"cm/{name}", {"data": {"config.json": json.dumps(settings)}})

    clusters.offer(EDGE, "tides")
    clusters.kubectl(EDGE, "-n", "hanse", "wait", "pods", "--all", "--for=condition=Ready", "--timeout=10m")
    rollout = ("rollout", "status", "deployment/hanse-coordinator")
    clusters.kubectl(HUB, "-n", "hanse-system", *rollout)
    host, port = addresses.split(clusters.door)
    through_edge = f"--hub=127.0.0.1:{clusters.lab.node(EDGE).forward(port, host)}"
    before = faults(clusters, through_edge)
    by_default = faults(clusters)

    patch(HUB, "service/hanse-door", [{"op": "replace", "path": "/spec/ports/0/targetPort", "value": 8440}])
    patch(HUB, "networkpolicy/hanse-default-deny", {"spec": {"ingress": [{}], "egress": [{}]}})
    other_ca = authority.new_ca("hanse.local", datetime.now(UTC))
    patch(HUB, "secret/hanse-ca", {"data": {"tls.crt": base64.b64encode(other_ca.chain_pem).decode()}})
    clusters.kubectl(HUB, "delete", "validatingadmissionpolicybinding", "hanse-coordinator")
    clusters.kubectl(HUB, "delete", "storageclass", "--all")
    configure(HUB, "hanse-system", "hanse-coordinator", model_size="20Gi")
    field = "/spec/versions/0/schema/openAPIV3Schema/properties/status/properties/audit"
    patch(EDGE, "crd/edgepolicies.hanse.dev", [{"op": "remove", "path": field}])
    patch(EDGE, "role/hanse-agent", [{"op": "remove", "path": "/rules/1"}])
    patch(EDGE, "service/hanse-gate", {"spec": {"selector": {"app.kubernetes.io/component": "gate"}}})
    configure(EDGE, "hanse", "hanse-agent", client_image="localhost/hanse/Client:1")
    after = faults(clusters, through_edge)

    for healthy in (before, by_default):
        assert "cannot read the tables of tides" in healthy.pop(("edge", "columns"))
    assert before == {}
    assert "only a lab's edges reach" in by_default.pop(("hub", "address"))
    assert by_default == {}
    for check, words in {
        ("hub", "address"): "no hub answers",
        ("edge", "address"): "no hub answers",
        ("hub", "network policies"): "not enforced",
        ("hub", "certificates"): "the private key does not belong to the CA certificate",
        ("hub", "admission"): "hanse-coordinator is missing",
        ("hub", "storage"): "no default StorageClass",
        ("hub", "settings"): "kubernetes.model_size",
        ("edge", "definitions"): "lacks .status.audit",
        ("edge", "permissions"): "may not patch edgedatasets/status",
        ("edge", "gate"): "leads to no pod",
        ("edge", "images"): "Client:1 cannot be pulled",
    }.items():
        assert words in after.get(check, ""), (check, after)


def test_a_hub_that_lost_its_objects_in_mid_round_continues_from_an_export(
    own_clusters: Clusters, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    clusters, kubeconfig = own_clusters, own_clusters.lab.kubeconfig(HUB)
    monkeypatch.setenv("HANSE_PASSPHRASE", "salt and herring")
    clusters.offer(EDGE, "moved", {"held-2": True})
    clusters.train("moved", rounds=3, client_app=counting.CLIENT_APP, round={"deadlineSeconds": 1800})
    client = counting.Victim(clusters, EDGE, "moved")
    eventually(lambda: "works on round 2 after 1 calls" in client.log(), "the second round")
    clusters.in_round("moved", 2)
    client_uid = client.uid()
    print(hanse("export", tmp_path / "hub.hanse", kubeconfig=kubeconfig))

    scale = ("-n", "hanse-system", "scale", "deployment/hanse-coordinator", "--replicas")
    clusters.kubectl(HUB, *scale, "0")
    eventually(lambda: not clusters.get(HUB, "pods", "hanse-system"), "the coordinator's end")
    clusters.allow_deletion("--all", "-n", NAMESPACE)
    clusters.kubectl(HUB, "-n", NAMESPACE, "delete", "ft,jobs,pods,cm,edgeclusters", "--all")
    clusters.kubectl(
        HUB, "-n", "hanse-system", "delete", "secrets,cm", "-l", "app.kubernetes.io/managed-by=hanse"
    )
    print(hanse("import", tmp_path / "hub.hanse", kubeconfig=kubeconfig))
    clusters.kubectl(HUB, *scale, "2")

    eventually(lambda: clusters.get(HUB, "pods", NAMESPACE), "a new aggregator")
    assert client.uid() == client_uid
    clusters.release("moved")  # a training that had started again would be held in round 2 once more
    status = clusters.ended("moved")
    assert (status["phase"], status["model"]["round"]) == ("Completed", 3)
