"""An edge that nobody visits: its volumes fill up, and it is expelled while its certificate expires."""

from __future__ import annotations

import contextlib
import itertools
import json
import subprocess
import sys
import textwrap
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from hanse.simulation.lab import choose, interface
from hanse.simulation.lab.bare import objects
from tests.cluster.federation import conftest, counting, projects, trainings
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters, condition, eventually, of_cluster
from tests.process import federations

pytestmark = [pytest.mark.cluster, pytest.mark.full]

EDGE, NAME = "tromso", "tides"
ROUNDS = 30
GATE_ROUND, CLIENT_ROUND, HUB_ROUND = 2, 12, 22
FULL_SECONDS = 40
MOST_RESTARTS = 3
CERTIFICATE_SECONDS = 60


@pytest.fixture(scope="module")
def clusters(machine: choose.Machine, kubectl: Path) -> Iterator[Clusters]:
    """A lab in which every PVC gets a tmpfs of its own."""
    if reason := machine[interface.Provider.BARE]:
        pytest.skip(f"it mounts disks on the bare provider's nodes: {reason}")
    for own in conftest.federated("recovery", (EDGE,), kubectl, conftest.REUSED_LAB, joins=False):
        for place in (HUB, EDGE):
            for number in range(4):
                add_small_volume(own, place, f"small-{number}")
        own.join(EDGE)
        with own.logs_after_a_failure():
            yield own


def add_small_volume(clusters: Clusters, place: str, name: str) -> None:
    path = f"/tmp/{name}"
    script = f"mkdir -p {path} && (mountpoint {path} || mount -t tmpfs -o size=128m,mode=777 tmpfs {path})"
    clusters.lab.node(place).run("sh", "-c", script)
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Ti"},
        "hostPath": {"path": path},
        "storageClassName": objects.STORAGE_CLASS,
    }
    clusters.apply(
        place, {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}
    )


def list_pod_starts(clusters: Clusters) -> set[tuple[str, ...]]:
    """Return each start of a container of the training or the agent, from the kubelets' Events."""
    return {
        (event["involvedObject"]["name"], event["involvedObject"]["fieldPath"], str(count))
        for place, namespace in ((HUB, NAMESPACE), (EDGE, "hanse"))
        for event in clusters.get(place, "events", namespace, "--field-selector=reason=Started")
        for count in range(event["count"])
        if event["involvedObject"]["fieldPath"].startswith("spec.containers")
    }


@contextlib.contextmanager
def full(clusters: Clusters, place: str, namespace: str, claim_prefix: str) -> Iterator[None]:
    (volume,) = (
        claim["spec"]["volumeName"]
        for claim in clusters.get(place, "pvc", namespace)
        if claim["metadata"]["name"].startswith(claim_prefix)
    )
    assert volume.startswith("small-")
    filler, node = f"/tmp/{volume}/filler", clusters.lab.node(place)
    node.run("sh", "-c", f"cat /dev/zero > {filler} || true")
    yield
    node.run("rm", filler)


@pytest.mark.promise("Once a fault is gone, a training continues without a restart by hand")
def test_a_training_outlasts_three_full_volumes(clusters: Clusters, tmp_path: Path) -> None:
    project = projects.Project(tmp_path / NAME, {EDGE: "1\n"}, run_config={"rounds": ROUNDS})
    (project.directory / "app/tiny").mkdir(parents=True)
    for name, text in {
        "pyproject.toml": textwrap.dedent(federations.PYPROJECT),
        "tiny/__init__.py": "",
        "tiny/client_app.py": counting.CLIENT_APP,
        "tiny/server_app.py": federations.SERVER_APP,
    }.items():
        (project.directory / "app" / name).write_text(text)
    project.write()
    held_rounds = (GATE_ROUND, CLIENT_ROUND, HUB_ROUND, ROUNDS)
    clusters.offer(EDGE, NAME, {f"held-{number}": True for number in held_rounds})
    clusters.train(NAME, rounds=ROUNDS, client_app=counting.CLIENT_APP, round={"deadlineSeconds": 600})
    client, starts = counting.Victim(clusters, EDGE, NAME), []

    def wait_in_round(number: int) -> None:
        eventually(lambda: f"works on round {number} " in client.log(), lambda: str(clusters.status(NAME)))
        starts.append(list_pod_starts(clusters))

    wait_in_round(GATE_ROUND)
    with full(clusters, EDGE, "hanse", "hanse-gate"):
        client.release()
        clusters.until(NAME, lambda status: of_cluster(status, EDGE).get("reason") == "StorageFull")
        eventually(lambda: not client.pod(), "the end of the client")
        time.sleep(FULL_SECONDS)  # in which nothing may restart
        assert not client.pod()
    wait_in_round(CLIENT_ROUND)
    with full(clusters, EDGE, "hanse", "client-"):
        client.release()
        clusters.until(NAME, lambda status: of_cluster(status, EDGE).get("reason") == "StorageFull")
        time.sleep(FULL_SECONDS)  # in which the reply must wait for the app's state
        assert clusters.status(NAME)["round"]["current"] == CLIENT_ROUND
    wait_in_round(HUB_ROUND)
    with full(clusters, HUB, NAMESPACE, ""):
        client.release()
        clusters.until(NAME, lambda status: condition(status, "Blocked").get("reason") == "StorageFull")
        time.sleep(FULL_SECONDS)
    wait_in_round(ROUNDS)
    with watch_exit_codes(clusters) as exit_codes:
        client.release()
        status = clusters.ended(NAME)
        eventually(lambda: not client.pod(), "the end of the client")
    assert status["phase"] == "Completed", status
    assert status["model"]["sha256"] == project.simulate()
    for before, after in itertools.pairwise(starts):
        print("started:", after - before)
        for program in ("client", "aggregator", "hanse-agent"):
            assert sum(pod.startswith(program) for pod, *_ in after - before) <= MOST_RESTARTS
    assert exit_codes == {"0"}
    trainings.hanse("audit", "verify", kubeconfig=clusters.lab.kubeconfig(EDGE))


