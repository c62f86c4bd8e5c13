"""Tests for the client's workload where clients are pods."""

from __future__ import annotations

import dataclasses
import json
import pathlib

import pytest

from edge_agent.agent.clients import client_workloads
from edge_agent.agent.datasets import offers, volumes
from edge_agent.client import config as client_config
from edge_agent.policy import decision
from federation.api import dataset as api
from federation.runtime import interface
from federation.wire.messages import assignments
from tests.fakes.client_pods import ASSIGNMENT, BROUGHT, DIGEST, GPU_NODES, OFFER, SETTINGS, make


def read(workload: interface.Workload) -> client_config.ClientConfig:
    return client_config.ClientConfig.model_validate_json(workload.files["config.json"])


def test_the_client_finds_everything_in_its_pod() -> None:
    """Config, identity, app, state and data lie where its configuration says."""
    workload = make()
    config = read(workload)
    assert workload.argv == (
        "python3", "-P", "-m", "edge_agent.client", "--checks-replies",
        "--config", "/hanse/config/config.json",
    )  # fmt: skip
    assert str(workload.directory) == "/hanse/config"
    assert (
        workload.pod.secret_directories[pathlib.PurePosixPath(config.credential_directory)]["tls.key"] == b"k"
    )
    assert config.app_bundle is not None
    assert workload.pod.blobs == {pathlib.PurePosixPath(config.app_bundle): b"PK"}
    assert config.app_digest == DIGEST
    writable = {str(mount.path) for mount in workload.pod.mounts if not mount.read_only}
    assert writable == {str(config.state_directory), "/tmp"}
    assert config.node_config == {"data-path": "/data/rows.csv", "fold": 3}
    assert config.run_config == {"lr": 0.5}
    assert OFFER.mount in workload.pod.mounts


@pytest.mark.parametrize(
    ("results", "source"),
    [
        ({"persistentVolumeClaim": {"claimName": "kept"}}, {"persistentVolumeClaim": {"claimName": "kept"}}),
        ({"hostPath": {"path": "/srv/kept"}}, {"hostPath": {"path": "/srv/kept", "type": "Directory"}}),
    ],
)
def test_results_stay_where_the_owner_wants_them(results: object, source: object) -> None:
    """The client can access only its own training's directory."""
    spec = {"name": "heart-disease", "volume": {"hostPath": {"path": "/srv/rows"}}, "results": results}
    document = {
        "apiVersion": "hanse.dev/v1alpha1", "kind": "EdgeDataset", "metadata": {"name": "h"}, "spec": spec,
    }  # fmt: skip
    dataset = api.EdgeDataset.model_validate(document)
    workload = make(offer=dataclasses.replace(OFFER, results_mount=volumes.results_mount(dataset)))
    (mount,) = (mount for mount in workload.pod.mounts if mount.path == volumes.RESULTS)
    assert (mount.source, mount.sub_path, mount.read_only) == (source, "cardiology/hospitals", False)
    assert read(workload).results_directory == pathlib.Path(volumes.RESULTS)
    assert read(make()).results_directory is None


@pytest.mark.parametrize(("ip", "address"), [("10.96.0.7", "10.96.0.7:8444"), ("fd00::7", "[fd00::7]:8444")])
def test_its_only_way_out_is_the_gate(ip: str, address: str) -> None:
    """By IP address, so that no name server is needed; and it checks that the hub is closed."""
    gate = interface.Destination(ip, 8444)
    workload = make(gate=gate, exit_addresses=("192.0.2.1:443",))
    assert workload.pod.egress == (gate, interface.PodDestination("hanse", client_workloads.AGENT_PODS, 8444))
    assert workload.pod.ingress_port is None
    config = read(workload)
    assert config.aggregator_address == address
    assert config.closed_addresses == ("10.96.0.1:443", "192.0.2.1:443")
    assert str(config.termination_log) == "/dev/termination-log"


def test_what_the_owner_accepts_to_be_open_is_not_looked_at() -> None:
    """A name server on the pod's own node is closed by no policy."""
    closed = ("10.96.0.1:443", "169.254.20.10:53")
    settings = dataclasses.replace(SETTINGS, closed_addresses=closed, open_addresses=closed[1:])
    assert read(make(settings=settings)).closed_addresses == closed[:1]


def test_an_installed_app_needs_no_bundle() -> None:
    """It is part of the image."""
    workload = make(dataclasses.replace(ASSIGNMENT, client_app="pkg:app"), bundle=None)
    assert workload.pod.blobs == {}
    assert read(workload).app_bundle is None
    assert read(workload).client_app == "pkg:app"


