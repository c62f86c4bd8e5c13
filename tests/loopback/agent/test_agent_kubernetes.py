"""The edge agent in a namespace of a real API server, with the least rights that it needs, and a real hub's
protocol. No kubelet: the test says of pods what one would.
"""

from __future__ import annotations

import asyncio
import base64
import datetime as dt
import json
import os
import pathlib
import shutil
import signal
import sys
from typing import Any

import pytest
from aiohttp import test_utils, web

from edge_agent.agent import credentials, hub_link
from edge_agent.agent.clients import client_workloads, state_claims
from edge_agent.agent.owner import owner_watch, owner_webhook
from edge_agent.agent.platforms import departure, identity_secret
from edge_agent.audit import writer
from edge_agent.gate import local_certificates, routes
from federation.api import leaving
from federation.audit import events
from federation.audit import files as audit_files
from federation.kube import client, errors
from federation.runtime import interface
from federation.system import tasks
from federation.trust import certificates, tls
from federation.wire import denials, hanse_pb2, protocol
from federation.wire.network import addresses
from hanse.common.session.session import Session
from hanse.edge import access
from hanse.edge.datasets import reloads
from hanse.edge.reviews import halts
from tests.chaos import proxy
from tests.fakes import agent_link, controlplane, kubernetes_edge, resources, trainers, waiting
from tests.fakes.kubernetes_edge import CLIENTS, Agent, Cluster, container

cluster = kubernetes_edge.cluster
hub = kubernetes_edge.hub
agent = kubernetes_edge.agent

pytestmark = pytest.mark.controlplane
ROOT = pathlib.Path(__file__).parents[3]


async def client_runs(cluster: Cluster, agent: Agent) -> dict[str, Any]:
    """Let the hub ask for a client, and return its pod once the hub knows that it runs."""
    agent.hub.want(agent.hub.assignment())
    pod = await cluster.pod()
    await cluster.runs(pod)
    await agent.hub.hear_state("RUNNING")
    return pod


@pytest.mark.promise("Clients can read the data, but not change them")
@pytest.mark.promise("Deleting a training leaves nothing on any edge but its owner's logs")
@pytest.mark.promise("A client that is no longer allowed ends within seconds")
async def test_from_joining_to_a_running_pod_and_back(cluster: Cluster, agent: Agent) -> None:
    """Offer, decide, start a pod; the owner's No ends it; a withdrawn training leaves nothing at all."""
    async with agent.working():
        offered = await agent.hub.hear("datasets")
        assert [(dataset.name, dataset.examples) for dataset in offered.datasets] == [("heart-disease", 294)]
        assert (await cluster.condition("EdgeDataset", "Available", "True"))["reason"] == "VolumeFound"
        assert (await cluster.condition("EdgePolicy", "Enforced", "True"))["reason"] == "Valid"
        agent.hub.want(agent.hub.assignment())
        pod = await cluster.pod()
        assert pod["spec"]["automountServiceAccountToken"] is False
        assert pod["spec"]["containers"][0]["image"] == "client:1"
        mounts = {
            mount["mountPath"]: mount.get("readOnly", False)
            for mount in pod["spec"]["containers"][0]["volumeMounts"]
        }
        assert mounts["/data"] is True
        await cluster.runs(pod)
        await agent.hub.hear_state("RUNNING")
        assert "cardiology/hospitals" in (await cluster.condition("EdgeDataset", "InUse", "True"))["message"]
        policies = await cluster.api.list("NetworkPolicy", cluster.namespace, labels=CLIENTS)
        (policy,) = policies.items
        gate_ip = (await cluster.api.get("Service", "hanse-gate", cluster.namespace))["spec"]["clusterIP"]
        to_service, to_pod = policy["spec"]["egress"]
        assert to_service["to"] == [{"ipBlock": {"cidr": f"{gate_ip}/32"}}]
        assert [peer["podSelector"] for peer in to_pod["to"]] == [
            {"matchLabels": client_workloads.AGENT_PODS}
        ]
        assert to_service["ports"] == to_pod["ports"] == [{"port": 8444, "protocol": "TCP"}]
        assert agent.address in json.loads(await client_file(cluster, "config.json"))["closed_addresses"]
        assert local_certificates.read(await client_file(cluster, "tls.crt")), (
            "a pass, and no certificate of the hub"
        )
        await cluster.policy("Deny")
        assert (await agent.hub.hear_state("REFUSED")).reason == "PolicyDenied"
        await cluster.condition("EdgeDataset", "InUse", "False")
        await cluster.emptied()
        await cluster.policy("Allow")
        await cluster.runs(await cluster.pod())
        await agent.hub.hear_state("RUNNING")
        agent.hub.want()
        await agent.hub.hear_state("STOPPED")
        await cluster.emptied()


