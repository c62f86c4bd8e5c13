"""Model servers of an edge on a real API server, with the agent's permissions and the hub's protocol.

No kubelet and no controller of Deployments: the test says what they would.
"""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
import json
import pathlib
import socket
import subprocess
import sys
from typing import Any

import pytest
from cryptography.hazmat.primitives import serialization

from edge_agent.agent import kube_objects
from edge_agent.agent.serving import choice, model_servers, server_pods
from federation.api import meta
from federation.api.owner_rules import approvals
from federation.api.statuses import kept_models
from federation.apps import bundle, signatures
from federation.kube import errors
from federation.system import tasks
from federation.trust import keys
from federation.wire import hanse_pb2
from federation.wire.messages import served_models
from hanse.installation import edge_manifests
from tests.fakes import agent_link, controlplane, kubernetes_edge, personal_app

pytestmark = pytest.mark.controlplane
hub, cluster, agent = agent_link.hub, kubernetes_edge.cluster, kubernetes_edge.agent

NAME = "model-cardiology-heart"
KINDS = ("Deployment", "Service", "HorizontalPodAutoscaler", "PodDisruptionBudget", "NetworkPolicy")


def serve(the_hub: agent_link.AgentsHub, *versions: str, rollout: str = '{"metric": "auc"}') -> None:
    """Ask the edge to serve this version, or nothing."""
    models = [
        hanse_pb2.ServedModel(
            namespace="cardiology", name="heart", training="hospitals", version=version,
            dataset="heart-disease", app_digest=the_hub.app.digest, minimum_replicas=1, maximum_replicas=2,
            rollout_json=rollout,
        )
        for version in versions
    ]  # fmt: skip
    the_hub.to_say.put_nowait(hanse_pb2.HubMessage(served=hanse_pb2.ServedModels(models=models)))


async def hear(the_hub: agent_link.AgentsHub, state: str, version: str = "") -> hanse_pb2.ServingStatus:
    """Return the next report of this state."""
    while True:
        status = await the_hub.hear("serving")
        assert isinstance(status, hanse_pb2.ServingStatus)
        if (status.state, status.version) == (state, version):
            return status


async def evaluate(
    the_hub: agent_link.AgentsHub,
    cluster: kubernetes_edge.Cluster,
    version: str,
    *signed: str,
    **overrides: object,
) -> dict[str, Any]:
    """Have a client evaluate a version, and end as it does. Return its pod."""
    evaluated = hanse_pb2.EvaluatedModel(service="heart", training="hospitals", version=version)
    assignment = the_hub.assignment(evaluates=evaluated, strategy="Evaluation", rounds=1, signatures=signed)
    assignment.uid, assignment.name = f"u-{version}", f"heart-{version}"
    the_hub.want(assignment)
    pod = await cluster.pod()
    await cluster.runs(pod)
    await the_hub.hear_state("RUNNING")
    report = {"metric": "auc", "value": "0.84", "beside": "", "beside_value": "nan", **overrides}
    stored = ["hospitals.20", "hospitals.21"][: 1 if version == "20" else 2]
    words = kept_models.to_words({**report, "stored": stored})
    ended = {"terminated": {"exitCode": 0, "reason": "Completed", "message": words}}
    await cluster.say(pod, phase="Succeeded", containerStatuses=[kubernetes_edge.container(ended)])
    the_hub.want()
    await cluster.emptied()
    return pod


async def deployed(cluster: kubernetes_edge.Cluster, version: str) -> dict[str, Any]:
    """Wait until the Deployment has this version, and say that its pod answers."""

    def has_version(candidate: dict[str, Any]) -> bool:
        command = candidate["spec"]["template"]["spec"]["containers"][0]["command"]
        return "--version" in command and command[command.index("--version") + 1] == version

    deployment = await cluster.until("Deployment", has_version)
    counts = dict.fromkeys(("replicas", "updatedReplicas", "readyReplicas", "availableReplicas"), 1)
    status = {"observedGeneration": deployment["metadata"]["generation"], **counts}
    await cluster.api.replace_status("Deployment", NAME, cluster.namespace, status)
    return deployment


async def sources(cluster: kubernetes_edge.Cluster) -> list[dict[str, Any]]:
    labels = f"hanse.dev/source-of={NAME}"
    return list((await cluster.api.list("Deployment", cluster.namespace, labels=labels)).items)


