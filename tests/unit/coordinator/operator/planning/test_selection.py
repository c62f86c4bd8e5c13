"""Which clusters take part, and the one reason why others do not."""

import dataclasses

import pytest
import scene
from hypothesis import given
from hypothesis import strategies as st

from coordinator.aggregator.hub_messages import ClusterProgress, Progress
from coordinator.operator.planning import selection, snapshot
from federation.api import meta

CASES = {
    "other labels": (
        scene.cluster("boston", labels={"region": "america"}),
        "Excluded",
        "NotSelected",
        "Its labels do not match the selector region=europe; add the labels to EdgeCluster boston, or widen "
        "spec.clusters.selector.",
    ),
    "pending": (
        scene.cluster("zurich", acceptance="Pending"),
        "Excluded",
        "NotAccepted",
        "It waits for the hub administrator to accept it; approve it with `hanse clusters approve zurich`.",
    ),
    "expelled": (
        scene.cluster("zurich", acceptance="Expelled", connected=False),
        "Left",
        "Expelled",
        "It was expelled from the federation. To let it back in, give its owner a token from `hanse token "
        "create --cluster zurich`. After the join, run `hanse clusters approve zurich`.",
    ),
    "left": (
        scene.cluster("zurich", left=True, connected=False),
        "Left",
        "ClusterLeft",
        "Its owner left the federation with `hanse leave`. To come back, it joins again with a token from "
        "`hanse token create --cluster zurich`.",
    ),
    "left and expelled": (
        scene.cluster("zurich", left=True, acceptance="Expelled"),
        "Left",
        "Expelled",
        "It was expelled from the federation. To let it back in, give its owner a token from `hanse token "
        "create --cluster zurich`. After the join, run `hanse clusters approve zurich`.",
    ),
    "never connected": (
        scene.cluster("zurich", connected=False, offered={}),
        "Excluded",
        "NotConnected",
        "Its agent is not connected to the hub; start the agent of zurich, or check that it can reach the "
        "hub.",
    ),
    "other datasets": (
        scene.cluster("zurich", offered={"strokes": None, "lungs": 3}),
        "Excluded",
        "DatasetNotOffered",
        "It does not offer the dataset heart-disease (it offers lungs, strokes); its owner can declare an "
        "EdgeDataset of this name, or spec.dataset can name another.",
    ),
    "busy": (
        scene.cluster("zurich", wait=snapshot.SlotWait("It is full.", is_asked=False)),
        "Excluded",
        "TooManyTrainings",
        "It is full.",
    ),
    "fine": (
        scene.cluster("zurich"),
        "Selected",
        "",
        "The hub has asked its agent to participate.",
    ),
}


@pytest.mark.parametrize(
    ("cluster", "want_state", "want_reason", "want_message"), CASES.values(), ids=CASES.keys()
)
def test_one_reason_for_each_cluster(
    cluster: snapshot.Cluster, want_state: str, want_reason: str, want_message: str
) -> None:
    """The first check that a cluster fails is the one that status names."""
    (member,) = selection.select(scene.snap(cluster))
    assert (member.state, member.reason, member.message) == (want_state, want_reason, want_message)
    assert member.assigned == member.placed == (want_state == "Selected")


REPORTS = {
    "refused": (
        snapshot.Report("REFUSED", "PolicyDenied", "Rule a says no."),
        "Refused",
        "PolicyDenied",
        False,
        False,
    ),
    "refused in silence": (snapshot.Report("REFUSED"), "Refused", "PolicyDenied", False, False),
    "failed": (snapshot.Report("FAILED", "ClientExited", "It died."), "Failed", "ClientExited", False, False),
    "waiting": (
        snapshot.Report("WAITING", "OutsideSchedule", "At eight."),
        "Waiting",
        "OutsideSchedule",
        True,
        False,
    ),
    "without a place on a node": (
        snapshot.Report("WAITING", "Unschedulable", "No node has 64 cores; ask for less."),
        "Waiting",
        "Unschedulable",
        True,
        False,
    ),
    "preparing": (snapshot.Report("PREPARING"), "Preparing", "", True, True),
    "running": (snapshot.Report("RUNNING"), "Preparing", "", True, True),
    "stopped": (snapshot.Report("STOPPED"), "Selected", "", True, False),
}


