"""Resources in each state, written by Hanse's own functions, and what deployment tools must make of them."""

from __future__ import annotations

import dataclasses
import datetime as dt
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from coordinator.aggregator import final_report, hub_messages
from coordinator.operator.enrollment import edge_clusters
from coordinator.operator.model_services.planning import served_models
from coordinator.operator.planning import snapshot
from edge_agent.agent.datasets import volume_states
from edge_agent.agent.owner import owner_objects
from federation.api import meta, service
from federation.api.statuses import conditions, server_pods
from tests.fakes import specs
from tests.unit.coordinator.operator.planning import scene

NOW = dt.datetime(2026, 1, 1, tzinfo=dt.UTC)


class State(NamedTuple):
    """A resource, and what kstatus (Flux, `helm --wait`) and Argo CD say of it."""

    resource: dict[str, Any]
    kstatus: str
    argo: str


def every() -> Mapping[str, State]:
    return dict([*_trainings(), *_services(), *_edge_clusters(), *_datasets(), *_policies()])


def _trainings() -> Iterator[tuple[str, State]]:
    clusters = scene.cluster("budapest"), scene.cluster("zurich")
    running = scene.running("budapest", "zurich")
    progress = hub_messages.Progress(round=7, rounds_total=20, message="Round 7 of 20 is in progress.")
    started = snapshot.Aggregator(started=True, address="127.0.0.1:1", server_name="s", progress=progress)
    done = final_report.Finished(
        succeeded=True,
        reason="AllRoundsDone",
        cause="All 20 rounds are done.",
        model_uri="file:///m/20",
        model_sha256="5b" * 32,
        model_round=20,
    )
    failed = final_report.Finished(
        succeeded=False,
        reason="ServerAppFailed",
        cause="The ServerApp raised KeyError.",
        log_tail=("KeyError",),
    )

    def ended(finished: final_report.Finished) -> snapshot.Aggregator:
        return dataclasses.replace(started, progress=dataclasses.replace(progress, finished=finished))

    def training(name: str, kstatus: str, argo: str, **changes: Any) -> tuple[str, State]:
        snap = scene.snap(*clusters, **({"reports": running} | changes))
        return f"training {name}", State(_training(scene.rendered(snap)), kstatus, argo)

    yield "training not seen yet", State(_training({"observedGeneration": -1}), "InProgress", "Progressing")
    yield training(
        "without its app", "InProgress", "Progressing",
        training=scene.training(app=snapshot.Problem("AppNotFound", "ConfigMap hospitals does not exist.")),
    )  # fmt: skip
    yield training(
        "with an invalid spec", "Failed", "Degraded",
        training=scene.training(app=snapshot.Problem("InvalidSpec", "Correct spec.app.runConfig.")),
    )  # fmt: skip
    yield training("waiting", "InProgress", "Progressing", training=scene.training(minimum=3))
    yield training("starting", "InProgress", "Progressing", reports={})
    yield training("running", "InProgress", "Progressing", aggregator=started)
    yield training("suspended", "Current", "Suspended", training=scene.training(spec={"suspend": True}))
    yield training("completed", "Current", "Healthy", aggregator=ended(done))
    yield training("failed", "Failed", "Degraded", aggregator=ended(failed))
    yield training("stopped", "Current", "Healthy", training=scene.training(spec={"stop": True}))
    changed = _training(scene.rendered(scene.snap(*clusters, reports=running, aggregator=ended(done))))
    changed["metadata"]["generation"] += 1
    yield "completed training that has just changed", State(changed, "InProgress", "Progressing")


def _training(status: dict[str, Any]) -> dict[str, Any]:
    return {
        "apiVersion": meta.API_VERSION,
        "kind": "FederatedTraining",
        "metadata": {"name": "hospitals", "namespace": "cardiology", "generation": 3},
        "spec": specs.spec().manifest(),
        "status": status,
    }


def _services() -> Iterator[tuple[str, State]]:
    def deployment(**counts: int) -> dict[str, Any]:
        return {"metadata": {"generation": 1}, "status": {"observedGeneration": 1, **counts}}

    late = deployment(replicas=1, updatedReplicas=1)
    late["status"]["conditions"] = [{"type": "Progressing", "status": "False"}]
    waiting = served_models.choose(service.ServedModel(training="hospitals"), None, None)
    assert isinstance(waiting, served_models.State)
    model_name = "version 20 of hospitals"
    for name, state, *tools in (
        ("without its training", waiting, "InProgress", "Progressing"),
        (
            "whose pods start",
            server_pods.of_pods(deployment(), 1, model_name, ""),
            "InProgress",
            "Progressing",
        ),
        (
            "whose pods cannot start",
            server_pods.of_pods(late, 1, model_name, "A pod ends."),
            "Failed",
            "Degraded",
        ),
        (
            "that answers",
            server_pods.of_pods(
                deployment(replicas=1, updatedReplicas=1, availableReplicas=1), 1, model_name, ""
            ),
            "Current",
            "Healthy",
        ),
    ):
        now = conditions.common(state.progress, state.reason, state.message)
        status = {"observedGeneration": 1, "conditions": conditions.merge((), now, 1, scene.NOW)}
        manifest = {
            "apiVersion": meta.API_VERSION,
            "kind": "ModelService",
            "metadata": {"name": "heart-risk", "namespace": "cardiology", "generation": 1},
            "spec": {"model": {"training": "hospitals"}},
        }
        yield f"service {name}", State(manifest | {"status": status}, *tools)


