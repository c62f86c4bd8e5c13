"""What an operator does on the second day, on real clusters.

The first tests check what the fakes of `tests/sequences` assume about Kubernetes. The last one follows
docs/operate/disaster.md with a training that has run since the first test.
"""

from __future__ import annotations

import asyncio
import base64
import hashlib
import json
import subprocess
import sys
import textwrap
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from hanse.common.installed import bundled
from hanse.simulation.clusters import federation
from hanse.simulation.lab import choose
from tests.cluster import conftest as cluster
from tests.cluster.federation import conftest, counting, trainings
from tests.cluster.federation.hub_loss import HubNode
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, eventually
from tests.fakes import resources
from tests.process import federations, running

pytestmark = [pytest.mark.cluster, pytest.mark.full]

EDGES = FIRST, SECOND = ("budapest", "cleveland")
OLD, ROUNDS, HELD_ROUND = "old", 4, 3
AGE_SECONDS = 600
"""How long the old training has run before its export. Certificates may be a minute older than a training."""
PASSPHRASE = "a passphrase of the tests"


@pytest.fixture(scope="module")
def clusters(machine: choose.Machine, kubectl: Path) -> Iterator[Clusters]:
    """A federation of its own, because the tests remove an agent and the hub."""
    yield from conftest.federated("second-day", EDGES, kubectl, conftest.REUSED_LAB)


@pytest.fixture(scope="module", autouse=True)
def old_training_began_at(clusters: Clusters) -> float:
    for edge in EDGES:
        clusters.offer(edge, OLD, {f"held-{HELD_ROUND}": True})
    clusters.train(OLD, rounds=ROUNDS, client_app=counting.CLIENT_APP, round={"deadlineSeconds": 7200})
    clusters.in_round(OLD, HELD_ROUND)
    return time.monotonic()


def shown(status: trainings.Manifest) -> tuple[str, str]:
    return status.get("phase", ""), status.get("summary", {}).get("reason", "")


def test_with_kubectl_alone(clusters: Clusters, tmp_path: Path) -> None:
    """The steps of docs/guide/trainings.md, after the warning about a manifest that only a simulation
    runs.
    """
    clusters.offer(FIRST, "plain")
    manifest = resources.training("plain", NAMESPACE, app={"source": {"path": "app"}}, dataset="plain")
    argv = [*clusters.lab.kubectl(HUB), "--kubeconfig", str(clusters.lab.kubeconfig(HUB)), "apply", "-f", "-"]
    applied = subprocess.run(argv, input=yaml.safe_dump(manifest), capture_output=True, text=True, check=True)
    assert "Warning" in applied.stderr and "flwr build" in applied.stderr

    (tmp_path / "app" / "tiny").mkdir(parents=True)
    (tmp_path / "app" / "pyproject.toml").write_text(textwrap.dedent(federations.PYPROJECT))
    (tmp_path / "app" / "tiny" / "server_app.py").write_text(federations.SERVER_APP)
    (tmp_path / "app" / "tiny" / "client_app.py").write_text(federations.CLIENT_APP)
    subprocess.run(
        [Path(sys.executable).with_name("flwr"), "build", "--app", "app"], cwd=tmp_path, check=True
    )
    (packed,) = tmp_path.glob("*.fab")
    clusters.kubectl(
        HUB, "-n", NAMESPACE, "create", "configmap", "plain-app", f"--from-file=app.fab={packed}"
    )
    manifest["spec"]["app"]["source"] = {"configMap": {"name": "plain-app"}}
    clusters.kubectl(HUB, "apply", "-f", "-", stdin=yaml.safe_dump(manifest))
    clusters.kubectl(HUB, "-n", NAMESPACE, "wait", "ft/plain", "--for=condition=Completed", "--timeout=10m")

    reader = yaml.safe_load((bundled.MANIFESTS / "gitops/jobs/model-reader.yaml").read_text())
    reader["metadata"]["namespace"], reader["spec"]["containers"][0]["image"] = NAMESPACE, hub_image(clusters)
    clusters.apply(HUB, reader)
    clusters.kubectl(
        HUB, "-n", NAMESPACE, "wait", "pod/model-reader", "--for=condition=Ready", "--timeout=5m"
    )
    model = clusters.status("plain")["model"]
    file = f"{model['uri'].replace('pvc://hanse-models', '/models')}/model.safetensors"
    copy = clusters.kubectl(
        HUB, "-n", NAMESPACE, "exec", "model-reader", "--", "python3", "-m", "base64", file
    )
    assert hashlib.sha256(base64.b64decode(copy)).hexdigest() == model["sha256"]
    clusters.kubectl(HUB, "-n", NAMESPACE, "delete", "pod", "model-reader")


