"""What a training's status says."""

import dataclasses
import json

import pytest
import scene
from hypothesis import given
from hypothesis import strategies as st
from rich.console import Console

from coordinator.aggregator import final_report, hub_messages
from coordinator.aggregator.hub_messages import ClusterProgress, Needs, Progress, RoundMetrics
from coordinator.aggregator.rounds import events
from coordinator.models import training_status
from coordinator.operator.planning import desired, snapshot, status
from federation.api import training as api
from federation.api.training import read_status
from hanse.common.display import table

UP = snapshot.Aggregator(started=True, address="127.0.0.1:1", server_name="s")
BUSY = Progress(
    round=7,
    rounds_total=20,
    phase="Train",
    message="Round 7 of 20: 1 of 2 clusters reported, waiting for budapest.",
    round_started_at=scene.NOW - 1,
    round_seconds=(1.0, 1.4, 9.0),
    clusters={
        "budapest": ClusterProgress("Training", round=7, last_update_at=scene.NOW - 60),
        "zurich": ClusterProgress("Reported", round=7, examples=98, last_update_at=scene.NOW),
    },
    metrics=(RoundMetrics(6, "Evaluate", {"accuracy": 0.812, "loss": 0.43, "n": 3.0}),),
    bytes_sent=10,
    bytes_received=20,
    phase_seconds={"Train": 1.23456},
)
ALL_ROUNDS_DONE = final_report.Finished(
    succeeded=True,
    reason="AllRoundsDone",
    cause="All 20 rounds are done.",
    model_uri="file:///m/20",
    model_sha256="5b" * 32,
    model_round=20,
)
RUNNING = scene.snap(
    scene.cluster("budapest"),
    scene.cluster("zurich"),
    reports=scene.running("budapest", "zurich"),
    aggregator=dataclasses.replace(UP, progress=BUSY),
)


def reasons(rendered: dict[str, object]) -> dict[str, str]:
    """The conditions in short."""
    conditions = rendered["conditions"]
    assert isinstance(conditions, list)
    return {entry["type"]: f"{entry['status']} {entry['reason']}" for entry in conditions}


def test_status_and_table_show_a_transfer() -> None:
    upload = events.Transfer(api.Direction.UPLOAD, 4_000_000, 20_000_000, 2_000_000)
    report = dataclasses.replace(BUSY, clusters={"budapest": ClusterProgress("Training", transfer=upload)})
    progress = hub_messages.progress_from_wire(hub_messages.progress_to_wire(report))
    rendered = scene.rendered(
        dataclasses.replace(RUNNING, aggregator=dataclasses.replace(UP, progress=progress))
    )
    assert api.ClusterTransfer.model_validate(rendered["clusters"][0]["transfer"]).seconds_left == 8
    console = Console(width=80, height=24, record=True)
    console.print(table.render(read_status(rendered)))
    assert "budapest uploads 4.0 MB of 20.0 MB at 2.0 MB/s, 8 s left" in console.export_text()


def test_a_running_training() -> None:
    """Round, clusters, metrics and transfer are what the aggregator last said; numbers are strings."""
    rendered = scene.rendered(RUNNING)
    assert rendered["phase"] == "Running"
    assert rendered["observedGeneration"] == 3
    assert rendered["round"] == {
        "current": 7, "total": 20, "startedAt": snapshot.timestamp(scene.NOW - 1), "medianSeconds": "1.4",
    }  # fmt: skip
    assert rendered["clusters"] == [
        {
            "name": "budapest", "state": "Training", "round": 7,
            "lastUpdateAt": snapshot.timestamp(scene.NOW - 60),
        },
        {
            "name": "zurich", "state": "Reported", "round": 7, "examples": 98,
            "lastUpdateAt": snapshot.timestamp(scene.NOW),
        },
    ]  # fmt: skip
    assert rendered["metrics"] == [
        {"round": 6, "phase": "Evaluate", "values": {"accuracy": "0.812", "loss": "0.43", "n": "3"}}
    ]
    assert rendered["transfer"] == {"bytesUp": 20, "bytesDown": 10}
    assert rendered["phaseSeconds"] == {"Train": "1.235"}
    assert rendered["summary"] == {
        "round": "7/20", "clusters": "2/2", "metric": "accuracy=0.812", "reason": "RoundInProgress",
    }  # fmt: skip
    assert reasons(rendered) == {
        "Ready": "False RoundInProgress",
        "Reconciling": "True RoundInProgress",
        "Accepted": "True Valid",
        "QuorumReached": "True EnoughClusters",
        "Running": "True RoundInProgress",
        "Completed": "False RoundsRemaining",
        "Failed": "False NotFailed",
        "Suspended": "False NotSuspended",
        "Stopped": "False NotStopped",
    }
    api.FederatedTrainingStatus.model_validate_json(json.dumps(rendered))


