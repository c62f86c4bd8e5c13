"""A dataset in a bucket, in a namespace of a real API server: the claim, what fills it, and who waits.

No kubelet and no storage: the test says of pods what one would. tests/process/datasets/test_fetch.py has
the program.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import Callable
from typing import Any

import pytest

from edge_agent.agent.datasets import bucket_claims, buckets
from edge_agent.agent.owner import owner_watch
from federation.kube import errors
from tests.fakes import agent_link, kubernetes_edge

pytestmark = pytest.mark.controlplane
hub, cluster, agent = kubernetes_edge.hub, kubernetes_edge.cluster, kubernetes_edge.agent

FETCH = "app.kubernetes.io/component=dataset-fetch"
CLAIM = "app.kubernetes.io/component=dataset"
S3 = {
    "url": "s3://cardiology/heart",
    "endpoint": "http://192.0.2.7:9000",
    "secretName": "heart-keys",  # of which there is none here: the agent needs none
    "storageClassName": "standard",
}
Object = dict[str, Any]


@pytest.fixture(autouse=True)
def image(agent: kubernetes_edge.Agent) -> None:
    """As its Deployment says."""
    agent.kubernetes = agent.kubernetes.model_copy(update={"agent_image": "agent:1"})


@pytest.fixture
def impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    """What happens in minutes happens at once."""
    monkeypatch.setattr(bucket_claims, "FIRST_RETRY_SECONDS", 0.1)
    monkeypatch.setattr(owner_watch, "VOLUMES_SECONDS", 0.2)


async def fetching(cluster: kubernetes_edge.Cluster, but: Object | None = None) -> Object:
    """Return the pod that fetches, once there is one; not `but`."""
    excluded_uid = but["metadata"]["uid"] if but else ""
    return await cluster.until(
        "Pod",
        lambda pod: pod["metadata"]["uid"] != excluded_uid and not pod["metadata"].get("deletionTimestamp"),
        FETCH,
    )


async def ended(cluster: kubernetes_edge.Cluster, pod: Object, exit_code: int, **words: Any) -> None:
    """Say that what fetches ended, with these last words."""
    state = {"terminated": {"exitCode": exit_code, "reason": "x", "message": json.dumps(words)}}
    phase = "Failed" if exit_code else "Succeeded"
    await cluster.say(pod, phase=phase, containerStatuses=[kubernetes_edge.container(state)])


async def available(cluster: kubernetes_edge.Cluster, want: Callable[[Object], bool]) -> Object:
    """Return the dataset's condition Available, once it is as wanted."""

    def of(item: Object) -> Object:
        listed = (item.get("status") or {}).get("conditions", [])
        return next(
            (condition for condition in listed if condition["type"] == "Available" and want(condition)), {}
        )

    return of(await cluster.until("EdgeDataset", of))


async def gone(cluster: kubernetes_edge.Cluster, kind: str, name: str) -> None:
    """Wait until an object is not there any more."""
    listing = await cluster.api.list(kind, cluster.namespace)
    if all(item["metadata"]["name"] != name for item in listing.items):
        return
    async for change in cluster.api.watch(kind, listing.resource_version, cluster.namespace):
        if change.type == "DELETED" and change.object["metadata"]["name"] == name:
            return


