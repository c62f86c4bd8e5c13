"""All pods of Hanse against the rules of OpenShift's `restricted-v2`, as its documentation describes them.

OpenShift assigns users and groups to each namespace, and refuses a pod that names others. This was never
tried on a real OpenShift.
"""

from __future__ import annotations

from typing import Any

import pytest

from edge_agent.agent.datasets import buckets
from federation.runtime import pods
from hanse.edge.datasets import uploads
from hanse.hub.storage import downloads
from tests.fakes import client_pods
from tests.unit.edge_agent.agent.datasets import bucket_fetches as datasets
from tests.unit.manifests import pod_templates

OPENSHIFT = pods.Platform(assigns_users=True)
VOLUMES = {
    "configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "persistentVolumeClaim", "projected",
    "secret",
}  # fmt: skip
ASSIGNED = {"runAsUser", "runAsGroup", "fsGroup", "supplementalGroups", "seLinuxOptions"}


def made() -> list[Any]:
    """Return the pods that Hanse's programs and commands create."""
    fetch = buckets.workload(datasets.fetch(), "hanse", "agent:1", ["10.0.0.5"], {})
    upload = uploads.workload("upload", "hanse", "heart", "agent:1", {}, one_node=True)
    return [
        pytest.param(pods.job(client_pods.make(), OPENSHIFT)["spec"]["template"]["spec"], id="client"),
        pytest.param(pods.job(fetch, OPENSHIFT)["spec"]["template"]["spec"], id="fetch"),
        pytest.param(pods.pod(upload, OPENSHIFT)["spec"], id="upload"),
        pytest.param(downloads.reader("reader", "hub", "models", "hub:1", OPENSHIFT)["spec"], id="reader"),
    ]


@pytest.mark.parametrize("spec", [*pod_templates.pod_specs(), *made()])
def test_restricted_v2_admits_every_pod(spec: dict[str, Any]) -> None:
    """Without a permission from the cluster's administrator."""
    containers = [*spec.get("initContainers", ()), *spec["containers"]]
    for context in (spec["securityContext"], *(container["securityContext"] for container in containers)):
        assert not ASSIGNED & context.keys()
        assert context.get("seccompProfile", {"type": "RuntimeDefault"}) == {"type": "RuntimeDefault"}
    for container in containers:
        context = container["securityContext"]
        assert not context.get("privileged")
        assert context["allowPrivilegeEscalation"] is False
        assert context["capabilities"] == {"drop": ["ALL"]}
        assert not any("hostPort" in port for port in container.get("ports", ()))
    assert not {"hostNetwork", "hostPID", "hostIPC"} & spec.keys()
    assert {key for volume in spec["volumes"] for key in volume if key != "name"} <= VOLUMES
