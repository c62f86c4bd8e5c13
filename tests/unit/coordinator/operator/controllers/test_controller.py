"""Tests that the controller carries out plans after events in any order, and does nothing when no change is
needed.
"""

import asyncio
import contextlib
import dataclasses
from collections.abc import Callable, Mapping
from fractions import Fraction
from typing import Any

import pytest

from coordinator.access import authorisation
from coordinator.aggregator import final_report
from coordinator.aggregator.hub_messages import ClusterProgress, Progress
from coordinator.aggregator.rounds import round_rules
from coordinator.operator.aggregators import aggregator_state, aggregator_workloads, exports
from coordinator.operator.controllers import cluster_reconciler
from coordinator.operator.planning import prerequisites, snapshot
from federation.kube import errors, stores
from federation.runtime import interface as runtimes
from federation.trust import identity as identities
from federation.wire import denials
from tests.fakes import controller_scene
from tests.fakes.controller_scene import DONE, KEY, START, Apps, Scene
from tests.unit.coordinator.operator.controllers.played_peers import AGGREGATOR, PLAYED, dials, succeeded

scene = controller_scene.scene

CLOSED = snapshot.Report("WAITING", "OutsideSchedule", "It opens at 20:00.")


pytestmark = [pytest.mark.asyncio, pytest.mark.looptime]

PATIENT = pytest.mark.parametrize("scene", [{"stop_grace_seconds": 10.0}], indirect=True, ids=["patient"])
"""A hub that gives processes ten seconds to end."""


async def test_a_training_waits_for_the_model_with_which_it_starts(scene: Scene) -> None:
    """Both may be applied at once. The second starts by itself when the first has a model."""
    await scene.training("base", clusters={"minimum": 3})
    await scene.apply(model={"from": {"training": "base"}})
    assert scene.runtime.starts == 0
    status = await scene.status()
    conditions = {condition["type"]: condition for condition in status["conditions"]}
    assert "waits for the model of training base, which is Waiting" in conditions["Accepted"]["message"]
    assert conditions["Reconciling"]["status"] == "True"
    base = await scene.store.get("FederatedTraining", "base", KEY.namespace)
    model = {"uri": "file:///m/base/3", "sha256": "5b" * 32, "round": 3}
    ended = {"type": "Failed", "status": "True", "reason": "QuorumLost", "message": "A site left."}
    ended["lastTransitionTime"] = "2026-06-01T00:00:00Z"
    done = {**base["status"], "phase": "Failed", "conditions": [ended], "model": model}
    await scene.store.replace_status(*stores.key_of(base), done)
    scene.now += 20.0
    await asyncio.sleep(20.0)
    await scene.settle()
    assert scene.runtime.starts == 1


async def test_enough_clusters_start_one_aggregator(scene: Scene) -> None:
    """Assignments go out and one aggregator starts, however often there is news."""
    await scene.apply()
    for _ in range(5):
        await scene.notify()
    assert scene.runtime.starts == 1
    assert {name: len(assigned) for name, assigned in scene.edges.wanted.items()} == {
        "budapest": 1,
        "zurich": 1,
    }
    assert scene.edges.pushes == 2
    member = await scene.store.get("EdgeCluster", "zurich")
    assert member["status"]["teams"] == [{"namespace": "cardiology", "running": 1}]


async def test_an_edge_lacks_no_data_set_before_its_list_is_seen(scene: Scene) -> None:
    """The controller learns of a session at once, and of the edge's datasets through a watch."""
    for status, reason in (({}, "NotConnected"), ({"datasets": []}, "DatasetNotOffered")):
        await scene.store.replace_status(*stores.Key("EdgeCluster", "zurich"), status)
        await scene.apply()
        reasons = {cluster["name"]: cluster.get("reason") for cluster in (await scene.status())["clusters"]}
        assert reasons["zurich"] == reason


async def test_nothing_to_do_is_nothing_done(scene: Scene) -> None:
    """A settled federation plans nothing for an hour and writes nothing when it is asked to look again."""
    await scene.apply()
    planned, change_count = scene.controller.passes, len(scene.changes)
    await asyncio.sleep(3600)
    assert scene.controller.passes == planned
    await scene.notify()
    assert (scene.controller.passes, len(scene.changes)) == (planned + 1, change_count)


async def test_a_burst_is_planned_once(scene: Scene) -> None:
    """Many notifications within a moment cost one plan."""
    await scene.apply()
    planned = scene.controller.passes
    for _ in range(100):
        scene.controller.notify()
        await asyncio.sleep(0)
    await scene.settle()
    assert scene.controller.passes == planned + 1


async def test_a_change_plans_what_it_concerns(scene: Scene) -> None:
    """News of a training look at its own clusters, and news of a cluster at the trainings that may ask it."""
    for number in range(6):
        await scene.cluster(f"edge-{number}", labels={"group": str(number % 2)})
    for name, group in (("even", "0"), ("odd", "1")):
        selector = {"matchLabels": {"group": group}}
        await scene.apply(name, clusters={"minimum": 3, "selector": selector})
    even = (await scene.store.get("FederatedTraining", "even", KEY.namespace))["metadata"]["uid"]
    queried: list[list[str]] = []
    for tell in (lambda: scene.controller.notify(even), lambda: scene.controller.notify_cluster("edge-1")):
        scene.edges.queried.clear()
        tell()
        await scene.settle()
        queried.append(sorted(scene.edges.queried))
    assert queried == [["edge-0", "edge-2", "edge-4"], ["edge-1", "edge-3", "edge-5"]]


async def test_a_cluster_whose_labels_change_joins_in_and_leaves(scene: Scene) -> None:
    """A cluster that took part stays in the status, with the reason why it left."""
    await scene.cluster("lab", labels={"group": "a"})
    await scene.apply(clusters={"minimum": 1, "selector": {"matchLabels": {"group": "a"}}})
    assert [entry["name"] for entry in (await scene.status())["clusters"]] == ["lab"]
    await scene.cluster("zurich", labels={"group": "a"})
    await scene.cluster("lab", labels={"group": "b"})
    await scene.settle()
    cluster_reasons = {entry["name"]: entry.get("reason", "") for entry in (await scene.status())["clusters"]}
    assert cluster_reasons == {"lab": "NotSelected", "zurich": ""}
    assert [len(scene.edges.wanted[name]) for name in ("lab", "zurich")] == [0, 1]