def test_the_column_clusters_shows_what_is_missing() -> None:
    """A lost or failed cluster does not count, and a cluster that is needed counts before it has joined."""
    assert scene.rendered(RUNNING)["summary"]["clusters"] == "2/2"
    needs_three = dataclasses.replace(RUNNING, training=scene.training(minimum=3))
    assert scene.rendered(needs_three)["summary"]["clusters"] == "2/3"
    for state in ("Lost", "Failed"):
        clusters = BUSY.clusters | {"zurich": ClusterProgress(state, round=7)}
        aggregator = dataclasses.replace(UP, progress=dataclasses.replace(BUSY, clusters=clusters))
        rendered = scene.rendered(dataclasses.replace(RUNNING, aggregator=aggregator))
        assert rendered["summary"]["clusters"] == "1/2"


@pytest.mark.parametrize("name", ["geneva", "zurich"])
def test_a_cluster_without_the_data_set_counts_only_if_it_has_taken_part(name: str) -> None:
    others = [cluster for cluster in RUNNING.clusters if cluster.name != name]
    snap = dataclasses.replace(RUNNING, clusters=(*others, scene.cluster(name, offered={})))
    snap = dataclasses.replace(snap, training=scene.training(minimum=1))
    assert scene.rendered(snap)["summary"]["clusters"] == "2/2"


def test_what_an_app_did_otherwise_stays_to_be_read() -> None:
    """A condition contains the first call that differed after a restart. It stays when the aggregator no
    longer reports it.
    """
    difference = "After a restart, call 3 of the ServerApp sends something else to zurich than before."
    progress = dataclasses.replace(BUSY, diverged=difference)
    rendered = scene.rendered(
        dataclasses.replace(RUNNING, aggregator=dataclasses.replace(UP, progress=progress))
    )
    assert reasons(rendered)["Diverged"] == "True ResumeDiverged"
    later = scene.rendered(
        dataclasses.replace(
            RUNNING, training=dataclasses.replace(RUNNING.training, status=read_status(rendered))
        )
    )
    assert later["conditions"][-1] == rendered["conditions"][-1]
    assert later["conditions"][-1]["message"] == difference
    api.FederatedTrainingStatus.model_validate_json(json.dumps(later))


def test_a_completed_training_keeps_its_status() -> None:
    """The model is named, clusters that took part are Completed, and later changes alter nothing."""
    done = ALL_ROUNDS_DONE
    aggregator = dataclasses.replace(UP, progress=dataclasses.replace(BUSY, round=20, finished=done))
    snap = dataclasses.replace(RUNNING, aggregator=aggregator)
    rendered = scene.rendered(snap)
    assert rendered["phase"] == "Completed"
    assert rendered["model"] == {"uri": "file:///m/20", "sha256": "5b" * 32, "round": 20}
    assert {entry["state"] for entry in rendered["clusters"]} == {"Completed"}
    assert reasons(rendered)["Completed"] == "True AllRoundsDone"
    later = dataclasses.replace(
        snap,
        training=scene.training(status=rendered),
        aggregator=snapshot.Aggregator(),
        clusters=(),
        now=scene.NOW + 9,
    )
    assert scene.rendered(later) == rendered


def test_rounds_that_were_raised_too_late() -> None:
    """A raise after the last round has no effect, and the final message reports it."""
    done = ALL_ROUNDS_DONE
    aggregator = dataclasses.replace(UP, progress=dataclasses.replace(BUSY, round=20, finished=done))
    for rounds, want in ((20, ""), (30, " spec.strategy.rounds was raised to 30 too late; ")):
        training = scene.training(spec={"strategy": {"name": "FedAdam", "rounds": rounds}})
        rendered = scene.rendered(dataclasses.replace(RUNNING, training=training, aggregator=aggregator))
        (completed,) = (condition for condition in rendered["conditions"] if condition["type"] == "Completed")
        message = want + "create another FederatedTraining to train longer." if want else ""
        assert completed["message"] == f"All 20 rounds are done.{message}"


