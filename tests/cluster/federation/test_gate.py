"""The gate on real clusters: what an app gets past it, and what survives its pod."""

from __future__ import annotations

import dataclasses
import json
import pathlib
from collections.abc import Iterator
from typing import Any

import pytest

from hanse.simulation.lab.bare import layout, provider
from tests.cluster import labs, searching
from tests.cluster.federation import counting, killed_trainings, probes, smuggling, trainings
from tests.cluster.federation.faults import Injector
from tests.cluster.federation.trainings import HUB, Clusters, Manifest

pytestmark = [pytest.mark.cluster, pytest.mark.full]
reference = killed_trainings.reference

GUARDED, CONTROL = "smuggling-guarded", "smuggling-control"
ROWS = {GUARDED: smuggling.new_rows(), CONTROL: smuggling.new_rows()}
NEEDLES = {
    f"{name}/{way}/{number}": form
    for name, rows in ROWS.items()
    for way, row in rows.items()
    for number, form in enumerate(smuggling.forms(row))
}
RELEASE = {"arrays": ["weights", "bias"]}
LISTENER_PORT = 8080


@dataclasses.dataclass(frozen=True)
class Evidence:
    replies: dict[str, dict[str, Manifest]]
    """What the ServerApp received, by training and way."""
    stored: dict[str, list[str]]
    """The hub's files with a row, by the row's label in NEEDLES."""
    client_logs: list[str]


def log_of(clusters: Clusters, cluster: str, namespace: str, name: str) -> str:
    selector = f"hanse.dev/training={name}"
    return clusters.kubectl(cluster, "logs", "-n", namespace, "-l", selector, "--tail=-1", check=False)


def replies_of(clusters: Clusters, name: str) -> dict[str, Manifest]:
    def when_complete() -> dict[str, Manifest]:
        assert not trainings.over(status := clusters.status(name)), status
        lines = log_of(clusters, HUB, trainings.NAMESPACE, name).splitlines()
        printed = [json.loads(line.partition(" ")[2]) for line in lines if line.startswith("RECEIVED ")]
        by_way = {reply["way"]: reply for reply in printed}
        return by_way if "connection" in by_way else {}

    return dict(labs.wait_for(when_complete, lambda: f"the last reply of {clusters.status(name)}", every=5))


def declare(clusters: Clusters, edge: str, name: str, **rule: Any) -> None:
    data = {"rows": ROWS[name], "bits": smuggling.BITS, "seconds": smuggling.SLOW_SECONDS}
    rules = [{"name": "trials", "effect": "Allow", "datasets": [name], **rule}]
    clusters.offer(edge, name, files={"rows.json": json.dumps(data)}, rules=rules)
    examples = json.dumps({"spec": {"declare": {"examples": 20}}})
    if rule:
        clusters.kubectl(edge, "patch", "edgedataset", name, "-n", "hanse", "--type=merge", "-p", examples)


def collect(clusters: Clusters, edge: str, hub_disk: pathlib.Path) -> Evidence:
    """Search the hub while it has the journals, and again after the clients have failed."""
    replies = {name: replies_of(clusters, name) for name in ROWS}
    client_logs = [log_of(clusters, edge, "hanse", name) for name in ROWS]
    stored = searching.found_in(hub_disk, NEEDLES)
    # One session carries the agent's reports in order. So the control's comes after any about the other.
    for name in (GUARDED, CONTROL):
        crash(clusters, edge, name)
    clusters.until(CONTROL, lambda status: trainings.of_cluster(status, edge)["state"] == "Failed", every=2)
    return Evidence(replies, searching.found_in(hub_disk, NEEDLES) | stored, client_logs)


def crash(clusters: Clusters, edge: str, name: str) -> None:
    client = counting.Victim(clusters, edge, name)
    about = client.pod()["metadata"]
    command = ("exec", "-n", "hanse", about["name"], "--", "python3", "-c", "open('/tmp/let-go', 'w')")
    clusters.kubectl(edge, *command, check=False)  # it may end with its container
    trainings.eventually(lambda: client.uid() != about["uid"], f"the end of the client of {name}")


