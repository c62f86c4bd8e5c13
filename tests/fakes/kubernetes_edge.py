"""An edge's namespace on a real API server, and the agent that works in it."""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
import pathlib
import uuid
from collections.abc import AsyncIterator
from typing import Any

import pytest
import yaml

from edge_agent.agent import config as configs
from edge_agent.agent.clients import client_workloads
from edge_agent.agent.platforms import on_kubernetes
from federation.kube import client
from tests.fakes import agent_link, controlplane, resources

hub = agent_link.hub
MANIFESTS = pathlib.Path(__file__).parents[2] / "manifests" / "edge" / "base" / "rbac.yaml"
(RULES,) = (
    document["rules"] for document in yaml.safe_load_all(MANIFESTS.read_text()) if document["kind"] == "Role"
)
"""All that the agent may do, as it is installed; so what is missing there fails here."""
CLIENTS = "app.kubernetes.io/component=client"


class Cluster:
    """One namespace as its owner sees it, and the node that the test plays."""

    def __init__(self, api: client.Client, namespace: str) -> None:
        self.api = api
        self.namespace = namespace

    async def apply(self, kind: str, name: str, api_version: str = "v1", **fields: Any) -> None:
        await self.api.apply(
            {
                "apiVersion": api_version,
                "kind": kind,
                "metadata": {"name": name, "namespace": self.namespace},
                **fields,
            }
        )

    async def dataset(self, **volume: Any) -> None:
        await self.apply(
            "EdgeDataset",
            "heart",
            "hanse.dev/v1alpha1",
            spec={
                "name": "heart-disease",
                "volume": volume or {"configMap": {"name": "heart-rows"}},
                "mountPath": "/data",
                "nodeConfig": {"data-path": "$(MOUNT_PATH)/rows.csv"},
                "declare": {"examples": 294},
            },
        )

    async def policy(self, effect: str) -> None:
        rules = [{"name": "cardiology-only", "effect": effect, "approval": "Automatic"}]
        await self.apply("EdgePolicy", "owner", "hanse.dev/v1alpha1", spec={"rules": rules})

    async def until(self, kind: str, predicate: Any, labels: str = "") -> dict[str, Any]:
        """Return the first object of which `predicate` is true, now or as soon as it is."""
        listing = await self.api.list(kind, self.namespace, labels=labels)
        for item in listing.items:
            if predicate(item):
                return item
        async for change in self.api.watch(kind, listing.resource_version, self.namespace, labels=labels):
            if change.type != "DELETED" and predicate(change.object):
                return change.object
        raise AssertionError

    async def pod(self) -> dict[str, Any]:
        return await self.until("Pod", lambda pod: not pod["metadata"].get("deletionTimestamp"), CLIENTS)

    async def say(self, pod: dict[str, Any], **status: Any) -> None:
        """Say of a pod what its kubelet or the scheduler would."""
        name = pod["metadata"]["name"]
        await self.api.patch("Pod", name, self.namespace, {"status": status}, subresource="status")

    async def runs(self, pod: dict[str, Any]) -> None:
        state = {"running": {"startedAt": "2026-01-01T00:00:00Z"}}
        await self.say(pod, phase="Running", containerStatuses=[container(state)])

    async def left(self) -> list[str]:
        """Return what there is of clients."""
        leftovers = []
        for kind in ("Job", "Pod", "Secret", "ConfigMap", "NetworkPolicy"):
            listing = await self.api.list(kind, self.namespace, labels=CLIENTS)
            for item in listing.items:
                about = item["metadata"]
                deleted = about.get("deletionTimestamp")
                leftovers.append(f"{kind} {about['name']}" + (f", deleted at {deleted}" if deleted else ""))
        return leftovers

    async def emptied(self) -> None:
        """Wait until there is nothing of clients: a Job that is deleted goes a moment after its pod."""
        while await self.left():  # noqa: ASYNC110
            await asyncio.sleep(0.1)

    async def condition(self, kind: str, type_: str, status: str) -> dict[str, Any]:
        """Return the condition, once it has that status."""

        def of(item: dict[str, Any]) -> dict[str, Any]:
            listed = (item.get("status") or {}).get("conditions", [])
            return next(
                (entry for entry in listed if entry["type"] == type_ and entry["status"] == status), {}
            )

        return of(await self.until(kind, of))