@pytest.mark.parametrize("total", [20, 0], ids=["the strategy's total", "only the manifest's"])
def test_app_that_returns_early_does_not_claim_all_rounds(total: int) -> None:
    done = dataclasses.replace(ALL_ROUNDS_DONE, cause="All 7 rounds are done.")
    done = done.with_sentences("Round 2 changed nothing.")
    aggregator = dataclasses.replace(
        UP, progress=dataclasses.replace(BUSY, rounds_total=total, finished=done)
    )
    training = scene.training(spec={"strategy": {"name": "FedAdam", "rounds": 20}})
    rendered = scene.rendered(dataclasses.replace(RUNNING, training=training, aggregator=aggregator))
    (completed,) = (condition for condition in rendered["conditions"] if condition["type"] == "Completed")
    assert completed["message"] == "The app ended after 7 of 20 rounds. Round 2 changed nothing."


def test_a_completed_training_keeps_the_further_lines_of_its_message() -> None:
    done = dataclasses.replace(
        ALL_ROUNDS_DONE, cause="All 20 rounds are done.", details=("The store was slow.",)
    )
    aggregator = dataclasses.replace(UP, progress=dataclasses.replace(BUSY, round=20, finished=done))
    rendered = scene.rendered(dataclasses.replace(RUNNING, aggregator=aggregator))
    (completed,) = (condition for condition in rendered["conditions"] if condition["type"] == "Completed")
    assert completed["message"] == "All 20 rounds are done.\nThe store was slow."


def test_who_was_lost_or_never_answered_did_not_complete() -> None:
    """At the end only clusters that took part are Completed; the others keep their state."""
    done = ALL_ROUNDS_DONE
    cluster_progress = {**BUSY.clusters, "zurich": ClusterProgress("Lost")}
    snap = scene.snap(
        scene.cluster("budapest"),
        scene.cluster("cleveland"),
        scene.cluster("zurich", connected=False, disconnected_at=scene.NOW - 99),
        training=scene.training(status=scene.held("budapest", "zurich")),
        reports=scene.running("zurich") | {"budapest": snapshot.Report("STOPPED", "TrainingEnded")},
        aggregator=dataclasses.replace(
            UP, progress=dataclasses.replace(BUSY, finished=done, clusters=cluster_progress)
        ),
    )
    states = [(entry["name"], entry["state"]) for entry in scene.rendered(snap)["clusters"]]
    assert states == [("budapest", "Completed"), ("cleveland", "Selected"), ("zurich", "Lost")]


def test_a_training_that_fails_before_its_first_round_claims_no_participation() -> None:
    failed = dataclasses.replace(ALL_ROUNDS_DONE, succeeded=False, reason="QuorumNotReached", cause="No.")
    previous = scene.held("budapest", "zurich")
    waiting = {"reason": "QuorumLost", "message": "One takes part. The round resumes when they are back. "}
    previous["conditions"] = [
        {"type": "QuorumReached", "status": "False", "lastTransitionTime": snapshot.timestamp(scene.NOW)}
        | waiting
    ]
    snap = scene.snap(
        scene.cluster("budapest"),
        scene.cluster("zurich"),
        training=scene.training(status=previous),
        reports=scene.running("budapest", "zurich"),
        aggregator=dataclasses.replace(UP, progress=dataclasses.replace(BUSY, finished=failed, clusters={})),
    )
    status = scene.rendered(snap)
    assert status["phase"] == "Failed"
    assert {entry["message"] for entry in status["clusters"]} == {
        "The training ended before a reply of this cluster counted."
    }
    assert "resumes" not in str(status["conditions"])


def test_who_contributed_nothing_did_not_complete() -> None:
    """The entry keeps its last reason. A restarted aggregator may not know earlier rounds."""
    done = ALL_ROUNDS_DONE
    cluster_progress = {
        "budapest": ClusterProgress("Ready", "UpdateRefused", "NotFinite: array w is nan"),
        "cleveland": ClusterProgress("Ready"),
        "zurich": ClusterProgress("Ready"),
    }
    previous = scene.held(*cluster_progress)
    previous["clusters"][-1]["lastUpdateAt"] = snapshot.timestamp(scene.NOW)
    snap = scene.snap(
        *map(scene.cluster, cluster_progress),
        training=scene.training(status=previous),
        reports=scene.running(*cluster_progress),
        aggregator=dataclasses.replace(
            UP, progress=dataclasses.replace(BUSY, finished=done, clusters=cluster_progress)
        ),
    )
    entries = scene.rendered(snap)["clusters"]
    assert [(entry["state"], entry.get("reason"), entry["message"]) for entry in entries] == [
        ("Failed", "UpdateRefused", "NotFinite: array w is nan."),
        ("Selected", None, "The training ended before a reply of this cluster counted."),
        ("Completed", None, "It participated until the training ended."),
    ]
    assert entries[2]["lastUpdateAt"] == snapshot.timestamp(scene.NOW)
    keeping = [scene.cluster(name, keeps_results=frozenset({"heart-disease"})) for name in cluster_progress]
    entry = scene.rendered(dataclasses.replace(snap, clusters=tuple(keeping)))["clusters"][2]
    assert "has written stays there; ask the dataset's owner" in entry["message"]