def _edge_clusters() -> Iterator[tuple[str, State]]:
    joined = conditions.condition("Joined", status=True, reason="Enrolled", message="It joined with a token.")
    left = conditions.condition("Joined", status=False, reason="Left", message="It left.")
    connected = conditions.condition(
        "Connected", status=True, reason="SessionOpen", message="Its agent has a session with the hub."
    )
    closed = conditions.condition(
        "Connected", status=False, reason="SessionClosed", message="Its agent has no session with the hub."
    )

    def edge_cluster(
        name: str, acceptance: str, own_conditions: list[dict[str, Any]], *tools: str
    ) -> tuple[str, State]:
        spec = {"acceptance": acceptance}
        common = edge_clusters.common_conditions(
            "zurich", spec, edge_clusters.Status.model_validate({"conditions": own_conditions})
        )
        merged = conditions.merge((), [*own_conditions, *common], 1, scene.NOW)
        resource = {
            "apiVersion": meta.API_VERSION,
            "kind": "EdgeCluster",
            "metadata": {"name": "zurich", "generation": 1},
            "spec": spec,
            "status": {"observedGeneration": 1, "conditions": merged},
        }
        return f"cluster {name}", State(resource, *tools)

    yield edge_cluster("that has not joined", "Accepted", [], "InProgress", "Progressing")
    yield edge_cluster("that waits for approval", "Pending", [joined, connected], "InProgress", "Progressing")
    yield edge_cluster("that is connected", "Accepted", [joined, connected], "Current", "Healthy")
    yield edge_cluster("that is disconnected", "Accepted", [joined, closed], "InProgress", "Progressing")
    yield edge_cluster("that has left", "Accepted", [left, closed], "Failed", "Degraded")
    yield edge_cluster("that was expelled", "Expelled", [joined, closed], "Current", "Healthy")


def _datasets() -> Iterator[tuple[str, State]]:
    manifest = {
        "apiVersion": meta.API_VERSION,
        "kind": "EdgeDataset",
        "metadata": {"name": "heart", "namespace": "hanse", "generation": 2},
        "spec": {"name": "heart-disease", "volume": {"persistentVolumeClaim": {"claimName": "heart"}}},
    }
    twin = manifest | {"metadata": {"name": "twin", "namespace": "hanse", "generation": 2}}
    owned = owner_objects.read([manifest, twin], [])

    def dataset(
        number: int, volume: volume_states.Volume, connection_error: str | None, *tools: str
    ) -> State:
        status = owner_objects.dataset_status(
            owned.datasets[number], owned, volume, (), NOW, connection_error=connection_error
        )
        return State(manifest | {"status": status.manifest()}, *tools)

    present = volume_states.Volume(exists=True)
    missing = volume_states.Volume(exists=False, message="the PVC does not exist")
    yield "dataset that is available", dataset(0, present, "", "Current", "Healthy")
    yield "dataset without a volume", dataset(0, missing, "", "InProgress", "Progressing")
    yield "dataset without a hub", dataset(0, present, "the hub is unreachable", "InProgress", "Progressing")
    yield "dataset with a taken name", dataset(1, present, "", "Failed", "Degraded")
    left = owner_objects.status_after_leaving(owned.datasets[0], NOW)
    yield "dataset after `hanse leave`", State(manifest | {"status": left.manifest()}, "Failed", "Degraded")


def _policies() -> Iterator[tuple[str, State]]:
    for name, zone, *tools in (
        ("that is enforced", "Europe/Zurich", "Current", "Healthy"),
        ("with an invalid rule", "Atlantis/Capital", "Failed", "Degraded"),
    ):
        rule = {"name": "all", "effect": "Allow", "schedule": {"windows": [f"Mon 10:00-11:00 {zone}"]}}
        manifest = {
            "apiVersion": meta.API_VERSION,
            "kind": "EdgePolicy",
            "metadata": {"name": "owner", "namespace": "hanse", "generation": 1},
            "spec": {"rules": [rule]},
        }
        (policy,) = owner_objects.read([], [manifest]).policies
        status = owner_objects.policy_status(policy, NOW)
        yield f"policy {name}", State(manifest | {"status": status.manifest()}, *tools)
