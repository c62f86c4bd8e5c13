"""What Kubernetes does with a model server's pods that are slow or crash."""

from __future__ import annotations

from typing import Any

from federation.api import service
from federation.runtime import interface, pods
from federation.serving import server_objects


def spec_of(kind: str) -> Any:
    workload = interface.Workload(
        name="heart", argv=("serve",), directory=server_objects.SCRATCH, image="app"
    )
    pod, policy = server_objects.pod(workload, pods.Platform()), server_objects.network_policy(workload, [])
    manifests = server_objects.around(workload, service.Replicas(), pod, policy)
    return next(manifest["spec"] for manifest in manifests if manifest["kind"] == kind)


def test_a_rollout_does_not_fail_while_the_startup_probe_still_waits() -> None:
    deployment = spec_of("Deployment")
    probe = deployment["template"]["spec"]["containers"][0]["startupProbe"]
    assert deployment["progressDeadlineSeconds"] > probe["periodSeconds"] * probe["failureThreshold"]


def test_crashing_pods_do_not_block_a_drain() -> None:
    assert spec_of("PodDisruptionBudget")["unhealthyPodEvictionPolicy"] == "AlwaysAllow"
