"""`hanse gate`: what an owner tells other owners about their gate."""

from __future__ import annotations

from coordinator.cli.common import groups, kube_api, output
from coordinator.cli.edge import edge_manifests

app = groups.group("gate", "Your edge's gate, through which all replies leave.", "hanse gate key")


@app.command("key", connects=True)
def key(
    namespace: kube_api.EdgeNamespace = edge_manifests.NAMESPACE, form: output.Form = output.Output.TEXT
) -> None:
    """Print the fingerprint of your gate's key for secure aggregation.

    Run it with the kubeconfig of the edge. Give the line to the other owners, but not through the hub or its
    operator. They add it to their ConfigMap hanse-known-members. The key lasts as long as the gate's volume.

    Example: `hanse gate key`
    """
    policies = kube_api.run(lambda api: api.list("EdgePolicy", namespace)).items
    if not policies:
        output.refuse(f"namespace {namespace} has no EdgePolicy, whose status shows the key; apply one first")
    fingerprints = {(policy.get("status") or {}).get("gateKey") for policy in policies} - {None}
    if len(fingerprints) != 1:
        output.refuse("the agent has not published the key yet; check that it runs and is up to date")
    (fingerprint,) = map(str, fingerprints)
    output.result(form, fingerprint, {"gateKey": fingerprint})
