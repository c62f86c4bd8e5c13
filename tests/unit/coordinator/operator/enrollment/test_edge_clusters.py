"""What a member's status says of its certificate, its session and its acceptance."""

from typing import Any

import pytest

from coordinator.operator.enrollment import edge_clusters
from coordinator.operator.kube import memory
from coordinator.operator.planning import snapshot
from federation.api import cluster
from federation.api.statuses import conditions

ENDS = 1_790_000_000.0
STATUS = {"certificate": {"sha256": "ab" * 32, "expiresAt": "2026-09-21T14:13:20Z"}}


def judged(acceptance: str, now: float, status: dict[str, Any]) -> edge_clusters.Certificate | None:
    typed = cluster.read_status({"status": status})
    return edge_clusters.certificate_condition("zurich", {"acceptance": acceptance}, typed, now)


@pytest.mark.parametrize(
    ("acceptance", "now", "want"),
    [
        ("Accepted", ENDS - 1, (True, "Issued", ENDS)),
        ("Pending", ENDS - 1, (True, "Issued", ENDS)),
        ("Accepted", ENDS, (False, "Expired", None)),
        ("Expelled", ENDS - 1, (False, "Expelled", None)),
        ("Expelled", ENDS + 1, (False, "Expelled", None)),
    ],
)
def test_it_is_good_until_it_ends_or_is_revoked(
    acceptance: str, now: float, want: tuple[bool, str, float | None]
) -> None:
    """And the hub looks again when it ends, without news."""
    condition = judged(acceptance, now, STATUS)
    assert condition is not None
    assert (condition.valid, condition.reason, condition.changes_at) == want
    assert condition.message.endswith(".")


LEFT = {"conditions": [{"type": "Joined", "status": "False", "reason": "Left"}]}


def test_of_a_member_that_left_it_counts_no_longer() -> None:
    """This is true however long the certificate was still valid. If the cluster was also expelled, the
    message says so.
    """
    left, expelled = judged("Accepted", 0.0, STATUS | LEFT), judged("Expelled", 0.0, STATUS | LEFT)
    assert left is not None and expelled is not None
    assert (left.valid, left.reason, left.changes_at) == (False, "Left", None)
    assert "`hanse token create --cluster zurich`" in left.message
    assert expelled.reason == "Expelled"


@pytest.mark.parametrize(
    "status", [{}, {"conditions": [{"type": "Joined", "status": "True", "reason": "Enrolled"}]}]
)
def test_a_member_that_is_there_has_not_left(status: dict[str, Any]) -> None:
    """Nor has one that never joined."""
    assert cluster.read_status({"status": LEFT}).has_left
    assert not cluster.read_status({"status": status}).has_left


def test_what_does_not_hold_says_what_to_do() -> None:
    """Whoever reads it has the command at hand."""
    expelled, expired = judged("Expelled", 0.0, STATUS), judged("Accepted", ENDS, STATUS)
    assert expelled is not None and "`hanse clusters approve zurich`" in expelled.message
    assert expired is not None and "`hanse token create --cluster zurich`" in expired.message


def test_a_member_that_never_had_one_has_no_condition() -> None:
    """Somebody made its resource by hand."""
    assert judged("Accepted", 0.0, {}) is None


HUB_START = ENDS - 86_400


async def condition_after_hub_start(
    stored: dict[str, Any], acceptance: str = "Accepted", *, uptime_seconds: float = 0, **status: str
) -> Any:
    """Return what a new hub without sessions makes of a condition that an earlier hub stored."""
    now, key = HUB_START + uptime_seconds, edge_clusters.key("kiel")
    store = memory.MemoryStore()
    cluster_store = edge_clusters.EdgeClusters(store, lambda: now)
    await cluster_store.ensure("kiel", cluster.Acceptance(acceptance))
    earlier = {"observedGeneration": 1, "conditions": conditions.merge([], [stored], None, 0), **status}
    await store.replace_status(*key, earlier)
    clusters = {key: await store.get(*key)}
    status_writer = edge_clusters.StatusWriter(
        cluster_store, clusters, lambda _: False, lambda _: HUB_START, lambda: now, 300
    )
    await status_writer.write("kiel", {})
    return conditions.find((await store.get(*key))["status"], stored["type"])


@pytest.mark.parametrize(
    ("silent_seconds", "uptime_seconds", "want"),
    [(600, 0, "False"), (20, 30, "True"), (20, 45, "False")],
    ids=["installed again", "the agent may still reconnect", "the agent did not reconnect"],
)
async def test_an_absent_edge_is_not_shown_as_connected_while_trainings_wait_for_it(
    silent_seconds: float, uptime_seconds: float, want: str
) -> None:
    connected = await condition_after_hub_start(
        conditions.condition("Connected", status=True, reason="SessionOpen", message="It has a session."),
        uptime_seconds=uptime_seconds,
        lastHeartbeatAt=snapshot.timestamp(HUB_START - silent_seconds),
    )
    assert connected["status"] == want


@pytest.mark.parametrize("acceptance", ["Pending", "Accepted", "Expelled"])
async def test_only_a_pending_cluster_waits_to_be_accepted(acceptance: str) -> None:
    waiting = conditions.condition(
        "Joined", status=True, reason="AwaitingAcceptance", message="It waits to be accepted."
    )
    joined = await condition_after_hub_start(waiting, acceptance)
    assert joined["status"] == "True"
    assert ("waits to be accepted" in joined["message"]) is (acceptance == "Pending")


async def test_an_update_keeps_what_another_release_has_written() -> None:
    store, key = memory.MemoryStore(), edge_clusters.key("kiel")
    cluster_store = edge_clusters.EdgeClusters(store, lambda: HUB_START)
    await cluster_store.ensure("kiel", cluster.Acceptance.ACCEPTED)
    earlier = {
        "certificate": STATUS["certificate"] | {"later": 1},
        "datasets": [{"name": "heart", "rules": ["all"], "requirements": [{"signature": True}], "later": []}],
        "agent": {"version": "9.0.0"},
        "joinedAt": "2026-01-02T03:04:05Z",
        "later": {"field": "value"},
    }
    await store.replace_status(*key, earlier)
    await cluster_store.update(
        "kiel", lambda status: cluster_store.set_joined(status, "kiel", is_pending=False)
    )
    stored = (await store.get(*key))["status"]
    assert {name: stored[name] for name in earlier} == earlier
