"""An owner changes what a running client's pod was started with."""

from __future__ import annotations

import pytest

from tests.cluster.federation import counting, killed_trainings
from tests.cluster.federation.trainings import Clusters, Manifest, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.full]

reference = killed_trainings.reference


def test_each_edit_replaces_the_pod_in_the_same_round(clusters: Clusters, reference: Manifest) -> None:
    name, edges, edge = "edited", clusters.edges[:2], clusters.edges[0]
    client = counting.Victim(clusters, edge, name)
    killed_trainings.train(clusters, name, edges, held_count=1)
    killed_trainings.works_on(client, killed_trainings.FIRST, "the start")

    def edit(**changes: object) -> Manifest:
        before = client.uid()
        clusters.offer(edge, name, {f"held-{killed_trainings.FIRST}": True}, **changes)
        eventually(lambda: client.uid() not in ("", before), f"new pod after {changes}")
        killed_trainings.works_on(client, killed_trainings.FIRST, str(changes))
        return client.pod()["spec"]

    metadata = {"name": "corrected", "namespace": "hanse"}
    clusters.apply(edge, {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"a": "1"}})
    corrected = {"configMap": {"name": "corrected"}}
    mounted = {volume.get("configMap", {}).get("name") for volume in edit(volume=corrected)["volumes"]}
    assert "corrected" in mounted and name not in mounted

    rule = {"name": "trials", "effect": "Allow", "datasets": [name], "limits": {"memory": "700Mi"}}
    (container,) = edit(volume=corrected, rules=[rule])["containers"]
    assert container["resources"]["limits"]["memory"] == "700Mi"

    clusters.release(name, [edge])
    assert killed_trainings.outcome(clusters.ended(name), edges) == reference