async def policy(cluster: kubernetes_edge.Cluster, **rule: object) -> None:
    """The owner's only rule."""
    rules = [{"name": "cardiology-only", "effect": "Allow", "approval": "Automatic", **rule}]
    await cluster.apply("EdgePolicy", "owner", "hanse.dev/v1alpha1", spec={"rules": rules})


def selects(peer: dict[str, Any], pod: dict[str, Any]) -> bool:
    return meta.LabelSelector.model_validate(peer["podSelector"]).matches(pod["metadata"]["labels"])


async def left(cluster: kubernetes_edge.Cluster) -> list[str]:
    """Return what there is of model servers."""
    labels = "app.kubernetes.io/component=edge-model-server"
    return [kind for kind in KINDS if (await cluster.api.list(kind, cluster.namespace, labels=labels)).items]


@pytest.mark.promise(
    "A model answers at an edge only if its owner allows it, and only after it was evaluated there"
)
async def test_from_the_owners_permission_to_the_end_of_a_service(
    hub: tuple[agent_link.AgentsHub, str], cluster: kubernetes_edge.Cluster, agent: kubernetes_edge.Agent
) -> None:
    """A worse model is not taken, unless the hub's users name it. The owner's No ends the pods at once."""
    the_hub, _ = hub
    closed = {"podSelector": {}, "policyTypes": ["Ingress", "Egress"]}
    await cluster.apply("NetworkPolicy", edge_manifests.DENY_POLICY, "networking.k8s.io/v1", spec=closed)
    async with agent.working():
        await the_hub.hear("datasets")
        serve(the_hub, "20")
        assert "serve: Allow" in (await hear(the_hub, "Refused")).message
        await policy(cluster, serve="Allow")
        assert (await hear(the_hub, "WaitingForModel")).needs_evaluation
        client = await evaluate(the_hub, cluster, "20")
        mounts = {mount["mountPath"]: mount for mount in client["spec"]["containers"][0]["volumeMounts"]}
        assert not mounts["/hanse/models"].get("readOnly")
        assert mounts["/hanse/models"]["subPath"] == "hospitals.20.d"

        assert not (await hear(the_hub, "Starting")).answers
        deployment = await deployed(cluster, "20")
        await hear(the_hub, "Serving", "20")
        template = deployment["spec"]["template"]
        pod = {"apiVersion": "v1", "kind": "Pod", "spec": template["spec"]}
        level = {"pod-security.kubernetes.io/enforce": "restricted"}
        await cluster.api.patch("Namespace", cluster.namespace, "", {"metadata": {"labels": level}})
        pod["metadata"] = {"name": "x", "namespace": cluster.namespace}
        await cluster.api.create(pod, dry_run=True)
        assert "persistentVolumeClaim" not in str(template)
        (source,) = await sources(cluster)
        source = source["spec"]["template"]
        await cluster.api.create(pod | {"spec": source["spec"]}, dry_run=True)
        (model,) = [
            mount
            for mount in source["spec"]["containers"][0]["volumeMounts"]
            if mount["mountPath"] == "/run/hanse/model"
        ]
        assert (model["subPath"], model["readOnly"]) == ("hospitals.20.d/hospitals.20", True)
        rules = (await cluster.api.get("NetworkPolicy", NAME, cluster.namespace))["spec"]
        ((to_source,),) = (rule["to"] for rule in rules["egress"])
        assert selects(to_source, source) and not selects(to_source, client)
        source_name = source["metadata"]["labels"]["hanse.dev/model-service"]
        source_rules = (await cluster.api.get("NetworkPolicy", source_name, cluster.namespace))["spec"]
        ((to_it,),) = (rule["from"] for rule in source_rules["ingress"])
        assert selects(to_it, template) and not selects(to_it, client) and not source_rules.get("egress")
        assert len(rules["ingress"][0]["from"]) == 2
        way_out = (await cluster.api.get("NetworkPolicy", f"ask-{NAME}", cluster.namespace))["spec"]
        for callers in (way_out, rules["ingress"][0]["from"][0]):
            assert selects(callers, {"metadata": {"labels": {"run": "ward-app"}}})
            assert not selects(callers, client) and not selects(callers, template)
        to_server, to_name_server, _ = way_out["egress"]
        assert selects(to_server["to"][0], template) and not selects(to_server["to"][0], client)
        assert to_server["ports"] == rules["ingress"][0]["ports"]
        assert {"protocol": "UDP", "port": 53} in to_name_server["ports"]

        serve(the_hub, "21")
        assert (await hear(the_hub, "WaitingForModel", "20")).answers
        await evaluate(the_hub, cluster, "21", value="0.79", beside="hospitals.20", beside_value="0.84")
        older = await hear(the_hub, "KeptOlderVersion", "20")
        assert "Version 21 has auc 0.790 on this edge's data, and version 20 has 0.840" in older.message
        serve(the_hub, "21", rollout="")
        assert (await hear(the_hub, "Starting")).answers
        await deployed(cluster, "21")
        await hear(the_hub, "Serving", "21")

    the_hub.to_say.put_nowait(None)  # ends the session that the first agent had
    async with agent.working():  # on an empty disk, and the hub says nothing yet
        await the_hub.hear("datasets")
        await policy(cluster)
        while await left(cluster) != ["Service", "NetworkPolicy"]:
            await the_hub_rests()
        serve(the_hub, "21", rollout="")
        await hear(the_hub, "Refused")
        await policy(cluster, serve="Allow")
        await deployed(cluster, "21")
        await hear(the_hub, "Serving", "21")
        serve(the_hub)
        labels = "app.kubernetes.io/component=served-models"
        while await left(cluster) or [
            claim
            for claim in (
                await cluster.api.list("PersistentVolumeClaim", cluster.namespace, labels=labels)
            ).items
            if not claim["metadata"].get("deletionTimestamp")
        ]:
            await the_hub_rests()