def hub_image(clusters: Clusters) -> str:
    (deployment,) = clusters.get(HUB, "deployments", "hanse-system")
    return str(deployment["spec"]["template"]["spec"]["containers"][0]["image"])


def test_a_training_names_each_obstacle_and_the_advice_works(clusters: Clusters) -> None:
    """A pod that is not admitted, a claim that is deleted, and a minimum above the number of edges."""
    team = "second-team"
    quota = {"hard": {"requests.memory": "1Gi"}}
    metadata = {"name": "quota", "namespace": team}
    clusters.apply(
        HUB,
        resources.namespace(team),
        {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": metadata, "spec": quota},
    )
    clusters.offer(FIRST, "hindered", {"held-2": True})

    def change(spec: dict) -> None:
        clusters.kubectl(
            HUB, "patch", "ft/hindered", "-n", team, "--type=merge", "-p", json.dumps({"spec": spec})
        )

    def until(phase: str, reason: str) -> None:
        clusters.until("hindered", lambda status: shown(status) == (phase, reason), team, every=1)

    too_large = {"resources": {"requests": {"memory": "2Gi"}}}
    clusters.train(
        "hindered",
        rounds=2,
        client_app=counting.CLIENT_APP,
        namespace=team,
        clusters={"minimum": 1},
        server=too_large,
        round={"deadlineSeconds": 900},
    )
    until("Waiting", "NotAdmitted")
    assert "NotAdmitted" in clusters.kubectl(HUB, "get", "ft", "-n", team)
    eventually(
        lambda: clusters.get(HUB, "events", team, "--field-selector=type=Warning,reason=NotAdmitted"),
        "a warning",
    )

    clusters.kubectl(HUB, "annotate", "pvc/hanse-models", "hanse.dev/may-delete=true", "-n", team)
    clusters.kubectl(HUB, "delete", "pvc/hanse-models", "-n", team)
    change({"server": {"resources": {"requests": {"memory": "128Mi"}}}})
    client = counting.Victim(clusters, FIRST, "hindered")
    eventually(lambda: "works on round 2" in client.log(), lambda: str(clusters.status("hindered", team)))

    change({"clusters": {"minimum": 2}})
    until("Waiting", "QuorumNotReached")
    eventually(lambda: not client.pod(), "the end of the client")
    change({"clusters": {"minimum": 1}})
    eventually(
        lambda: "works on round 2 after 1 calls" in client.log(), "the same round, with the saved state"
    )
    client.release()
    until("Completed", "AllRoundsDone")


@pytest.mark.promise("However an agent is removed, its clients end")
def test_clients_end_with_the_deployment_of_their_agent(clusters: Clusters) -> None:
    """`helm uninstall` deletes the Deployment in this way. A new invitation then keeps the agent's
    settings.
    """
    toleration = {"key": "example.org/gpu", "operator": "Exists"}
    (config_map,) = clusters.get(SECOND, "configmaps", "hanse", "--field-selector=metadata.name=hanse-agent")
    settings = json.loads(config_map["data"]["config.json"])
    settings["kubernetes"]["tolerations"] = [toleration]
    patch = json.dumps({"data": {"config.json": json.dumps(settings)}})
    clusters.kubectl(SECOND, "patch", "configmap/hanse-agent", "-n", "hanse", "-p", patch)
    client = counting.Victim(clusters, SECOND, OLD)
    assert client.uid()

    clusters.kubectl(SECOND, "delete", "deployment/hanse-agent", "-n", "hanse")

    eventually(lambda: not client.pod(), "the end of the client")
    assert "hanse-gate" in clusters.kubectl(SECOND, "get", "pvc", "-n", "hanse")
    assert "hanse-workloads" in clusters.kubectl(SECOND, "get", "networkpolicies", "-n", "hanse")
    created = trainings.hanse(
        "token",
        "create",
        "--cluster",
        SECOND,
        "--hub",
        clusters.door,
        "-o",
        "json",
        kubeconfig=clusters.lab.kubeconfig(HUB),
    )
    token = json.loads(created)
    invitation = (clusters.door, "--token", token["token"], "--ca-hash", token["caHash"], "--name", SECOND)
    printed = trainings.hanse(
        "join", *invitation, "--only-invitation", kubeconfig=clusters.lab.kubeconfig(SECOND)
    )
    assert toleration["key"] in printed
    trainings.hanse(
        "join", "--apply", "--registry", federation.REGISTRY, kubeconfig=clusters.lab.kubeconfig(SECOND)
    )
    eventually(lambda: f"works on round {HELD_ROUND} " in client.log(), lambda: str(clusters.status(OLD)))


def export_by_the_cron_job(clusters: Clusters) -> None:
    clusters.kubectl(
        HUB,
        "-n",
        "hanse-system",
        "create",
        "secret",
        "generic",
        "hanse-backup",
        f"--from-literal=passphrase={PASSPHRASE}",
    )
    backup = yaml.safe_load_all(clusters.kubectl(HUB, "kustomize", str(bundled.MANIFESTS / "hub/backup")))
    *others, cron_job = sorted(backup, key=lambda manifest: manifest["kind"] == "CronJob")
    cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"][0]["image"] = hub_image(
        clusters
    )
    clusters.apply(HUB, resources.claim("hanse-exports", "hanse-system"), *others, cron_job)
    clusters.kubectl(
        HUB, "-n", "hanse-system", "create", "job", "first-export", "--from=cronjob/hanse-backup"
    )

    def log() -> str:
        return clusters.kubectl(HUB, "-n", "hanse-system", "logs", "job/first-export", check=False)

    eventually(lambda: f"copy separately: PersistentVolumeClaim {NAMESPACE}/hanse-models" in log(), log)