def test_an_aggregator_that_dies_fails_the_training_with_its_last_lines() -> None:
    """Without a finish report the exit is the failure, and the tail of the log is kept."""
    exit_ = snapshot.Exit("exit status 1", ("Traceback", "ValueError: no"))
    rendered = scene.rendered(dataclasses.replace(RUNNING, aggregator=dataclasses.replace(UP, exit=exit_)))
    assert rendered["phase"] == "Failed"
    failed = next(entry for entry in rendered["conditions"] if entry["type"] == "Failed")
    assert failed["reason"] == "ServerAppExited"
    assert failed["message"] == (
        "The aggregator ended without a result: exit status 1. Its last log lines have the "
        "cause.\nTraceback\nValueError: no"
    )


def test_a_refusal_is_shown_with_the_owners_words() -> None:
    """The entry of a refusing cluster carries the typed reason and sentence of the edge."""
    report = snapshot.Report(
        "REFUSED", "ImageNotAllowed", "Rule cardiology-only allows images of registry.example only."
    )
    rendered = scene.rendered(scene.snap(scene.cluster("zurich"), reports={"zurich": report}))
    assert rendered["clusters"] == [
        {"name": "zurich", "state": "Refused", "reason": "ImageNotAllowed", "message": report.message}
    ]
    assert rendered["phase"] == "Waiting"


def test_a_training_that_began_unheard_rests_until_it_goes_on() -> None:
    """Its aggregator crashed before it reported a round, but clients may have state of one."""
    last = scene.rendered(dataclasses.replace(RUNNING, aggregator=UP))
    assert "startedAt" not in last
    for seconds in (1, 2):
        paused = scene.training(spec={"suspend": True}, status=last)
        stopped = dataclasses.replace(
            RUNNING, training=paused, aggregator=snapshot.Aggregator(), now=scene.NOW + seconds
        )
        assert desired.plan(stopped).assignments["zurich"].on_hold
        last = scene.rendered(stopped)
        assert last["startedAt"] == snapshot.timestamp(scene.NOW + 1)


def test_a_training_whose_aggregator_runs_rests_whatever_its_status_says() -> None:
    """A leader that finds an aggregator, and a status without conditions, writes down that there was one."""
    paused = scene.training(spec={"suspend": True})
    running = dataclasses.replace(RUNNING, training=paused, aggregator=UP)
    last = scene.rendered(running)
    stopped = dataclasses.replace(
        running,
        training=scene.training(spec={"suspend": True}, status=last),
        aggregator=snapshot.Aggregator(),
    )
    assert desired.plan(stopped).assignments["zurich"].on_hold


def test_a_suspended_training_keeps_what_was_reached() -> None:
    """Suspending keeps round and metrics visible after the aggregator is gone."""
    before = scene.rendered(RUNNING)
    paused = scene.training(spec={"suspend": True}, status=before)
    rendered = scene.rendered(dataclasses.replace(RUNNING, training=paused, aggregator=snapshot.Aggregator()))
    assert rendered["phase"] == "Suspended"
    assert (rendered["round"], rendered["metrics"]) == (before["round"], before["metrics"])


@pytest.mark.parametrize(("number", "status_"), [(0, "False"), (7, "True")])
def test_an_app_that_waits_for_clusters_is_why_nothing_goes_on(number: int, status_: str) -> None:
    """Before the first round as well as in the middle."""
    waits = Progress(round=number, reason="AppWaitsForClusters", message="the app waits for more clusters")
    rendered = scene.rendered(
        dataclasses.replace(RUNNING, aggregator=dataclasses.replace(UP, progress=waits))
    )
    assert reasons(rendered)["Running"] == f"{status_} AppWaitsForClusters"
    assert rendered["summary"]["reason"] == "AppWaitsForClusters"
    assert training_status.explanation(read_status(rendered)).message.startswith(
        "the app waits for more clusters."
    )