async def test_a_heartbeat_plans_nothing(scene: Scene) -> None:
    """Hundreds of clusters write down that they were heard; what they offer is news."""
    await scene.apply()
    key = stores.Key("EdgeCluster", "zurich")
    planned = scene.controller.passes
    status = (await scene.store.get(*key))["status"] | {"lastHeartbeatAt": "2026-06-01T00:00:00Z"}
    await scene.store.replace_status(*key, status)
    await scene.settle()
    assert scene.controller.passes == planned
    await scene.store.replace_status(*key, status | {"datasets": []})
    await scene.settle()
    assert scene.controller.passes > planned


async def test_trainings_that_are_over_cost_little() -> None:
    """No cluster is looked at for them, and others have their turn between any two."""
    scene = Scene()
    await scene.cluster("budapest")
    await scene.training()
    resource = await scene.store.get(*KEY)
    ended = {"conditions": [{"type": "Completed", "status": "True", "reason": "AllRoundsDone"}]}
    names = [f"old-{number}" for number in range(20)]
    for name in names:
        await scene.store.apply(resource | {"metadata": {"name": name, "namespace": "cardiology"}})
        await scene.store.replace_status(*stores.Key(KEY.kind, name, KEY.namespace), ended)
    await scene.fill_caches()
    looking, turns = asyncio.create_task(scene.controller.reconcile()), 0
    while not looking.done():
        await asyncio.sleep(0)
        turns += 1
    assert len(scene.edges.queried) == 1  # for the one that is not over
    assert turns > len(names)


async def finish(scene: Scene, change: Callable[[Progress], None] | None = None) -> None:
    """The aggregator reports its end and ends."""
    scene.edges.aggregator = snapshot.Aggregator(progress=Progress(round=3, finished=DONE))
    await scene.notify()


async def test_a_finished_training_frees_its_clusters(scene: Scene) -> None:
    """The end is written once, clients and the aggregator stop, and there is an Event for each phase."""
    await scene.apply()
    await finish(scene)
    assert (await scene.status())["phase"] == "Completed"
    assert scene.edges.wanted == {"budapest": (), "zurich": ()}
    assert not scene.runtime.running
    await scene.notify()
    assert scene.runtime.starts == 1
    assert scene.events()[-1] == "AllRoundsDone"


@pytest.mark.promise("A tracker that is down costs a training nothing, and gets everything later")
async def test_a_tracker_that_is_down_gets_a_finished_training_later(scene: Scene) -> None:
    """The training ends as usual. Its status says what is wrong, until an export has succeeded."""

    async def exported(reason: str, message: str) -> dict[str, Any]:
        (name,) = (name for name in scene.runtime.running if name.startswith(exports.PREFIX))
        del scene.runtime.running[name]
        code = 0 if reason == "Logged" else 1
        scene.runtime.happened.put_nowait(runtimes.Exited(name, code, None, (), reason, message))
        await scene.settle()
        by_type = {entry["type"]: entry for entry in (await scene.status())["conditions"]}
        return by_type["Tracked"]

    await scene.apply(tracking={"mlflow": {"url": "https://mlflow.example"}})
    scene.edges.aggregator = snapshot.Aggregator(progress=Progress(round=2, round_started_at=START))
    await scene.notify()
    running = await exported("Logged", "MLflow has one round.")
    assert (running["status"], running["reason"]) == ("True", "Logging")

    await finish(scene)
    assert (await scene.status())["phase"] == "Completed"
    missed = await exported("TrackerUnreachable", "MLflow at https://mlflow.example cannot be reached.")
    assert (missed["status"], missed["reason"]) == ("False", "TrackerUnreachable")
    assert missed["message"].endswith("The training is not affected. Hanse tries again by itself.")

    scene.now += 60.0
    await scene.notify()
    assert (await exported("Logged", "MLflow has 3 rounds and the model."))["reason"] == "Logged"
    assert (await scene.status())["phase"] == "Completed"
    scene.now += 86_400.0
    await scene.notify()
    assert not scene.runtime.running


async def test_a_changed_training_trains_again_where_its_spec_says_so(scene: Scene) -> None:
    """As another training of this name, so that hub and edges repeat nothing of the first run. Its last model
    stays in the status meanwhile. Without `retrainPolicy: OnChange`, a change after the end has no effect.
    """
    again: dict[str, Any] = {"retrainPolicy": "OnChange", "ttlSecondsAfterFinished": 60}
    await scene.apply(**again)
    (first,) = scene.edges.wanted["zurich"]
    await finish(scene)
    ended = await scene.status()
    assert (ended["phase"], scene.edges.wanted["zurich"]) == ("Completed", ())
    scene.now += 61.0
    await scene.apply(**again | {"ttlSecondsAfterFinished": 30})
    assert (await scene.store.get(*KEY))["metadata"]["generation"] == 2
    assert await scene.status() == ended | {
        "observedGeneration": 2,
        "conditions": [entry | {"observedGeneration": 2} for entry in ended["conditions"]],
    }

    await scene.apply(**again, clusters={"minimum": 1})
    (second,) = scene.edges.wanted["zurich"]
    assert second.name == first.name and second.uid != first.uid
    running = await scene.status()
    assert (running["phase"], running["run"]["number"]) == ("Preparing", 2)
    assert running["model"] == ended["model"]
    assert list(scene.runtime.running) == [aggregator_workloads.workload_name(second.uid)]
    await finish(scene)
    assert ((await scene.status())["phase"], scene.runtime.starts) == ("Completed", 2)

    await scene.apply(clusters={"minimum": 2})
    assert ((await scene.status())["phase"], scene.runtime.starts) == ("Completed", 2)


async def test_the_end_is_written_before_the_edges_are_told(scene: Scene) -> None:
    """A write that comes in between does not cost the last status what the edges had said."""
    scene.edges.reported = {name: snapshot.Report("RUNNING") for name in ("budapest", "zurich")}
    await scene.apply()
    real = scene.store.replace_status
    conflicts = [errors.Conflict("changed")]

    async def replace_status(*arguments: Any) -> stores.Object:
        if arguments[:3] == KEY and conflicts:
            assert scene.edges.wanted["zurich"]
            raise conflicts.pop()
        return await real(*arguments)

    scene.store.replace_status = replace_status  # type: ignore[method-assign]
    await finish(scene)
    assert not conflicts
    assert {entry["state"] for entry in (await scene.status())["clusters"]} == {"Completed"}
    assert scene.edges.wanted["zurich"] == ()