@pytest.mark.promise("However an agent is removed, its clients end")
async def test_the_clients_end_with_the_agents_deployment(cluster: Cluster, agent: Agent) -> None:
    """Also a client that an earlier version has started, whose Job has no owner."""
    async with agent.working():
        await client_runs(cluster, agent)
    (job,) = (await cluster.api.list("Job", cluster.namespace, labels=CLIENTS)).items
    assert not job["metadata"].get("ownerReferences")
    labels = {"app": "agent"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "agent", "image": "agent"}]}}
    spec = {"replicas": 0, "selector": {"matchLabels": labels}, "template": template}
    await cluster.apply("Deployment", "hanse-agent", "apps/v1", spec=spec)
    async with agent.working():
        await cluster.until("Job", lambda job: job["metadata"].get("ownerReferences"), CLIENTS)

    await cluster.api.delete("Deployment", "hanse-agent", cluster.namespace)

    await cluster.emptied()
    isolation = await cluster.api.get("NetworkPolicy", "hanse-workloads", cluster.namespace)
    assert "egress" not in isolation["spec"]


STATES = "app.kubernetes.io/component=client-state"


async def kept(cluster: Cluster) -> dict[str, str]:
    """Return the claims and keys that are there and not about to go, with their uids."""
    objects = {}
    for kind in ("PersistentVolumeClaim", "Secret"):
        for item in (await cluster.api.list(kind, cluster.namespace, labels=STATES)).items:
            if not item["metadata"].get("deletionTimestamp"):
                objects[f"{kind} {item['metadata']['name']}"] = item["metadata"]["uid"]
    return objects


@pytest.mark.promise("A client's state survives its pod and a suspension")
@pytest.mark.promise("Deleting a training leaves nothing on any edge but its owner's logs")
async def test_what_a_client_keeps_outlives_its_pod_and_goes_with_the_training(
    cluster: Cluster, agent: Agent
) -> None:
    """The same claim and key while pods and agents come and go and while it rests; none after it."""
    resting = agent.hub.assignment(resting=True)
    resting.aggregator_address = resting.aggregator_server_name = ""
    async with agent.working():
        agent.hub.want(agent.hub.assignment())
        pod = await cluster.pod()
        claims = [
            volume["persistentVolumeClaim"]
            for volume in pod["spec"]["volumes"]
            if "persistentVolumeClaim" in volume
        ]
        (claim,) = [key for key in await kept(cluster) if key.startswith("PersistentVolumeClaim")]
        assert [claim["claimName"] for claim in claims] == [claim.split()[1]]
        before = await kept(cluster)
        assert len(before) == 2
        await cluster.runs(pod)
        await agent.hub.hear_state("RUNNING")
        await agent.hub.want_until("PREPARING", "until the training resumes", resting)
        await cluster.emptied()
    async with agent.working():
        await agent.hub.want_until("PREPARING", "until the training resumes", resting)
        assert await kept(cluster) == before
        agent.hub.want(agent.hub.assignment())
        await cluster.runs(await cluster.pod())
        assert await kept(cluster) == before
        await agent.hub.want_until("PREPARING", "until the training resumes", resting)
    async with agent.working():
        while await kept(cluster):
            agent.hub.want()
            await asyncio.sleep(0.05)


async def test_saved_state_does_not_pass_to_a_client_of_another_data_set(cluster: Cluster) -> None:
    claims = state_claims.StateClaims(cluster.api, state_claims.ClaimSettings(cluster.namespace, "1Gi"))
    await claims.provide("client-a", {"hanse.dev/dataset": "patients"})
    with pytest.raises(interface.RuntimeUnavailable, match="is still being deleted"):
        await claims.provide("client-a", {"hanse.dev/dataset": "weather"})
    assert await kept(cluster) == {}


async def test_a_cluster_without_storage_keeps_it_in_the_pod(cluster: Cluster, agent: Agent) -> None:
    """As its owner said when it joined."""
    agent.kubernetes = agent.kubernetes.model_copy(update={"client_state": "pod"})
    async with agent.working():
        agent.hub.want(agent.hub.assignment())
        pod = await cluster.pod()
        assert not [volume for volume in pod["spec"]["volumes"] if "persistentVolumeClaim" in volume]
        assert await kept(cluster) == {}