def test_a_training_that_goes_on_shows_what_was_reached_until_it_has_more() -> None:
    """This holds while another aggregator starts and reads its journal, and for every hub."""
    before = scene.rendered(dataclasses.replace(RUNNING, training=scene.training(spec={"app": {}})))
    resumed = scene.training(status=before, spec={"app": {}})
    started = dataclasses.replace(RUNNING, training=resumed, aggregator=UP, reports={})
    preparing = scene.rendered(started)
    assert preparing["phase"] == "Preparing"
    for key in ("round", "metrics", "transfer", "phaseSeconds", "startedAt"):
        assert preparing[key] == before[key]
    assert preparing["summary"]["round"] == "7/20"
    assert preparing["summary"]["metric"] == "accuracy=0.812"
    assert preparing["clusters"][1]["examples"] == 98
    reads = dataclasses.replace(UP, progress=Progress(round=7))
    reading = scene.rendered(dataclasses.replace(started, aggregator=reads))
    assert reading["summary"]["round"] == "7/20"
    assert reading["metrics"] == before["metrics"]
    newer = (RoundMetrics(7, "Evaluate", {"accuracy": 0.9}),)
    reads = dataclasses.replace(UP, progress=Progress(round=8, metrics=newer))
    assert (
        scene.rendered(dataclasses.replace(started, aggregator=reads))["summary"]["metric"]
        == "accuracy=0.900"
    )


def test_bytes_are_counted_from_where_the_status_is() -> None:
    """By cluster, down and up; of one that nothing went to, nothing is said."""
    counted = {"zurich": ClusterProgress("Reported", bytes_sent=10, bytes_received=20)}
    busy = dataclasses.replace(BUSY, clusters={**BUSY.clusters, **counted})
    snap = dataclasses.replace(RUNNING, aggregator=dataclasses.replace(UP, progress=busy))
    assert status.transferred(read_status(scene.rendered(snap))) == {"zurich": (10, 20)}
    assert status.transferred(read_status({})) == {}


def test_a_missing_app_is_not_accepted() -> None:
    """The training stays Pending and says what is wrong with the app."""
    problem = snapshot.Problem("DigestMismatch", "The app has another digest.")
    rendered = scene.rendered(scene.snap(training=scene.training(app=problem)))
    assert rendered["phase"] == "Pending"
    assert training_status.explanation(read_status(rendered)).reason == "DigestMismatch"


@given(
    st.sampled_from([RUNNING, scene.snap(), scene.snap(scene.cluster("a"))]),
    st.floats(0, 1e6, allow_nan=False),
)
def test_rendering_settles(snap: snapshot.Snapshot, later: float) -> None:
    """Status in, the same status out, whenever that is; so a quiet training writes nothing."""
    once = scene.rendered(snap)
    training = dataclasses.replace(snap.training, status=read_status(once))
    twice = scene.rendered(dataclasses.replace(snap, training=training, now=snap.now + later))
    assert twice == once
    assert desired.plan(dataclasses.replace(snap, training=training)).stage is desired.plan(snap).stage


@given(st.lists(st.tuples(st.integers(1, 30), st.sampled_from(["Train", "Evaluate"])), max_size=40))
def test_folding_a_report_twice_counts_once(measured: list[tuple[int, str]]) -> None:
    """Repeated metrics replace each other, and only the last ten are kept."""
    metrics = tuple(RoundMetrics(number, phase, {"loss": 1.0}) for number, phase in measured)
    once = hub_messages.fold(Progress(), dataclasses.replace(BUSY, metrics=metrics))
    assert len(once.metrics) <= api.KEPT_METRICS
    twice = hub_messages.fold(once, dataclasses.replace(BUSY, metrics=once.metrics))
    assert twice.metrics == once.metrics


def test_rounds_that_are_counted_again_replace_the_later_ones() -> None:
    """An app's second training is in round 1: rounds 2 and 3 were those of its first."""
    old, new = (
        tuple(RoundMetrics(number, "Train", {"loss": loss}) for number in numbers)
        for numbers, loss in ((range(1, 4), 1.0), ([1], 0.5))
    )
    before = hub_messages.fold(Progress(), Progress(round=3, metrics=old))
    assert hub_messages.fold(before, Progress(round=1, metrics=new)).metrics == new


