"""What the planner wants at each point of a training's life."""

import dataclasses
from fractions import Fraction
from typing import Any

import pytest
import scene

from coordinator.aggregator import final_report
from coordinator.aggregator.hub_messages import ClusterProgress, Progress
from coordinator.aggregator.rounds import round_rules
from coordinator.operator.planning import desired, snapshot
from federation.api.training import read_status

THREE = (scene.cluster("a"), scene.cluster("b"), scene.cluster("c"))
FETCHING = snapshot.Report("WAITING", "DatasetUnavailable", "The dataset is being fetched.")
CLOSED = snapshot.Report("WAITING", "OutsideSchedule", "Rule nights opens at 20:00.")
REFUSED = snapshot.Report("REFUSED", "PolicyDenied", "Rule x says no.")
UP = snapshot.Aggregator(started=True, address="127.0.0.1:1", server_name="s")
IN_ROUND_3 = dataclasses.replace(UP, progress=Progress(round=3))
FAILED = Progress(
    finished=final_report.Finished(succeeded=False, reason="QuorumLost", cause="Round 3: 1 of 2 reported.")
)
DONE = final_report.Finished(
    succeeded=True,
    reason="AllRoundsDone",
    cause="Done.",
    model_uri="file:///m/20",
    model_sha256="5be1",
    model_round=20,
)

BEGINS = {"conditions": [{"type": "Running", "status": "False", "reason": "Starting"}]}

STAGES: dict[str, tuple[snapshot.Snapshot, str, bool, list[str]]] = {
    "nobody": (scene.snap(), "Waiting", False, []),
    "too few": (scene.snap(scene.cluster("a")), "Waiting", False, ["a"]),
    "enough selected": (scene.snap(*THREE), "Starting", True, ["a", "b", "c"]),
    "too many refuse": (
        scene.snap(*THREE, reports={"a": REFUSED, "b": REFUSED}), "Waiting", False, ["a", "b", "c"],
    ),
    "started, no round yet": (scene.snap(*THREE, aggregator=UP), "Starting", True, ["a", "b", "c"]),
    "round 1": (
        scene.snap(*THREE, aggregator=dataclasses.replace(UP, progress=Progress(round=1))),
        "Running", True, ["a", "b", "c"],
    ),
    "an owner's hours end during a training": (
        scene.snap(*THREE[:2], reports={**scene.running("a"), "b": CLOSED}, aggregator=IN_ROUND_3),
        "Waiting", False, ["a", "b"],
    ),
    "an owner's hours are over, and enough are left": (
        scene.snap(*THREE, reports={**scene.running("a", "b"), "c": CLOSED}, aggregator=IN_ROUND_3),
        "Running", True, ["a", "b", "c"],
    ),
    "an owner's hours are over, and another has refused": (
        scene.snap(*THREE[:2], reports={"a": REFUSED, "b": CLOSED}, aggregator=IN_ROUND_3),
        "Running", True, ["a", "b"],
    ),
    "running without any cluster pauses": (scene.snap(aggregator=UP), "Waiting", False, []),
    "suspended": (
        scene.snap(*THREE, training=scene.training(spec={"suspend": True})), "Suspended", False, [],
    ),
    "suspended before the hub knows of a round, which clients may remember": (
        scene.snap(*THREE, training=scene.training(spec={"suspend": True}), aggregator=UP),
        "Suspended", False, ["a", "b", "c"],
    ),
    "suspended as its aggregator had died before the hub knows of a round": (
        scene.snap(*THREE, training=scene.training(spec={"suspend": True}, status=BEGINS)),
        "Suspended", False, ["a", "b", "c"],
    ),
    "suspended during a training": (
        scene.snap(
            *THREE,
            training=scene.training(spec={"suspend": True}, status={"startedAt": "2026-01-01T00:00:00Z"}),
            aggregator=UP,
        ),
        "Suspended", False, ["a", "b", "c"],
    ),
    "app is missing": (
        scene.snap(*THREE, training=scene.training(app=snapshot.Problem("AppNotFound", "No such file."))),
        "NotAccepted", False, [],
    ),
    "finished": (
        scene.snap(*THREE, aggregator=dataclasses.replace(UP, progress=Progress(finished=DONE))),
        "Ended", False, [],
    ),
    "aggregator died": (
        scene.snap(*THREE, aggregator=dataclasses.replace(UP, exit=snapshot.Exit("exit status 1"))),
        "Ended", False, [],
    ),
    "one is disconnected for long": (
        scene.snap(
            THREE[0], scene.cluster("b", connected=False, disconnected_at=scene.NOW - 99),
            training=scene.training(status=scene.held("a", "b", state="Selected")),
        ),
        "Waiting", False, ["a", "b"],
    ),
    "ended long ago": (
        scene.snap(
            *THREE, training=scene.training(status={"conditions": [{"type": "Completed", "status": "True"}]}),
        ),
        "Ended", False, [],
    ),
}  # fmt: skip