async def test_under_a_release_the_measured_values_stay_at_the_edge(
    hub: tuple[agent_link.AgentsHub, str], cluster: kubernetes_edge.Cluster, agent: kubernetes_edge.Agent
) -> None:
    the_hub, _ = hub
    await policy(cluster, serve="Allow", release={"metrics": "Never"})
    async with agent.working():
        await the_hub.hear("datasets")
        serve(the_hub, "20")
        await hear(the_hub, "WaitingForModel")
        await evaluate(the_hub, cluster, "20")
        await deployed(cluster, "20")
        await hear(the_hub, "Serving", "20")
        serve(the_hub, "21")
        await hear(the_hub, "WaitingForModel", "20")
        await evaluate(the_hub, cluster, "21", value="0.79", beside="hospitals.20", beside_value="0.84")
        older = await hear(the_hub, "KeptOlderVersion", "20")
        assert "withholds the values" in older.message
        assert "0.79" not in str(older)


@pytest.mark.promise("A better model takes over at the hub and at edges without a failed request")
async def test_a_better_model_takes_over_while_the_older_one_answers(
    hub: tuple[agent_link.AgentsHub, str], cluster: kubernetes_edge.Cluster, agent: kubernetes_edge.Agent
) -> None:
    the_hub, _ = hub
    await policy(cluster, serve="Allow")
    async with agent.working():
        await the_hub.hear("datasets")
        serve(the_hub, "20")
        await hear(the_hub, "WaitingForModel")
        await evaluate(the_hub, cluster, "20")
        await deployed(cluster, "20")
        await hear(the_hub, "Serving", "20")

        serve(the_hub, "21")
        await hear(the_hub, "WaitingForModel", "20")
        client = await evaluate(
            the_hub, cluster, "21", value="0.85", beside="hospitals.20", beside_value="0.84"
        )
        assert {
            (mount["mountPath"], mount.get("subPath"), mount.get("readOnly", False))
            for mount in client["spec"]["containers"][0]["volumeMounts"]
            if mount["name"] == "models"
        } == {
            ("/hanse/models", "hospitals.21.d", False),
            ("/hanse/models/hospitals.20", "hospitals.20.d/hospitals.20", True),
        }
        # The container runtime must not have to create the inner mount point, because NFS may squash root.
        commands = [" ".join(container["command"]) for container in client["spec"]["initContainers"]]
        assert any(
            "--create hospitals.21.d --mount-points hospitals.20 --delete" in text for text in commands
        )
        assert (await hear(the_hub, "Starting")).answers
        assert len(await sources(cluster)) == 2  # a drain may still replace a pod of the older model
        deployment = await deployed(cluster, "21")
        (server,) = deployment["spec"]["template"]["spec"]["containers"]
        assert {"name": "HANSE_APPROVED_APP", "value": the_hub.app.digest} in server["env"]
        assert deployment["spec"]["strategy"]["rollingUpdate"]["maxUnavailable"] == 0
        await hear(the_hub, "Serving", "21")
        (source,) = await sources(cluster)
        assert "hospitals.21" in str(source["spec"])