def test_a_status_of_a_thousand_clusters_fits_into_etcd() -> None:
    """Each has failed with a long traceback; half a mebibyte is left for the spec."""
    names = [f"{number:04}-{'x' * 58}" for number in range(1000)]
    failed = snapshot.Report("FAILED", "ClientAppFailed", "ü" * 4096, ("ü" * 2000,) * 200)
    clusters = {
        name: ClusterProgress("Failed", "ClientAppFailed", "ü" * 4096, 7, 10**9, scene.NOW, 10**12, 10**12)
        for name in names
    }
    metrics = [RoundMetrics(i, "Train", {f"{j}{'m' * 120}": 0.1 + j for j in range(64)}) for i in range(10)]
    needs = Needs(1000, 0, frozenset(names))
    reported = dataclasses.replace(
        BUSY, clusters=clusters, metrics=tuple(metrics), needs=needs, message="ü" * 4096
    )
    snap = scene.snap(
        *map(scene.cluster, names),
        reports=dict.fromkeys(names, failed),
        aggregator=dataclasses.replace(UP, progress=reported),
    )

    rendered = scene.rendered(snap)

    assert len(rendered["clusters"]) == 1000
    assert len(json.dumps(rendered, ensure_ascii=False).encode()) < 2**20
    api.FederatedTrainingStatus.model_validate_json(json.dumps(rendered))


def test_a_status_lists_a_thousand_of_more_clusters() -> None:
    """The API server takes no more; those that take part are among them."""
    names = [f"edge-{number:04}" for number in range(1200)]
    training = scene.training(maximum=5)
    snap = scene.snap(
        *(scene.cluster(name, connected=name > "edge-1100") for name in names), training=training
    )
    rendered = scene.rendered(snap)
    assert len(rendered["clusters"]) == api.MAXIMUM_CLUSTERS
    selected = [entry["name"] for entry in rendered["clusters"] if entry["state"] == "Selected"]
    assert selected == names[1101:1106]


def test_round_seconds_are_the_gaps_between_starts() -> None:
    """The median needs two starts."""
    first = hub_messages.fold(Progress(), Progress(round=1, round_started_at=10.0))
    assert hub_messages.median_round_seconds(first) is None
    second = hub_messages.fold(first, Progress(round=2, round_started_at=11.5))
    again = hub_messages.fold(second, Progress(round=2, round_started_at=11.5))
    assert hub_messages.median_round_seconds(again) == 1.5


def test_rounds_between_two_reports_count_with_their_mean() -> None:
    """Rounds of milliseconds are shorter than the time between two reports."""
    first = hub_messages.fold(Progress(), Progress(round=1, round_started_at=100.0))
    later = hub_messages.fold(first, Progress(round=17, round_started_at=100.8))
    assert hub_messages.median_round_seconds(later) == pytest.approx(0.05)
    assert len(later.round_seconds) == 16
    last = hub_messages.fold(later, Progress(round=100_017, round_started_at=200_100.8))
    assert hub_messages.median_round_seconds(last) == pytest.approx(2.0)
    assert len(last.round_seconds) == hub_messages.KEPT_ROUND_SECONDS


STOP = {"stop": True}


def test_a_stopped_training_keeps_what_it_reached() -> None:
    """The status says that the training is stopping, and then Stopped, with its rounds, metrics and stored
    model.
    """
    before = scene.rendered(RUNNING)
    stopping = dataclasses.replace(RUNNING, training=scene.training(spec=STOP, status=before))
    going = scene.rendered(stopping)
    assert (going["phase"], going["summary"]["reason"]) == ("Running", "Stopping")
    plan = desired.plan(stopping)
    assert plan.stop is not None
    assert (plan.stop.reason, plan.aggregator_wanted) == ("StopRequested", False)
    assert set(plan.assignments) == {"budapest", "zurich"}
    word = final_report.Finished(
        succeeded=False,
        reason="StopRequested",
        cause="Stopped.",
        model_uri="file:///m/6",
        model_sha256="5b" * 32,
        model_round=6,
    )
    over = dataclasses.replace(
        stopping, aggregator=dataclasses.replace(UP, progress=dataclasses.replace(BUSY, finished=word))
    )
    rendered = scene.rendered(over)
    assert rendered["phase"] == "Stopped"
    assert rendered["model"] == {"uri": "file:///m/6", "sha256": "5b" * 32, "round": 6}
    assert (rendered["round"], rendered["metrics"]) == (before["round"], before["metrics"])
    assert {entry["state"] for entry in rendered["clusters"]} == {"Completed"}
    assert reasons(rendered) == {
        "Accepted": "True Valid",
        "QuorumReached": "True EnoughClusters",
        "Running": "False EndedEarly",
        "Completed": "False EndedEarly",
        "Failed": "False NotFailed",
        "Suspended": "False NotSuspended",
        "Stopped": "True StopRequested",
    }
    again = dataclasses.replace(over, training=scene.training(status=rendered))
    assert desired.plan(again).stage is desired.Stage.ENDED


