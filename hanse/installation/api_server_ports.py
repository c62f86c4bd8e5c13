"""Lets the agent or the coordinator reach an API server on a port that the manifests do not list.

Pods connect to the Service `kubernetes` on port 443. But most network plugins apply a NetworkPolicy to the
port behind a Service, such as minikube's 8443.
"""

from __future__ import annotations

from federation.kube import client, errors
from hanse.common.api_server import kube_api
from hanse.installation import edge_manifests


async def find(api: client.Client) -> set[int]:
    """Return the ports behind the Service `kubernetes`, or none if the user cannot read them."""
    try:
        endpoints = await api.get("EndpointSlice", "kubernetes", "default")
    except (errors.Forbidden, errors.NotFound):
        return set()
    return {port["port"] for port in endpoints.get("ports") or () if port.get("port")}


def allow(manifest: edge_manifests.Manifest, ports: set[int]) -> edge_manifests.Manifest:
    """Return the program's NetworkPolicy with these ports too. Return any other manifest as it is."""
    programs = (edge_manifests.AGENT, kube_api.COORDINATOR)
    if manifest["kind"] != "NetworkPolicy" or manifest["metadata"]["name"] not in programs:
        return manifest
    rule, *other_rules = manifest["spec"]["egress"]  # the first is for the API server
    missing_ports = ports - {entry["port"] for entry in rule["ports"]}
    added = [{"protocol": "TCP", "port": port} for port in sorted(missing_ports)]
    wider_rule = {**rule, "ports": [*rule["ports"], *added]}
    return {**manifest, "spec": {**manifest["spec"], "egress": [wider_rule, *other_rules]}}
