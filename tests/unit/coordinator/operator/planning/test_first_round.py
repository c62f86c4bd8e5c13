"""Without spec.clusters.minimum, the first round waits for every cluster that may join."""

from __future__ import annotations

import dataclasses
from typing import Any

import pytest
import scene

from coordinator.aggregator import hub_messages
from coordinator.operator.planning import demands, desired, runs, snapshot
from tests.fakes import specs

Stage = desired.Stage
AGREED = snapshot.Report("PREPARING")
ASKS = snapshot.Report("WAITING", "ApprovalNeeded", "Its owner must approve it.")
OFFLINE = {"connected": False, "disconnected_at": scene.NOW - 3600}


def gathering(
    report: snapshot.Report | None = None, spec: dict[str, Any] | None = None, **changes: Any
) -> snapshot.Snapshot:
    """a and b have agreed. The arguments describe c."""
    training = scene.training(spec={"clusters": {}, "round": {}} | (spec or {}))
    reports = {"a": AGREED, "b": AGREED} | ({"c": report} if report else {})
    clusters = scene.cluster("a"), scene.cluster("b"), scene.cluster("c", **changes)
    return scene.snap(*clusters, training=training, reports=reports)


@pytest.mark.parametrize(
    ("report", "changes", "reason"),
    [
        (ASKS, {}, "ApprovalNeeded"),
        (None, OFFLINE, "NotConnected"),
        (None, OFFLINE | {"certified_until": scene.NOW + 1}, "NotConnected"),
        (snapshot.Report("FAILED", "AppNotLoadable"), {}, "AppNotLoadable"),
    ],
)
def test_it_names_the_awaited_cluster_and_the_minimum_that_starts_without_it(report, changes, reason) -> None:
    plan = desired.plan(gathering(report, **changes))

    assert plan.stage is Stage.WAITING
    assert f"waiting for c ({reason})." in plan.quorum.message
    assert plan.quorum.message.endswith("To start without them, set spec.clusters.minimum to 2.")
    assert desired.plan(gathering(report, {"clusters": {"minimum": 2}}, **changes)).stage is Stage.STARTING


@pytest.mark.parametrize(
    ("report", "spec", "changes"),
    [
        (snapshot.Report("REFUSED", "PolicyDenied"), {}, {}),
        (None, {}, {"offered": {}}),
        (None, {}, {"acceptance": "Pending"}),
        (None, {}, OFFLINE | {"left": True}),
        (None, {}, OFFLINE | {"certified_until": scene.NOW}),
        (None, {"clusters": {"maximum": 2}}, OFFLINE),
        (ASKS, {"round": {"minimumFraction": "0.5"}}, {}),
        (ASKS, {"clusters": {"minimum": 1}}, {}),
    ],
    ids=["refused", "no dataset", "not accepted", "left", "expired", "full", "dropouts", "stored minimum"],
)
def test_it_starts_without_a_cluster_that_it_need_not_wait_for(report, spec, changes) -> None:
    assert desired.plan(gathering(report, spec, **changes)).stage is Stage.STARTING


def test_the_expiry_of_a_certificate_ends_the_wait_without_an_event() -> None:
    plan = desired.plan(gathering(**OFFLINE, certified_until=scene.NOW + 500))
    assert plan.recheck_at == scene.NOW + 500


def test_aggregator_and_queues_need_all_clusters_until_the_app_has_members() -> None:
    snap = gathering(AGREED)
    plan = desired.plan(snap)
    assert (plan.rules.quorum, demands.of_plan(snap, plan).minimum) == (3, 3)

    progress = hub_messages.Progress(clusters={"a": hub_messages.ClusterProgress("Ready", is_member=True)})
    running = dataclasses.replace(snap, aggregator=snapshot.Aggregator(started=True, progress=progress))
    assert desired.plan(running).rules.quorum == 1


def test_an_aggregator_pauses_if_an_owner_asks_for_time_before_the_first_round() -> None:
    plan = desired.plan(dataclasses.replace(gathering(ASKS), aggregator=snapshot.Aggregator(started=True)))
    assert plan.stop.reason == "SuspendRequested"
    assert all(member.expected for member in plan.roster)


def test_the_minimum_that_an_earlier_crd_has_stored_starts_no_new_run() -> None:
    assert runs.digest(specs.spec(clusters={"minimum": 1})) == runs.digest(specs.spec())