def resuming(message: str, reason: str) -> snapshot.Aggregator:
    progress = dataclasses.replace(BUSY, phase="WaitingForClients", message=message, reason=reason)
    return dataclasses.replace(UP, progress=progress)


PAUSED = final_report.build("SuspendRequested", "Paused.")
BEFORE_THE_LAST_ROUND = {
    "none runs": snapshot.Aggregator(),
    "the last one has paused": dataclasses.replace(UP, progress=dataclasses.replace(BUSY, finished=PAUSED)),
    "it has not called": snapshot.Aggregator(started=True),
    "it is restarted": dataclasses.replace(UP, recovering=snapshot.Problem("AggregatorLost", "Lost.")),
    "its first report": resuming("", ""),
    "it unpacks": resuming("It unpacks.", "UnpackingPackages"),
    "it replays": resuming("It repeats.", "Resuming"),
}


@pytest.mark.parametrize("aggregator", BEFORE_THE_LAST_ROUND.values(), ids=BEFORE_THE_LAST_ROUND)
def test_an_aggregator_gets_the_stop_only_after_its_replay_and_no_client_starts(
    aggregator: snapshot.Aggregator,
) -> None:
    before = scene.rendered(RUNNING)
    training = scene.training(spec=STOP | {"suspend": True}, status=before)
    replaying = dataclasses.replace(RUNNING, training=training, aggregator=aggregator, reports={})
    plan, rendered = desired.plan(replaying), scene.rendered(replaying)
    assert (plan.aggregator_wanted, plan.stop) == (True, None)
    assert (rendered["phase"], rendered["round"]["current"]) == ("Running", before["round"]["current"])

    replayed = desired.plan(
        dataclasses.replace(replaying, aggregator=resuming("It waits.", "AppWaitsForClusters"))
    )
    assert replayed.stop is not None and replayed.stop.reason == "StopRequested"
    for assignments in (plan.assignments, replayed.assignments):
        assert [assignment.on_hold for assignment in assignments.values()] == [True, True]


STOPPED_BEFORE = {
    "while it waits": scene.snap(training=scene.training(spec=STOP)),
    "while it rests": scene.snap(training=scene.training(spec=STOP | {"suspend": True})),
    "with an app that is missing": scene.snap(
        training=scene.training(spec=STOP, app=snapshot.Problem("AppNotFound", "No such file."))
    ),
    "and its aggregator was ended by force": dataclasses.replace(
        RUNNING,
        training=scene.training(spec=STOP),
        aggregator=dataclasses.replace(UP, exit=snapshot.Exit("signal SIGKILL")),
    ),
}


@pytest.mark.parametrize("snap", STOPPED_BEFORE.values(), ids=STOPPED_BEFORE)
def test_it_can_be_stopped_at_any_time(snap: snapshot.Snapshot) -> None:
    """This needs no earlier status."""
    assert scene.rendered(snap)["phase"] == "Stopped"


def test_enough_clusters_are_preparing() -> None:
    """From enough clusters to the first round it prepares, and says who is not ready."""
    snap = scene.snap(
        scene.cluster("budapest"),
        scene.cluster("zurich"),
        reports={"zurich": snapshot.Report("PREPARING")},
        aggregator=snapshot.Aggregator(started=True),
    )
    rendered = scene.rendered(snap)
    assert (rendered["phase"], rendered["summary"]["reason"]) == ("Preparing", "Starting")
    assert training_status.explanation(read_status(rendered)).message == (
        "The aggregator is being started. Not ready yet: budapest, zurich."
    )


