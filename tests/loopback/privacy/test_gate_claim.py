"""The gate's claim on a real API server, with the agent's permissions. The test plays the storage."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest

from edge_agent.agent import kube_objects
from edge_agent.agent.clients import state_claims
from edge_agent.agent.gate_control import gate_claim, gate_claim_trial
from edge_agent.agent.platforms import lost_agents
from federation.kube import client, errors
from federation.runtime import pods
from hanse.edge.membership import gate_mounts
from hanse.installation import applying, edge_manifests
from tests.fakes import controlplane, kubernetes_edge, waiting

pytestmark = pytest.mark.controlplane
cluster = kubernetes_edge.cluster

CLAIM = ("PersistentVolumeClaim", "hanse-gate")
INVITATION = edge_manifests.Invitation("hub.example:443", "", "sha256:" + "ab" * 32, "zurich", is_member=True)
TRIALS = "app.kubernetes.io/component=gate-trial"


def is_kept(resource: dict[str, Any]) -> bool:
    return "deletionTimestamp" not in resource["metadata"]


class AgentDeployment:
    def __init__(self, cluster: kubernetes_edge.Cluster, agent_api: client.Client) -> None:
        self.cluster, self.api, self.namespace = cluster, cluster.api, cluster.namespace
        self.agent_api = agent_api
        self._pod_count = 0

    async def install(self, *, with_gate: bool = True) -> None:
        manifests = edge_manifests.agent(INVITATION, namespace=self.namespace)
        (deployment,) = (manifest for manifest in manifests if manifest["kind"] == "Deployment")
        if not with_gate:
            deployment["spec"]["template"]["spec"]["containers"].pop()
        await applying.apply(self.api, await applying.as_owner_has_it(self.api, deployment))

    async def pod_spec(self) -> dict[str, Any]:
        deployment = await self.api.get("Deployment", "hanse-agent", self.namespace)
        return dict(deployment["spec"]["template"]["spec"])

    async def start(self, storage_class: str | None) -> str:
        """Start an agent in a new pod of the Deployment. storage_class: None for no claims."""
        self._pod_count += 1
        pod = f"agent-{self._pod_count}"
        await self.cluster.apply("Pod", pod, spec=await self.pod_spec())
        claims = (
            None
            if storage_class is None
            else state_claims.ClaimSettings(self.namespace, "1Gi", storage_class)
        )
        return await gate_claim.attach(self.agent_api, self.namespace, pod, claims)

    async def end_trial(self, phase: str) -> dict[str, Any]:
        """End the trial's pod as its kubelet would, and return it."""
        pod = await self.cluster.until(
            "Pod", lambda pod: pod["status"]["phase"] == "Pending" and is_kept(pod), TRIALS
        )
        await self.cluster.say(pod, phase=phase)
        return pod

    async def claim(self, **spec: Any) -> None:
        """Create the claim as an earlier agent did."""
        metadata = {"name": CLAIM[1], "namespace": self.namespace, "labels": kube_objects.labels("gate")}
        claim = kube_objects.claim(metadata, "1Gi", "gp2")
        await self.api.create({**claim, "spec": claim["spec"] | spec})

    async def start_until_replaced(self, storage_class: str | None) -> None:
        before = await self.pod_spec()
        starting = asyncio.create_task(self.start(storage_class))
        await self.end_trial("Succeeded")
        await self.cluster.until("Deployment", lambda agent: agent["spec"]["template"]["spec"] != before)
        assert starting.cancel(), "it does not work without the PVC meanwhile"


@pytest.fixture
async def edge(
    cluster: kubernetes_edge.Cluster, control_plane: controlplane.ControlPlane
) -> AsyncIterator[AgentDeployment]:
    async with await client.Client.connect(control_plane.kubeconfig_for("nobody")) as agent_api:
        installed = AgentDeployment(cluster, agent_api)
        await cluster.apply("ServiceAccount", "hanse-agent")
        await installed.install()
        while not await agent_api.may("list", "Pod", cluster.namespace):  # noqa: ASYNC110
            await asyncio.sleep(0.05)
        yield installed


@pytest.mark.parametrize(
    ("storage_class", "effect", "cause"),
    [
        (None, "the audit log", "--client-state pod"),
        ("", "trainings wait", "no default StorageClass"),
        ("misspelt", "trainings wait", "cannot be mounted"),
    ],
)
async def test_without_storage_the_agent_runs_and_says_what_follows(
    edge: AgentDeployment, monkeypatch: pytest.MonkeyPatch, storage_class: str | None, effect: str, cause: str
) -> None:
    monkeypatch.setattr(gate_claim, "WAIT_SECONDS", 1)
    before = await edge.pod_spec()
    problem = await edge.start(storage_class)
    assert problem.startswith(effect) and cause in problem and "--storage-class NAME" in problem
    assert await edge.pod_spec() == before