async def test_a_training_deleted_as_its_end_is_written_holds_nobody_up(scene: Scene) -> None:
    """What was planned for it goes with it, and the next training begins."""
    scene.edges.reported = {name: snapshot.Report("RUNNING") for name in ("budapest", "zurich")}
    await scene.apply()
    real = scene.store.replace_status

    async def replace_status(*arguments: Any) -> stores.Object:
        if arguments[:3] == KEY:
            await scene.store.delete(*KEY)
            await asyncio.sleep(1.0)  # the hub receives the change
            raise errors.Conflict("changed")
        return await real(*arguments)

    scene.store.replace_status = replace_status  # type: ignore[method-assign]
    done = final_report.Finished(succeeded=True, reason="AllRoundsDone", cause="All 3 rounds are done.")
    scene.edges.aggregator = snapshot.Aggregator(progress=Progress(round=3, finished=done))
    await scene.notify()
    await scene.apply("next")
    assert [entry.name for entry in scene.edges.wanted["zurich"]] == ["next"]


async def test_an_exit_without_a_result_fails_the_training(scene: Scene) -> None:
    """If it may not be started again, it stays failed."""
    await scene.apply(server={"maximumRestarts": 0})
    scene.runtime.end("aggregator-uid-3", 1, "ValueError: no")
    await scene.settle()
    status = await scene.status()
    assert status["phase"] == "Failed"
    assert scene.events()[-1] == "ServerAppExited"
    assert scene.runtime.starts == 1


async def test_an_aggregator_that_died_is_started_again(scene: Scene) -> None:
    """What it had said holds, and so does what the edges were asked to do."""
    await scene.apply()
    scene.edges.aggregator = snapshot.Aggregator(address="10.0.0.1:7443", progress=Progress(round=7))
    await scene.settle()
    assigned = scene.edges.wanted
    await scene.died("aggregator-uid-3")
    assert (scene.runtime.starts, scene.edges.expected_again) == (2, 1)
    assert scene.edges.wanted == assigned
    status = await scene.status()
    assert (status["phase"], status["summary"]["round"]) == ("Running", "7")


async def test_an_aggregator_that_dies_again_and_again_fails_the_training(
    scene: Scene,
) -> None:
    """The limit of starts applies to each round. The message describes how the last aggregator ended."""
    await scene.apply(server={"maximumRestarts": 2})
    for number in (1, 1, 2, 2, 2):
        scene.edges.aggregator = snapshot.Aggregator(progress=Progress(round=number))
        await scene.died("aggregator-uid-3", "MemoryError")
    assert scene.runtime.starts == 5
    status = await scene.status()
    assert status["phase"] == "Failed"
    failed = next(entry for entry in status["conditions"] if entry["type"] == "Failed")
    assert "exit status 1" in failed["message"]
    assert "MemoryError" in failed["message"]


async def test_what_the_cluster_does_to_an_aggregator_is_no_death(scene: Scene) -> None:
    """A dozen drains in one round fail nothing, and two deaths before them stay two."""
    await scene.apply(server={"maximumRestarts": 2})
    scene.edges.aggregator = snapshot.Aggregator(progress=Progress(round=1))
    for _ in range(2):
        await scene.died("aggregator-uid-3", "MemoryError")
    for number in range(12):
        scene.runtime.drain("aggregator-uid-3")
        await asyncio.sleep(1.0)
        running = await running_condition(scene)
        assert (running["reason"], "(Drained)" in running["message"]) == ("AggregatorLost", True)
        scene.now += aggregator_state.LONGEST_DELAY_SECONDS
        await scene.notify()
        assert scene.runtime.starts == number + 4
    assert (await scene.status())["phase"] == "Running"
    await scene.died("aggregator-uid-3", "MemoryError")
    assert (await scene.status())["phase"] == "Failed"


async def test_what_an_aggregator_that_is_started_again_waits_for_is_seen(scene: Scene) -> None:
    """It reads no journal while no node has room; and what one waited for is not said of the next."""
    await scene.apply()
    scene.edges.aggregator = snapshot.Aggregator(progress=Progress(round=5))
    scene.edges.silent = True
    await scene.died("aggregator-uid-3")
    assert (await running_condition(scene))["reason"] == "Resuming"
    for _ in range(2):
        waits = runtimes.Waiting("aggregator-uid-3", "Unschedulable", "No node has enough memory free.")
        scene.runtime.happened.put_nowait(waits)
        await scene.settle()
        running = await running_condition(scene)
        assert (running["status"], running["reason"]) == ("True", "AggregatorLost")
        assert running["message"].endswith("cannot run yet (Unschedulable): No node has enough memory free.")
        scene.runtime.drain("aggregator-uid-3")
        await asyncio.sleep(1.0)
        assert "started again" in (await running_condition(scene))["message"]
        scene.now += aggregator_state.LONGEST_DELAY_SECONDS
        await scene.notify()
    scene.runtime.happened.put_nowait(runtimes.Started("aggregator-uid-3", "1"))
    await scene.settle()
    assert (await running_condition(scene))["reason"] == "Resuming"


async def test_deaths_are_forgotten_when_it_has_run_well_for_a_while(scene: Scene) -> None:
    """A round may take days; a death in each of its hours is not the same trouble again and again."""
    await scene.apply(server={"maximumRestarts": 1})
    scene.edges.aggregator = snapshot.Aggregator(progress=Progress(round=1))
    for _ in range(5):
        scene.now += aggregator_state.STABLE_SECONDS
        await scene.died("aggregator-uid-3", "MemoryError")
    assert ((await scene.status())["phase"], scene.runtime.starts) == ("Running", 6)
    await scene.died("aggregator-uid-3", "MemoryError")
    assert (await scene.status())["phase"] == "Failed"


