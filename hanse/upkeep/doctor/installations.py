"""A hub or an edge as it is installed."""

from __future__ import annotations

import dataclasses
import json
from pathlib import Path
from typing import Any

from federation.api import cluster, dataset, meta, policy, service, training
from federation.kube import client, errors, stores
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.installation import edge_manifests
from hanse.upkeep.doctor import findings, requirements


@dataclasses.dataclass(frozen=True)
class Side:
    """How the two sides differ.

    program: the main container. Its Deployment and its ConfigMap are `hanse-PROGRAM`.
    workload: what it starts for a training.
    closed_port: a port of its pod that NetworkPolicies close to other pods of the namespace.
    repair: the step that brings back what the manifests contain.
    """

    name: str
    namespace: str
    program: str
    workload: str
    settings_class: str
    closed_port: int
    resources: tuple[type[meta.Resource], ...]
    repair: str

    @property
    def deployment(self) -> str:
        return f"hanse-{self.program}"

    def requirements_in(self, root: Path) -> requirements.Requirements:
        """Return what this side needs in the release whose files are in this directory."""
        names = [f"{resource.INFO.plural}.{meta.GROUP}" for resource in self.resources]
        return requirements.of_files(root, self.name, names)


HUB = Side(
    name="hub",
    namespace=kube_api.HUB_NAMESPACE,
    program="coordinator",
    workload="aggregator",
    settings_class="coordinator.operator.config:CoordinatorConfig",
    closed_port=8081,
    resources=(training.FederatedTraining, cluster.EdgeCluster, service.ModelService),
    repair="apply the hub's manifests or chart again",
)
EDGE = Side(
    name="edge",
    namespace=edge_manifests.NAMESPACE,
    program="agent",
    workload="client",
    settings_class="edge_agent.agent.config:AgentConfig",
    closed_port=8444,
    resources=(dataset.EdgeDataset, policy.EdgePolicy),
    repair="run `hanse join --apply`, or apply the edge's chart again",
)


@dataclasses.dataclass
class Installation:
    """What the checks of one side share. hub_address, timeout_seconds: the command's options."""

    session: Session
    side: Side
    deployment: client.Object
    hub_address: str
    timeout_seconds: float
    pod_reports: dict[str, dict[str, Any]] = dataclasses.field(default_factory=dict)
    """What `probes` has seen, so that each runs once."""
    needs: requirements.Requirements | None = None
    """What its release needs, once a check has asked."""

    @property
    def api(self) -> client.Client:
        return self.session.api

    @property
    def namespace(self) -> str:
        return str(self.deployment["metadata"]["namespace"])

    @property
    def pod_spec(self) -> client.Object:
        return dict(self.deployment["spec"]["template"]["spec"])

    def kubectl(self, arguments: str) -> str:
        return "`" + self.session.kubectl("-n", self.namespace, arguments) + "`"

    async def find(self, kind: str, name: str) -> client.Object | None:
        return await stores.find(self.api, kind, name, self.namespace)

    async def pods(self) -> list[client.Object]:
        """Return the Deployment's pods, without those that are ending or were evicted."""
        labels = self.deployment["spec"]["selector"]["matchLabels"]
        listing = await self.api.list("Pod", self.namespace, labels=",".join(map("=".join, labels.items())))
        return [
            pod
            for pod in listing.items
            if "deletionTimestamp" not in pod["metadata"]
            and pod["status"].get("phase") not in ("Failed", "Succeeded")
        ]

    async def settings_text(self) -> str:
        config_map = await self.find("ConfigMap", self.side.deployment) or {}
        return str((config_map.get("data") or {}).get("config.json", ""))

    async def setting(self, name: str, default: Any = "") -> Any:
        """Return a setting of the section `kubernetes`. Raises: NotChecked."""
        try:
            return json.loads(await self.settings_text())["kubernetes"].get(name) or default
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            raise findings.NotChecked("the settings cannot be read") from error


async def deployments(api: client.Client, namespace: str) -> list[tuple[Side, client.Object]]:
    """Return the sides that this cluster has; it may have both. Raises: Refused, KubernetesError."""
    installed, refusal = [], None
    for side in (HUB, EDGE):
        try:
            installed.append(
                (side, await api.get("Deployment", side.deployment, namespace or side.namespace))
            )
        except errors.NotFound:
            continue
        except errors.Forbidden as error:  # the operator of one side may not read the other's namespace
            refusal = error
    if not installed:
        raise refusal or Refused(
            f"this cluster has neither a hub in namespace {namespace or HUB.namespace} nor an edge in "
            f"{namespace or EDGE.namespace}; choose another --context, or pass the namespace with -n"
        )
    return installed