def container(state: dict[str, Any]) -> dict[str, Any]:
    return {"name": "main", "image": "i", "imageID": "i", "ready": True, "restartCount": 0, "state": state}


@pytest.fixture
async def cluster(control_plane: controlplane.ControlPlane) -> AsyncIterator[Cluster]:
    """Yield a namespace with a dataset and a policy, in which the user `nobody` has the agent's
    permissions.
    """
    async with await client.Client.connect(control_plane.kubeconfig) as api:
        name = f"edge-{uuid.uuid4().hex[:8]}"
        await api.apply(resources.namespace(name))
        edge = Cluster(api, name)
        group = "rbac.authorization.k8s.io"
        await edge.apply("Role", "agent", f"{group}/v1", rules=RULES)
        await edge.apply(
            "RoleBinding",
            "agent",
            f"{group}/v1",
            roleRef={"apiGroup": group, "kind": "Role", "name": "agent"},
            subjects=[{"apiGroup": group, "kind": "User", "name": "nobody"}],
        )
        await edge.apply("ConfigMap", "heart-rows", data={"rows.csv": "1,2,3"})
        await edge.apply("Service", "hanse-gate", spec={"ports": [{"port": 8444}]})
        await edge.dataset()
        await edge.policy("Allow")
        yield edge
        await api.delete("Namespace", name)


class Agent:
    """An agent's configuration, on a separate disk. `working` runs one."""

    def __init__(
        self,
        tmp_path: pathlib.Path,
        the_hub: agent_link.AgentsHub,
        address: str,
        cluster: Cluster,
        plane: controlplane.ControlPlane,
    ) -> None:
        self.hub = the_hub
        (tmp_path / "token").write_text("hanse_1.secret\n")
        (tmp_path / "ca-pin").write_text(the_hub.authority.pin + "\n")
        self.kubernetes = configs.KubernetesConfig(
            namespace=cluster.namespace,
            client_image="client:1",
            kubeconfig=plane.kubeconfig_for("nobody"),
        )
        self.tmp_path = tmp_path
        self.address = address
        self.settings: dict[str, object] = {}
        self.restarts = 0
        self.stop = asyncio.Event()
        self.ahead = dt.timedelta(0)
        """How far its clock is ahead of this machine's."""

    @contextlib.asynccontextmanager
    async def working(self) -> AsyncIterator[asyncio.Task[None]]:
        """Run an agent on an empty disk until the block ends, and stop it as SIGTERM does."""
        self.restarts += 1
        config = configs.AgentConfig(
            cluster=agent_link.CLUSTER.cluster,
            enrollment_address=self.address,
            token_file=self.tmp_path / "token",
            ca_pin_file=self.tmp_path / "ca-pin",
            trust_domain=agent_link.CLUSTER.trust_domain,
            state_directory=self.paths.state_directory,
            kubernetes=self.kubernetes,
            stop_grace_seconds=1,
            **self.settings,
        )
        self.stop = stop = asyncio.Event()
        task = asyncio.create_task(on_kubernetes.run(config, self.kubernetes, stop, self._now))
        try:
            yield task
        finally:
            stop.set()
            await asyncio.wait({task})
            task.exception()

    @property
    def paths(self) -> client_workloads.AgentPaths:
        return client_workloads.AgentPaths(self.tmp_path / f"state-{self.restarts}")

    def _now(self) -> dt.datetime:
        return dt.datetime.now(dt.UTC) + self.ahead


@pytest.fixture
def agent(
    hub: tuple[agent_link.AgentsHub, str],
    cluster: Cluster,
    control_plane: controlplane.ControlPlane,
    tmp_path: pathlib.Path,
) -> Agent:
    the_hub, address = hub
    return Agent(tmp_path, the_hub, address, cluster, control_plane)