@pytest.mark.parametrize(
    ("snap", "want_stage", "want_aggregator", "want_asked"), STAGES.values(), ids=STAGES.keys()
)
def test_stage(
    snap: snapshot.Snapshot, want_stage: str, want_aggregator: bool, want_asked: list[str]
) -> None:
    """The stage decides whether the aggregator runs and who is asked."""
    plan = desired.plan(snap)
    assert plan.stage.value == want_stage
    assert plan.aggregator_wanted is want_aggregator
    assert sorted(plan.assignments) == want_asked


def test_assignments_say_prepare_first_and_the_address_later() -> None:
    """Edges are asked at once with an empty address, and again when the aggregator has one."""
    first = desired.plan(scene.snap(*THREE)).assignments["a"]
    later = desired.plan(scene.snap(*THREE, aggregator=UP)).assignments["a"]
    assert first.aggregator_address == ""
    assert later == dataclasses.replace(first, aggregator_address="127.0.0.1:1", aggregator_server_name="s")
    assert (first.rounds, first.dataset, first.run_config) == (
        20,
        "heart-disease",
        '{"num-server-rounds": 20}',
    )


def test_a_training_that_rests_is_asked_for_without_an_aggregator() -> None:
    """Clusters end their clients by it, and keep what those remember."""
    begun = {"startedAt": "2026-01-01T00:00:00Z"}
    paused = scene.training(spec={"suspend": True}, status=begun)
    on_hold = desired.plan(scene.snap(*THREE, training=paused, aggregator=UP)).assignments["a"]
    assert (on_hold.on_hold, on_hold.aggregator_address, on_hold.aggregator_server_name) == (True, "", "")
    goes_on = scene.training(status=begun)
    assert not desired.plan(scene.snap(*THREE, training=goes_on, aggregator=UP)).assignments["a"].on_hold


def test_a_cluster_that_is_full_by_now_stays_asked_and_starts_no_client() -> None:
    """Its owner said no before, so that others have its places; what its client remembers stays."""
    full = scene.cluster("c", wait=snapshot.SlotWait("It is full.", is_asked=True))
    plan = desired.plan(scene.snap(*THREE[:2], full, aggregator=UP, reports=scene.running("a", "b", "c")))
    member, assignment = plan.members[2], plan.assignments["c"]
    assert (member.state, member.reason, member.placed) == ("Excluded", "TooManyTrainings", False)
    assert (assignment.on_hold, assignment.aggregator_address) == (True, "")
    assert not plan.roster[2].expected


def test_the_roster_names_who_is_not_waited_for() -> None:
    """Refused and expelled clusters are on the roster as not expected, with their reason."""
    plan = desired.plan(
        scene.snap(
            *THREE[:2], scene.cluster("d", acceptance="Expelled"), aggregator=UP, reports={"b": REFUSED}
        )
    )
    assert [(member.cluster, member.expected, member.reason) for member in plan.roster] == [
        ("a", True, ""),
        ("b", False, "PolicyDenied"),
        ("d", False, "Expelled"),
    ]


def test_a_client_that_its_cluster_holds_up_is_waited_for() -> None:
    """The roster still contains the client, with the reason for its delay. An example is a claim that is not
    bound yet.
    """
    blocked = snapshot.Report("WAITING", "VolumeNotMounted", "A PVC of the pod is not bound to a volume.")
    plan = desired.plan(scene.snap(*THREE[:2], aggregator=UP, reports={"b": blocked}))
    assert plan.stage is desired.Stage.STARTING
    assert plan.roster == (
        desired.RosterMember("a", expected=True),
        desired.RosterMember("b", expected=True, reason=blocked.reason, message=blocked.message),
    )