async def test_the_model_of_a_signed_app_answers_until_its_key_is_removed(
    hub: tuple[agent_link.AgentsHub, str], cluster: kubernetes_edge.Cluster, agent: kubernetes_edge.Agent
) -> None:
    the_hub, key = hub[0], keys.generate()
    line = key.public_key().public_bytes(serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH)
    await cluster.apply("ConfigMap", "hanse-signing-keys", "v1", data={"board": line.decode()})
    await policy(cluster, serve="Allow", apps={"signedBy": ["board"]})
    async with agent.working():
        await the_hub.hear("datasets")
        serve(the_hub, "20")
        await hear(the_hub, "WaitingForModel")
        await evaluate(the_hub, cluster, "20", signatures.sign(the_hub.app.digest, key, 0))
        await deployed(cluster, "20")
        await cluster.api.delete("ConfigMap", "hanse-signing-keys", cluster.namespace)
        assert "has no such public key" in (await hear(the_hub, "Refused")).message


@pytest.mark.promise(
    "An edge keeps its models when its certificate expires, and its owner can still stop them"
)
@pytest.mark.parametrize("cause", ["no hub", "another CA"])
async def test_an_edge_serves_with_an_expired_certificate(
    cluster: kubernetes_edge.Cluster,
    agent: kubernetes_edge.Agent,
    monkeypatch: pytest.MonkeyPatch,
    cause: str,
) -> None:
    monkeypatch.setattr(tasks, "CLOCK_SECONDS", 0.1)
    await policy(cluster, serve="Allow")
    async with agent.working() as task:
        await agent.hub.hear("datasets")
        serve(agent.hub, "20")
        await evaluate(agent.hub, cluster, "20")
        await deployed(cluster, "20")
        await hear(agent.hub, "Serving", "20")
        agent.ahead = dt.timedelta(days=30)
        await asyncio.wait({task})
    assert await left(cluster) == list(KINDS)
    if cause == "another CA":
        (agent.tmp_path / "ca-pin").write_text(f"sha256:{'0' * 64}")
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        if cause == "no hub":
            agent.address = f"127.0.0.1:{refusing.getsockname()[1]}"
        async with agent.working() as task:
            await policy(cluster)
            while "Deployment" in await left(cluster):
                assert not task.done()
                await the_hub_rests()
            await policy(cluster, serve="Allow")
            await deployed(cluster, "20")


@pytest.mark.promise(
    "The owner of an offline edge can approve a served model, also before its approval expires"
)
async def test_an_offline_edge_asks_for_the_approval_of_its_model(
    cluster: kubernetes_edge.Cluster, agent: kubernetes_edge.Agent, control_plane: controlplane.ControlPlane
) -> None:
    async def approve(*arguments: str) -> str:
        command = [sys.executable, "-m", "hanse.cli.main", "approve", "cardiology/hospitals", *arguments]
        command += ["-n", cluster.namespace, "--kubeconfig", control_plane.kubeconfig]
        done = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return " ".join((done.stdout + done.stderr).split())

    async def read_request(**wanted: bool) -> dict[str, Any]:
        def matches(owner: dict[str, Any]) -> bool:
            requests = owner.get("status", {}).get("requests") or ()
            return [{"is_renewal": "warnings" in request} for request in requests] == [wanted]

        return (await cluster.until("EdgePolicy", matches))["status"]["requests"][0]

    await policy(cluster, serve="Allow")
    async with agent.working():
        await agent.hub.hear("datasets")
        serve(agent.hub, "20")
        await evaluate(agent.hub, cluster, "20")
        await deployed(cluster, "20")
        await hear(agent.hub, "Serving", "20")
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        agent.address, agent.ahead = f"127.0.0.1:{refusing.getsockname()[1]}", dt.timedelta(days=30)
        async with agent.working():
            await policy(cluster, serve="Allow", approval="Manual")
            request = await read_request(is_renewal=False)
            await approve("--yes", "--for", "32d")
            await deployed(cluster, "20")
            assert "stops serving" in (await read_request(is_renewal=True))["warnings"][0]

            # The same approval by this machine's clock, which `hanse approve` reads.
            now = dt.datetime.now(dt.UTC)
            agent.ahead = dt.timedelta(0)
            at, expires = now - dt.timedelta(days=30), now + dt.timedelta(days=2)
            verdict = approvals.Verdict(result="Approved", terms=request["terms"], at=at, expires=expires)
            metadata = {"annotations": {approvals.ANNOTATION: approvals.annotation_of([verdict])}}
            await cluster.api.patch("EdgePolicy", "owner", cluster.namespace, {"metadata": metadata})
            assert "stops serving when its approval expires" in await approve("--yes", "--for", "90d")
            await cluster.until("EdgePolicy", lambda owner: not owner["status"].get("requests"))
            assert "Deployment" in await left(cluster)