def test_an_end_that_a_new_leader_finds_is_written_over_what_was_known() -> None:
    """Its clusters have not spoken yet, and keep what the last status said of them."""
    before = scene.rendered(RUNNING)
    word = ALL_ROUNDS_DONE
    snap = scene.snap(
        scene.cluster("budapest", connected=False, disconnected_at=scene.NOW),
        scene.cluster("zurich"),
        training=scene.training(status=before),
        aggregator=dataclasses.replace(UP, progress=Progress(finished=word)),
    )
    rendered = scene.rendered(snap)
    assert rendered["phase"] == "Completed"
    assert rendered["summary"] == {
        "round": "20/20", "clusters": "2/2", "metric": "accuracy=0.812", "reason": "AllRoundsDone",
    }  # fmt: skip
    assert reasons(rendered)["QuorumReached"] == "True EnoughClusters"
    assert [entry.get("examples") for entry in rendered["clusters"]] == [None, 98]
    assert rendered["model"]["round"] == 20


def test_every_message_is_a_sentence() -> None:
    """Conditions and clusters' messages from every source end with a full stop."""
    report = snapshot.Report("FAILED", "OutOfMemory", "the client was ended", ("Traceback", "MemoryError"))
    snap = dataclasses.replace(RUNNING, reports={"zurich": report})
    rendered = scene.rendered(snap)
    for entry in [*rendered["conditions"], *rendered["clusters"]]:
        assert entry.get("message", ".").splitlines()[0].endswith(".")


OPTIONAL = ("observedGeneration", "phase", "conditions", "clusters", "app", "summary", "startedAt", "round")
LATER = {"sinceLater": {"value": 1}}
"""What a version that follows may have added."""


@given(lacking=st.sets(st.sampled_from(OPTIONAL)), later=st.booleans(), has_reported=st.booleans())
def test_a_status_that_another_version_wrote_is_read(
    lacking: set[str], later: bool, has_reported: bool
) -> None:
    """Fields that the previous version did not know may be missing. Fields of the next version are ignored.

    The next status is the same as without the change of version, except for times that are no longer known.
    """
    snap = RUNNING if has_reported else dataclasses.replace(RUNNING, aggregator=UP, reports={})
    complete = scene.rendered(RUNNING)
    stored = {key: value for key, value in complete.items() if key not in lacking}
    if later:
        stored |= LATER
        for key in ("conditions", "clusters"):
            if key in stored:
                stored[key] = [entry | LATER for entry in stored[key]]
        stored["conditions"] = [
            *stored.get("conditions", ()),
            {"type": "Glowing", "status": "True", "reason": "Later", "message": "It glows."} | LATER,
        ]
        stored["clusters"] = [*stored.get("clusters", ()), {"name": "lausanne", "state": "Glowing"}]

    def after(status: dict[str, object]) -> dict[str, object]:
        training = dataclasses.replace(snap.training, status=read_status(status))
        return scene.rendered(dataclasses.replace(snap, training=training))

    rendered = after(stored)
    api.FederatedTrainingStatus.model_validate_json(json.dumps(rendered))
    assert reasons(rendered) == reasons(after(complete))
    if has_reported:
        times = {"conditions", "startedAt"}
        want = after(complete)
        assert {key: value for key, value in rendered.items() if key not in times} == {
            key: value for key, value in want.items() if key not in times
        }


def test_a_completed_training_is_listed_with_the_metric_of_its_model() -> None:
    finished = final_report.Finished(
        succeeded=True,
        reason="AllRoundsDone",
        cause="Done.",
        model_uri="file:///m/3",
        model_sha256="5b" * 32,
        model_round=3,
    )
    metrics = (RoundMetrics(3, "Evaluate", {"auc": 0.9, "loss": 0.2}), *BUSY.metrics)
    progress = dataclasses.replace(BUSY, metrics=metrics, finished=finished)
    snap = dataclasses.replace(RUNNING, aggregator=dataclasses.replace(UP, progress=progress))
    assert scene.rendered(snap)["summary"]["metric"] == "auc=0.900"


def test_a_total_that_the_app_has_exceeded_is_dropped() -> None:
    """An app with its own loop can run more rounds than `num-server-rounds`."""
    progress = dataclasses.replace(BUSY, round=21, message="")
    rendered = scene.rendered(
        dataclasses.replace(RUNNING, aggregator=dataclasses.replace(UP, progress=progress))
    )
    assert "total" not in rendered["round"]
    assert rendered["summary"]["round"] == "21"
    assert training_status.message(read_status(rendered)) == "Round 21 is in progress."
