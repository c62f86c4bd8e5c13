"""The checks of what keeps an edge's agent from returning: its node, its volume, and their deletion."""

from __future__ import annotations

from collections.abc import Sequence

from federation.api.statuses import conditions
from federation.kube import client, stores
from hanse.edge.membership import gate_mounts, join_progress
from hanse.installation import edge_manifests
from hanse.upkeep.doctor import findings
from hanse.upkeep.doctor.common_checks import Findings
from hanse.upkeep.doctor.installations import Installation

_OUT_OF_SERVICE = "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"
_MOVE = 'choose storage in the network, as "When a node is lost" in docs/operate/resilience.md describes'


async def node_loss(edge: Installation) -> Findings:
    name = gate_mounts.claim_of(edge.deployment)
    claim = await edge.find("PersistentVolumeClaim", name) if name else None
    if name and (fault := gate_mounts.fault(claim)):
        yield findings.failed(f"PVC {name} {fault}, so no new agent starts", "run `hanse join --apply`")
        return
    nodes = (await edge.api.list("Node")).items
    volume = await stores.find(edge.api, "PersistentVolume", claim["spec"]["volumeName"]) if claim else None
    usable = nodes_of(volume, nodes) if volume else nodes
    if volume is not None and len(usable) == 1 and (len(nodes) > 1 or not _takes_pods(usable[0])):
        yield _of_only_node(edge, name, usable[0])
    elif volume is not None and not usable:
        yield findings.failed(f"the volume of PVC {name} is on a node that no longer exists", _MOVE)
    elif volume is not None and "hostPath" in volume["spec"] and len(usable) > 1:
        yield findings.warning(
            f"PVC {name} is a directory of whichever node runs the agent, so a move may hide the audit log",
            _MOVE,
        )
    else:
        agents = (await edge.api.list("Pod", edge.namespace, labels=join_progress.AGENT_PODS)).items
        lost = {node["metadata"]["name"] for node in nodes if not conditions.is_true(node, "Ready")}
        for node_name in sorted(lost & {pod["spec"].get("nodeName") for pod in agents}):
            taint = edge.session.kubectl("taint", "node", node_name, _OUT_OF_SERVICE)
            yield findings.failed(
                f"the agent's node {node_name} does not answer, and may still hold the gate's volume",
                f"if the machine is off, release its volumes with `{taint}`",
            )
    if len(nodes) == 1:
        yield findings.ok("the cluster has one node, so trainings wait while it is away")
    yield findings.ok("no volume ties the agent to one node")


def nodes_of(volume: client.Object, nodes: Sequence[client.Object]) -> Sequence[client.Object]:
    """Return the nodes that a PersistentVolume's affinity allows. Drivers use only the operator In."""
    terms = volume["spec"].get("nodeAffinity", {}).get("required", {}).get("nodeSelectorTerms")

    def matches(node: client.Object, term: client.Object) -> bool:
        values = {"metadata.name": node["metadata"]["name"], **(node["metadata"].get("labels") or {})}
        rules = (*term.get("matchExpressions", ()), *term.get("matchFields", ()))
        return all(values.get(rule["key"]) in rule["values"] for rule in rules if rule["operator"] == "In")

    return [node for node in nodes if not terms or any(matches(node, term) for term in terms)]


def _takes_pods(node: client.Object) -> bool:
    return conditions.is_true(node, "Ready") and not node["spec"].get("unschedulable")


def _of_only_node(edge: Installation, claim: str, node: client.Object) -> findings.Finding:
    name = node["metadata"]["name"]
    tied = f"the volume of PVC {claim} is tied to node {name}"
    if not conditions.is_true(node, "Ready"):
        return findings.failed(f"{tied}, which does not answer", f"start that node, or {_MOVE}")
    if not _takes_pods(node):
        uncordon = edge.session.kubectl("uncordon", name)
        return findings.failed(f"{tied}, which is cordoned", f"after the maintenance, run `{uncordon}`")
    return findings.warning(f"{tied}; while that node is drained or lost, all clients stop", _MOVE)


async def guard(edge: Installation) -> Findings:
    name = edge_manifests.guard_name(edge.namespace)
    for kind in edge_manifests.GUARD_KINDS:
        if await stores.find(edge.api, kind, name) is None:
            yield findings.warning(
                f"{kind} {name} is missing, so nothing refuses to delete the namespace", edge.side.repair
            )
            return
    yield findings.ok("the namespace cannot be deleted while the agent is installed")