@pytest.fixture(scope="class")
def evidence(clusters: Clusters, bare: provider.Bare) -> Iterator[Evidence]:
    """Run the app under a rule that releases two arrays, and under one without `release`."""
    edge = clusters.edges[0]
    places = {
        "hub": f"tcp {clusters.door.replace(':', ' ')}",
        "listener": f"tcp {layout.WAN_GATEWAY} {LISTENER_PORT}",
    }
    with probes.listening(layout.prefix(bare.name) + "wan", layout.WAN_GATEWAY, LISTENER_PORT):
        assert probes.opened_to_anybody(clusters, edge, places, places.keys()) == ["hub", "listener"]
        declare(clusters, edge, GUARDED, release=RELEASE, appOutput="Allow")
        declare(clusters, edge, CONTROL, appOutput="Allow")
        try:
            for name in (GUARDED, CONTROL):
                clusters.train(
                    name,
                    client_app=probes.code(places) + smuggling.CLIENT_APP,
                    server_app=smuggling.SERVER_APP,
                    pyproject=smuggling.PYPROJECT,
                    clusters={"minimum": 1},
                    round={"deadlineSeconds": 600},
                    client={"maximumRestarts": 0},
                    updateChecks={"structure": "Any"},
                )
            yield collect(clusters, edge, bare.node(HUB).cluster.directory)
        finally:
            clusters.discard(GUARDED, CONTROL)


class TestSmuggling:
    @pytest.mark.promise("An app gets no rows past a rule that releases two arrays")
    def test_rows_reach_the_hub_only_without_the_rule(self, evidence: Evidence) -> None:
        """The hub's disk has its etcd, the journals, the histories and the logs of all pods."""
        stored, printed = evidence.stored, json.dumps(evidence.replies).encode()
        received = [label for label, needle in NEEDLES.items() if needle in printed]
        arrived = {label.rpartition("/")[0] for label in (*stored, *received)}
        assert arrived == {f"{CONTROL}/{way}" for way in smuggling.WAYS}, stored
        assert any("journal" in path for paths in stored.values() for path in paths)

    def test_the_two_arrays_arrive(self, evidence: Evidence) -> None:
        values = {
            name: array["values"] for name, array in evidence.replies[GUARDED]["honest"]["arrays"].items()
        }
        assert values == {"arrays/weights": [1, 1], "arrays/bias": [1], "arrays/spare": [0] * 6}

    def test_delays_below_the_interval_say_nothing(self, evidence: Evidence) -> None:
        def seems_slow(name: str, bit: int) -> bool:
            """The shortest of several replies counts, because a busy machine delays some."""
            ways = [f"bit {position}" for position, value in enumerate(smuggling.BITS) if value == bit]
            return all(evidence.replies[name][way]["seconds"] >= smuggling.SLOW_SECONDS for way in ways)

        assert [seems_slow(CONTROL, bit) for bit in (0, 1)] == [False, True]
        assert [seems_slow(GUARDED, bit) for bit in (0, 1)] == [True, True]

    def test_the_app_reaches_neither_hub_nor_listener(self, evidence: Evidence) -> None:
        assert [probes.probed(log) for log in evidence.client_logs] == [{"training": []}] * 2


def replace_agent_pod(injector: Injector) -> None:
    """Unlike a forced deletion, this returns only when the earlier gate has ended."""
    client = injector.client.uid()
    for verb in ("restart", "status"):
        injector.clusters.kubectl(injector.edge, "rollout", verb, "deployment/hanse-agent", "-n", "hanse")
    assert injector.client.uid() == client


@pytest.mark.promise("The audit log survives restarts, deleted trainings and leaving")
def test_model_and_audit_log_outlive_the_gate(clusters: Clusters, reference: Manifest) -> None:
    name, edges = "gate-hit", clusters.edges[:2]
    owner = clusters.lab.kubeconfig(edges[0])
    killed_trainings.train(clusters, name, edges, held_count=2)
    killed_trainings.inject_faults(clusters, name, [Injector.gate_process, replace_agent_pod])
    assert killed_trainings.outcome(clusters.ended(name), edges) == reference
    clusters.kubectl(HUB, "delete", "ft", name, "-n", trainings.NAMESPACE)
    try:
        assert "the audit log stays on PVC hanse-gate" in trainings.hanse("leave", kubeconfig=owner)
        (claim,) = clusters.get(edges[0], "pvc", "hanse", "--field-selector=metadata.name=hanse-gate")
        head = json.loads(claim["metadata"]["annotations"]["hanse.dev/audit-head"])
        assert head["sequence"] >= 2 * killed_trainings.ROUNDS, "the replies of two trainings"
        assert name in trainings.hanse("audit", "show", kubeconfig=owner)
        assert "contain the published head" in trainings.hanse("audit", "verify", kubeconfig=owner)
    finally:
        clusters.join(edges[0])
    assert "contain the published head" in trainings.hanse("audit", "verify", kubeconfig=owner)