@pytest.mark.parametrize(
    ("report", "want_state", "want_reason", "want_placed", "want_agreed"),
    REPORTS.values(),
    ids=REPORTS.keys(),
)
def test_what_the_edge_says_counts(
    report: snapshot.Report, want_state: str, want_reason: str, want_placed: bool, want_agreed: bool
) -> None:
    """A refusal travels with its typed reason; the cluster stays asked, but takes no place."""
    (member,) = selection.select(scene.snap(scene.cluster("zurich"), reports={"zurich": report}))
    assert (member.state, member.reason) == (want_state, want_reason)
    assert (member.placed, member.agreed) == (want_placed, want_agreed)
    assert member.assigned
    assert member.message


def test_the_aggregator_knows_better_once_the_client_is_there() -> None:
    """While the edge agrees, state and round come from the aggregator."""
    progress = Progress(clusters={"zurich": ClusterProgress("Training", round=7)})
    (member,) = selection.select(
        scene.snap(
            scene.cluster("zurich"),
            reports=scene.running("zurich"),
            aggregator=snapshot.Aggregator(started=True, progress=progress),
        )
    )
    assert member.state == "Training"


@pytest.mark.parametrize(
    ("progress", "want"),
    [
        (ClusterProgress("Lost", "LinkLost"), ("Lost", "ClientExited")),
        (ClusterProgress("Failed", "StateLost"), ("Failed", "StateLost")),
        (ClusterProgress("Training"), ("Lost", "ClientExited")),
    ],
)
def test_a_crash_hides_no_failure_that_the_client_has_reported(
    progress: ClusterProgress, want: tuple[str, str]
) -> None:
    """A client that cannot work tells the aggregator why, and then exits."""
    (member,) = selection.select(
        scene.snap(
            scene.cluster("zurich"),
            reports={"zurich": snapshot.Report("PREPARING", "ClientExited", "It starts again.")},
            aggregator=snapshot.Aggregator(started=True, progress=Progress(clusters={"zurich": progress})),
        )
    )
    assert (member.state, member.reason) == want


@pytest.mark.parametrize(
    ("progress", "want"),
    [
        (ClusterProgress("Lost", "LinkLost"), ("Lost", "Evicted")),
        (ClusterProgress("Training"), ("Training", "")),
    ],
)
def test_the_last_exit_is_shown_until_the_next_client_connects(
    progress: ClusterProgress, want: tuple[str, str]
) -> None:
    (member,) = selection.select(
        scene.snap(
            scene.cluster("zurich"),
            reports={
                "zurich": snapshot.Report("RUNNING", "Evicted", "It runs; before that, it was evicted.")
            },
            aggregator=snapshot.Aggregator(started=True, progress=Progress(clusters={"zurich": progress})),
        )
    )
    assert (member.state, member.reason) == want


@pytest.mark.parametrize("clusters", [{}, {"zurich": ClusterProgress("Lost", "LinkLost")}])
def test_the_entry_of_an_edge_has_its_gates_last_error(clusters: dict[str, ClusterProgress]) -> None:
    (member,) = selection.select(
        scene.snap(
            scene.cluster("zurich"),
            reports={"zurich": snapshot.Report("RUNNING", "AggregatorUnreachable", "The clock is late.")},
            aggregator=snapshot.Aggregator(started=True, progress=Progress(clusters=clusters)),
        )
    )
    assert member.agreed and member.message == "The clock is late."