@pytest.mark.parametrize(
    ("exit_status", "reason", "words"),
    [
        (final_report.NO_ROOM, "StorageFull", "make the volume larger"),
        (final_report.HELD, "AggregatorLost", "Another aggregator"),
        (final_report.DAMAGED, "JournalDamaged", "Restore them"),
        (final_report.OTHER_APP, "JournalOfAnotherApp", "Restore the app that the training began with"),
        (final_report.REFUSED, "AggregatorLost", "The hub refused"),
        (final_report.UNREADABLE, "StorageUnavailable", "Repair the volume"),
        (final_report.BROKEN, "StorageUnavailable", "If the disk fails again, repair the volume"),
    ],
)
async def test_an_aggregator_that_could_not_begin_is_started_until_it_can(
    exit_status: int, reason: str, words: str, scene: Scene
) -> None:
    """However often: it has not died. Status says what it waits for, also while the next one starts."""
    await scene.apply(server={"maximumRestarts": 1})
    scene.edges.aggregator = snapshot.Aggregator(progress=Progress(round=2))
    scene.edges.silent = True
    for attempt in range(4):
        scene.runtime.end("aggregator-uid-3", exit_status)
        for _ in range(2):  # it is noticed, then it is started again
            await asyncio.sleep(aggregator_state.NOT_NOW_SECONDS + 1)
            await scene.settle()
            status = await scene.status()
            assert status["phase"] == ("Waiting" if attempt else "Running")
            assert status["summary"]["reason"] == reason
            running = next(entry for entry in status["conditions"] if entry["type"] == "Running")
            assert (running["reason"], words in running["message"]) == (reason, True)
            scene.now += aggregator_state.NOT_NOW_SECONDS
        assert scene.runtime.starts == attempt + 2
    scene.edges.silent = False
    for _ in range(2):
        await scene.died("aggregator-uid-3", "MemoryError")
    assert scene.runtime.starts == 6
    assert (await scene.status())["phase"] == "Failed"


@pytest.mark.parametrize(
    "state", ["running", "suspended", "rests", "accepted no more", "finished", "not begun"]
)
async def test_the_journal_of_a_training_that_is_deleted_goes(state: str, scene: Scene) -> None:
    """The journal is deleted when its aggregator is gone. A finished training has no journal left, and one
    that never started has none.
    """
    if state == "not begun":
        await scene.apply(clusters={"minimum": 5})
    else:
        await scene.apply()
        progress = Progress(round=2, round_started_at=START)
        scene.edges.aggregator = snapshot.Aggregator(address="10.0.0.1:7443", progress=progress)
        await scene.settle()
    if state == "suspended":
        await scene.apply(suspend=True)
    elif state == "rests":
        scene.edges.reported["budapest"] = CLOSED
        await scene.notify()
    elif state == "accepted no more":
        scene.edges.aggregator = snapshot.Aggregator()  # it has reported no round yet
        scene.apps.app = snapshot.Problem("AppNotFound", "There is no such ConfigMap.")
        await scene.notify()
    elif state == "finished":
        finished = final_report.Finished(succeeded=True, reason="AllRoundsDone", cause="done")
        scene.edges.aggregator = snapshot.Aggregator(
            address="10.0.0.1:7443", progress=dataclasses.replace(progress, finished=finished)
        )
        await scene.notify()
    await scene.store.delete(*KEY)
    await scene.settle()
    tidies = [name for name in scene.runtime.running if name.startswith(aggregator_workloads.CLEANUP_PREFIX)]
    assert tidies == ([] if state in ("finished", "not begun") else ["tidy-uid-3"])
    assert "aggregator-uid-3" not in scene.runtime.running


async def test_an_aggregator_that_can_never_start_fails_the_training(scene: Scene) -> None:
    """The runtime's words are in the condition."""
    scene.runtime.fails = runtimes.WorkloadImpossible("aggregator", "no such file")
    await scene.apply()
    failed = next(entry for entry in (await scene.status())["conditions"] if entry["type"] == "Failed")
    assert "could not be started, workload aggregator: not started: no such file" in failed["message"]


REFUSAL = 'pods "aggregator" is forbidden: exceeded quota: compute'


async def running_condition(scene: Scene) -> dict[str, Any]:
    matching = (entry for entry in (await scene.status())["conditions"] if entry["type"] == "Running")
    return next(matching)


AWAY = runtimes.RuntimeUnavailable(f"workload aggregator: not started yet: {REFUSAL}")


@pytest.mark.parametrize("when", ["at first", "resumed", "taken over", "started again"])
@pytest.mark.parametrize("refusal", [runtimes.WorkloadNotStarted("aggregator", REFUSAL), AWAY])
async def test_a_start_that_is_refused_is_tried_until_it_is_made(
    refusal: runtimes.RuntimeFailure, when: str, scene: Scene
) -> None:
    """No training is lost to a full quota or a webhook that is down; status has the refusal's own words."""
    if when == "at first":
        scene.runtime.fails = refusal
    await scene.training(suspend=when == "resumed", server={"maximumRestarts": 1})
    if when in ("resumed", "taken over"):
        await scene.store.replace_status(*KEY, PLAYED)
        scene.runtime.fails = refusal
    await scene.settle()
    if when == "resumed":
        await scene.apply(server={"maximumRestarts": 1})
    elif when == "started again":
        scene.edges.aggregator = snapshot.Aggregator(progress=Progress(round=5))
        scene.runtime.fails = refusal
        await scene.died("aggregator-uid-3")
    starts = scene.runtime.starts
    reason = "Starting" if when == "at first" else "AggregatorLost"
    for pause in (5.0, 10.0, 20.0, 40.0, *[60.0] * 20):
        running = await running_condition(scene)
        assert (running["reason"], REFUSAL in running["message"]) == (reason, True)
        scene.now += pause - 1
        scene.runtime.asked = 0
        await scene.notify()
        assert scene.runtime.asked == 0
        scene.now += 1
        await scene.notify()
        assert scene.runtime.asked == 1
    assert (await scene.status())["phase"] == "Waiting"
    scene.runtime.fails = None
    scene.now += 60.0
    await scene.notify()
    assert (scene.runtime.starts, len(scene.runtime.running)) == (starts + 1, 1)
    assert REFUSAL not in (await running_condition(scene))["message"]


async def test_suspending_stops_and_resuming_starts_again(scene: Scene) -> None:
    """A suspension ends clients and aggregator without failing the training. Their state is kept."""
    await scene.apply()
    await scene.apply(suspend=True)
    assert (await scene.status())["phase"] == "Suspended"
    paused = {
        cluster: [assignment.on_hold for assignment in assigned]
        for cluster, assigned in scene.edges.wanted.items()
    }
    assert paused == {
        "budapest": [True], "zurich": [True],
    }  # fmt: skip
    assert not scene.runtime.running
    await scene.apply()
    assert (await scene.status())["phase"] == "Preparing"
    assert (scene.runtime.starts, len(scene.runtime.running)) == (2, 1)