@pytest.mark.promise("A model that is served at an edge keeps its approval in an upgrade")
async def test_only_the_versions_of_an_earlier_agent_need_no_approval(
    cluster: kubernetes_edge.Cluster, agent: kubernetes_edge.Agent
) -> None:
    the_hub = agent.hub

    def evaluation(version: str) -> hanse_pb2.Assignment:
        evaluated = hanse_pb2.EvaluatedModel(service="heart", training="hospitals", version=version)
        assignment = the_hub.assignment(evaluates=evaluated, strategy="Evaluation", rounds=1)
        assignment.uid, assignment.name = f"again-{version}", f"again-{version}"
        return assignment

    await policy(cluster, serve="Allow")
    async with agent.working():
        await the_hub.hear("datasets")
        serve(the_hub, "20")
        await evaluate(the_hub, cluster, "20")
        await deployed(cluster, "20")
        await hear(the_hub, "Serving", "20")

    rules = [{"name": "cardiology-only", "serve": "Allow"}]
    await cluster.apply("EdgePolicy", "owner", "hanse.dev/v1alpha1", spec={"rules": rules})
    async with agent.working():
        await the_hub.hear("datasets")
        serve(the_hub, "20")
        await hear(the_hub, "Refused")
        owner = await cluster.until("EdgePolicy", lambda owner: owner.get("status", {}).get("requests"))
    (request,) = owner["status"]["requests"]

    # The record becomes one that 0.13.0 has taken over from 0.12.0.
    name = NAME + server_pods.CLAIM_SUFFIX
    claim = await cluster.api.get("PersistentVolumeClaim", name, cluster.namespace)
    record = json.loads(claim["metadata"]["annotations"][model_servers.RECORD_ANNOTATION])
    record["outdated"] = {}
    record["kept_approvals"]["hospitals.20"] = {
        "rules": [["owner", "cardiology-only"]],
        "service_terms": approvals.Terms.model_validate(request["terms"]).id,
        "dataset": "heart-disease",
        "code_digest": record["stored"]["hospitals.20"]["code_digest"],
        "client_images": [""],
    }
    metadata = {"annotations": {model_servers.RECORD_ANNOTATION: json.dumps(record)}}
    await cluster.api.patch("PersistentVolumeClaim", name, cluster.namespace, {"metadata": metadata})

    async with agent.working():
        await the_hub.hear("datasets")
        serve(the_hub, "21")
        await deployed(cluster, "20")
        assert "requires the owner's approval" in (await hear(the_hub, "Refused", "20")).message
    async with agent.working():
        await the_hub.hear("datasets")
        the_hub.want(evaluation("21"))
        assert (await the_hub.hear_state("WAITING")).reason == "ApprovalNeeded"
        the_hub.want(evaluation("20"))
        assert "again-20" in json.dumps(await cluster.pod())