@contextlib.contextmanager
def watch_exit_codes(clusters: Clusters) -> Iterator[set[str]]:
    """Yield a set that has the exit codes of the clients after the block."""
    template = '{.status.containerStatuses[0].state.terminated.exitCode}{"\\n"}'
    words = (
        "get",
        "pods",
        "-n",
        "hanse",
        "-l",
        f"hanse.dev/training={NAME}",
        "-w",
        f"-o=jsonpath={template}",
    )
    exit_codes: set[str] = set()
    with subprocess.Popen(clusters.kubectl_command(EDGE, *words), stdout=subprocess.PIPE, text=True) as watch:
        try:
            watch.stdout.readline()
            yield exit_codes
        finally:
            watch.terminate()
        exit_codes.update(watch.stdout.read().split())


@pytest.mark.promise("An expelled edge returns with a new token, however long it was away")
def test_an_expelled_edge_with_an_expired_certificate_rejoins(clusters: Clusters) -> None:
    def of_hub(*words: str) -> str:
        return trainings.hanse(*words, kubeconfig=clusters.lab.kubeconfig(HUB))

    def read_condition(name: str) -> dict:
        return condition(clusters.get(HUB, "edgeclusters", "")[0]["status"], name)

    def rejoin() -> None:
        """Follow docs/edge/join.md."""
        token = json.loads(of_hub("token", "create", "--cluster", EDGE, "--hub", clusters.door, "-o", "json"))
        command = [sys.executable, "-m", "hanse.cli.main", *token["command"].split()[1:]]
        with subprocess.Popen([*command, "--kubeconfig", clusters.lab.kubeconfig(EDGE)]) as joining:
            eventually(
                lambda: json.loads(of_hub("clusters", "list", "-o", "json"))[0]["acceptance"] == "Pending",
                "the join",
            )
            of_hub("clusters", "approve", EDGE)
        assert joining.returncode == 0
        eventually(lambda: read_condition("Ready")["status"] == "True", "the session")

    coordinator = ("hanse-coordinator", "-n", "hanse-system")
    stored = json.loads(clusters.kubectl(HUB, "get", "configmap", *coordinator, "-o=json"))
    settings = json.loads(stored["data"]["config.json"])
    settings["certificate_lifetimes"] = {"cluster_seconds": CERTIFICATE_SECONDS}
    change = json.dumps({"data": {"config.json": json.dumps(settings)}})
    clusters.kubectl(HUB, "patch", "configmap", *coordinator, "-p", change)
    for verb in ("restart", "status"):
        clusters.kubectl(HUB, "rollout", verb, "deployment", *coordinator)
    of_hub("clusters", "expel", EDGE)
    rejoin()  # with a valid certificate, and now the edge has a short-lived one

    clusters.lab.cut(EDGE)
    eventually(
        lambda: read_condition("CertificateValid")["reason"] == "Expired", "the end of the certificate"
    )
    of_hub("clusters", "expel", EDGE)
    clusters.lab.restore(EDGE)
    rejoin()