@pytest.mark.promise("Status says why a client does not start")
async def test_what_a_pod_waits_for_is_told(cluster: Cluster, agent: Agent) -> None:
    """The scheduler's word reaches the hub with a reason of the catalogue, and is taken back."""
    async with agent.working():
        agent.hub.want(agent.hub.assignment())
        pod = await cluster.pod()
        await cluster.say(
            pod,
            conditions=[
                {
                    "type": "PodScheduled",
                    "status": "False",
                    "reason": "Unschedulable",
                    "message": "0/1 nodes are available: 1 Insufficient cpu.",
                }
            ],
        )
        waiting = await agent.hub.hear_state("WAITING")
        assert waiting.reason == "Unschedulable"
        assert "1 Insufficient cpu" in waiting.message
        await cluster.runs(pod)
        await agent.hub.hear_state("RUNNING")


async def test_how_a_pod_ended_is_told(cluster: Cluster, agent: Agent) -> None:
    """Memory over the limit is no mere exit code; the client is started again."""
    async with agent.working():
        pod = await client_runs(cluster, agent)
        ended = {"terminated": {"exitCode": 137, "reason": "OOMKilled"}}
        await cluster.say(pod, phase="Failed", containerStatuses=[container(ended)])
        report = await agent.hub.hear_state("PREPARING")
        while not report.reason:
            report = await agent.hub.hear_state("PREPARING")
        assert report.reason == "OutOfMemory"
        assert "smaller model. Restart 1 of 3" in report.message
        again = await cluster.until(
            "Pod", lambda candidate: candidate["metadata"]["name"] != pod["metadata"]["name"], CLIENTS
        )
        await cluster.runs(again)
        await agent.hub.hear_state("RUNNING")


async def test_clients_outlive_their_agent_and_are_taken_over(cluster: Cluster, agent: Agent) -> None:
    """A new agent on an empty disk has the same identity, joins no second time, and knows its clients."""
    async with agent.working():
        pod = await client_runs(cluster, agent)
    assert (await cluster.pod())["metadata"]["uid"] == pod["metadata"]["uid"]
    agent.hub.to_say.put_nowait(None)  # ends the session that the first agent had
    async with agent.working():
        await agent.hub.hear("datasets")
        agent.hub.want(agent.hub.assignment())
        await agent.hub.hear_state("RUNNING")
        assert agent.hub.joins == 1
        assert (await cluster.pod())["metadata"]["uid"] == pod["metadata"]["uid"]
        published = agent.paths.routes
        assert (published / routes.SERVER / "ca.crt").read_bytes() == await client_file(cluster, "ca.crt")
        (route,) = routes.RouteDirectory(published).read().values()
        while not (route.credential_directory / "tls.crt").exists():  # noqa: ASYNC110
            await asyncio.sleep(0.05)
        chain = (route.credential_directory / "tls.crt").read_bytes()
        assert "training/cardiology/hospitals" in certificates.summarise(chain).identity.uri
        agent.hub.want()
        await agent.hub.hear_state("STOPPED")
    await cluster.emptied()


@pytest.mark.promise("An owner follows a hub to another address with one command, and trainings resume")
async def test_an_agent_with_the_hubs_new_address_continues_its_training_there(
    cluster: Cluster, agent: Agent
) -> None:
    """As a hub on Kubernetes does, this one names no address. So the edge uses the one in its settings."""
    new_address, agent.hub.control_address = agent.hub.control_address, ""
    assignment = agent.hub.assignment(same_address=True)
    assignment.aggregator_address = ""

    def aggregators() -> list[str]:
        return [
            route.aggregator_address for route in routes.RouteDirectory(agent.paths.routes).read().values()
        ]

    async with agent.working():
        await cluster.until("Secret", lambda secret: "enrollment.json" in secret.get("data", {}))

    old_door = await proxy.Proxy(*addresses.split(new_address)).start()
    agent.address = old_door.address
    async with agent.working():
        agent.hub.want(assignment)
        await cluster.runs(await cluster.pod())
        await agent.hub.hear_state("RUNNING")
        assert aggregators() == [old_door.address]
        state = await kept(cluster)
        await old_door.stop()

    agent.address = new_address
    async with agent.working():
        while aggregators() != [new_address]:  # the old session may still take one message
            agent.hub.want(assignment)
            await asyncio.sleep(waiting.POLL_SECONDS)
        await agent.hub.want_until("RUNNING", "", assignment)
        assert (agent.hub.joins, await kept(cluster)) == (1, state)