@pytest.mark.promise("Only the Job that copies a dataset from a bucket can reach the bucket")
async def test_from_a_bucket_to_a_client_and_back(
    hub: tuple[agent_link.AgentsHub, str], cluster: kubernetes_edge.Cluster, agent: kubernetes_edge.Agent
) -> None:
    """Clients wait until all data is there. They mount a claim, and can reach only the hub. If the dataset
    changes, the agent fetches the data again. If it is deleted, nothing is left.
    """
    the_hub, _ = hub
    await cluster.dataset(s3=S3)
    async with agent.working():
        the_hub.want(the_hub.assignment())
        waiting = await the_hub.hear_state("WAITING")
        assert waiting.reason == "DatasetUnavailable"
        assert "is being fetched from s3://cardiology/heart; clients wait" in waiting.message
        assert (await available(cluster, lambda condition: condition["status"] == "False"))[
            "reason"
        ] == "Fetching"

        pod = await fetching(cluster)
        assert pod["spec"]["containers"][0]["image"] == "agent:1"
        assert pod["spec"]["automountServiceAccountToken"] is False
        secrets = [volume["secret"]["secretName"] for volume in pod["spec"]["volumes"] if "secret" in volume]
        assert secrets == ["heart-keys"]
        (policy,) = (await cluster.api.list("NetworkPolicy", cluster.namespace, labels=FETCH)).items
        assert policy["spec"]["egress"] == [
            {"to": [{"ipBlock": {"cidr": "192.0.2.7/32"}}], "ports": [{"port": 9000, "protocol": "TCP"}]}
        ]
        (claim,) = (await cluster.api.list("PersistentVolumeClaim", cluster.namespace, labels=CLAIM)).items
        assert claim["spec"]["resources"]["requests"] == {"storage": "10Gi"}
        assert claim["metadata"]["ownerReferences"][0]["kind"] == "EdgeDataset"

        await cluster.runs(pod)
        await ended(cluster, pod, 0, objects=2, bytes=2048)
        fetched = await available(cluster, lambda condition: condition["status"] == "True")
        assert (fetched["reason"], fetched["message"]) == (
            "VolumeFound", "2 objects (2.0 KiB) fetched; clients mount them read-only.",
        )  # fmt: skip
        client = await cluster.pod()
        mounts = {mount["mountPath"]: mount for mount in client["spec"]["containers"][0]["volumeMounts"]}
        assert (mounts["/data"]["subPath"], mounts["/data"]["readOnly"]) == ("objects", True)
        assert "heart-keys" not in json.dumps(client)
        (way,) = (
            await cluster.api.list("NetworkPolicy", cluster.namespace, labels=kubernetes_edge.CLIENTS)
        ).items
        assert "192.0.2.7" not in json.dumps(way)
        assert "Egress" in way["spec"]["policyTypes"]
        to_the_gate = [{"port": 8444, "protocol": "TCP"}]
        assert [rule["ports"] for rule in way["spec"]["egress"]] == [to_the_gate] * 2
        await gone(cluster, "Job", pod["metadata"]["labels"]["hanse.dev/workload"])
        await cluster.runs(client)
        await the_hub.hear_state("RUNNING")

        await cluster.dataset(s3={**S3, "revision": "2026-06"})
        await the_hub.hear_state("WAITING")
        await gone(cluster, "PersistentVolumeClaim", claim["metadata"]["name"])
        again = await fetching(cluster, but=pod)
        await cluster.runs(again)
        await ended(cluster, again, 0, objects=3, bytes=1)
        assert (
            "3 objects"
            in (await available(cluster, lambda condition: condition["status"] == "True"))["message"]
        )
        await cluster.runs(await cluster.pod())
        await the_hub.hear_state("RUNNING")

        await cluster.api.delete("EdgeDataset", "heart", cluster.namespace)
        assert (await the_hub.hear_state("REFUSED")).reason == "DatasetUnavailable"
        await gone(cluster, "PersistentVolumeClaim", again["metadata"]["labels"]["hanse.dev/workload"])


async def test_a_fetch_that_fails_says_why_and_is_tried_again(
    hub: tuple[agent_link.AgentsHub, str],
    cluster: kubernetes_edge.Cluster,
    agent: kubernetes_edge.Agent,
    impatient: None,
) -> None:
    """The owner and the data scientist read the same sentence, until it works."""
    the_hub, _ = hub
    await cluster.dataset(s3=S3)
    async with agent.working():
        the_hub.want(the_hub.assignment())
        pod = await fetching(cluster)
        await cluster.runs(pod)
        why = (
            "there is no bucket cardiology at http://192.0.2.7:9000; create it, or correct spec.volume.s3.url"
        )
        await ended(cluster, pod, 1, reason="StorageRefused", message=why)
        failure = await available(cluster, lambda condition: condition["reason"] == "FetchFailed")
        assert why in failure["message"]
        assert "it is tried again every few minutes" in failure["message"]
        refused = await the_hub.hear_state("REFUSED")
        assert (refused.reason, f"{refused.message}.") == ("DatasetUnavailable", failure["message"])
        again = await fetching(cluster, but=pod)
        assert (await available(cluster, lambda condition: True))["reason"] == "FetchFailed"
        await cluster.runs(again)
        await ended(cluster, again, 0, objects=2, bytes=10)
        await available(cluster, lambda condition: condition["status"] == "True")
        await cluster.runs(await cluster.pod())
        await the_hub.hear_state("RUNNING")


async def test_what_a_fetch_waits_for_is_told(
    hub: tuple[agent_link.AgentsHub, str], cluster: kubernetes_edge.Cluster, agent: kubernetes_edge.Agent
) -> None:
    """A cluster without a default class of storage; then a Secret that is not there."""
    await cluster.dataset(s3={key: value for key, value in S3.items() if key != "storageClassName"})
    async with agent.working():
        failure = await available(cluster, lambda condition: condition["reason"] == "FetchFailed")
        assert "no default StorageClass; name one in spec.volume.s3.storageClassName" in failure["message"]
        assert (await cluster.api.list("Pod", cluster.namespace, labels=FETCH)).items == ()
        await cluster.dataset(s3=S3)
        pod = await fetching(cluster)
        await cluster.api.create(
            {
                "apiVersion": "v1", "kind": "Event", "type": "Warning", "reason": "FailedMount",
                "message": 'MountVolume.SetUp failed for volume "mount-1" : secret "heart-keys" not found',
                "metadata": {"generateName": "kubelet-", "namespace": cluster.namespace},
                "involvedObject": {
                    "apiVersion": "v1", "kind": "Pod", "namespace": cluster.namespace,
                    "name": pod["metadata"]["name"], "uid": pod["metadata"]["uid"],
                },
            }
        )  # fmt: skip
        failure = await available(cluster, lambda condition: "heart-keys" in condition["message"])
        assert failure["reason"] == "Fetching"
        assert "The Secret heart-keys does not exist in the pod's namespace. Create it" in failure["message"]


