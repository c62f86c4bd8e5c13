"""The pod that fetches an app's packages at an edge, and what a client gets of them."""

import dataclasses
import json
import pathlib
import textwrap
from typing import Any

import pytest

from edge_agent.agent import events, lifecycle
from edge_agent.agent.clients import app_environments, client_workloads, environment_mounts, package_pods
from edge_agent.agent.platforms import kubernetes_backend
from edge_agent.packages import build_request
from edge_agent.policy import decision
from federation.api.owner_rules import app_packages
from federation.api.statuses import reasons
from federation.apps import bundle
from federation.apps import lock as locks
from federation.runtime import interface, pods
from federation.wire.bandwidth import rates, schedule, throttling
from federation.wire.messages.assignment_states import AssignmentState
from tests.fakes import client_pods, wheels
from tests.process import federations

ASSIGNMENT = dataclasses.replace(
    client_pods.ASSIGNMENT,
    aggregator_address="elsewhere.example:7443",
    image="theirs:1",
    packages=app_packages.Summary(("brought",), 10),
)
SETTINGS = client_workloads.ClientSettings(
    "zurich",
    "hanse",
    "client:1",
    agent_image="agent:1",
    exit_address="hub.example:443",
    hub_address="hub.example:443",
)


def fetching_pod(settings: client_workloads.ClientSettings = SETTINGS, proxy: str = "") -> interface.Workload:
    prepared = package_pods.Prepared(b"lock", {"tls.key": b"key"}, ["192.0.2.1:3128"], proxy)
    return package_pods.workload(
        "packages-1", ASSIGNMENT, prepared, settings, needed=(), last_uses={}, limit_bytes=1
    )


def test_the_image_that_a_training_chose_gets_neither_the_claim_nor_credentials() -> None:
    spec = pods.pod(fetching_pod())["spec"]
    (probe,), (main,) = spec["initContainers"], spec["containers"]
    assert (probe["image"], main["image"]) == ("theirs:1", "agent:1")
    volumes = {volume["name"]: volume for volume in spec["volumes"]}
    assert [sorted(volumes[mount["name"]]) for mount in probe["volumeMounts"]] == [["emptyDir", "name"]]


@pytest.mark.parametrize("binds_claim", [True, False])
def test_only_the_pod_that_chooses_the_claims_zone_asks_for_the_clients_gpu(binds_claim: bool) -> None:
    assignment = dataclasses.replace(ASSIGNMENT, requests={"cpu": "8"}, limits={"nvidia.com/gpu": "1"})
    prepared = package_pods.Prepared(b"lock", {"tls.key": b"key"}, [], "", binds_claim=binds_claim)
    workload = package_pods.workload(
        "packages-1", assignment, prepared, SETTINGS, needed=(), last_uses={}, limit_bytes=1
    )
    resources = pods.pod(workload)["spec"]["containers"][0]["resources"]
    assert resources["limits"].get("nvidia.com/gpu") == ("1" if binds_claim else None)
    assert resources["requests"]["cpu"] == "100m"


def test_a_later_pod_tolerates_the_gpu_node_but_no_taint_that_the_hub_names() -> None:
    assignment = dataclasses.replace(ASSIGNMENT, limits={"nvidia.com/gpu": "1", "example.org/reserved": "1"})
    prepared = package_pods.Prepared(b"lock", {"tls.key": b"key"}, [], "")
    workload = package_pods.workload(
        "packages-1", assignment, prepared, SETTINGS, needed=(), last_uses={}, limit_bytes=1
    )
    tolerations = pods.pod(workload)["spec"]["tolerations"]
    assert {"key": "nvidia.com/gpu", "operator": "Exists", "effect": "NoSchedule"} in tolerations
    assert "example.org/reserved" not in str(tolerations) and not fetching_pod().pod.tolerations


def test_the_pod_connects_only_to_the_host_with_which_the_edge_joined() -> None:
    direct = fetching_pod()
    assert json.loads(direct.files["order.json"])["address"] == "hub.example:7443"
    assert direct.pod.host_names == {"hub.example": "192.0.2.1"}
    behind = fetching_pod(dataclasses.replace(SETTINGS, exit_address="proxy:3128"), "http://proxy:3128")
    assert json.loads(behind.files["order.json"])["address"] == "hub.example:443"
    assert behind.pod.egress[0] == interface.Destination("192.0.2.1", 3128)


def test_a_client_mounts_one_environment_read_only() -> None:
    client = interface.Workload("client", ("python3",), pathlib.PurePosixPath("/hanse/config"))
    job = pods.job(environment_mounts.with_environment(client, "a" * 64))
    mount = job["spec"]["template"]["spec"]["containers"][0]["volumeMounts"][-1]
    assert (mount["subPath"], mount["readOnly"]) == (f"environments/{'a' * 64}", True)
    assert environment_mounts.mounted_keys([job, pods.job(client)]) == {"a" * 64}


def test_the_gate_does_not_answer_for_a_client_whose_packages_are_on_their_way() -> None:
    table, uid = lifecycle.AssignmentStateMachine(), ASSIGNMENT.uid
    table.handle(0, events.AssignmentsReceived((ASSIGNMENT,)), events.Decided(uid, decision.Allowed("rule")))
    table.handle(
        1,
        events.BundleFetched(uid, ASSIGNMENT.app_digest),
        events.CertificateIssued(uid, ASSIGNMENT.identity),
    )
    (report,) = table.handle(
        2, events.ClientPreparing(uid, reasons.ClusterReason.FETCHING_PACKAGES, "1 of 2")
    )
    assert (report.state, report.message) == (AssignmentState.PREPARING, "1 of 2")
    assert not table.appears_running(uid)
    table.handle(3, events.PackagesReady(uid))
    assert table.appears_running(uid)


@pytest.mark.parametrize("announced", [None, app_packages.Summary(("harmless",), 10)])
async def test_a_lock_that_the_hub_did_not_announce_starts_no_client(
    tmp_path: pathlib.Path, announced: Any
) -> None:
    app = tmp_path / "app"
    app.mkdir()
    (app / "pyproject.toml").write_text(textwrap.dedent(federations.PYPROJECT))
    lock = locks.Lock("3.11", locks.MACHINES, (wheels.package(tmp_path / "blobs", "brought"),))
    (app / locks.FILE).write_bytes(locks.dump(lock))
    packed = bundle.pack(app)
    nothing: Any = None
    backend = kubernetes_backend.KubernetesBackend(
        nothing,
        runtime=nothing,
        owner=nothing,
        paths=client_workloads.AgentPaths(tmp_path),
        settings=SETTINGS,
        claims=None,
        stop_grace_seconds=1,
    )
    backend.bundle_store.put(packed.digest, packed.data)
    assignment = dataclasses.replace(ASSIGNMENT, app_digest=packed.digest, packages=announced)
    with pytest.raises(
        app_environments.NoEnvironment, match="other packages and files than the hub has announced"
    ):
        await backend.provide_environment(assignment, print, lambda: None)


def test_the_pod_keeps_to_the_bandwidth_limit_and_reaches_the_agent_only_for_that() -> None:
    def list_agent_ports(workload: interface.Workload) -> list[int]:
        return [to.port for to in workload.pod.egress if to.port == schedule.PORT]

    throttle = throttling.Throttle(rates.Limit(download=2_000_000), "192.0.2.7:8446")
    limited = fetching_pod(dataclasses.replace(SETTINGS, package_throttle=throttle))
    assert build_request.BuildRequest.model_validate_json(limited.files["order.json"]).throttle == throttle
    assert (list_agent_ports(limited), list_agent_ports(fetching_pod())) == ([8446], [])