def test_of_a_client_that_is_being_started_the_roster_says_so() -> None:
    """Also where the aggregator has seen that the one before it is lost. Of one that runs it says nothing."""
    started = snapshot.Report("PREPARING", "ClientExited", "The client ended; restart 1 of 3 in 1 s")
    lost = Progress(clusters={"b": ClusterProgress("Lost", "LinkLost", "its link is lost")})
    for aggregator in (UP, dataclasses.replace(UP, progress=lost)):
        plan = desired.plan(scene.snap(*THREE[:2], aggregator=aggregator, reports={"b": started}))
        assert plan.roster[1] == desired.RosterMember(
            "b", expected=True, reason=started.reason, message=started.message
        )
        running = snapshot.Report("RUNNING")
        plan = desired.plan(scene.snap(*THREE[:2], aggregator=aggregator, reports={"b": running}))
        assert plan.roster[1] == desired.RosterMember("b", expected=True)


def test_the_roster_names_a_lost_agent() -> None:
    clusters = (*THREE[:2], scene.cluster("c", connected=False))
    plan = desired.plan(scene.snap(*clusters, aggregator=UP, reports=scene.running("a", "b", "c")))
    assert plan.roster[1:] == (
        desired.RosterMember("b", expected=True),
        desired.RosterMember("c", expected=True, agent_lost=True),
    )


def test_the_rules_come_from_the_spec() -> None:
    """Round rules carry the spec's numbers."""
    assert desired.plan(scene.snap()).rules == round_rules.RoundRules(
        2, Fraction("0.75"), 60, maximum_retries=3
    )


def test_rounds_of_a_declared_strategy_are_among_the_rules() -> None:
    """The aggregator therefore gets a raised number of rounds, and each cluster's policy is asked
    about it.
    """
    raised = scene.training(spec={"strategy": {"name": "FedAdam", "rounds": 30}})
    plan = desired.plan(scene.snap(*THREE[:2], training=raised, aggregator=UP))
    assert plan.rules.rounds == 30
    assert {assignment.rounds for assignment in plan.assignments.values()} == {30}


def test_rounds_of_the_apps_pyproject_are_stated_also_when_its_source_is_gone() -> None:
    app = dataclasses.replace(scene.APP, server_app="app:server", run_config={"num-server-rounds": 7})
    training = scene.training(spec={"app": {"runConfig": {}}}, app=app)
    assert desired.build_assignment(training).rounds == 7
    assert desired.build_assignment(scene.training(app=app)).rounds == 20
    gone = dataclasses.replace(scene.APP, trouble=snapshot.Problem("AppNotFound", "It is gone."))
    running = dataclasses.replace(training, app=gone, status=read_status({"round": {"total": 7}}))
    assert desired.build_assignment(running).rounds == 7


def test_rounds_of_an_apps_own_server_app_are_no_rule() -> None:
    """Such an app reads the number of rounds when it starts, and ignores a strategy in the manifest. Policies
    use the app's number.
    """
    own = dataclasses.replace(scene.APP, server_app="app:server")
    spec = {"strategy": {"name": "FedAdam", "rounds": 30}, "app": {"runConfig": {"num-server-rounds": 900}}}
    plan = desired.plan(scene.snap(*THREE[:2], training=scene.training(spec=spec, app=own), aggregator=UP))
    assert plan.rules.rounds == 0
    assert {(assignment.strategy, assignment.rounds) for assignment in plan.assignments.values()} == {
        ("", 900)
    }


