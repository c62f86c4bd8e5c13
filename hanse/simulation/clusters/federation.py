"""Installs a federation on a lab's clusters: the hub, the joined edges, and each owner's resources.

`hanse simulate --on` and the tests on clusters use it. It runs the commands that README gives to hub
administrators and edge owners.
"""

from __future__ import annotations

import asyncio
import json
import os
import time
from collections.abc import Callable, Sequence
from typing import Any

import yaml

from federation.runtime import pod_defaults
from federation.system import library_settings
from federation.wire.network import addresses
from hanse.common.api_server import kube_api
from hanse.common.installed import bundled
from hanse.common.session.errors import SimulationFailed
from hanse.simulation.clusters import commands
from hanse.simulation.lab import base
from hanse.simulation.lab import interface as labs

HUB_NAMESPACE = kube_api.HUB_NAMESPACE
EDGE_NAMESPACE = kube_api.EDGE_NAMESPACE
REGISTRY = "localhost/hanse"
READY_SECONDS = int(labs.READY_TIMEOUT_SECONDS)

Progress = Callable[[str], None]


class Federation:
    """A federation on a lab. The caller creates and deletes the lab."""

    def __init__(self, lab: base.Lab, on_progress: Progress) -> None:
        self._lab = lab
        self._on_progress = on_progress

    @property
    def hub_address(self) -> str:
        """The hub's address for edges, as host:port."""
        return addresses.join(self._lab.hub_address, labs.HUB_NODE_PORT)

    async def kubectl(self, cluster: str, *arguments: str, stdin: str | None = None) -> str:
        """Run kubectl on a cluster. Raises: SimulationFailed."""
        argv = (*self._lab.kubectl(cluster), *arguments)
        title = f"kubectl {' '.join(arguments[:3])} on {cluster}"
        return await commands.run(argv, self._lab.kubeconfig(cluster), stdin=stdin, title=title)

    async def hanse(self, cluster: str, *arguments: str) -> str:
        """Run hanse on a cluster. Raises: SimulationFailed."""
        return await commands.hanse(*arguments, kubeconfig=self._lab.kubeconfig(cluster))

    async def apply(self, cluster: str, objects: Sequence[dict[str, Any]]) -> None:
        """Apply objects on a cluster, in order. Raises: SimulationFailed."""
        text = yaml.safe_dump_all(objects, sort_keys=False)
        await self.kubectl(cluster, "apply", "--server-side", "--force-conflicts", "-f", "-", stdin=text)

    async def install_hub(self) -> None:
        """Install the coordinator, and wait until edges can connect. Raises: SimulationFailed."""
        self._on_progress("installing the coordinator on the hub")
        await asyncio.to_thread(self._lab.share_directory, labs.HUB, bundled.CRDS)
        manifests = await asyncio.to_thread(self._lab.share_directory, labs.HUB, bundled.MANIFESTS)
        for part in ("setup", "lab"):
            directory = str(manifests / "hub" / part)
            await self.kubectl(labs.HUB, "apply", "--server-side", "--force-conflicts", "-k", directory)
        rollout = ("rollout", "status", "deployment/hanse-coordinator", "-n", HUB_NAMESPACE)
        await self.kubectl(labs.HUB, *rollout, f"--timeout={READY_SECONDS}s")
        await self._leader()

    async def _leader(self) -> None:
        """Wait until one replica is the leader. Before that, no join tokens can be created."""
        selector = ("get", "pods", "-n", HUB_NAMESPACE, "-l", "hanse.dev/leader=true", "-o", "name")
        deadline = time.monotonic() + READY_SECONDS
        while not (await self.kubectl(labs.HUB, *selector)).strip():
            if time.monotonic() > deadline:
                raise SimulationFailed(
                    "the hub's coordinators have elected no leader; see its log with kubectl logs -n "
                    f"{HUB_NAMESPACE} deployment/hanse-coordinator"
                )
            await asyncio.sleep(0.5)

    async def renew(self, edges: Sequence[str]) -> None:
        """Restart the hub and the edges that have already joined, so that they use newly loaded images.

        A lab's images keep their names, so pods are not restarted automatically. Raises: SimulationFailed.
        """
        if not edges:
            return
        self._on_progress("restarting the running components with the new images")
        hub = (labs.HUB, HUB_NAMESPACE, "deployment/hanse-coordinator")
        places = [hub, *((edge, EDGE_NAMESPACE, "deployment/hanse-agent") for edge in edges)]
        for cluster, namespace, deployment in places:
            await self.kubectl(cluster, "rollout", "restart", deployment, "-n", namespace)
        for cluster, namespace, deployment in places:
            timeout = f"--timeout={READY_SECONDS}s"
            await self.kubectl(cluster, "rollout", "status", deployment, "-n", namespace, timeout)
        await self._leader()

    async def join(self, edge: str, *, approve: bool = True) -> None:
        """Create a join token on the hub and join the edge with it, like the two operators do."""
        flags = ("--approve",) if approve else ()
        created = await self.hanse(
            labs.HUB, "token", "create", "--cluster", edge, "--hub", self.hub_address, *flags, "-o", "json"
        )
        token = json.loads(created)
        arguments = ("--token", token["token"], "--ca-hash", token["caHash"], "--name", edge)
        await self.hanse(edge, "join", self.hub_address, *arguments, "--registry", REGISTRY, "--apply")
        self._on_progress(f"{edge} joined")
        await self._pass_on_cpu_kernels(edge)

    async def _pass_on_cpu_kernels(self, edge: str) -> None:
        """The edge's pods run on this machine's processor, so its clients need the same settings for it."""
        if names := [name for name in library_settings.CPU_KERNELS if os.environ.get(name)]:
            variables = [{"name": name, "value": os.environ[name]} for name in names]
            config_map = {
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": {"name": pod_defaults.CONFIG_MAP, "namespace": EDGE_NAMESPACE},
                "data": {pod_defaults.KEY: yaml.safe_dump({"env": variables})},
            }
            await self.apply(edge, [config_map])
            self._on_progress(f"the clients of {edge} get this machine's {' and '.join(names)}")

    async def join_all(self, edges: Sequence[str]) -> None:
        if not edges:
            return
        self._on_progress(f"joining {len(edges)} {'edge' if len(edges) == 1 else 'edges'}")
        await asyncio.gather(*(self.join(edge) for edge in edges))

    async def mark_simulated(self, edge: str) -> None:
        """Make an edge's agent show all errors and let undeclared records pass. Raises: SimulationFailed."""
        config_map = ("configmap", "hanse-agent", "-n", EDGE_NAMESPACE)
        settings = json.loads(
            await self.kubectl(edge, "get", *config_map, r"-o=jsonpath={.data.config\.json}")
        )
        if settings.get("is_simulated"):
            return
        patch = {"data": {"config.json": json.dumps(settings | {"is_simulated": True}, indent=2)}}
        await self.kubectl(edge, "patch", *config_map, "--type=merge", "-p", json.dumps(patch))
        agent = ("deployment/hanse-agent", "-n", EDGE_NAMESPACE)
        await self.kubectl(edge, "rollout", "restart", *agent)
        await self.kubectl(edge, "rollout", "status", *agent, f"--timeout={READY_SECONDS}s")

    async def gate_key(self, edge: str) -> str:
        """Return the key of an edge that has a policy. Raises: SimulationFailed."""
        published = ("--for=jsonpath={.status.gateKey}", f"--timeout={READY_SECONDS}s")
        await self.kubectl(edge, "wait", "edgepolicy", "--all", "-n", EDGE_NAMESPACE, *published)
        return (await self.hanse(edge, "gate", "key")).strip()

    async def has_agent(self, edge: str) -> bool:
        """Whether this edge has already joined."""
        deployment = await self.kubectl(
            edge, "get", "deployment", "hanse-agent", "-n", EDGE_NAMESPACE, "--ignore-not-found", "-o", "name"
        )
        return bool(deployment.strip())