def test_a_client_that_cannot_read_its_data_is_no_lost_link() -> None:
    progress = Progress(clusters={"zurich": ClusterProgress("Lost", "LinkLost")})
    (member,) = selection.select(
        scene.snap(
            scene.cluster("zurich"),
            reports={"zurich": snapshot.Report("PREPARING", "DatasetUnavailable", "It cannot be divided.")},
            aggregator=snapshot.Aggregator(started=True, progress=progress),
        )
    )
    assert (member.reason, member.message) == ("DatasetUnavailable", "It cannot be divided.")


def test_a_client_that_lost_its_node_in_a_round_waits() -> None:
    """What the edge waits for says more than the link that the aggregator misses; it may come back."""
    lost = ClusterProgress("Lost", "LinkLost", "zurich: its link is gone", round=7)
    (member,) = selection.select(
        scene.snap(
            scene.cluster("zurich"),
            reports={"zurich": snapshot.Report("WAITING", "Unschedulable", "No node has room.")},
            aggregator=snapshot.Aggregator(started=True, progress=Progress(clusters={"zurich": lost})),
        )
    )
    assert (member.state, member.reason, member.message) == ("Waiting", "Unschedulable", "No node has room.")
    assert (member.placed, member.agreed, member.expected) == (True, False, True)


@pytest.mark.parametrize("reason", ["OutsideSchedule", "ApprovalNeeded", "DatasetUnavailable"])
def test_a_client_that_its_owner_keeps_back_is_not_waited_for(reason: str) -> None:
    """The owner ended it, or never let it begin: no round waits for that."""
    report = snapshot.Report("WAITING", reason, "Not now.")
    (member,) = selection.select(scene.snap(scene.cluster("zurich"), reports={"zurich": report}))
    assert (member.state, member.placed, member.expected) == ("Waiting", True, False)


@pytest.mark.parametrize(
    ("lost_seconds", "want_expected"), [(1.0, True), (29.9, True), (30.0, False), (99.0, False)]
)
def test_a_lost_link_keeps_its_place_and_is_expected_for_a_while(
    lost_seconds: float, want_expected: bool
) -> None:
    """An edge that held a place and lost its link is waited for until the grace is over."""
    lost = scene.cluster("zurich", connected=False, disconnected_at=scene.NOW - lost_seconds)
    (member,) = selection.select(
        scene.snap(
            lost, training=scene.training(status=scene.held("zurich")), reports=scene.running("zurich")
        )
    )
    assert (member.state, member.reason, member.placed, member.expected) == (
        "Lost",
        "LinkLost",
        True,
        want_expected,
    )


def test_a_client_that_answers_takes_part_though_its_agent_is_away() -> None:
    """Agent and client have separate connections. The aggregator's report about the client counts."""
    away = scene.cluster("zurich", connected=False, disconnected_at=scene.NOW - 99)
    progress = Progress(clusters={"zurich": ClusterProgress("Training", round=3)})
    (member,) = selection.select(
        scene.snap(
            away,
            training=scene.training(status=scene.held("zurich")),
            reports=scene.running("zurich"),
            aggregator=snapshot.Aggregator(started=True, progress=progress),
        )
    )
    assert (member.state, member.reason, member.placed, member.expected) == (
        "Training",
        "LinkLost",
        True,
        True,
    )
    assert "the agent reconnects automatically" in member.message


