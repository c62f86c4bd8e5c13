"""Lets the agent reach an API server on a port that the manifests do not list, such as minikube's 8443.

Pods connect to the Service `kubernetes` on port 443. But most network plugins apply a NetworkPolicy to the
port behind a Service.
"""

from __future__ import annotations

from federation.kube import client, errors
from hanse.edge.membership import edge_manifests


async def find(api: client.Client) -> set[int]:
    """Return the ports behind the Service `kubernetes`, or none if the user cannot read them."""
    try:
        endpoints = await api.get("EndpointSlice", "kubernetes", "default")
    except (errors.Forbidden, errors.NotFound):
        return set()
    return {port["port"] for port in endpoints.get("ports") or () if port.get("port")}


def allow(manifest: edge_manifests.Manifest, ports: set[int]) -> edge_manifests.Manifest:
    """Return the agent's NetworkPolicy with these ports too. Return any other manifest as it is."""
    if (manifest["kind"], manifest["metadata"]["name"]) != ("NetworkPolicy", edge_manifests.AGENT):
        return manifest
    (rule,) = manifest["spec"]["egress"]
    missing_ports = ports - {entry["port"] for entry in rule["ports"]}
    added = [{"protocol": "TCP", "port": port} for port in sorted(missing_ports)]
    wider_rule = {**rule, "ports": [*rule["ports"], *added]}
    return {**manifest, "spec": {**manifest["spec"], "egress": [wider_rule]}}