def saved_volume(clusters: Clusters, namespace: str, claim: str) -> trainings.Manifest:
    name = clusters.kubectl(HUB, "-n", namespace, "get", "pvc", claim, "-o", "jsonpath={.spec.volumeName}")
    clusters.kubectl(HUB, "patch", "pv", name, "-p", '{"spec": {"persistentVolumeReclaimPolicy": "Retain"}}')
    volume = json.loads(clusters.kubectl(HUB, "get", "pv", name, "-o", "json"))
    del volume["spec"]["claimRef"], volume["status"]
    return dict(volume, metadata={"name": name})


@pytest.mark.promise("A hub that is imported after a disaster continues its trainings")
def test_an_old_training_survives_the_loss_of_its_hub(
    clusters: Clusters, old_training_began_at: float, tmp_path: Path
) -> None:
    files = federations.SimulationFiles({edge: {} for edge in EDGES}, client_app=counting.CLIENT_APP)
    scenario = files.write(tmp_path / "simulation")
    undisturbed = running.simulate(tmp_path, scenario, "--set", f"spec.app.runConfig.rounds={ROUNDS}").report
    time.sleep(max(old_training_began_at + AGE_SECONDS - time.monotonic(), 0))  # its age is the point

    export_by_the_cron_job(clusters)
    models, exports = (
        saved_volume(clusters, NAMESPACE, "hanse-models"),
        saved_volume(clusters, "hanse-system", "hanse-exports"),
    )
    hub = HubNode(clusters, tmp_path / "etcd")
    hub.lose()

    hub.start_empty()
    asyncio.run(
        federation.Federation(clusters.lab, lambda text: cluster.print_step("hub", text)).install_hub()
    )
    claim = resources.claim("hanse-models", NAMESPACE)
    claim["spec"] |= {
        "volumeName": models["metadata"]["name"],
        "storageClassName": models["spec"]["storageClassName"],
    }
    clusters.apply(HUB, resources.namespace(NAMESPACE), models, claim)
    (export,) = hub.on_machine(exports["spec"]["hostPath"]["path"]).glob("hub-*.hanse")
    (tmp_path / "passphrase.txt").write_text(PASSPHRASE)
    trainings.hanse(
        "import",
        export,
        "--passphrase-file",
        tmp_path / "passphrase.txt",
        kubeconfig=clusters.lab.kubeconfig(HUB),
    )

    def both_train(status: trainings.Manifest) -> bool:
        aggregators = clusters.get(HUB, "pods", NAMESPACE, "--field-selector=status.phase=Running")
        states = [trainings.of_cluster(status, edge).get("state") for edge in EDGES]
        return trainings.over(status) or (bool(aggregators) and states == ["Training", "Training"])

    assert clusters.until(OLD, both_train, every=2)["phase"] == "Running"
    clusters.release(OLD)
    status = clusters.ended(OLD)
    assert status["phase"] == "Completed", trainings.condition(status, "Failed")
    assert status["model"]["sha256"] == undisturbed["model"]["sha256"]