async def test_a_training_rests_while_an_owner_lets_it_wait(scene: Scene) -> None:
    """The aggregator ends, and the training has not failed. Another aggregator continues when the owner's
    schedule allows it.
    """
    await scene.apply()
    scene.edges.aggregator = snapshot.Aggregator(progress=Progress(round=5))
    scene.edges.reported["budapest"] = CLOSED
    for _ in range(2):  # also when it is looked at again
        await scene.notify()
        assert ((await scene.status())["phase"], scene.runtime.running) == ("Waiting", {})
    assert all(assignment.on_hold for assigned in scene.edges.wanted.values() for assignment in assigned)
    scene.edges.reported["budapest"] = snapshot.Report("PREPARING")
    await scene.notify()
    assert (await scene.status())["phase"] == "Preparing"
    assert (scene.runtime.starts, len(scene.runtime.running)) == (2, 1)


async def test_a_training_rests_on_while_a_cluster_that_waits_is_away(scene: Scene) -> None:
    """Edges are shut down outside their hours; an aggregator would soon find its quorum lost."""
    await scene.apply()
    scene.edges.aggregator = snapshot.Aggregator(progress=Progress(round=5))
    scene.edges.reported["budapest"] = CLOSED
    await scene.notify()
    scene.edges.lost["budapest"] = scene.now
    for _ in range(2):
        await scene.notify()
        assert ((await scene.status())["phase"], scene.runtime.starts) == ("Waiting", 1)
        scene.now += snapshot.GracePeriods().link_grace_seconds
    del scene.edges.lost["budapest"]
    scene.edges.reported["budapest"] = snapshot.Report("PREPARING")
    await scene.notify()
    assert ((await scene.status())["phase"], scene.runtime.starts) == ("Preparing", 2)


@PATIENT
async def test_clients_that_end_for_a_rest_are_not_lost(scene: Scene) -> None:
    """The aggregator ends with its clients and reports their end, so the hub need not check them."""
    scene.edges.reported = {name: snapshot.Report("RUNNING") for name in ("budapest", "zurich")}
    await scene.apply()
    scene.edges.reported["budapest"] = CLOSED
    for state in ("Training", "Lost"):
        clusters = {name: ClusterProgress(state, round=5) for name in ("budapest", "zurich")}
        scene.edges.aggregator = snapshot.Aggregator(progress=Progress(round=5, clusters=clusters))
        scene.controller.notify()
        await asyncio.sleep(1)
    assert scene.runtime.running
    assert "ClusterLost" not in scene.events()


@pytest.mark.parametrize("how", ["rests", "suspended"])
async def test_the_journal_of_a_training_that_was_stopped_in_its_rest_goes(how: str, scene: Scene) -> None:
    """With the training: no aggregator was there to remove it when it was stopped."""
    await scene.apply()
    scene.edges.aggregator = snapshot.Aggregator(progress=Progress(round=5))
    if how == "rests":
        scene.edges.reported["budapest"] = CLOSED
        scene.controller.notify()
    else:
        await scene.apply(suspend=True)
    await scene.apply(stop=True)
    await scene.store.delete(*KEY)
    await scene.settle()
    assert list(scene.runtime.running) == ["tidy-uid-3"]


async def test_deleting_a_training_stops_everything(scene: Scene) -> None:
    """Neither clients nor aggregator outlive the resource."""
    await scene.apply()
    await scene.store.delete(*KEY)
    await scene.settle()
    assert scene.edges.wanted == {"budapest": (), "zurich": ()}
    assert list(scene.runtime.running) == ["tidy-uid-3"]


async def test_deleting_a_training_revokes_its_certificates(scene: Scene) -> None:
    """Until the last of them has ended, or there is a training of this name again."""
    await scene.apply()
    assert scene.revoked == authorisation.NONE_REVOKED
    await scene.store.delete(*KEY)
    await scene.settle()
    assert scene.revoked == authorisation.Revocations(trainings=frozenset({("cardiology", "hospitals")}))
    aggregator = identities.AggregatorIdentity("hanse.local", "cardiology", "hospitals")
    client = identities.ClientIdentity("hanse.local", "zurich", "cardiology", "hospitals", "heart")
    for identity in (aggregator, client):
        denied = scene.revoked.find(identity)
        assert denied is not None and denied.reason is denials.Reason.REVOKED
    scene.now += 86_401
    await scene.cluster("geneva")
    await scene.settle()
    assert scene.revoked == authorisation.NONE_REVOKED


async def test_a_training_of_the_name_of_a_deleted_one_is_let_in(scene: Scene) -> None:
    """What was revoked was the earlier one's."""
    await scene.apply()
    await scene.store.delete(*KEY)
    await scene.settle()
    await scene.apply()
    assert scene.revoked == authorisation.NONE_REVOKED


async def test_expelling_revokes_at_once_and_leaves_the_roster(scene: Scene) -> None:
    """The cluster's certificates are revoked, and the aggregator does not wait for it."""
    await scene.apply()
    await scene.cluster("zurich", "Expelled")
    await scene.settle()
    assert scene.revoked.clusters == {"zurich"}
    assert [(member.cluster, member.expected) for member in scene.edges.roster] == [
        ("budapest", True),
        ("zurich", False),
    ]
    assert scene.edges.wanted["zurich"] == ()


@pytest.mark.promise("An edge can leave at any time; trainings continue without it")
async def test_a_cluster_that_leaves_is_out_at_once(scene: Scene) -> None:
    """No grace is given to its link, it is asked nothing more, and the status says who ended it."""
    await scene.apply()
    key = stores.Key("EdgeCluster", "zurich")
    left = {"type": "Joined", "status": "False", "reason": "Left"}
    await scene.store.replace_status(*key, {"datasets": [], "conditions": [left]})
    scene.edges.lost["zurich"] = scene.now
    await scene.settle()
    assert [(member.cluster, member.expected, member.reason) for member in scene.edges.roster] == [
        ("budapest", True, ""),
        ("zurich", False, "ClusterLeft"),
    ]
    assert scene.edges.wanted["zurich"] == ()
    entry = (await scene.status())["clusters"][1]
    assert (entry["name"], entry["state"], entry["reason"]) == ("zurich", "Left", "ClusterLeft")
    assert "`hanse token create --cluster zurich`" in entry["message"]
    assert "ClusterLeft" in scene.events()


async def test_the_session_of_a_member_that_was_deleted_ends(scene: Scene) -> None:
    """The agent may connect again, because another EdgeCluster of this name has no state of it yet."""
    await scene.store.delete("EdgeCluster", "zurich")
    await scene.cluster("zurich")
    await asyncio.sleep(cluster_reconciler.RECREATION_SECONDS / 2)
    assert scene.edges.ended_sessions == []
    await asyncio.sleep(cluster_reconciler.RECREATION_SECONDS)
    assert scene.edges.ended_sessions == [("zurich", True)]


