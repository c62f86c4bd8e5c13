"""Joins an edge to a hub, as its owner does."""

import base64

from federation.trust import identity as identities
from hanse.installation import edge_manifests
from tests.fakes import certificates
from tests.fakes.terminal import Terminal


def join(cluster: Terminal, hub: str, ca: str, namespace: str, *options: str) -> str:
    """Run an operator's line. No agent starts here, so the command ends after it has applied all."""
    token = ("--token", "hanse_abcdefgh." + "x" * 43, "--ca-hash", "sha256:" + ca * 64, "--name", "zurich")
    options = ("-n", namespace, "--apply", "--skip-checks", "--timeout", "1", *options)
    result = cluster.hanse("join", hub, *token, *options)
    return " ".join(result.stderr.split())


def become_member(cluster: Terminal, namespace: str) -> None:
    issued = certificates.Authority().client(identities.ClusterIdentity(certificates.TRUST_DOMAIN, "zurich"))
    metadata = {"name": edge_manifests.IDENTITY_SECRET, "namespace": namespace}
    data = {"tls.crt": base64.b64encode(issued.chain_pem).decode()}
    cluster.put({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data})