async def test_the_policy_decides_about_the_training_and_the_image_that_run(
    cluster: kubernetes_edge.Cluster, agent: kubernetes_edge.Agent
) -> None:
    await policy(cluster, serve="Allow", trainings=[{"namespace": "cardiology", "name": "hospitals"}])
    async with agent.working():
        await agent.hub.hear("datasets")
        serve(agent.hub, "20")
        await evaluate(agent.hub, cluster, "20")
        before = await deployed(cluster, "20")
        await hear(agent.hub, "Serving", "20")
        other = served_models.ServedModel(
            "cardiology", "heart", "other", "5", "heart-disease", image="other:1"
        )
        models = hanse_pb2.ServedModels(models=[served_models.to_wire(other)])
        agent.hub.to_say.put_nowait(hanse_pb2.HubMessage(served=models))
        await hear(agent.hub, "Refused", "20")
        assert (await deployed(cluster, "20"))["spec"]["template"] == before["spec"]["template"]
        await policy(
            cluster,
            serve="Allow",
            trainings=[{"namespace": "cardiology", "name": "other"}],
            images=["other:1"],
        )
        assert (await hear(agent.hub, "Refused")).needed == "other.5"
        assert "Deployment" not in await left(cluster)


async def the_hub_rests() -> None:
    """Wait a moment for a change that no event shows."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(0.1):
            await asyncio.Event().wait()


async def test_the_claim_of_a_filtered_client_goes_to_no_other_data_set(
    cluster: kubernetes_edge.Cluster, agent: kubernetes_edge.Agent
) -> None:
    spec = {"name": "weather", "volume": {"configMap": {"name": "heart-rows"}}}
    await cluster.apply("EdgeDataset", "weather", "hanse.dev/v1alpha1", spec=spec)
    allow = {"effect": "Allow", "serve": "Allow", "approval": "Automatic"}
    rules = [
        {**allow, "name": "strict", "datasets": ["heart-disease"], "release": {}},
        {**allow, "name": "lax", "datasets": ["weather"]},
    ]
    await cluster.apply("EdgePolicy", "owner", "hanse.dev/v1alpha1", spec={"rules": rules})
    evaluated = hanse_pb2.EvaluatedModel(service="heart", training="hospitals", version="20")
    strict, lax = (
        agent.hub.assignment(evaluates=evaluated, strategy="Evaluation", rounds=1) for _ in range(2)
    )
    lax.uid, lax.dataset = "u2", "weather"
    async with agent.working():
        await agent.hub.hear("datasets")
        serve(agent.hub, "20")
        await hear(agent.hub, "WaitingForModel")
        agent.hub.want(strict)
        await cluster.pod()
        agent.hub.want(strict, lax)
        assert "stay with one dataset" in (await agent.hub.hear_state("FAILED")).message


async def test_a_model_is_not_stored_on_the_claim_of_an_agent_that_has_just_left(
    cluster: kubernetes_edge.Cluster, agent: kubernetes_edge.Agent
) -> None:
    await policy(cluster, serve="Allow")
    async with agent.working():
        await agent.hub.hear("datasets")
        serve(agent.hub, "20")
        await evaluate(agent.hub, cluster, "20")
        await hear(agent.hub, "Starting")
    labels = "app.kubernetes.io/component=served-models"
    await cluster.api.delete_all("PersistentVolumeClaim", cluster.namespace, labels=labels)
    async with agent.working():
        await agent.hub.hear("datasets")
        serve(agent.hub, "20")
        assert (await hear(agent.hub, "WaitingForModel")).needs_evaluation


@pytest.mark.promise("An owner limits the pods of a model service, and can demand TLS")
async def test_the_owner_limits_replicas_and_names_a_secret(
    hub: tuple[agent_link.AgentsHub, str], cluster: kubernetes_edge.Cluster, agent: kubernetes_edge.Agent
) -> None:
    the_hub, _ = hub
    with pytest.raises(errors.Invalid, match="Hanse's own"):
        await policy(cluster, serve="Allow", serveTls={"secretName": "hanse-agent-identity"})
    await policy(cluster, serve="Allow", limits={"replicas": 1})
    async with agent.working():
        await the_hub.hear("datasets")
        serve(the_hub, "20")
        await hear(the_hub, "WaitingForModel")
        await evaluate(the_hub, cluster, "20")
        template = (await deployed(cluster, "20"))["spec"]["template"]
        assert "allows at most 1" in (await hear(the_hub, "Serving", "20")).message
        assert (await cluster.api.get("Deployment", NAME, cluster.namespace))["spec"]["replicas"] == 1
        assert "HorizontalPodAutoscaler" not in await left(cluster)
        metadata = {"name": "plain", "namespace": cluster.namespace, "labels": template["metadata"]["labels"]}
        await cluster.api.create(
            {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]}
        )

        rules = [
            {"name": "lax", "serve": "Allow", "approval": "Automatic"},
            {"name": "tls", "serveTls": {"secretName": "ward"}},
        ]
        await cluster.apply("EdgePolicy", "owner", "hanse.dev/v1alpha1", spec={"rules": rules})
        assert "without TLS are being stopped" in (await hear(the_hub, "Starting")).message
        spec = (await cluster.api.get("Deployment", NAME, cluster.namespace))["spec"]
        assert spec["strategy"]["rollingUpdate"]["maxUnavailable"] == "100%"
        pod = spec["template"]["spec"]
        mounted = {mount["name"] for mount in pod["containers"][0]["volumeMounts"]}
        secrets = [volume for volume in pod["volumes"] if "secret" in volume and volume["name"] in mounted]
        assert [volume["secret"]["secretName"] for volume in secrets] == ["ward"]  # and not the source's key
        assert "--tls" in pod["containers"][0]["command"]
        assert pod["containers"][0]["readinessProbe"]["httpGet"]["scheme"] == "HTTPS"
        assert (await cluster.api.get("Service", NAME, cluster.namespace))["spec"]["ports"][0]["port"] == 443


async def test_a_service_cannot_take_the_objects_of_another_teams_service(
    hub: tuple[agent_link.AgentsHub, str], cluster: kubernetes_edge.Cluster, agent: kubernetes_edge.Agent
) -> None:
    """The team `cardiology-x` gets a digest in its names, which the team `cardiology` can spell out."""
    the_hub, _ = hub
    name = server_pods.name_of("cardiology-x", "heart")
    first, second = (
        hanse_pb2.ServedModel(
            namespace=namespace, name=service, training="hospitals", version="20", dataset="heart-disease",
            app_digest=the_hub.app.digest, minimum_replicas=1, maximum_replicas=1,
        )
        for namespace, service in (("cardiology-x", "heart"), ("cardiology", name.split("-", 2)[2]))
    )  # fmt: skip
    record = choice.Record("hub", served_models.from_wire(first))
    metadata = {
        "name": f"{name}-models",
        "namespace": cluster.namespace,
        "labels": dict(model_servers.LABELS),
        "annotations": {model_servers.RECORD_ANNOTATION: choice.to_text(record)},
    }
    await cluster.api.create(kube_objects.claim(metadata, "1Gi", ""))
    await policy(cluster, serve="Allow")

    def want(*models: hanse_pb2.ServedModel) -> None:
        the_hub.to_say.put_nowait(hanse_pb2.HubMessage(served=hanse_pb2.ServedModels(models=models)))

    async with agent.working():
        await the_hub.hear("datasets")
        want(second, first)
        refused = await hear(the_hub, "Failed")
        assert refused.namespace == "cardiology" and "another name" in refused.message
        first.version = "21"
        want(first)
        while "Version 21" not in (await hear(the_hub, "WaitingForModel")).message:
            pass
        claim = await cluster.api.get("PersistentVolumeClaim", f"{name}-models", cluster.namespace)
        assert "deletionTimestamp" not in claim["metadata"]


async def test_a_client_that_stores_no_state_keeps_the_edge_at_its_version(
    cluster: kubernetes_edge.Cluster, agent: kubernetes_edge.Agent, tmp_path: pathlib.Path
) -> None:
    the_hub = agent.hub
    the_hub.app = bundle.pack(personal_app.write(tmp_path / "personal"))
    await policy(cluster, serve="Allow")
    async with agent.working():
        await the_hub.hear("datasets")
        serve(the_hub, "20")
        await hear(the_hub, "WaitingForModel")
        await evaluate(the_hub, cluster, "20", has_state=True)
        template = (await deployed(cluster, "20"))["spec"]["template"]
        assert template["spec"]["containers"][0]["command"][-2:] == ["--personal-state", "heart-disease"]
        await hear(the_hub, "Serving", "20")

        serve(the_hub, "21")
        await hear(the_hub, "WaitingForModel", "20")
        await evaluate(the_hub, cluster, "21", value="0.9", beside="hospitals.20", beside_value="0.84")
        assert "state, which its client has not stored" in (await hear(the_hub, "Refused", "20")).message