async def test_a_lost_link_is_looked_at_again_when_its_grace_ends(scene: Scene) -> None:
    """Without any further news, the roster changes when the time is over."""
    await scene.apply()
    scene.now += 100
    scene.edges.lost["zurich"] = scene.now
    await scene.notify()
    assert [member.expected for member in scene.edges.roster] == [True, True]
    scene.now += 30
    await asyncio.sleep(31)
    assert [member.expected for member in scene.edges.roster] == [True, False]


async def test_a_bad_app_starts_nothing(scene: Scene) -> None:
    """The status contains the reason. The training continues when the app is valid."""
    scene.apps.app = snapshot.Problem("DigestMismatch", "The app has another digest.")
    await scene.apply()
    assert (await scene.status())["phase"] == "Pending"
    assert scene.runtime.starts == 0
    scene.apps.app = snapshot.App(digest="sha256:" + "9f" * 32)
    await scene.notify()
    assert scene.runtime.starts == 1


async def test_an_app_that_cannot_be_read_any_more_fails_nothing(scene: Scene) -> None:
    """The status contains the reason. Another aggregator continues when the app is available again."""
    await scene.apply()
    scene.apps.app = snapshot.Problem("AppNotFound", "There is no such ConfigMap.")
    await scene.notify()
    assert ((await scene.status())["phase"], scene.runtime.running) == ("Pending", {})
    scene.apps.app = snapshot.App(digest="sha256:" + "9f" * 32)
    await asyncio.sleep(prerequisites.BLOCKED_RECHECK_SECONDS)
    await scene.settle()
    assert ((await scene.status())["phase"], scene.runtime.starts) == ("Preparing", 2)


async def test_rules_that_change_are_told_while_it_runs(scene: Scene) -> None:
    """Quorum and deadline of the spec go to the running aggregator, which is not started again."""
    await scene.apply()
    await scene.apply(clusters={"minimum": 1}, round={"deadlineSeconds": 30, "minimumFraction": "0.5"})
    assert scene.edges.rules == round_rules.RoundRules(1, Fraction("0.5"), 30, maximum_retries=3)
    assert scene.runtime.starts == 1


async def test_a_stop_ends_everything_for_good(scene: Scene) -> None:
    """The hub tells the aggregator. After the aggregator's end the training is Stopped, and nothing starts
    again.
    """
    await scene.apply()
    await scene.apply(stop=True)
    assert (await scene.status())["phase"] == "Stopped"
    assert scene.edges.wanted == {"budapest": (), "zurich": ()}
    assert not scene.runtime.running
    assert scene.events()[-1] == "StopRequested"
    await scene.training()  # the API server would refuse it; the hub does not believe it either
    await scene.settle()
    assert ((await scene.status())["phase"], scene.runtime.starts) == ("Stopped", 1)


async def test_an_edge_that_flaps_is_told_of_in_few_words(scene: Scene) -> None:
    """Whether lost or back, the same words come each time, which one Event can count."""
    scene.edges.reported = {name: snapshot.Report("RUNNING") for name in ("budapest", "zurich")}
    await scene.apply()
    for _ in range(20):
        scene.edges.lost["zurich"] = scene.now
        await scene.notify()
        del scene.edges.lost["zurich"]
        await scene.notify()
    messages = [
        change.object["message"]
        for change in scene.changes
        if change.object["kind"] == "Event" and change.object["reason"].startswith("Cluster")
    ]
    assert (len(messages), len(set(messages))) == (40, 2)


async def test_an_owner_who_allows_a_training_ends_no_other(scene: Scene) -> None:
    """The cluster runs one at a time, and has another since: the one that is allowed now waits its turn."""

    async def says(training: str, report: snapshot.Report) -> None:
        resource = await scene.store.get(KEY.kind, training, KEY.namespace)
        scene.edges.reported_by_training[resource["metadata"]["uid"]] = {"zurich": report}
        await scene.notify()

    await scene.cluster("budapest", "Pending")
    await scene.cluster("zurich", maximum_trainings=1)
    await scene.apply("allowed-late", clusters={"minimum": 1})
    await says("allowed-late", snapshot.Report("REFUSED", "PolicyDenied", "No."))
    await scene.apply("runs", clusters={"minimum": 1})
    await says("runs", snapshot.Report("RUNNING"))
    await says("allowed-late", snapshot.Report("PREPARING"))
    assigned = [(assignment.name, assignment.on_hold) for assignment in scene.edges.wanted["zurich"]]
    assert assigned == [("allowed-late", True), ("runs", False)]
    await scene.store.delete(KEY.kind, "runs", KEY.namespace)
    await scene.settle()
    assert [(assignment.name, assignment.on_hold) for assignment in scene.edges.wanted["zurich"]] == [
        ("allowed-late", False)
    ]


async def test_the_oldest_finished_trainings_go() -> None:
    """Beyond what the hub keeps, those that ended first are deleted; what runs stays."""
    scene = Scene(finished_kept=1)
    for number in (1, 2, 3):
        await scene.training()
        resource = await scene.store.get(*KEY)
        name = f"old-{number}"
        await scene.store.apply(resource | {"metadata": {"name": name, "namespace": "cardiology"}})
        ended = {
            "phase": "Completed",
            "completedAt": f"2026-01-0{number}T00:00:00Z",
            "conditions": [{"type": "Completed", "status": "True", "reason": "AllRoundsDone"}],
        }
        await scene.store.replace_status(*stores.Key(KEY.kind, name, KEY.namespace), ended)
    work = asyncio.create_task(scene.controller.run(scene.store))
    await scene.settle()
    left = [resource["metadata"]["name"] for resource in (await scene.store.list(KEY.kind)).items]
    assert sorted(left) == ["hospitals", "old-3"]
    work.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await work


@pytest.mark.parametrize("history_limit", [None, 0])
async def test_a_training_that_is_made_again_outlives_its_namesake(history_limit: int | None) -> None:
    """The old training's time is over before the hub knows of the new one."""
    scene = Scene(finished_kept=history_limit)
    await scene.training(ttlSecondsAfterFinished=60)
    ended = {
        "phase": "Completed",
        "completedAt": "2026-01-01T00:00:00Z",
        "conditions": [{"type": "Completed", "status": "True", "reason": "AllRoundsDone"}],
    }
    await scene.store.replace_status(*KEY, ended)
    await scene.fill_caches()
    await scene.store.delete(*KEY)
    await scene.training()
    await scene.controller.reconcile()
    assert await scene.status() == {}


