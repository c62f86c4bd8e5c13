"""A client's pod is deleted on a real cluster. test_deaths.py also kills its process.

A state that was lost gives another model: see counting.py.
"""

from __future__ import annotations

import pytest

from tests.cluster.federation import counting
from tests.cluster.federation.trainings import Clusters, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.full]

ROUNDS = 4


@pytest.mark.promise("A client's state survives its pod and a suspension")
def test_what_a_client_keeps_outlives_its_pod(clusters: Clusters) -> None:
    """The pod is deleted during work and with an unconfirmed answer, and the training is suspended during
    work. The model is the same, and nothing is left on the edge after the training.
    """
    edge, other_edges = clusters.edges[0], clusters.edges[1:]
    # In the last round longer than a pod that is asked to end may take: else it could finish its work.
    name, slowly = "pods-lost", {"seconds-2": 8, "seconds-3": 8, "seconds-4": 30}
    for training in ("pods-kept", name):
        for other_edge in other_edges:
            clusters.offer(other_edge, training)
        clusters.offer(edge, training, slowly if training == name else {})
        clusters.train(
            training, rounds=ROUNDS, client_app=counting.CLIENT_APP, round={"deadlineSeconds": 300}
        )
    victim = counting.Victim(clusters, edge, name)
    eventually(lambda: "works on round 2 after 1 calls" in victim.log(), "the second round")
    first = victim.pod()["metadata"]["uid"]
    victim.delete()
    eventually(lambda: victim.uid() not in ("", first), "another pod")
    eventually(lambda: "works on round 2 after 1 calls" in victim.log(), "the same work, with the same state")

    eventually(lambda: "works on round 3 after 2 calls" in victim.log(), "the third round")
    clusters.lab.cut(edge)
    try:
        eventually(lambda: "reply-" in victim.saved_files(), "a reply that was not delivered")
        second = victim.uid()
        victim.delete()
        eventually(lambda: victim.uid() not in ("", second), "another pod")
        eventually(lambda: "kept reply is offered" in victim.log(), "the kept reply")
    finally:
        clusters.lab.restore(edge)

    eventually(lambda: "works on round 4 after 3 calls" in victim.log(), "the fourth round")
    clusters.change(name, {"spec": {"suspend": True}})
    clusters.until(name, lambda status: status.get("phase") == "Suspended")
    eventually(lambda: not victim.pod(), "end of the pod")
    clusters.change(name, {"spec": {"suspend": False}})
    eventually(lambda: "works on round 4 after 3 calls" in victim.log(), "the same work, with the same state")
    status = clusters.ended(name)
    assert status["phase"] == "Completed", status
    want = clusters.ended("pods-kept")
    assert status["model"]["sha256"] == want["model"]["sha256"]
    without_logs = f"hanse.dev/training={name},app.kubernetes.io/component!=client-log"
    for kind in ("persistentvolumeclaims", "secrets"):
        eventually(
            lambda kind=kind: not clusters.get(edge, kind, "hanse", "-l", without_logs),
            f"end of the {kind}",
        )
