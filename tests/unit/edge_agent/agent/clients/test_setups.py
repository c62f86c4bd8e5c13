"""A client is replaced when its owner changes what it was started with, and at no other change."""

import dataclasses
import pathlib
from typing import Any

import pytest

from edge_agent.agent import events, instructions, lifecycle
from edge_agent.agent.clients import client_workloads, setups
from edge_agent.agent.datasets import offers, volumes
from edge_agent.agent.platforms import kubernetes_backend
from edge_agent.policy import decision
from federation.api.owner_rules.release import Release
from federation.kube import client
from federation.runtime import interface, jobs
from tests.fakes import api_server
from tests.fakes.client_pods import ASSIGNMENT, BROUGHT, OFFER, SETTINGS
from tests.unit.edge_agent.agent.lifecycle_events import kinds

UID = ASSIGNMENT.uid
DATA = pathlib.PurePosixPath("/data")
LIMITS = {"memory": "2048Mi"}
RESULTS = interface.Mount(volumes.RESULTS, {"persistentVolumeClaim": {"claimName": "out"}}, read_only=False)


@dataclasses.dataclass(frozen=True)
class Owner:
    offer: offers.Offer = dataclasses.replace(OFFER, results_mount=RESULTS)  # noqa: RUF009
    allowed: decision.Allowed = decision.Allowed("rule", LIMITS)  # noqa: RUF009
    settings: client_workloads.ClientSettings = SETTINGS

    def change(self, part: str, **fields: Any) -> "Owner":
        return dataclasses.replace(self, **{part: dataclasses.replace(getattr(self, part), **fields)})

    def decide(self) -> decision.Allowed:
        setup = {**setups.of_offer(self.offer), **setups.of_pod(self.settings, self.allowed)}
        return dataclasses.replace(self.allowed, setup=setup)


OWNER = Owner()
CHANGES = {
    "volume": OWNER.change("offer", mount=interface.Mount(DATA, {"configMap": {"name": "clean"}})),
    "mount path": OWNER.change("offer", mount=dataclasses.replace(OFFER.mount, path=DATA / "new")),
    "node config": OWNER.change("offer", node_config={**OFFER.node_config, "fold": 4}),
    "results": OWNER.change("offer", results_mount=None),
    "less memory": OWNER.change("allowed", limits={"memory": "1Gi"}),
    "a limit of CPU": OWNER.change("allowed", limits={**LIMITS, "cpu": "1"}),
    "release": OWNER.change("allowed", release=Release(arrays=("*",))),
    "nodes": OWNER.change("settings", node_selector={"zone": "b"}),
    "runtime class": OWNER.change("settings", runtime_class="gvisor"),
}
HARMLESS = {
    "nothing": OWNER,
    "declarations": OWNER.change("offer", examples=7, labels={"region": "north"}, mounted_bytes=9),
    "a checked claim": OWNER.change("offer", mount=dataclasses.replace(OFFER.mount, one_node=True)),
    "the same amount": OWNER.change("allowed", rule="renamed", limits={"memory": "2Gi"}),
    "GPUs that it does not use": OWNER.change("allowed", limits={**LIMITS, "nvidia.com/gpu": "0"}),
    "an upgrade": OWNER.change("settings", default_image="client:2", agent_image="agent:2"),
}


def start() -> lifecycle.AssignmentStateMachine:
    table = lifecycle.AssignmentStateMachine()
    table.handle(
        0,
        events.AssignmentsReceived((dataclasses.replace(ASSIGNMENT, maximum_restarts=0),)),
        events.Decided(UID, OWNER.decide()),
        events.BundleFetched(UID, ASSIGNMENT.app_digest),
        events.CertificateIssued(UID, ASSIGNMENT.identity),
    )
    table.handle(0, events.ClientStarted(UID))
    return table


@pytest.mark.promise("A client is replaced when its owner changes its dataset or its limits")
@pytest.mark.parametrize("change", CHANGES)
def test_a_change_replaces_the_client_once(change: str) -> None:
    table, decided = start(), events.Decided(UID, CHANGES[change].decide())
    assert "StopClient" in kinds(table.handle(1, decided))
    orders = table.handle(2, events.ClientExited(UID, None, "was ended by SIGTERM"), decided)
    assert [order.decision for order in orders if isinstance(order, instructions.StartClient)] == [
        decided.decision
    ]
    assert "StopClient" not in kinds(table.handle(3, events.ClientStarted(UID), decided))


@pytest.mark.parametrize("change", HARMLESS)
def test_what_does_not_reach_the_client_leaves_it_running(change: str) -> None:
    assert start().handle(1, events.Decided(UID, HARMLESS[change].decide())) == []


def test_a_failed_client_gets_one_new_try_after_a_change() -> None:
    table, crash = start(), events.ClientExited(UID, 1, "no such file")
    table.handle(1, crash, events.Decided(UID, OWNER.decide()))
    assert table.states() == {UID: lifecycle.State.FAILED}
    corrected = events.Decided(UID, CHANGES["volume"].decide())
    assert "StartClient" in kinds(table.handle(2, corrected))
    table.handle(3, crash, corrected)
    assert table.states() == {UID: lifecycle.State.FAILED}


async def test_a_restarted_agent_replaces_only_outdated_pods(tmp_path: pathlib.Path) -> None:
    async with (
        api_server.ApiServer(tmp_path) as server,
        await client.Client.connect(server.kubeconfig) as api,
    ):
        service = {"apiVersion": "v1", "kind": "Service", "spec": {"clusterIP": BROUGHT.gate.ip}}
        await api.create(
            service | {"metadata": {"name": kubernetes_backend.GATE_SERVICE, "namespace": "hanse"}}
        )
        runtime = jobs.Jobs(api, ["hanse"], owner="agent")
        nobody: Any = None
        backend = kubernetes_backend.KubernetesBackend(
            api,
            runtime=runtime,
            owner=nobody,
            paths=client_workloads.AgentPaths(tmp_path),
            settings=dataclasses.replace(SETTINGS, exit_address="127.0.0.1:443"),
            claims=None,
            stop_grace_seconds=1,
        )
        installed = dataclasses.replace(ASSIGNMENT, app_digest="", client_app="client:app")
        allowed = dataclasses.replace(OWNER.allowed, setup=backend.setup_of(OWNER.allowed, OWNER.offer))
        pod = await backend.workload("hub", installed, allowed, OWNER.offer)
        await runtime.start(pod)
        (existing,) = await backend.existing_clients()
        await runtime.close(0)

    def is_replaced(*edits: Owner) -> bool:
        table = lifecycle.AssignmentStateMachine()
        table.handle(0, events.ClientFound(existing.assignment, setup=existing.setup))
        orders = [order for owner in edits for order in table.handle(1, events.Decided(UID, owner.decide()))]
        return "StopClient" in kinds(orders)

    assert [name for name, owner in HARMLESS.items() if is_replaced(owner)] == []
    while_away = [name for name, owner in CHANGES.items() if is_replaced(owner)]
    assert while_away == list(CHANGES)
    assert all(is_replaced(OWNER, owner) for owner in CHANGES.values())