async def test_what_an_earlier_hub_knew_is_not_forgotten_when_its_aggregator_had_ended() -> None:
    """A hub that comes to lead learns of the end while it plans; no picture without it is written."""
    scene = Scene()
    await scene.cluster("budapest")
    await scene.cluster("zurich")
    await scene.training()
    round_ = {"current": 20, "total": 20}
    stored = await scene.store.replace_status(*KEY, {"phase": "Running", "round": round_})
    done = final_report.Finished(
        succeeded=True,
        reason="AllRoundsDone",
        cause="All 20 rounds are done.",
        model_uri="file:///m/20",
        model_sha256="5b" * 32,
        model_round=20,
    )
    name = aggregator_workloads.workload_name(stored["metadata"]["uid"])
    scene.runtime.durable = True
    for event in (
        runtimes.Started(name, "1"),
        runtimes.Exited(name, 0, None, (), "AllRoundsDone", "Done.", final_report.write(done)),
    ):
        scene.runtime.happened.put_nowait(event)
    scene.changes.clear()
    work = asyncio.create_task(scene.controller.run(scene.store))
    await scene.settle()
    work.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await work
    changes = (change.object for change in scene.changes if change.type == "MODIFIED")
    phases = [resource["status"]["phase"] for resource in changes if resource["kind"] == "FederatedTraining"]
    assert set(phases) == {"Completed"}
    assert (await scene.status())["round"] == round_
    assert scene.runtime.starts == 0


@pytest.mark.parametrize(
    "rests",
    [{"phase": "Waiting", "clusters": [{"name": "zurich", "state": "Excluded"}]},
     {"phase": "Suspended", "clusters": [{"name": "zurich", "state": "Selected"}]},
     {"phase": "Pending", "clusters": [{"name": "zurich", "state": "Selected"}]}],
    ids=lambda status: status["phase"],
)  # fmt: skip
@pytest.mark.parametrize("name", ["a-rests", "z-rests"])
async def test_a_new_leader_takes_no_place_from_a_training_that_runs(
    name: str, rests: dict[str, Any]
) -> None:
    """Whichever it looks at first: the cluster runs one at a time."""
    scene = Scene()
    await scene.cluster("zurich", maximum_trainings=1)
    running = PLAYED | {"clusters": [{"name": "zurich", "state": "Training"}]}
    for training, status in ((name, rests), ("runs", running)):
        await scene.training(training, clusters={"minimum": 1}, suspend=status["phase"] == "Suspended")
        await scene.store.replace_status(*stores.Key(KEY.kind, training, KEY.namespace), status)
    await scene.fill_caches()
    assigned: set[str] = set()
    for _ in range(3):
        await scene.controller.reconcile()
        assigned |= {entry.name for entry in scene.edges.wanted.get("zurich", ()) if not entry.on_hold}
    assert assigned == {"runs"}


async def test_an_aggregator_whose_image_is_allowed_no_more_is_ended_until_it_is() -> None:
    """An earlier coordinator had started it; the training keeps what it reached, and has not failed."""
    round_ = {"current": 7, "total": 20}
    refused = snapshot.Problem("ImageNotAllowed", "The hub administrator allows it no more.")
    async with succeeded({"phase": "Running", "round": round_}, app=refused) as scene:
        assert not scene.runtime.running
        status = await scene.status()
        assert (status["phase"], status["summary"]["reason"]) == ("Pending", "ImageNotAllowed")
        assert status["round"] == round_
        scene.apps.app = snapshot.App(digest="sha256:" + "9f" * 32)
        await asyncio.sleep(prerequisites.BLOCKED_RECHECK_SECONDS + 1)
        await scene.settle()
        assert list(scene.runtime.running) == [AGGREGATOR]
        assert (await scene.status())["phase"] != "Failed"


async def test_a_suspension_while_nobody_led_suspends_the_aggregator_that_runs() -> None:
    """The next leader takes over the aggregator and tells it to suspend. It starts another one when the
    training continues.
    """
    async with succeeded(PLAYED, suspend=True) as scene:
        assert (scene.edges.expected, AGGREGATOR in scene.runtime.running) == ({"uid-3"}, True)
        assert scene.edges.stop is not None
        assert scene.edges.stop.reason == "SuspendRequested"
        await dials(scene)
        status = await scene.status()
        assert (status["phase"], status["summary"]["round"], scene.runtime.running) == (
            "Suspended",
            "5/20",
            {},
        )
        await scene.apply()
        assert (scene.runtime.starts, (await scene.status())["phase"]) == (1, "Preparing")


@pytest.mark.parametrize("phase", ["Running", "Preparing"])
async def test_a_stop_while_nobody_led_still_gives_the_model(phase: str) -> None:
    """The aggregator that runs is heard, told, and has its time to store what it reached."""
    async with succeeded(PLAYED | {"phase": phase}, stop=True) as scene:
        await asyncio.sleep(aggregator_state.RECONNECT_SECONDS / 2)
        await dials(scene)
        assert scene.edges.stop is not None
        assert scene.edges.stop.reason == "StopRequested"
        await asyncio.sleep(aggregator_workloads.STORING_SECONDS / 2)
        assert (AGGREGATOR in scene.runtime.running, (await scene.status())["phase"]) == (True, "Running")
        words = final_report.Finished(
            succeeded=False,
            reason="StopRequested",
            cause="Stopped.",
            model_uri="pvc://m/5",
            model_sha256="5b" * 32,
            model_round=5,
        )
        del scene.runtime.running[AGGREGATOR]
        scene.runtime.happened.put_nowait(
            runtimes.Exited(AGGREGATOR, 1, None, (), "StopRequested", "Stopped.", final_report.write(words))
        )
        await asyncio.sleep(1.0)
        await scene.settle()
        status = await scene.status()
        assert (status["phase"], status["model"]["round"]) == ("Stopped", 5)


