"""Lets the agent notify the hub when `hanse leave` runs: annotates the agent's pod and waits for the receipt.

Only the agent can reach the hub, and only while its pod runs. An unreachable agent or hub does not block the
command.
"""

from __future__ import annotations

import dataclasses
import json

from federation.api import leaving
from federation.kube import client, errors
from hanse.common.api_server import kube_api
from hanse.edge.membership import join_progress
from hanse.installation import edge_manifests

_CERTIFICATE = "tls.crt"
"""This key exists in the agent's Secret once it has joined."""


@dataclasses.dataclass
class Notice:
    """The cluster's name, whether it has joined, and whether the hub has confirmed its departure."""

    cluster: str = ""
    is_member: bool = False
    is_delivered: bool = False

    @property
    def name(self) -> str:
        """The cluster's name for a command, or a placeholder if the name is unknown."""
        return self.cluster or "NAME"

    def sentence(self) -> str:
        if self.is_delivered:
            return (
                f"the hub knows that {self._identity} left, and its certificates are no longer valid; "
                f"to return, join with a token from `hanse token create --cluster {self.name}`"
            )
        return (
            f"the hub could not be notified: it lists {self._identity} as disconnected, and trainings may "
            f"wait for it; its administrator can remove it with `hanse clusters expel {self.name}`"
        )

    @property
    def _identity(self) -> str:
        return self.cluster or "this cluster"

    async def prepare(self, api: client.Client, namespace: str) -> None:
        """Read the cluster's name, and whether it has joined."""
        configuration = await kube_api.absent_is_none(
            api.get("ConfigMap", edge_manifests.CONFIGURATION, namespace)
        )
        self.cluster = _name(configuration) or self.cluster
        identity = await kube_api.absent_is_none(api.get("Secret", edge_manifests.IDENTITY_SECRET, namespace))
        self.is_member = _CERTIFICATE in ((identity or {}).get("data") or {})

    async def begin(self, api: client.Client, namespace: str) -> None:
        """Annotate the agent's pods, so that they notify the hub when they end."""
        agents = (await api.list("Pod", namespace, labels=join_progress.AGENT_PODS)).items
        if not agents:
            return  # an existing receipt belongs to this membership: an earlier `hanse leave` was interrupted
        await kube_api.existed(api.delete("ConfigMap", leaving.RECEIPT, namespace))
        for agent in agents:
            mark = {"metadata": {"annotations": {leaving.MARK: "true"}}}
            await kube_api.existed(api.patch("Pod", agent["metadata"]["name"], namespace, mark))

    async def read_receipt(self, api: client.Client, namespace: str) -> None:
        """Check whether the agent, which has ended, has notified the hub."""
        try:
            await api.get("ConfigMap", leaving.RECEIPT, namespace)
        except errors.NotFound:
            return
        self.is_delivered = True


def _name(configuration: client.Object | None) -> str:
    try:
        return str(json.loads((configuration or {})["data"]["config.json"])["cluster"])
    except (KeyError, TypeError, ValueError):
        return ""