async def test_a_name_that_leads_nowhere_is_said(
    hub: tuple[agent_link.AgentsHub, str], cluster: kubernetes_edge.Cluster, agent: kubernetes_edge.Agent
) -> None:
    """The agent starts nothing if a name cannot be resolved, because the network policy needs the address."""
    await cluster.dataset(s3={**S3, "endpoint": "https://s3.nowhere.invalid"})
    async with agent.working():
        failure = await available(cluster, lambda condition: condition["reason"] == "FetchFailed")
        assert "the name s3.nowhere.invalid cannot be resolved; correct" in failure["message"]
        assert (await cluster.api.list("Job", cluster.namespace, labels=FETCH)).items == ()


async def test_an_agent_with_the_role_of_an_earlier_version_says_what_to_apply(
    hub: tuple[agent_link.AgentsHub, str],
    cluster: kubernetes_edge.Cluster,
    agent: kubernetes_edge.Agent,
    impatient: None,
) -> None:
    """The agent continues by itself after the new role has been applied."""
    claims, kind = "persistentvolumeclaims", "PersistentVolumeClaim"
    narrow = [
        {**rule, "verbs": ["get"]} if rule["resources"] == [claims] else rule
        for rule in kubernetes_edge.RULES
    ]
    await cluster.apply("Role", "agent", "rbac.authorization.k8s.io/v1", rules=narrow)
    # The API server learns of it in its own time.
    while await cluster.api.may("create", kind, cluster.namespace, user="nobody"):  # noqa: ASYNC110
        await asyncio.sleep(0.05)
    await cluster.dataset(s3=S3)
    async with agent.working():
        failure = await available(cluster, lambda condition: condition["reason"] == "FetchFailed")
        assert "apply the manifests of this version of the agent" in failure["message"]
        await cluster.apply("Role", "agent", "rbac.authorization.k8s.io/v1", rules=kubernetes_edge.RULES)
        await fetching(cluster)


async def test_another_agent_goes_on_with_what_was_begun(
    hub: tuple[agent_link.AgentsHub, str], cluster: kubernetes_edge.Cluster, agent: kubernetes_edge.Agent
) -> None:
    """It waits for the same pod; and what is filled stays filled, for whichever agent."""
    the_hub, _ = hub
    await cluster.dataset(s3=S3)
    async with agent.working():
        await the_hub.hear("datasets")
        pod = await fetching(cluster)
        await cluster.runs(pod)
    the_hub.to_say.put_nowait(None)  # ends the session that the first agent had
    async with agent.working():
        await the_hub.hear("datasets")
        assert (await fetching(cluster))["metadata"]["uid"] == pod["metadata"]["uid"]
        await ended(cluster, pod, 0, objects=2, bytes=10)
        await available(cluster, lambda condition: condition["status"] == "True")
        the_hub.want(the_hub.assignment())
        client = await cluster.pod()
        await cluster.runs(client)
        await the_hub.hear_state("RUNNING")
    the_hub.to_say.put_nowait(None)
    async with agent.working():
        await the_hub.hear("datasets")
        the_hub.want(the_hub.assignment())
        await the_hub.hear_state("RUNNING")
        assert (await cluster.pod())["metadata"]["uid"] == client["metadata"]["uid"]
        assert (await cluster.api.list("Job", cluster.namespace, labels=FETCH)).items == ()


async def test_a_data_set_that_goes_takes_its_fetch_along(
    hub: tuple[agent_link.AgentsHub, str], cluster: kubernetes_edge.Cluster, agent: kubernetes_edge.Agent
) -> None:
    """Also if it went while no agent looked; a claim that is not the agent's stays."""
    the_hub, _ = hub
    await cluster.apply(
        "PersistentVolumeClaim", "mine",
        spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    )  # fmt: skip
    await cluster.dataset(s3=S3)
    async with agent.working():
        pod = await fetching(cluster)
        await cluster.runs(pod)
    name = pod["metadata"]["labels"]["hanse.dev/workload"]
    await cluster.api.delete("EdgeDataset", "heart", cluster.namespace)
    the_hub.to_say.put_nowait(None)
    async with agent.working():
        await gone(cluster, "Job", name)
        with contextlib.suppress(errors.NotFound):
            # Nobody plays the node here that would end the pod.
            await cluster.api.delete("Pod", pod["metadata"]["name"], cluster.namespace, grace_seconds=0)
        await gone(cluster, "PersistentVolumeClaim", name)
    assert (await cluster.api.get("PersistentVolumeClaim", "mine", cluster.namespace))["metadata"]["name"]


def test_the_labels_tell_claims_fetches_and_clients_apart() -> None:
    """What tidies one up must not find another."""
    components = [
        labels["app.kubernetes.io/component"] for labels in (buckets.CLAIM_LABELS, buckets.FETCH_LABELS)
    ]
    assert {*components, "client"} == {"dataset", "dataset-fetch", "client"}