@pytest.mark.parametrize("over", ["completed", "suspended", "not accepted"])
async def test_an_aggregator_that_is_not_heard_and_not_wanted_is_ended(over: str) -> None:
    """It does not run for ever, and its end fails nothing."""
    completed = [{"type": "Completed", "status": "True", "reason": "AllRoundsDone"}]
    status = {"phase": "Completed", "conditions": completed} if over == "completed" else PLAYED
    async with succeeded(status, suspend=over == "suspended") as scene:
        if over == "not accepted":
            scene.apps.app = snapshot.Problem("AppNotFound", "There is no such ConfigMap.")
            await scene.notify()
        assert AGGREGATOR in scene.runtime.running
        scene.now += aggregator_state.RECONNECT_SECONDS
        await asyncio.sleep(aggregator_state.RECONNECT_SECONDS + 1)
        await scene.settle()
        assert not scene.runtime.running
        want = {"completed": "Completed", "suspended": "Suspended", "not accepted": "Pending"}
        assert (await scene.status())["phase"] == want[over]
        if over == "not accepted":
            scene.apps.app = snapshot.App(digest="sha256:" + "9f" * 32)
            await asyncio.sleep(prerequisites.BLOCKED_RECHECK_SECONDS)
            await scene.settle()
            assert (scene.runtime.starts, (await scene.status())["phase"]) == (1, "Preparing")


@pytest.mark.parametrize("dials_after", [None, 500.0])
async def test_one_that_was_taken_over_and_is_never_heard_is_started_again(dials_after: float | None) -> None:
    """An example is an aggregator whose certificate expired in a long outage. An aggregator that does connect
    continues, however late.
    """
    async with succeeded(PLAYED) as scene:
        scene.edges.silent = True
        scene.now += aggregator_state.RECONNECT_SECONDS
        await asyncio.sleep(aggregator_state.RECONNECT_SECONDS + 1)
        await scene.settle()
        running = await running_condition(scene)
        assert (running["reason"], "has not connected" in running["message"]) == ("AggregatorLost", True)
        if dials_after is not None:
            scene.edges.silent = False
            await dials(scene)
        scene.now += aggregator_state.REPLACE_SECONDS
        await asyncio.sleep(aggregator_state.REPLACE_SECONDS)
        await scene.settle()
        assert scene.runtime.starts == (dials_after is None)
        assert list(scene.runtime.running) == [AGGREGATOR]
        scene.now += 10 * aggregator_state.REPLACE_SECONDS
        await scene.notify()
        assert scene.runtime.starts == (dials_after is None), "the one that was started has its own time"
        assert (await scene.status())["phase"] in ("Preparing", "Running")


@PATIENT
@pytest.mark.parametrize("ttl", [None, 0])
async def test_an_aggregator_is_ended_when_its_end_is_in_the_status(scene: Scene, ttl: int | None) -> None:
    """Before that it keeps its journal; and it has its time to drop that afterwards."""
    await scene.apply(**({} if ttl is None else {"ttlSecondsAfterFinished": ttl}))
    (uid,) = scene.edges.expected
    write, gate = scene.store.replace_status, asyncio.Event()

    async def slow(*arguments: Any) -> stores.Object:
        await gate.wait()
        return await write(*arguments)

    scene.store.replace_status = slow  # type: ignore[method-assign]
    scene.edges.aggregator = snapshot.Aggregator(progress=Progress(round=3, finished=DONE))
    scene.controller.notify()
    await asyncio.sleep(60)
    assert (scene.edges.stored_ends, scene.runtime.stops) == ([], 0)
    gate.set()
    await asyncio.sleep(9)
    assert set(scene.edges.stored_ends) == {uid}
    assert (await scene.status())["phase"] == "Completed"
    assert scene.runtime.running
    await asyncio.sleep(9)
    assert not scene.runtime.running


async def test_a_training_that_is_deleted_while_it_is_planned_holds_no_place() -> None:
    """Its app is being read as it goes; its clusters are free for the next one."""

    class SlowApps(Apps):
        seconds = 0.0

        async def resolve(
            self, resource: Mapping[str, Any], *, started: bool
        ) -> snapshot.App | snapshot.Problem:
            await asyncio.sleep(self.seconds)
            return self.app

    apps = SlowApps()
    scene = Scene(apps=apps)
    work = asyncio.create_task(scene.controller.run(scene.store))
    for name in ("budapest", "zurich"):
        await scene.cluster(name, maximum_trainings=1)
    await scene.apply()
    await scene.apply("next")
    second = stores.Key(KEY.kind, "next", KEY.namespace)
    assert (await scene.store.get(*second))["status"]["phase"] == "Waiting"
    apps.seconds = 0.1
    await scene.training(round={"deadlineSeconds": 600})
    await asyncio.sleep(0.06)
    await scene.store.delete(*KEY)
    await scene.settle()
    assert (await scene.store.get(*second))["status"]["phase"] == "Preparing"
    assert (
        scene.runtime.starts == 3
    )  # its aggregator, what removes its journal, and the next one's aggregator
    work.cancel()
    await asyncio.gather(work, return_exceptions=True)


async def test_a_cluster_that_only_an_earlier_leader_has_heard_counts_as_away(scene: Scene) -> None:
    """The leader that had its session is gone, so no hub would report the session's end."""
    key = stores.Key("EdgeCluster", "zurich")
    scene.edges.lost["zurich"] = START
    connected = {
        "type": "Connected",
        "status": "True",
        "reason": "SessionOpen",
        "message": "It has a session.",
    }
    connected["lastTransitionTime"] = "2026-06-01T00:00:00Z"
    await scene.store.replace_status(*key, {"conditions": [connected]})
    await scene.settle()
    for waited, want in ((0.0, "True"), (snapshot.GracePeriods().link_grace_seconds, "False")):
        scene.now = START + waited
        await scene.notify()
        stored_conditions = (await scene.store.get(*key))["status"]["conditions"]
        (condition,) = (condition for condition in stored_conditions if condition["type"] == "Connected")
        assert condition["status"] == want


async def test_an_aggregator_that_cannot_be_removed_is_not_asked_for_without_a_pause() -> None:
    """An admission policy refuses it, say; it is tried again every few seconds."""
    scene = Scene()
    scene.runtime.keeps = runtimes.RuntimeFailure("not removed: an admission webhook denied the request")

    async def found() -> tuple[runtimes.RunningWorkload, ...]:
        return (runtimes.RunningWorkload("aggregator-uid-9", "pod"),)

    scene.runtime.durable, scene.runtime.list = True, found  # type: ignore[method-assign]
    work = asyncio.create_task(scene.controller.run(scene.store))
    await asyncio.sleep(60)
    work.cancel()
    await asyncio.gather(work, return_exceptions=True)
    assert 2 <= scene.runtime.stops <= 60 / aggregator_workloads.REFUSED_SECONDS + 1