def test_labels_and_note_tell_what_it_is() -> None:
    """For people, for `hanse leave`, and for the agent that finds it running."""
    workload = make()
    assert workload.pod.labels == {
        "app.kubernetes.io/name": "hanse",
        "app.kubernetes.io/component": "client",
        "app.kubernetes.io/managed-by": "hanse",
        "hanse.dev/training": "hospitals",
        "hanse.dev/training-namespace": "cardiology",
        "hanse.dev/dataset": "heart-disease",
    }
    note = workload.pod.annotations[client_workloads.ASSIGNMENT_ANNOTATION]
    assert "hanse.dev/assignment" not in workload.pod.annotations, "an agent of 0.1.0 would take it over"
    assert assignments.from_text(note) == ("hub.example", ASSIGNMENT)
    assert "k" not in json.loads(note)["assignment"].values()
    assert workload.pod.namespace == "hanse"
    assert workload.pod.node_selector == {"zone": "a"}
    assert workload.pod.tolerations == (GPU_NODES,)
    assert workload.pod.service_account == ""


def test_the_trainings_image_goes_before_the_edges() -> None:
    """Policy decided about the one that is used."""
    assert make().image == "client:1"
    assert make(dataclasses.replace(ASSIGNMENT, image="mine@sha256:1")).image == "mine@sha256:1"


RESOURCES = {
    "a wish under the ceiling": ({"cpu": "1"}, {}, {"memory": "2Gi"}, {"memory": "2Gi"}),
    "the request for a GPU is also its limit": (
        {"nvidia.com/gpu": "1"}, {}, {"nvidia.com/gpu": "4"}, {"nvidia.com/gpu": "1"},
    ),
    "a ceiling of GPUs is no wish for one": ({}, {}, {"nvidia.com/gpu": "4", "cpu": "2"}, {"cpu": "2"}),
    "a GPU by its limit": ({}, {"nvidia.com/gpu": "1"}, {"nvidia.com/gpu": "1"}, {"nvidia.com/gpu": "1"}),
}  # fmt: skip


@pytest.mark.parametrize("case", RESOURCES)
def test_what_it_may_use(case: str) -> None:
    """As Kubernetes takes it."""
    requests, limits, allowed, want = RESOURCES[case]
    assignment = dataclasses.replace(ASSIGNMENT, requests=requests, limits=limits)
    assert client_workloads.compute_resources(
        assignment, decision.Allowed("r", allowed)
    ) == interface.Resources(requests, want)


def test_data_that_no_pod_can_mount_start_no_client() -> None:
    """The sentence is the dataset's."""
    lost = dataclasses.replace(OFFER, mount=None, unavailable="dataset heart is elsewhere")
    with pytest.raises(offers.DatasetUnavailable, match="is elsewhere"):
        client_workloads.build_pod("h", ASSIGNMENT, decision.Allowed("r"), lost, BROUGHT, SETTINGS)


def test_what_must_be_closed_to_a_client() -> None:
    """The API server and the name servers, where the agent's pod knows them; nothing outside a pod."""
    inside = {"KUBERNETES_SERVICE_HOST": "10.96.0.1", "KUBERNETES_SERVICE_PORT": "443"}
    conf = "search x\nnameserver 10.96.0.10\nnameserver fd00::a\noptions ndots:5\n"
    assert client_workloads.list_closed_addresses(inside, conf) == (
        "10.96.0.1:443",
        "10.96.0.10:53",
        "[fd00::a]:53",
    )
    assert client_workloads.list_closed_addresses({}, conf) == ()


def test_a_client_cannot_fill_its_nodes_disk() -> None:
    """What it may write to is bounded, by the owner's configuration."""
    writable = [mount for mount in make().pod.mounts if not mount.read_only]
    assert [mount.source for mount in writable] == [{"emptyDir": {"sizeLimit": "10Gi"}}] * 2


def test_state_lies_on_the_claim_that_was_made_for_it() -> None:
    """What the client keeps is below it, and outlives the pod."""
    claim = {"persistentVolumeClaim": {"claimName": "client-a-state"}}
    brought = dataclasses.replace(BROUGHT, state=claim)
    workload = client_workloads.build_pod("h", ASSIGNMENT, decision.Allowed("r"), OFFER, brought, SETTINGS)
    (mount,) = [mount for mount in workload.pod.mounts if mount.source == claim]
    read = client_config.ClientConfig.model_validate_json(workload.files["config.json"])
    assert (mount.path, mount.read_only) == (pathlib.PurePosixPath(read.state_directory), False)


def test_a_long_run_config_fits_into_the_note_for_the_next_agent() -> None:
    """Kubernetes refuses objects with more than 256 KiB of annotations."""
    run_config = json.dumps({f"key-{number}": "ü" * 1000 for number in range(200)} | {"lr": 1.0})
    assignment = dataclasses.replace(
        ASSIGNMENT, run_config=json.dumps(json.loads(run_config), sort_keys=True)
    )

    workload = make(assignment)

    annotations = workload.pod.annotations
    assert sum(len(key) + len(text.encode()) for key, text in annotations.items()) < 256 * 1024
    hub, noted = assignments.from_text(annotations[client_workloads.ASSIGNMENT_ANNOTATION])
    assert (hub, client_workloads.restore_run_config(noted, workload.files["config.json"])) == (
        "hub.example",
        assignment,
    )
