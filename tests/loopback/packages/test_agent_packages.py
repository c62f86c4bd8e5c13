"""The edge agent with an app that brings packages, on a real API server. The test plays the kubelet."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import copy
import json
import pathlib
import textwrap
from collections.abc import Callable
from typing import Any

import pytest

from edge_agent.agent.clients import environment_mounts
from edge_agent.packages import build_request
from federation.api.statuses import kept_models
from federation.apps import bundle
from federation.apps import lock as locks
from federation.kube import errors
from federation.runtime import interface, pods
from federation.wire import hanse_pb2
from tests.fakes import kubernetes_edge, wheels
from tests.fakes.kubernetes_edge import Agent, Cluster, container
from tests.process import federations

cluster = kubernetes_edge.cluster
hub = kubernetes_edge.hub
agent = kubernetes_edge.agent

pytestmark = pytest.mark.controlplane

FETCHING = "app.kubernetes.io/component=packages"
KEY = "5c" * 32


@pytest.fixture
def assignment(agent: Agent, tmp_path: pathlib.Path) -> hanse_pb2.Assignment:
    app = tmp_path / "bringing"
    app.mkdir()
    (app / "pyproject.toml").write_text(textwrap.dedent(federations.PYPROJECT))
    package = wheels.package(tmp_path / "blobs", "brought")
    (app / locks.FILE).write_bytes(locks.dump(locks.Lock("3.11", locks.MACHINES, (package,))))
    agent.hub.app = bundle.pack(app)
    agent.kubernetes = agent.kubernetes.model_copy(update={"agent_image": "agent:1"})
    summary = hanse_pb2.LockSummary(names=["brought"], size_bytes=package.wheels[0].size)
    return agent.hub.assignment(packages=summary)


async def end(cluster: Cluster, pod: dict[str, Any], exit_code: int, reason: str, message: str) -> None:
    state = {"terminated": {"exitCode": exit_code, "message": interface.termination_message(reason, message)}}
    await cluster.say(pod, phase="Failed" if exit_code else "Succeeded", containerStatuses=[container(state)])


async def test_a_full_claim_is_reported_and_the_client_starts_once_there_is_room(
    cluster: Cluster, agent: Agent, assignment: hanse_pb2.Assignment
) -> None:
    async with agent.working():
        agent.hub.want(assignment)
        first = await cluster.until("Pod", bool, FETCHING)
        await end(cluster, first, build_request.TRY_AGAIN, "StorageFull", "the PVC is full")
        assert (await agent.hub.hear_state("PREPARING", "the PVC is full")).reason == "StorageFull"
        assert await cluster.left() == []

        name = first["metadata"]["name"]
        second = await cluster.until("Pod", lambda pod: pod["metadata"]["name"] != name, FETCHING)
        await end(cluster, second, 0, build_request.BUILT, KEY)
        mounts = (await cluster.pod())["spec"]["containers"][0]["volumeMounts"]
        assert [mount["readOnly"] for mount in mounts if mount.get("subPath", "").endswith(KEY)] == [True]


async def test_a_transfer_ends_when_the_owner_withdraws_permission(
    cluster: Cluster, agent: Agent, assignment: hanse_pb2.Assignment
) -> None:
    async with agent.working():
        agent.hub.want(assignment)
        await cluster.until("Pod", bool, FETCHING)
        await cluster.policy("Deny")
        await agent.hub.hear_state("REFUSED")
        while (await cluster.api.list("Pod", cluster.namespace, labels=FETCHING)).items:  # noqa: ASYNC110
            await asyncio.sleep(0.1)
        assert await cluster.left() == []


async def test_a_later_training_with_the_same_lock_needs_no_pod_until_the_claim_is_another(
    cluster: Cluster, agent: Agent, assignment: hanse_pb2.Assignment
) -> None:
    def next_training(name: str) -> None:
        assignment.uid = assignment.name = name
        agent.hub.want(assignment)

    def mounts_it(name: str) -> Callable[[dict[str, Any]], bool]:
        return lambda pod: name in pod["metadata"]["name"] and KEY in str(pod["spec"]["containers"])

    async with agent.working():
        agent.hub.want(assignment)
        first = await cluster.until("Pod", bool, FETCHING)
        await end(cluster, first, 0, build_request.BUILT, KEY)
        await cluster.pod()

        next_training("second")
        await cluster.until("Pod", mounts_it("second"), kubernetes_edge.CLIENTS)  # nobody has ended a pod

        claim = ("PersistentVolumeClaim", environment_mounts.CLAIM, cluster.namespace)
        await cluster.api.delete(*claim)
        with contextlib.suppress(errors.NotFound):
            await cluster.api.patch(*claim, {"metadata": {"finalizers": None}})
        next_training("third")
        await cluster.until("Pod", lambda pod: pod["metadata"]["name"] != first["metadata"]["name"], FETCHING)


async def test_a_model_server_gets_the_environment_of_its_evaluation_while_the_owner_allows_it(
    cluster: Cluster, agent: Agent, assignment: hanse_pb2.Assignment
) -> None:
    async def allow(**limits: object) -> None:
        rules = [{"name": "cardiology-only", "serve": "Allow", "approval": "Automatic", **limits}]
        await cluster.apply("EdgePolicy", "owner", "hanse.dev/v1alpha1", spec={"rules": rules})

    async def hear(state: str) -> hanse_pb2.ServingStatus:
        while (status := await agent.hub.hear("serving")).state != state:
            pass
        return status

    async def order_of_the_next_pod() -> tuple[dict[str, Any], dict[str, Any]]:
        pod = await cluster.until("Pod", bool, FETCHING)
        files = await cluster.api.get("Secret", pods.files_name(pods.workload_name(pod)), cluster.namespace)
        return pod, json.loads(base64.b64decode(files["data"]["order.json"]))

    model = hanse_pb2.ServedModel(
        namespace="cardiology", name="heart", training="hospitals", version="20", dataset="heart-disease",
        app_digest=agent.hub.app.digest, minimum_replicas=1, maximum_replicas=1,
    )  # fmt: skip
    evaluation = copy.deepcopy(assignment)
    evaluation.uid, evaluation.name = "u-20", "heart-20"
    evaluation.strategy, evaluation.rounds = "Evaluation", 1
    evaluation.evaluates.CopyFrom(
        hanse_pb2.EvaluatedModel(service="heart", training="hospitals", version="20")
    )
    await allow()
    async with agent.working():
        agent.hub.to_say.put_nowait(hanse_pb2.HubMessage(served=hanse_pb2.ServedModels(models=[model])))
        await hear("WaitingForModel")
        agent.hub.want(evaluation)
        fetching, order = await order_of_the_next_pod()
        assert order["is_complete"]
        await end(cluster, fetching, 0, build_request.BUILT, KEY)
        client = await cluster.pod()
        await cluster.runs(client)
        await agent.hub.hear_state("RUNNING")
        report = {
            "metric": "",
            "value": "nan",
            "beside": "",
            "beside_value": "nan",
            "stored": ["hospitals.20"],
        }
        state = {
            "terminated": {"exitCode": 0, "reason": "Completed", "message": kept_models.to_words(report)}
        }
        await cluster.say(client, phase="Succeeded", containerStatuses=[container(state)])

        (server,) = (await cluster.until("Deployment", bool))["spec"]["template"]["spec"]["containers"]
        assert [m["readOnly"] for m in server["volumeMounts"] if m.get("subPath", "").endswith(KEY)] == [True]
        agent.hub.want(assignment)
        assert (await order_of_the_next_pod())[1]["needed"] == [KEY]
        await allow(packages={"names": []})
        assert 'does not allow the packages "brought"' in (await hear("Refused")).message


async def test_the_claim_for_packages_binds_where_the_data_set_is(
    cluster: Cluster, agent: Agent, assignment: hanse_pb2.Assignment
) -> None:
    room = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    await cluster.apply("PersistentVolumeClaim", "rows", spec=room)
    await cluster.dataset(persistentVolumeClaim={"claimName": "rows"})
    async with agent.working():
        agent.hub.want(assignment)
        pod = (await cluster.until("Pod", bool, FETCHING))["spec"]

    (near,) = (
        v["name"] for v in pod["volumes"] if v.get("persistentVolumeClaim", {}).get("claimName") == "rows"
    )
    mounts = [
        mount for each in (*pod["initContainers"], *pod["containers"]) for mount in each["volumeMounts"]
    ]
    assert near not in {mount["name"] for mount in mounts}, "the pod must not see the data"