QUORUM: dict[str, tuple[dict[str, Any], str]] = {
    "no cluster has joined": (
        {"training": scene.training(spec={"clusters": {"minimum": 2}})},
        "False NoClusterSelected: The federation has no clusters, but the training requires 2. Invite "
        "one with `hanse token create`.",
    ),
    "no cluster": (
        {"clusters": (scene.cluster("x", labels={}),)},
        "False NoClusterSelected: No cluster matches the selector, but the training requires 2. Add "
        "clusters with `hanse join`, or widen spec.clusters.selector.",
    ),
    "no dataset": (
        {"clusters": tuple(scene.cluster(name, offered={}) for name in "ab")},
        "False NoSuchDataset: No cluster offers the dataset heart-disease; fix spec.dataset, or ask an owner "
        "to declare an EdgeDataset of this name.",
    ),
    "some are disconnected": (
        {"clusters": (scene.cluster("a"), scene.cluster("b", connected=False))},
        "False WaitingForClusters: Only 1 of the 2 required clusters can participate now; waiting for b. "
        "See status.clusters for details.",
    ),
    "not answered yet": (
        {"clusters": THREE, "reports": scene.running("a")},
        "False WaitingForClusters: 1 of the 2 required clusters have agreed; waiting for the answer of b, c.",
    ),
    "refused": (
        {"clusters": THREE, "reports": {"a": REFUSED, "b": REFUSED}},
        "False QuorumNotReached: Only 1 of the 2 required clusters can participate. Unavailable: a "
        "(PolicyDenied), b (PolicyDenied). See status.clusters for details, add more clusters, or lower "
        "spec.clusters.minimum.",
    ),
    "too few have joined": (
        {"clusters": THREE[:1]},
        "False QuorumNotReached: Only 1 of the 2 required clusters can participate. Add more clusters, or "
        "lower spec.clusters.minimum.",
    ),
    "one waits for its data": (
        {"clusters": THREE[:2], "reports": {**scene.running("a"), "b": FETCHING}},
        "False WaitingForClusters: Only 1 of the 2 required clusters can participate now; waiting for b. "
        "See status.clusters for details.",
    ),
    "one waits, and others have not answered": (
        {"clusters": THREE, "reports": {"b": FETCHING}},
        "False WaitingForClusters: 0 of the 2 required clusters have agreed; waiting for the answer of a, "
        "b, c.",
    ),
    "one is disconnected for long": (
        {
            "clusters": (THREE[0], scene.cluster("b", connected=False, disconnected_at=scene.NOW - 99)),
            "training": scene.training(status=scene.held("a", "b", state="Selected")),
        },
        "False WaitingForClusters: Only 1 of the 2 required clusters can participate now; waiting for b. "
        "See status.clusters for details.",
    ),
    "one is disconnected for a moment, and counts once": (
        {
            "clusters": (THREE[0], scene.cluster("b", connected=False, disconnected_at=scene.NOW - 1)),
            "training": scene.training(minimum=3, status=scene.held("a", "b", state="Selected")),
        },
        "False QuorumNotReached: Only 2 of the 3 required clusters can participate. Add more clusters, or "
        "lower spec.clusters.minimum.",
    ),
    "enough": (
        {"clusters": THREE, "reports": scene.running("a", "b")},
        "True EnoughClusters: 2 of 3 selected clusters are participating (2 required).",
    ),
    "lost": (
        {
            "clusters": (THREE[0], scene.cluster("b", connected=False, disconnected_at=scene.NOW)),
            "reports": scene.running("a", "b"),
            "aggregator": UP,
            "training": scene.training(status=scene.held("a", "b")),
        },
        "False QuorumLost: Only 1 of the 2 required clusters are participating; missing: b. The round "
        "resumes when they are back. See status.clusters for details.",
    ),
    "lost, and the training failed": (
        {
            "clusters": (THREE[0], scene.cluster("b", connected=False, disconnected_at=scene.NOW)),
            "reports": scene.running("a", "b"),
            "aggregator": dataclasses.replace(UP, progress=FAILED),
            "training": scene.training(status=scene.held("a", "b")),
        },
        "False QuorumLost: Only 1 of the 2 required clusters are participating; missing: b. See "
        "status.clusters for details.",
    ),
}


@pytest.mark.parametrize(("changes", "want"), QUORUM.values(), ids=QUORUM.keys())
def test_quorum_sentence(changes: dict[str, Any], want: str) -> None:
    """The condition contains the number of clusters, the missing ones and the next step."""
    quorum = desired.plan(scene.snap(**changes)).quorum
    met, reason, message = quorum.is_reached, quorum.reason, quorum.message
    assert f"{met} {reason}: {message}" == want


def test_the_start_waits_for_members_that_may_still_come() -> None:
    """With a start grace, accepted members without a link hold the start back until it is over."""
    limits = snapshot.GracePeriods(start_grace_seconds=10)
    since = [
        {"type": "QuorumReached", "status": "True", "lastTransitionTime": snapshot.timestamp(scene.NOW - 4)}
    ]
    snap = scene.snap(
        *THREE[:2],
        scene.cluster("d", connected=False),
        limits=limits,
        reports=scene.running("a", "b"),
        training=scene.training(status={"conditions": since}),
    )
    plan = desired.plan(snap)
    assert (plan.stage, plan.recheck_at) == (desired.Stage.WAITING, scene.NOW + 6)
    assert desired.plan(dataclasses.replace(snap, now=scene.NOW + 6)).stage is desired.Stage.STARTING
    assert desired.plan(dataclasses.replace(snap, clusters=THREE[:2])).stage is desired.Stage.STARTING


