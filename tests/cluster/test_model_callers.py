"""Which pods of an edge's namespace reach a model server, with enforced NetworkPolicies."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import yaml

from edge_agent.agent.clients import client_workloads
from edge_agent.agent.serving import choice, server_pods
from edge_agent.policy import decision
from federation.runtime import pods
from federation.serving import server_objects
from tests.cluster import labs
from tests.fakes import client_pods
from tests.unit.federation.wire import served_model_values as models

pytestmark = pytest.mark.full

BASE_POLICIES = Path(__file__).parents[2] / "manifests/edge/base/networkpolicies.yaml"


def test_the_owners_pods_ask_a_model_and_clients_stay_locked_in(lab: labs.TestLab) -> None:
    """Shell pods have the labels of the real ones."""
    cluster = lab.hub
    namespace = cluster.namespace("model-callers")

    def apply(manifest: dict[str, Any]) -> None:
        cluster.apply({**manifest, "metadata": {**manifest["metadata"], "namespace": namespace}})

    def run(name: str, script: str, labels: dict[str, str] | None = None) -> str:
        apply(labs.shell_pod(name, script, labels=labels))
        return cluster.ended(namespace, name)

    record, settings = (
        choice.Record("hub", models.MODEL),
        client_workloads.ClientSettings("kiel", namespace, labs.IMAGE),
    )
    manifests = server_pods.build_objects(
        record, "hospitals.20", decision.Allowed("all", {}), settings, pods.Platform(), "10.96.0.9"
    )
    by_kind = {manifest["kind"]: manifest for manifest in manifests}
    labels = by_kind["Deployment"]["spec"]["template"]["metadata"]["labels"]
    for manifest in yaml.safe_load_all(BASE_POLICIES.read_text()):
        apply(manifest)
    apply(by_kind["NetworkPolicy"])
    apply(by_kind["Service"])
    apply(labs.shell_pod("server", f"httpd -f -p {server_objects.PORT}", labels=labels))
    cluster.kubectl("wait", "pod/server", "-n", namespace, "--for=condition=Ready", "--timeout=-1s")
    name = server_pods.name_of(*models.MODEL.key)
    address = cluster.get("service", name, "-n", namespace)["spec"]["clusterIP"]
    ask = f"echo | nc -w 3 {address} 80 >/dev/null 2>&1"
    ask_twice = f"{ask} || {ask} || echo blocked"  # a pod's first connection may time out

    assert run("before", ask_twice) == "blocked\n"
    deny = cluster.get("networkpolicy", server_pods.DENY_POLICY, "-n", namespace)
    policy = server_pods.callers_policy(name, deny)
    assert policy is not None
    apply(policy)
    assert run("owner", f"until {ask}; do :; done; echo answered") == "answered\n"
    assert run("client", ask_twice, pods.labels_of(client_pods.make())) == "blocked\n"
    cluster.kubectl("delete", "namespace", namespace, "--wait=false")