@pytest.mark.parametrize(
    ("before", "now", "away_before_restart", "want"),
    [
        (
            "Training",
            "Lost",
            5000,
            ("Lost", True),
        ),  # its own link blinks: the aggregator knows how long to wait
        ("Training", "", 5000, ("Training", True)),  # another aggregator has begun
        ("Lost", "", 5, ("Lost", True)),  # it was there a moment before that one died
        ("Lost", "", 5000, ("Lost", False)),  # it was gone before that already
    ],
)
def test_a_client_in_mid_training_has_a_link_of_its_own(
    before: str, now: str, away_before_restart: float, want: tuple[str, bool]
) -> None:
    """This is true however long the agent is disconnected."""
    away = scene.cluster("zurich", connected=False, disconnected_at=scene.NOW - 9999)
    progress = Progress(round=3, clusters={"zurich": ClusterProgress(now, round=3)})
    (member,) = selection.select(
        scene.snap(
            away,
            training=scene.training(status=scene.held("zurich", state=before)),
            reports=scene.running("zurich"),
            aggregator=snapshot.Aggregator(
                started=True, progress=progress, began_at=scene.NOW - 9999 + away_before_restart
            ),
        )
    )
    assert (member.state, member.expected) == want


@pytest.mark.parametrize("connected", [True, False])
@pytest.mark.parametrize("report", [None, "RUNNING", "REFUSED", "FAILED"])
def test_an_edge_that_was_asked_stays_so(report: str | None, connected: bool) -> None:
    """This holds if its dataset is created again, its owner denies for a while, its agent disconnects, or
    another hub leads.

    An edge that loses its assignment deletes its client's state.
    """
    state = {"REFUSED": "Refused", "FAILED": "Failed"}.get(report or "", "Training")
    for reports in ({}, {"zurich": snapshot.Report(report)} if report else {}):
        (member,) = selection.select(
            scene.snap(
                scene.cluster("zurich", offered={}, connected=connected, disconnected_at=scene.NOW - 1),
                training=scene.training(
                    status={"startedAt": "2026-01-01T00:00:00Z", **scene.held("zurich", state=state)}
                ),
                reports=reports,
            )
        )
        assert (member.assigned, member.placed) == (True, state == "Training")


def test_an_edge_that_waits_for_a_place_again_stays_asked() -> None:
    """A new leader knows the state of no edge yet. Only a training that has begun has state to lose."""
    unheard = scene.cluster("zurich", connected=False)
    for begun in (True, False):
        status = scene.held("zurich", state="Excluded")
        status["clusters"][0]["reason"] = "TooManyTrainings"
        if begun:
            status["startedAt"] = "2026-01-01T00:00:00Z"
        (member,) = selection.select(scene.snap(unheard, training=scene.training(status=status)))
        assert member.assigned == begun


def test_above_the_maximum_names_decide_and_places_are_kept() -> None:
    """Clusters that already have a place keep it. Then clusters are selected by name, and the others get the
    reason.
    """
    members = selection.select(
        scene.snap(
            *(scene.cluster(name) for name in ("delft", "aarhus", "bergen", "cork")),
            training=scene.training(maximum=2, status=scene.held("delft")),
        )
    )
    assert [(member.cluster, member.reason) for member in members] == [
        ("aarhus", ""),
        ("bergen", "AboveMaximum"),
        ("cork", "AboveMaximum"),
        ("delft", ""),
    ]
    assert members[1].message == (
        "2 clusters are participating, the most that spec.clusters.maximum allows; raise it to let this one "
        "in."
    )


@pytest.mark.parametrize(
    ("lost_seconds", "begun", "want"),
    [
        (29.0, False, ["budapest", "delft"]),
        (30.0, False, ["delft", "zurich"]),
        (30.0, True, ["budapest", "delft"]),
    ],
)
def test_who_is_away_for_long_leaves_its_place_to_the_next(
    lost_seconds: float, begun: bool, want: list[str]
) -> None:
    """A link that is cut for a moment changes nothing; nor does any once clients may remember something."""
    away = scene.cluster("budapest", connected=False, disconnected_at=scene.NOW - lost_seconds)
    status = {
        **scene.held("budapest", "delft", state="Preparing"),
        **({"startedAt": "2026-01-01T00:00:00Z"} if begun else {}),
    }
    training = scene.training(maximum=2, status=status)
    members = selection.select(
        scene.snap(away, scene.cluster("delft"), scene.cluster("zurich"), training=training)
    )
    assert [member.cluster for member in members if member.placed] == want