async def client_file(cluster: Cluster, name: str) -> bytes:
    secret = await cluster.until("Secret", lambda secret: name in secret.get("data", {}), CLIENTS)
    return base64.b64decode(secret["data"][name])


@pytest.mark.parametrize("cause", ["release without a gate", "lost authority"])
async def test_a_client_that_cannot_use_the_gate_starts_again_with_its_state(
    cluster: Cluster, agent: Agent, cause: str
) -> None:
    async with agent.working():
        earlier = (await client_runs(cluster, agent))["metadata"]
    state = await kept(cluster)
    if cause == "lost authority":
        await cluster.api.delete("Secret", identity_secret.AUTHORITY_NAME, cluster.namespace)
    else:
        unmarked = {"metadata": {"annotations": {client_workloads.GATE_ANNOTATION: None}}}
        await cluster.api.patch("Job", earlier["labels"]["job-name"], cluster.namespace, unmarked)
    agent.hub.to_say.put_nowait(None)
    async with agent.working():
        await agent.hub.want_until("PREPARING", "is being started", agent.hub.assignment())
        await cluster.until("Pod", lambda pod: pod["metadata"]["uid"] != earlier["uid"], CLIENTS)
        assert await kept(cluster) == state


async def test_a_status_keeps_the_end_of_an_audit_log_that_was_cut(
    cluster: Cluster, agent: Agent, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(owner_watch, "AUDIT_SECONDS", 0.05)
    agent.kubernetes = agent.kubernetes.model_copy(update={"gate_directory": str(agent.tmp_path)})
    state = client_workloads.AgentPaths(agent.tmp_path, agent.tmp_path).gate_state
    state.mkdir(parents=True)
    log, event = writer.AuditLog(state, "budapest"), events.Event(events.Kind.SENT, training="a/b")
    log.append(event)
    shutil.copytree(state, agent.tmp_path / "shorter")

    def audit_of(policy: dict[str, Any]) -> dict[str, Any]:
        return dict(policy.get("status", {}).get("audit", {}))

    async with agent.working():
        await cluster.until("EdgePolicy", audit_of)
        log.append(event)
        head = audit_files.head(state)
        assert head is not None
        await cluster.until("EdgePolicy", lambda policy: audit_of(policy).get("head") == head.digest)
    shutil.copytree(agent.tmp_path / "shorter", state, dirs_exist_ok=True)
    await agent_pod(cluster, agent, has_claim=False)  # that changes the status
    async with agent.working():
        policy = await cluster.until("EdgePolicy", lambda policy: "wait until" in audit_of(policy)["storage"])
    assert audit_of(policy)["head"] == head.digest


async def test_a_permission_withdrawn_while_no_agent_looked(cluster: Cluster, agent: Agent) -> None:
    """The next agent ends the client before it has connected to the hub."""
    async with agent.working():
        await client_runs(cluster, agent)
    await cluster.policy("Deny")
    agent.hub.to_say.put_nowait(None)
    async with agent.working():
        refused = await agent.hub.hear_state("REFUSED")
        assert refused.reason == "PolicyDenied"
        await cluster.condition("EdgeDataset", "InUse", "False")
        await cluster.emptied()


async def test_an_expelled_cluster_ends_its_clients(cluster: Cluster, agent: Agent) -> None:
    """Nobody watches over them any more."""
    async with agent.working() as task:
        await client_runs(cluster, agent)
        agent.hub.to_say.put_nowait(denials.denial(denials.Reason.EXPELLED, cluster="budapest"))
        with pytest.raises(hub_link.PermanentlyDeniedError):
            await task
        await cluster.emptied()


async def test_the_owner_reads_that_the_hub_was_installed_anew(
    hub: tuple[agent_link.AgentsHub, str], cluster: Cluster, agent: Agent
) -> None:
    """TLS says only that a certificate cannot be verified; the dataset's status says what to do."""
    the_hub, address = hub
    async with agent.working() as task:
        await the_hub.hear("datasets")
        assert (await cluster.condition("EdgeDataset", "Connected", "True"))["reason"] == "SessionOpen"
        the_hub.install_anew()
        the_hub.to_say.put_nowait(None)
        message = (await cluster.condition("EdgeDataset", "Connected", "False"))["message"]
        assert message.startswith(f"the hub at {address} has another CA, sha256:")
        assert the_hub.authority.pin not in message, "it names the CA that the hub shows now"
        assert "join again with the command that `hanse token create` prints" in message
        assert not task.done(), "a proxy could send the same answer"


AGENT_POD = "hanse-agent-1"


async def agent_pod(cluster: Cluster, agent: Agent, *, has_claim: bool = True, **annotations: str) -> None:
    agent.kubernetes = agent.kubernetes.model_copy(update={"pod": AGENT_POD})
    mount = {"name": "gate-claim", "mountPath": "/var/lib/hanse-gate/claim"}
    await cluster.api.apply(
        {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": AGENT_POD, "namespace": cluster.namespace, "annotations": annotations},
            "spec": {
                "containers": [{"name": "agent", "image": "agent:1", "volumeMounts": [mount]}],
                "volumes": [{"name": "gate-claim", "persistentVolumeClaim": {"claimName": "hanse-gate"}}],
            }
            if has_claim
            else {"containers": [{"name": "agent", "image": "agent:1"}]},
        }
    )


async def receipt(cluster: Cluster) -> bool:
    try:
        await cluster.api.get("ConfigMap", leaving.RECEIPT, cluster.namespace)
    except errors.NotFound:
        return False
    return True


@pytest.mark.promise("An edge can leave at any time; trainings continue without it")
async def test_an_agent_that_is_ended_for_good_tells_the_hub_and_ends_its_clients(
    cluster: Cluster, agent: Agent
) -> None:
    """`hanse leave` has marked its pod; that the hub knows is written down for it, and statuses say that no
    agent is there.
    """
    await agent_pod(cluster, agent, **{leaving.MARK: "true"})
    async with agent.working() as task:
        await client_runs(cluster, agent)
        agent.stop.set()
        await agent.hub.hear("leaving")
        assert not await receipt(cluster)
        agent.hub.to_say.put_nowait(denials.denial(denials.Reason.REVOKED, identity=agent_link.CLUSTER.uri))
        await task  # as asked: it raises nothing
        assert await receipt(cluster)
        await cluster.emptied()
        for kind, type_ in (
            ("EdgeDataset", "Available"),
            ("EdgeDataset", "InUse"),
            ("EdgePolicy", "Enforced"),
        ):
            assert (await cluster.condition(kind, type_, "Unknown"))["reason"] == "AgentLeft"


async def test_an_agent_that_is_ended_leaves_nothing_unless_it_is_marked(
    cluster: Cluster, agent: Agent
) -> None:
    """For a restart or a drained node the hub is not notified, and the client continues."""
    await agent_pod(cluster, agent)
    async with agent.working() as task:
        await client_runs(cluster, agent)
        agent.stop.set()
        await task
    frame_kinds = [agent.hub.heard.get_nowait().WhichOneof("body") for _ in range(agent.hub.heard.qsize())]
    assert "leaving" not in frame_kinds
    assert await cluster.left() != []
    assert not await receipt(cluster)


async def test_an_evicted_agent_tells_the_hub(cluster: Cluster, agent: Agent) -> None:
    await agent_pod(cluster, agent)
    evicted = {"type": "DisruptionTarget", "status": "True", "reason": "EvictionByEvictionAPI"}
    await cluster.say({"metadata": {"name": AGENT_POD}}, conditions=[evicted])
    async with agent.working():
        await agent.hub.hear("datasets")
        agent.stop.set()
        await agent.hub.hear("evicted")


async def test_a_duplicate_ends_its_clients_and_keeps_their_state(cluster: Cluster, agent: Agent) -> None:
    async def is_client_ending() -> bool:
        """The pod may be gone before the test looks."""
        remaining = (await cluster.api.list("Pod", cluster.namespace)).items
        return all("deletionTimestamp" in pod["metadata"] for pod in remaining)

    async with agent.working():
        await client_runs(cluster, agent)
        refusal = denials.denial(denials.Reason.DUPLICATE_AGENT, cluster="zurich")
        goodbye = hanse_pb2.Goodbye(reason=refusal.reason, message=refusal.message, may_return=True)
        agent.hub.to_say.put_nowait(hanse_pb2.HubMessage(goodbye=goodbye))
        assert refusal.message in (await cluster.condition("EdgeDataset", "Connected", "False"))["message"]
        await waiting.until_answer(is_client_ending)
        (claim,) = (await cluster.api.list("PersistentVolumeClaim", cluster.namespace)).items
        assert "deletionTimestamp" not in claim["metadata"]


async def test_a_hub_that_is_away_does_not_keep_an_edge(
    cluster: Cluster,
    agent: Agent,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The agent ends after a while, without a receipt; before it has joined it has nothing to say."""
    monkeypatch.setattr(departure, "NOTIFY_SECONDS", 0.5)
    await agent_pod(cluster, agent, **{leaving.MARK: "true"})
    async with agent.working() as task:
        await agent.hub.hear("datasets")
        agent.stop.set()
        await agent.hub.hear("leaving")  # and this hub does not answer
        await task
    assert not await receipt(cluster)
    assert (await cluster.condition("EdgeDataset", "Available", "Unknown"))["reason"] == "AgentLeft"
    monkeypatch.setattr(departure, "NOTIFY_SECONDS", 3600.0)
    await cluster.api.delete("Secret", identity_secret.SECRET_NAME, cluster.namespace)
    agent.address = "127.0.0.1:9"  # nothing listens there
    async with agent.working() as task:
        agent.stop.set()
        await task


@pytest.mark.promise("An edge that has lost its hub for a week deletes all clients and what they have saved")
@pytest.mark.parametrize(
    "is_present", [True, False], ids=["while an agent is there", "while no agent is there"]
)
async def test_an_edge_that_never_hears_from_its_hub_again_ends_its_clients(
    cluster: Cluster,
    agent: Agent,
    is_present: bool,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """When the certificate has ended that only a hub can renew, clients end with their objects."""
    monkeypatch.setattr(tasks, "CLOCK_SECONDS", 0.1)  # notice at once that the clock has changed
    async with agent.working() as task:
        await client_runs(cluster, agent)
        if is_present:
            agent.ahead = dt.timedelta(days=30)  # this hub renews nothing
            with pytest.raises(credentials.NotEnrolled, match="before it was renewed; the agent joins again"):
                await task
    if not is_present:
        assert await cluster.left() != []
        agent.ahead = dt.timedelta(days=30)
        agent.address = "127.0.0.1:9"  # nothing listens there
        async with agent.working() as task:
            await cluster.emptied()
            assert not task.done(), "it continues to try to join"
    await cluster.emptied()


@pytest.mark.promise("An edge that is off over a weekend keeps its clients' state")
@pytest.mark.parametrize("is_present", [True, False], ids=["link is down", "edge is off"])
async def test_an_expired_certificate_ends_the_clients_and_keeps_their_state(
    cluster: Cluster, agent: Agent, is_present: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tasks, "CLOCK_SECONDS", 0.1)

    async def states() -> list[str]:
        labels = "app.kubernetes.io/component=client-state"
        claims = (await cluster.api.list("PersistentVolumeClaim", cluster.namespace, labels=labels)).items
        return [
            claim["metadata"]["uid"] for claim in claims if not claim["metadata"].get("deletionTimestamp")
        ]

    async with agent.working() as task:
        await client_runs(cluster, agent)
        before = await states()
        if is_present:
            agent.ahead = dt.timedelta(days=3)
            await asyncio.wait({task})
    agent.ahead, agent.hub.lifetime = dt.timedelta(days=60), dt.timedelta(days=100)
    async with agent.working():
        await agent.hub.hear("datasets")
        await cluster.emptied()
        assert await states() == before != []
    agent.settings = {"kept_state_days": 14}
    agent.ahead, agent.address = dt.timedelta(days=115), "127.0.0.1:9"
    async with agent.working():
        while await states():  # noqa: ASYNC110
            await asyncio.sleep(0.1)


async def test_a_changed_config_map_and_a_reload_each_replace_the_client(
    cluster: Cluster, agent: Agent, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(owner_watch, "VOLUMES_SECONDS", 0.2)

    async def until_replaced(revision: int) -> None:
        def has_revision(job: dict) -> bool:
            return json.loads(job["metadata"]["annotations"]["hanse.dev/setup"])["revision"] == str(revision)

        await cluster.until("Job", has_revision, CLIENTS)

    async with agent.working():
        await client_runs(cluster, agent)
        await cluster.apply("ConfigMap", "heart-rows", data={"rows.csv": "1,2"})
        await until_replaced(1)
        edge = access.OnCluster(Session(_api=cluster.api), cluster.namespace)
        await reloads.reload(edge, "heart-disease")
        await until_replaced(2)
        await halts.halt(edge)
        assert (await agent.hub.hear_state("WAITING", "halted")).reason == "Halted"
        await cluster.emptied()
        await halts.lift(edge)
        await until_replaced(2)


def too_far() -> denials.Denial:
    """How a hub denies an agent with which it has no protocol in common."""
    far = protocol.agree(protocol.OURS, protocol.Versions(protocol.NEWEST + 1, protocol.NEWEST + 2))
    assert isinstance(far, denials.Denial)
    return far


@pytest.mark.parametrize(
    ("denial", "want"),
    [
        (too_far(), "update the older of the two"),
        (
            denials.denial(denials.Reason.SESSION_REPLACED, identity=agent_link.CLUSTER.uri),
            "opened a newer session",
        ),
    ],
    ids=["a hub of a version too far away", "another agent is there"],
)
async def test_an_agent_whose_cluster_is_a_member_still_ends_no_client(
    cluster: Cluster, agent: Agent, denial: denials.Denial, want: str
) -> None:
    """The agent ends with a message, and the next one takes the client over. A wrong pin of the hub's CA ends
    only the agent, too.
    """
    async with agent.working() as task:
        pod = await client_runs(cluster, agent)
        agent.hub.to_say.put_nowait(denial)
        with pytest.raises(hub_link.PermanentlyDeniedError, match=want):
            await task
    identity = await cluster.api.get("Secret", identity_secret.SECRET_NAME, cluster.namespace)
    await cluster.api.delete("Secret", identity_secret.SECRET_NAME, cluster.namespace)
    pin = (agent.tmp_path / "ca-pin").read_text()
    (agent.tmp_path / "ca-pin").write_text("sha256:12")
    async with agent.working() as task:
        with pytest.raises(credentials.NotEnrolled, match="the pin of the hub's CA cannot be used"):
            await task
    (agent.tmp_path / "ca-pin").write_text(pin)
    await cluster.apply("Secret", identity_secret.SECRET_NAME, type=identity["type"], data=identity["data"])
    assert await cluster.left() != []
    async with agent.working():
        await agent.hub.hear_state("RUNNING")
        assert (await cluster.pod())["metadata"]["uid"] == pod["metadata"]["uid"]


async def test_the_owners_objects_take_effect_at_once(cluster: Cluster, agent: Agent) -> None:
    """A dataset that goes is no longer offered; a volume that is not there is said with a sentence."""
    async with agent.working():
        await agent.hub.hear("datasets")
        assert (agent.tmp_path / "state-1" / "session-open").exists()
        await cluster.api.delete("EdgeDataset", "heart", cluster.namespace)
        assert list((await agent.hub.hear("datasets")).datasets) == []
        await cluster.dataset(persistentVolumeClaim={"claimName": "gone"})
        await agent.hub.hear("datasets")
        missing = await cluster.condition("EdgeDataset", "Available", "False")
        assert missing["reason"] == "VolumeNotFound"
        assert "PersistentVolumeClaim gone" in missing["message"]
        agent.hub.want(agent.hub.assignment())
        refused = await agent.hub.hear_state("REFUSED")
        assert (refused.reason, f"{refused.message}.") == ("DatasetUnavailable", missing["message"])


async def test_the_identity_is_a_secret(
    cluster: Cluster, agent: Agent, control_plane: controlplane.ControlPlane
) -> None:
    """Its keys are the files that an agent needs, and the key that was pending goes from it."""
    async with agent.working():
        await agent.hub.hear("datasets")
    secret = await cluster.api.get("Secret", identity_secret.SECRET_NAME, cluster.namespace)
    assert set(secret["data"]) == {"tls.key", "tls.crt", "ca.crt", "enrollment.json"}
    assert secret["metadata"]["labels"]["app.kubernetes.io/managed-by"] == "hanse"
    enrollment = json.loads(base64.b64decode(secret["data"]["enrollment.json"]))
    assert enrollment["control_address"] == agent.hub.control_address
    async with await client.Client.connect(control_plane.kubeconfig_for("nobody")) as api:
        with pytest.raises(errors.Forbidden):
            await api.list("Secret", cluster.namespace)


async def test_the_process_ends_when_asked_and_its_pods_go_on(
    hub: tuple[agent_link.AgentsHub, str], cluster: Cluster, agent: Agent
) -> None:
    """`python -m edge_agent` with a configuration as `hanse join` writes it."""
    the_hub, address = hub
    config = {
        "cluster": "budapest",
        "enrollment_address": address,
        "token_file": str(agent.tmp_path / "token"),
        "ca_pin_file": str(agent.tmp_path / "ca-pin"),
        "trust_domain": "hanse.local",
        "state_directory": str(agent.tmp_path / "state"),
        "kubernetes": {"kubeconfig": str(agent.kubernetes.kubeconfig)},
    }
    path = agent.tmp_path / "config.json"
    path.write_text(json.dumps(config))
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        *("-P", "-m", "edge_agent", "--config", str(path)),
        stderr=asyncio.subprocess.DEVNULL,
        env={
            **os.environ,
            tls.VARIABLE: "",
            "PYTHONPATH": str(ROOT),
            "POD_NAMESPACE": cluster.namespace,
            "HANSE_CLIENT_IMAGE": "client:2",
        },
    )
    try:
        the_hub.want(the_hub.assignment())
        pod = await cluster.pod()
        assert pod["spec"]["containers"][0]["image"] == "client:2"
        await cluster.runs(pod)
        await the_hub.hear_state("RUNNING")
        process.send_signal(signal.SIGTERM)
        assert await process.wait() == 0
    finally:
        if process.returncode is None:
            process.kill()
    assert (await cluster.pod())["metadata"]["uid"] == pod["metadata"]["uid"]


async def test_an_agent_whose_api_server_is_away_ends_when_it_is_asked_to(
    agent: Agent, control_plane: controlplane.ControlPlane
) -> None:
    """It waits for the server without limit, and does not wait for it to end: SIGTERM would be ignored."""
    with control_plane.standing_still("kube-apiserver"):
        async with agent.working() as task:
            await asyncio.sleep(0.5)  # it has asked, and waits
            assert not task.done()
        assert task.done()
        assert task.exception() is None


@pytest.mark.promise("A reviewed trainer runs as one pod, with the owner's limits")
async def test_a_reviewed_trainer_is_one_pod_with_the_owners_limits(cluster: Cluster, agent: Agent) -> None:
    agent.kubernetes = agent.kubernetes.model_copy(update={"agent_image": "agent:1"})
    private = {"spec": {"privacy": {"unit": "Record", "parts": 4}}}
    await cluster.api.patch("EdgeDataset", "heart", cluster.namespace, private)
    rule = trainers.RULE | {"apps": {"digests": [agent.hub.app.digest]}, "limits": {"memory": "1Gi"}}
    await cluster.apply(
        "EdgePolicy", "owner", "hanse.dev/v1alpha1", spec={"rules": resources.automatic([rule])}
    )

    def is_trainer(workload: dict[str, Any]) -> bool:
        return not workload["metadata"]["labels"]["hanse.dev/workload"].endswith("-data")

    async with agent.working():
        agent.hub.want(agent.hub.assignment(rounds=2, resource_limits={"memory": "100Mi"}))
        check_of_the_data = await cluster.pod()
        ended = {"terminated": {"exitCode": 0, "reason": "Completed", "message": "{}"}}
        await cluster.say(check_of_the_data, phase="Succeeded", containerStatuses=[container(ended)])
        pod = await cluster.until("Pod", is_trainer, CLIENTS)
        await cluster.runs(pod)
        await agent.hub.hear_state("RUNNING")

        jobs = (await cluster.api.list("Job", cluster.namespace, labels=CLIENTS)).items
        assert len(list(filter(is_trainer, jobs))) == 1
        assert pod["spec"]["containers"][0]["resources"]["limits"]["memory"] == "1Gi"
        (route,) = routes.RouteDirectory(agent.paths.routes).read().values()
        assert route.privacy.turns == [range(1)], "no further copy follows"


@pytest.mark.promise("An owner's webhook tells of waiting approvals, stopped replies and low budgets")
async def test_the_agent_calls_the_webhook_in_its_owners_secret(
    cluster: Cluster, agent: Agent, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(owner_webhook, "POLL_SECONDS", 0.1)
    messages: asyncio.Queue[dict[str, str]] = asyncio.Queue()

    async def receive(request: web.Request) -> web.Response:
        messages.put_nowait(await request.json())
        return web.Response()

    rules = [{"name": "asks", "approval": "Manual"}]
    await cluster.apply("EdgePolicy", "owner", "hanse.dev/v1alpha1", spec={"rules": rules})
    async with test_utils.RawTestServer(receive) as chat:
        await cluster.apply("Secret", owner_webhook.SECRET, stringData={"url": str(chat.make_url("/hook"))})
        async with agent.working():
            agent.hub.want(agent.hub.assignment())
            assert "cardiology/hospitals waits for your approval" in (await messages.get())["text"]
