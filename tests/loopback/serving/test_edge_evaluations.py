"""The edges of a ModelService evaluate its model. The API server is real, and the test moves the clock."""

from __future__ import annotations

import time
from collections.abc import AsyncIterator, Sequence
from typing import Any

import pytest

from coordinator.operator.model_services import (
    accepted_records,
    ballot_keeper,
    edges,
    evaluation_runs,
    version_registry,
)
from coordinator.operator.model_services.planning import edge_serving, served_models
from coordinator.operator.planning import prerequisites
from federation.api import service
from federation.api.statuses import reasons, server_pods
from federation.kube import client
from federation.wire.messages import served_models as wire
from tests.fakes import controlplane, resources

pytestmark = [pytest.mark.controlplane, pytest.mark.asyncio]

NAMESPACE = "edge-evaluations"
TRAINING = {
    "apiVersion": "hanse.dev/v1alpha1",
    "kind": "FederatedTraining",
    "metadata": {"name": "hospitals", "namespace": NAMESPACE},
    "spec": {
        "app": {"source": {"image": {"clientApp": "heart.client_app:app", "serverApp": "heart.server:app"}}},
        "dataset": "heart",
    },
}
SERVICE = {
    "apiVersion": "hanse.dev/v1alpha1",
    "kind": "ModelService",
    "metadata": {"name": "heart", "namespace": NAMESPACE},
    "spec": {"model": {"training": "hospitals"}, "hub": False, "clusters": {}},
}
ENDED = {
    "phase": "Completed",
    "model": {"uri": f"pvc://hanse-models/{NAMESPACE}/hospitals/20", "sha256": "5b" * 32, "round": 20},
}


class Agents:
    """Connected edges, and what they report about the service."""

    def __init__(self, *names: str) -> None:
        lacks = wire.Status(
            reasons.ServingState.WAITING_FOR_MODEL, message="Lacks it.", needs_evaluation=True
        )
        self.said = dict.fromkeys(names, lacks)
        self.on_serving = lambda _: None

    def serve(self, cluster: str, models: Sequence[wire.ServedModel]) -> None:
        """Edges receive it, and report what the test has set."""

    def serving(self, cluster: str, _: tuple[str, str]) -> wire.Status | None:
        return self.said[cluster]

    def can_serve(self, _: str) -> bool:
        return True

    def lacks(self, _: str) -> frozenset:
        return frozenset()

    def has_session(self, _: str) -> bool:
        return True


class Scene:
    """A service whose edges lack its model."""

    def __init__(self, api: client.Client, *names: str) -> None:
        self.api, self.passed = api, 0.0
        self.agents = Agents(*names)
        keeper = ballot_keeper.BallotKeeper(accepted_records.AcceptedRecords(api, lambda *_: None), time.time)
        self.edges = edges.Edges(api, keeper, "", lambda: time.time() + self.passed)
        self.edges.agents = self.agents
        self.edges.clusters = {
            name: edge_serving.read_candidate(
                {
                    "metadata": {"name": name},
                    "spec": {"acceptance": "Accepted"},
                    "status": {"datasets": [{"name": "heart"}]},
                }
            )
            for name in names
        }

    async def after(self, seconds: float) -> server_pods.State:
        """Let the reconciler look at the service later."""
        self.passed += seconds
        resource = await self.api.get("ModelService", "heart", NAMESPACE)
        trained = served_models.trained({**TRAINING, "status": ENDED})
        spec = service.ModelServiceSpec.model_validate(resource["spec"])
        trainings = {(NAMESPACE, "hospitals"): trained}  # it is unedited, so no store is read
        registry = version_registry.Registry(
            self.api, None, resource, trainings, prerequisites.ServerImages("image")
        )
        await registry.load()
        return (await self.edges.reconcile(resource, spec, trained, registry)).state

    async def evaluations(self) -> list[dict[str, Any]]:
        """Return the trainings that evaluate the model, and show them to the reconciler, like a watch."""
        trainings = (await self.api.list("FederatedTraining", NAMESPACE)).items
        mine = [training for training in trainings if training["metadata"]["name"] != "hospitals"]
        for training in mine:
            self.edges.evaluations.observe_training((NAMESPACE, training["metadata"]["name"]), training)
        return mine

    async def evaluation(self) -> tuple[dict[str, Any], int, tuple[str, ...]]:
        """Return the only one, with the number of clusters for which it waits, and their names."""
        (training,) = await self.evaluations()
        selected = training["spec"]["clusters"]
        (named,) = selected["selector"]["matchExpressions"]
        return training, selected["minimum"], tuple(named["values"])


@pytest.fixture
async def scene(api: client.Client) -> AsyncIterator[Scene]:
    await api.apply(resources.namespace(NAMESPACE))
    await api.apply(TRAINING)
    await api.apply(SERVICE)
    scene = Scene(api, "berlin", "zurich")
    yield scene
    for training in (await api.list("FederatedTraining", NAMESPACE)).items:
        await controlplane.discard_training(api, training["metadata"]["name"], NAMESPACE)
    await api.delete("ModelService", "heart", NAMESPACE)


async def test_an_edge_that_cannot_evaluate_holds_up_no_other(scene: Scene) -> None:
    """The evaluation starts without it, and only this edge evaluates again."""
    await scene.after(0)
    assert await scene.evaluations() == [], "more edges may need the model in a moment"
    await scene.after(evaluation_runs.SETTLING_SECONDS)
    first, minimum, names = await scene.evaluation()
    assert (minimum, names) == (2, ("berlin", "zurich"))

    await scene.after(evaluation_runs.START_SECONDS)
    second, minimum, names = await scene.evaluation()
    assert (minimum, names) == (1, ("berlin", "zurich"))
    assert second["metadata"]["name"] != first["metadata"]["name"]

    now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + scene.passed))
    done = {"type": "Completed", "status": "True", "reason": "AllRoundsDone", "message": "Done."}
    over = {
        "phase": "Completed",
        "startedAt": now,
        "completedAt": now,
        "conditions": [{**done, "lastTransitionTime": now}],
    }
    await scene.api.replace_status("FederatedTraining", second["metadata"]["name"], NAMESPACE, over)
    scene.agents.said["berlin"] = wire.Status(reasons.ServingState.SERVING, "20", "One pod answers.")
    await scene.evaluations()
    await scene.after(evaluation_runs.SETTLING_SECONDS)
    assert (await scene.evaluation())[0]["metadata"]["name"] == second["metadata"]["name"]
    await scene.after(evaluation_runs.RETRY_SECONDS)
    await scene.after(evaluation_runs.SETTLING_SECONDS)
    _, minimum, names = await scene.evaluation()
    assert (minimum, names) == (1, ("zurich",))


async def test_the_status_says_why_a_model_is_not_evaluated(scene: Scene) -> None:
    """A namespace has a quota that leaves no room for the evaluation."""
    counted = {"count/federatedtrainings.hanse.dev": "1"}
    metadata = {"name": "few", "namespace": NAMESPACE}
    await scene.api.apply(
        {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": metadata, "spec": {"hard": counted}}
    )
    # the controller that counts does not run here
    await scene.api.replace_status("ResourceQuota", "few", NAMESPACE, {"hard": counted, "used": counted})
    await scene.after(0)
    state = await scene.after(evaluation_runs.SETTLING_SECONDS)
    assert "berlin: Lacks it." in state.message
    assert "refuses to create its evaluation" in state.message
    assert "exceeded quota: few" in state.message
    await scene.api.delete("ResourceQuota", "few", NAMESPACE)