def test_a_client_that_its_aggregator_waits_for_keeps_its_place() -> None:
    """This is true however long the agent is disconnected, because a replacement would not have the state of
    earlier rounds.
    """
    away = scene.cluster("budapest", connected=False, disconnected_at=scene.NOW - 9999)
    progress = Progress(round=3, clusters={"budapest": ClusterProgress("Lost", round=3)})
    members = selection.select(
        scene.snap(
            away,
            scene.cluster("zurich"),
            training=scene.training(maximum=1, status=scene.held("budapest")),
            aggregator=snapshot.Aggregator(started=True, progress=progress),
        )
    )
    assert [member.placed for member in members] == [True, False]


def test_a_refusing_cluster_leaves_its_place_to_the_next() -> None:
    """Places are for those who may."""
    members = selection.select(
        scene.snap(
            scene.cluster("a"),
            scene.cluster("b"),
            training=scene.training(maximum=1),
            reports={"a": snapshot.Report("REFUSED", "NoPolicy", "No policy.")},
        )
    )
    assert [member.placed for member in members] == [False, True]


@pytest.mark.parametrize(
    ("expression", "labels", "want"),
    [
        ({"key": "tier", "operator": "In", "values": ["a", "b"]}, {"tier": "a"}, True),
        ({"key": "tier", "operator": "In", "values": ["a", "b"]}, {}, False),
        ({"key": "tier", "operator": "NotIn", "values": ["a"]}, {}, True),
        ({"key": "tier", "operator": "NotIn", "values": ["a"]}, {"tier": "a"}, False),
        ({"key": "tier", "operator": "Exists"}, {"tier": ""}, True),
        ({"key": "tier", "operator": "DoesNotExist"}, {"tier": ""}, False),
    ],
)
def test_selectors_mean_what_kubernetes_means(
    expression: dict[str, object], labels: dict[str, str], want: bool
) -> None:
    """The set-based operators, with Kubernetes' meaning of a missing label."""
    assert meta.LabelSelector.model_validate({"matchExpressions": [expression]}).matches(labels) is want


@given(
    st.permutations([scene.cluster(name) for name in "abcdef"]),
    st.sets(st.sampled_from("abcdef")),
    st.sets(st.sampled_from("abcdef")),
    st.integers(1, 6),
    st.dictionaries(st.sampled_from("abcdef"), st.sampled_from(["RUNNING", "REFUSED", "WAITING", "FAILED"])),
)
def test_selection_knows_no_order_and_settles(
    clusters: list[snapshot.Cluster],
    places: set[str],
    away: set[str],
    maximum: int,
    reports: dict[str, str],
) -> None:
    """The order of the clusters does not matter, and selecting again on the outcome changes nothing."""
    clusters = [
        dataclasses.replace(cluster, connected=False, disconnected_at=scene.NOW - 99)
        if cluster.name in away
        else cluster
        for cluster in clusters
    ]
    snap = scene.snap(
        *clusters,
        training=scene.training(maximum=maximum, status=scene.held(*places)),
        reports={name: snapshot.Report(state) for name, state in reports.items()},
    )
    members = selection.select(snap)
    in_order = dataclasses.replace(snap, clusters=tuple(sorted(clusters, key=lambda cluster: cluster.name)))
    assert members == selection.select(in_order)
    assert sum(member.placed for member in members) <= maximum
    status = {"clusters": [{"name": member.cluster, "state": str(member.state)} for member in members]}
    after = dataclasses.replace(snap, training=scene.training(maximum=maximum, status=status))
    assert selection.select(after) == members
    # the other clusters have nothing to report
    assigned = {member.cluster for member in members if member.assigned}
    assigned_reports = {name: report for name, report in snap.reports.items() if name in assigned}
    assert selection.select(dataclasses.replace(after, reports=assigned_reports)) == members