async def test_a_claim_that_gets_its_class_later_is_added_by_the_running_agent(
    edge: AgentDeployment, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(gate_claim, "FIRST_RETRY_SECONDS", 0.1)
    monkeypatch.setattr(gate_claim, "LONGEST_RETRY_SECONDS", 0.1)
    before, problems = await edge.pod_spec(), [await edge.start("")]
    claims = state_claims.ClaimSettings(edge.namespace, "1Gi", "")
    trying = asyncio.create_task(
        gate_claim.keep_trying(edge.agent_api, edge.namespace, "agent-1", claims, problems.append)
    )
    await waiting.until_async(lambda: len(problems) > 2)
    await edge.api.patch(*CLAIM, edge.namespace, {"spec": {"storageClassName": "late"}})  # as Kubernetes does
    await edge.end_trial("Failed")
    await waiting.until_async(lambda: "could not write" in problems[-1])
    await edge.end_trial("Succeeded")
    await edge.cluster.until("Deployment", lambda agent: agent["spec"]["template"]["spec"] != before)
    assert trying.cancel()
    assert await edge.start("") == ""


async def test_a_class_that_waits_for_a_pod_replaces_a_claim_without_a_volume(edge: AgentDeployment) -> None:
    assert await edge.start("")
    await edge.api.patch(*CLAIM, edge.namespace, {"metadata": {"finalizers": None}})
    starting = asyncio.create_task(edge.start_until_replaced("local"))
    await edge.cluster.until(CLAIM[0], lambda claim: claim["spec"].get("storageClassName") == "local")
    await starting
    assert await edge.start("local") == ""
    assert (await edge.pod_spec())["securityContext"]["fsGroup"] == 65532


async def test_the_owners_claim_stays_mounted_through_upgrades_and_a_rollback(edge: AgentDeployment) -> None:
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    await edge.cluster.apply(*CLAIM, spec={**spec, "volumeName": "disk"})
    await edge.start_until_replaced(None)
    mounted = await edge.pod_spec()
    await edge.install()
    assert await edge.pod_spec() == mounted
    await edge.install(with_gate=False)
    await edge.install()
    await edge.start_until_replaced("another-class")
    assert await edge.start(None) == ""
    assert (await edge.api.get(*CLAIM, edge.namespace))["spec"]["volumeName"] == "disk"


@pytest.mark.promise("An agent mounts only a claim that a pod has used")
async def test_a_class_without_a_provisioner_leaves_the_agent_running(
    edge: AgentDeployment, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(gate_claim, "WAIT_SECONDS", 1)
    await edge.claim()
    uid = (await edge.api.get(*CLAIM, edge.namespace))["metadata"]["uid"]
    about = {"kind": CLAIM[0], "name": CLAIM[1], "namespace": edge.namespace, "uid": uid}
    for reason, message in (("WaitForFirstConsumer", "waiting"), ("ExternalProvisioning", "no ebs driver")):
        await edge.cluster.apply(
            "Event", reason.lower(), involvedObject=about, reason=reason, message=message
        )
    before = await edge.pod_spec()
    assert "cannot be mounted (no ebs driver)" in await edge.start("")
    assert "--client-state pod" in await edge.start(None)
    assert await edge.pod_spec() == before
    assert not (await edge.api.list("Job", edge.namespace)).items


async def test_the_trial_runs_where_the_agent_may_and_has_to_write(edge: AgentDeployment) -> None:
    placement = {"spec": {"template": {"spec": {"nodeSelector": {"zone": "a"}}}}}
    await edge.api.patch("Deployment", "hanse-agent", edge.namespace, placement)
    await edge.claim(volumeName="disk")
    starting = asyncio.create_task(edge.start(""))
    trial = (await edge.end_trial("Failed"))["spec"]
    assert (trial["nodeSelector"], trial["securityContext"]["fsGroup"]) == ({"zone": "a"}, pods.USER)
    assert "could not write to it" in await starting


async def test_a_share_without_hard_links_is_refused_with_the_reason(edge: AgentDeployment) -> None:
    await edge.claim(volumeName="share")
    starting = asyncio.create_task(edge.start(""))
    trial = await edge.cluster.until("Pod", is_kept, TRIALS)
    ended = kubernetes_edge.container({"terminated": {"exitCode": gate_claim_trial.NO_HARD_LINKS}})
    await edge.cluster.say(trial, phase="Failed", containerStatuses=[ended | {"name": "trial"}])
    problem = await starting
    assert "SMB" in problem and "--storage-class NAME" in problem


async def test_a_claim_that_is_being_deleted_is_awaited_and_made_anew(edge: AgentDeployment) -> None:
    await edge.claim(volumeName="disk")
    await edge.api.patch(*CLAIM, edge.namespace, {"metadata": {"finalizers": ["example.org/slow"]}})
    await edge.api.delete(*CLAIM, edge.namespace)
    starting = asyncio.create_task(edge.start_until_replaced("local"))
    await edge.cluster.until("Pod", lambda pod: pod["metadata"]["name"] == "agent-1")
    await edge.api.patch(*CLAIM, edge.namespace, {"metadata": {"finalizers": None}})
    await starting
    assert is_kept(await edge.api.get(*CLAIM, edge.namespace))


async def test_only_a_claim_that_no_pod_can_mount_is_taken_out_again(edge: AgentDeployment) -> None:
    before = await edge.pod_spec()
    await edge.start_until_replaced("gp2")
    assert await gate_mounts.find_fault(edge.api, edge.namespace) == "PVC hanse-gate has no volume"
    await edge.api.patch(*CLAIM, edge.namespace, {"spec": {"volumeName": "disk"}})
    assert await gate_mounts.find_fault(edge.api, edge.namespace) == ""
    await gate_mounts.remove(edge.api, edge.namespace)
    after = await edge.pod_spec()
    assert (after["volumes"], after["containers"]) == (before["volumes"], before["containers"])


@pytest.mark.promise("The namespace and the audit log of an edge cannot be deleted while its agent runs")
async def test_namespace_and_claim_are_guarded(edge: AgentDeployment) -> None:
    async def refusal(kind: str, name: str) -> str:
        path = (await edge.api.kind(kind)).path("" if kind == "Namespace" else edge.namespace, name)
        body = {"kind": "DeleteOptions", "apiVersion": "v1", "dryRun": ["All"]}
        try:
            async with edge.api.http.answer("DELETE", path, body=body, action="delete", verb="delete"):
                return ""
        except errors.Forbidden as error:
            return str(error)

    async def is_unguarded() -> bool:
        return not await refusal("Namespace", edge.namespace)

    await edge.claim()
    await edge.api.create(kube_objects.claim({"name": "own", "namespace": edge.namespace}, "1Gi", ""))
    for manifest in edge_manifests.agent(INVITATION, namespace=edge.namespace):
        if manifest["kind"] in edge_manifests.GUARD_KINDS:
            await edge.api.apply(manifest)
    try:
        assert "hanse leave" in await waiting.until_answer(lambda: refusal("Namespace", edge.namespace))
        assert not await refusal(*CLAIM), "it has no volume yet"
        for name in (CLAIM[1], "own"):
            await edge.api.patch(CLAIM[0], name, edge.namespace, {"spec": {"volumeName": name}})
        assert "audit log" in await refusal(*CLAIM) and "audit log" in await refusal(CLAIM[0], "")
        assert not await refusal(CLAIM[0], "own")
        consent = {"metadata": {"annotations": {"hanse.dev/may-delete": "true"}}}
        await edge.api.patch(*CLAIM, edge.namespace, consent)
        assert not await refusal(*CLAIM)
    finally:
        for kind in edge_manifests.GUARD_KINDS:
            await edge.api.delete(kind, edge_manifests.guard_name(edge.namespace))
        await waiting.until_answer(is_unguarded)


async def test_only_the_pod_of_an_agent_on_a_lost_node_is_deleted_by_force(edge: AgentDeployment) -> None:
    spec, labels = await edge.pod_spec() | {"nodeName": "far"}, kube_objects.labels("agent")
    for name, reason in (("lost", "DeletionByTaintManager"), ("drained", "EvictionByEvictionAPI")):
        metadata = {"name": name, "namespace": edge.namespace, "labels": labels}
        pod = await edge.api.create({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
        await edge.cluster.say(
            pod, conditions=[{"type": "DisruptionTarget", "status": "True", "reason": reason}]
        )
        await edge.api.delete("Pod", name, edge.namespace)
    await lost_agents.remove(edge.api, edge.namespace, "new")
    left = (await edge.api.list("Pod", edge.namespace, fields="spec.nodeName=far")).items
    assert [pod["metadata"]["name"] for pod in left] == ["drained"]
    await edge.api.delete("Pod", "drained", edge.namespace, grace_seconds=0)