def test_who_waits_is_waited_for() -> None:
    """An aggregator without its quorum would fail at once; those that wait come when their time has come."""
    snap = scene.snap(*THREE[:2], reports={**scene.running("a"), "b": FETCHING})
    plan = desired.plan(snap)
    assert (plan.stage, sorted(plan.assignments)) == (desired.Stage.WAITING, ["a", "b"])
    assert scene.rendered(snap)["phase"] == "Waiting"
    ready = dataclasses.replace(snap, reports={**scene.running("a"), "b": snapshot.Report("PREPARING")})
    assert desired.plan(ready).stage is desired.Stage.STARTING
    enough = dataclasses.replace(snap, training=scene.training(minimum=1))
    assert desired.plan(enough).stage is desired.Stage.STARTING


def test_a_training_pauses_until_owners_confirm_a_replaced_ca() -> None:
    unconfirmed = scene.cluster("b", connected=False, disconnected_at=scene.NOW - 86_400, lacks_ca=True)
    snap = scene.snap(THREE[0], unconfirmed, reports=scene.running("a", "b"), aggregator=IN_ROUND_3)
    plan = desired.plan(snap)
    assert (plan.stage, plan.failure, plan.members[1].reason) == (desired.Stage.WAITING, None, "CaReplaced")
    assert plan.assignments.keys() == {"a", "b"}


def test_a_training_pauses_while_too_few_may_take_part() -> None:
    """The aggregator ends as for a suspension, before its quorum is lost. State is kept."""
    reports = {**scene.running("a"), "b": CLOSED}
    snap = scene.snap(*THREE[:2], reports=reports, aggregator=IN_ROUND_3)
    plan = desired.plan(snap)
    assert plan.stop is not None
    assert plan.stop.reason == "SuspendRequested"
    assert all(member.expected for member in plan.roster)
    assert all(assignment.on_hold for assignment in plan.assignments.values())
    rendered = scene.rendered(snap)
    assert (rendered["phase"], rendered["summary"]["reason"]) == ("Waiting", "WaitingForClusters")
    running = next(condition for condition in rendered["conditions"] if condition["type"] == "Running")
    assert (running["status"], running["reason"]) == ("False", "WaitingForClusters")
    paused = scene.snap(*THREE[:2], reports=reports, training=scene.training(status=rendered))
    again = desired.plan(paused)
    assert (again.stage, again.stop) == (desired.Stage.WAITING, None)
    assert all(assignment.on_hold for assignment in again.assignments.values())
    assert scene.rendered(paused)["conditions"] == rendered["conditions"]
    opened = dataclasses.replace(paused, reports={**reports, "b": snapshot.Report("PREPARING")})
    assert desired.plan(opened).stage is desired.Stage.STARTING


@pytest.mark.parametrize("aggregator", [snapshot.Aggregator(), IN_ROUND_3], ids=["gone", "ending"])
@pytest.mark.parametrize("lost", ["b", "ab"], ids=["its link is lost", "another coordinator leads"])
def test_a_training_that_rests_begins_for_nobody_without_a_link(
    lost: str, aggregator: snapshot.Aggregator
) -> None:
    """A disconnected cluster may return with the same report. The training starts if it returns with another
    one.
    """
    reports = {**scene.running("a"), "b": CLOSED}
    paused = scene.training(
        status=scene.rendered(scene.snap(*THREE[:2], reports=reports, aggregator=IN_ROUND_3))
    )
    clusters = (
        scene.cluster(name, connected=name not in lost, disconnected_at=scene.NOW - 1) for name in "ab"
    )
    remembered = {name: report for name, report in reports.items() if lost == "b"}
    away = scene.snap(*clusters, reports=remembered, aggregator=aggregator, training=paused)
    plan = desired.plan(away)
    assert (plan.stage, plan.aggregator_wanted) == (desired.Stage.WAITING, False)
    assert scene.rendered(away)["phase"] == "Waiting"
    back = scene.snap(*THREE[:2], reports=scene.running("a", "b"), training=paused)
    assert desired.plan(back).stage is desired.Stage.STARTING


def test_a_lost_link_asks_for_another_look() -> None:
    """The plan contains the end of a lost link's grace period, so that no polling is needed."""
    lost = scene.cluster("a", connected=False, disconnected_at=scene.NOW - 10)
    plan = desired.plan(scene.snap(lost, training=scene.training(status=scene.held("a")), aggregator=UP))
    assert plan.recheck_at == scene.NOW + 20
