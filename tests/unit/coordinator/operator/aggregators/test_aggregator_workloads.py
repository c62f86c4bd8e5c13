"""Aggregators that an earlier coordinator started are taken over or ended, never started twice."""

import asyncio
import contextlib
import dataclasses
import pathlib
from collections.abc import AsyncIterator

import pytest

from coordinator.aggregator import final_report
from coordinator.operator.aggregators import aggregator_state, aggregator_workloads
from coordinator.operator.planning import desired, snapshot
from coordinator.operator.sessions import links
from federation.api.training import read_status
from federation.runtime import interface as runtimes
from federation.wire import denials
from tests.fakes import specs
from tests.fakes.runtime import FakeRuntime
from tests.unit.coordinator.operator.aggregators.known_sessions import Sessions

pytestmark = [pytest.mark.asyncio, pytest.mark.looptime]

TRAINING = snapshot.Training(
    "cardiology", "hospitals", "u1", 1, specs.spec(), read_status({}), snapshot.App("sha256:1"), 1000.0
)
NAME = aggregator_workloads.workload_name("u1")


class Durable(FakeRuntime):
    """A runtime whose workloads outlive the coordinator."""

    durable = True  # type: ignore[misc]


class Scene:
    """Workloads over a durable runtime."""

    def __init__(self, sessions: Sessions | None = None) -> None:
        self.runtime, self.sessions, self.launched = Durable(), sessions or Sessions(), 0
        self.renewed: list[str] = []
        self.workloads = aggregator_workloads.Workloads(
            runtime=self.runtime,
            sessions=self.sessions,
            prepare_workload=self.prepare_workload,
            renew=self.renew,
            now=lambda: 5000.0,
            stop_grace_seconds=0.0,
            on_change=lambda uid: None,
        )

    async def renew(self, training: snapshot.Training) -> None:
        self.renewed.append(training.uid)

    async def prepare_workload(self, training: snapshot.Training, clusters: int) -> runtimes.Workload:
        self.launched += 1
        return runtimes.Workload(NAME, ("aggregator",), pathlib.PurePath("/nowhere"))


@pytest.fixture
async def scene() -> AsyncIterator[Scene]:
    scene = Scene()
    watching = asyncio.create_task(scene.workloads.watch())
    yield scene
    watching.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await watching


async def test_what_runs_is_taken_over_with_its_credentials(scene: Scene) -> None:
    """No new credentials are issued. The certificate's lifetime counts from the training's creation."""
    await scene.runtime.start(await scene.prepare_workload(TRAINING, 1))
    await scene.workloads.start(TRAINING, 1)
    process = scene.workloads.find("u1")
    assert process is not None
    assert (process.adopted_at, scene.launched) == (5000.0, 1)
    assert scene.sessions.expected == {"u1": 1000.0}
    scene.runtime.end(NAME, 1, "no")
    await asyncio.sleep(1)
    assert process.exit == snapshot.Exit("exit status 1", ("no",))


async def test_without_its_app_an_aggregator_is_taken_over_but_not_started(scene: Scene) -> None:
    """A running aggregator has its app. A new start waits until the hub has the app."""
    trouble = snapshot.Problem("AppNotFound", "ConfigMap tiny-app is gone.")
    lacking = dataclasses.replace(TRAINING, app=snapshot.App("sha256:1", trouble=trouble, startable=False))
    await scene.workloads.start(lacking, 1)
    assert (scene.workloads.find("u1"), scene.launched) == (None, 0)
    await scene.runtime.start(await scene.prepare_workload(TRAINING, 1))
    await scene.workloads.start(lacking, 1)
    process = scene.workloads.find("u1")
    assert process is not None
    assert (process.adopted_at, scene.launched) == (5000.0, 1)


async def test_what_nobody_wants_is_ended(scene: Scene) -> None:
    """A training that was deleted while no coordinator ran leaves nothing."""
    await scene.runtime.start(await scene.prepare_workload(TRAINING, 1))
    await asyncio.sleep(1)
    scene.workloads.sweep({"u1"})
    await asyncio.sleep(1)
    assert NAME in scene.runtime.running
    scene.workloads.sweep({"another"})
    await asyncio.sleep(1)
    assert not scene.runtime.running


async def test_why_it_cannot_run_is_known(scene: Scene) -> None:
    """A pod that fits on no node reports this until it runs."""
    await scene.workloads.start(TRAINING, 1)
    scene.runtime.happened.put_nowait(runtimes.Waiting(NAME, "Unschedulable", "no node has room"))
    await asyncio.sleep(1)
    process = scene.workloads.find("u1")
    assert process is not None
    assert process.waiting == snapshot.Problem("Unschedulable", "no node has room")


async def test_one_that_was_started_for_a_deleted_training_is_ended(scene: Scene) -> None:
    """A deletion in the middle of a start is found at the next look."""
    await scene.workloads.start(TRAINING, 1)
    await asyncio.sleep(1)
    scene.workloads.sweep(set())
    await asyncio.sleep(1)
    assert not scene.runtime.running
    assert scene.workloads.find("u1") is None


async def test_what_waits_for_a_node_is_swept_too(scene: Scene) -> None:
    """A Job of a training that is gone, whose pod never ran, is found by the first list."""
    late = Scene()
    late.runtime.running[NAME] = await scene.prepare_workload(TRAINING, 1)  # no event reports it
    watching = asyncio.create_task(late.workloads.watch())
    await asyncio.sleep(1)
    late.workloads.sweep(set())
    await asyncio.sleep(1)
    assert not late.runtime.running
    watching.cancel()


WORDS = final_report.Finished(
    succeeded=True,
    reason="AllRoundsDone",
    cause="All 20 rounds are done.",
    model_uri="pvc://m/20",
    model_sha256="5b" * 32,
    model_round=20,
)


async def test_one_that_finished_while_nobody_led_is_not_started_again(scene: Scene) -> None:
    """Its last words are the end of the training, whether they are read before or after it is wanted."""
    for wanted_first in (True, False):
        successor = Scene()
        if wanted_first:
            successor.runtime.running[NAME] = await scene.prepare_workload(TRAINING, 1)
        else:
            successor.runtime.happened.put_nowait(runtimes.Started(NAME, "1"))
        successor.runtime.happened.put_nowait(
            runtimes.Exited(NAME, 0, None, (), "AllRoundsDone", "Done.", final_report.write(WORDS))
        )
        watching = asyncio.create_task(successor.workloads.watch())
        await successor.workloads.start(TRAINING, 1)
        await asyncio.sleep(1)
        process = successor.workloads.find("u1")
        assert process is not None
        assert process.exit is not None
        assert (process.exit.finished, successor.launched) == (WORDS, 0)
        watching.cancel()


async def test_one_that_died_while_nobody_led_is_let_in_when_it_is_started_again() -> None:
    """The hub and its aggregator died together, as with their node; the one that follows is known by both."""
    sessions = links.AggregatorLinks(lambda: None, now=lambda: 5000.0)
    scene = Scene(sessions)
    scene.runtime.happened.put_nowait(runtimes.Exited(NAME, 137, None, ()))
    watching = asyncio.create_task(scene.workloads.watch())
    await asyncio.sleep(1)
    await scene.workloads.start(TRAINING, 1)
    process = scene.workloads.find("u1")
    assert process is not None
    assert process.exit is not None
    await scene.workloads.restart(process, TRAINING, 1, 0)
    assert scene.launched == 1
    assert sessions.find("cardiology", "hospitals", issued_at=5000.0).uid == "u1"
    with pytest.raises(denials.Denied, match="an earlier cardiology/hospitals"):
        sessions.find("cardiology", "hospitals", issued_at=4000.0)
    watching.cancel()


async def test_one_that_could_not_begin_says_what_was_the_matter() -> None:
    """In its pod's last words, since the log goes with the pod; its end of the training goes before that."""
    ended = runtimes.Exited(
        NAME, final_report.UNREADABLE, None, (), final_report.NOT_NOW, "Stale file handle"
    )
    obstacle = aggregator_workloads.read_exit(ended).not_now
    assert obstacle is not None
    assert obstacle.message.endswith("every 20 seconds. It said: Stale file handle.")
    words = dataclasses.replace(ended, termination_message=final_report.write(WORDS))
    assert (
        aggregator_workloads.read_exit(words).not_now,
        aggregator_workloads.read_exit(words).finished,
    ) == (
        None,
        WORDS,
    )
    own = dataclasses.replace(ended, exit_code=1)
    assert aggregator_workloads.read_exit(own).not_now is None


@pytest.mark.parametrize(
    ("status", "crashes"), [(final_report.FALLS_BACK, 0), (final_report.REPLAY_FAILED, 1)]
)
async def test_only_the_restart_for_a_spare_snapshot_is_not_a_crash(status: int, crashes: int) -> None:
    died = aggregator_workloads.read_exit(runtimes.Exited(NAME, status, None, ()))
    assert aggregator_state.Restarts().another(5, died).in_round(5) == crashes
    assert ("could not repeat its finished rounds" in died.description) == (crashes == 0)


async def test_one_that_ended_for_a_pause_is_started_again(scene: Scene) -> None:
    """Its final report contains the reason. The pause is over."""
    paused = dataclasses.replace(WORDS, succeeded=False, reason="SuspendRequested")
    scene.runtime.happened.put_nowait(
        runtimes.Exited(NAME, 1, None, (), "SuspendRequested", "Paused.", final_report.write(paused))
    )
    await asyncio.sleep(1)
    await scene.workloads.start(TRAINING, 1)
    assert scene.launched == 1


async def test_the_end_of_one_before_is_not_taken_for_the_end_of_the_one_that_starts(scene: Scene) -> None:
    """A hub restored from a backup finds what is left of a pod, and makes room for a new one."""
    start = scene.runtime.start

    async def make_room_first(workload: runtimes.Workload) -> None:
        scene.runtime.happened.put_nowait(runtimes.Exited(NAME, None, "SIGKILL", ()))
        await asyncio.sleep(1)  # the events have been read
        await start(workload)

    scene.runtime.start = make_room_first  # type: ignore[method-assign]
    await scene.workloads.start(TRAINING, 1)
    await asyncio.sleep(5)
    process = scene.workloads.find("u1")
    assert process is not None
    assert process.exit is None
    await scene.workloads.restart(process, TRAINING, 1, 0)
    await asyncio.sleep(5)
    assert process.exit is None, "it would be started again and again"


async def test_a_queued_aggregator_is_taken_over_gets_a_certificate_and_follows_its_label() -> None:
    scene = Scene(links.AggregatorLinks(lambda uid: None))
    scene.runtime.running[NAME] = await scene.prepare_workload(TRAINING, 1)
    scene.runtime.happened.put_nowait(runtimes.Waiting(NAME, "WaitingForQuota", "It waits."))
    watching = asyncio.create_task(scene.workloads.watch())
    await asyncio.sleep(1)
    await scene.workloads.take_over(TRAINING, over=False)
    aggregator = scene.workloads.read_state(TRAINING)
    assert (aggregator.waiting.reason, aggregator.restart_at) == ("WaitingForQuota", None)
    without_clusters = desired.plan(snapshot.Snapshot(TRAINING, (), {}, aggregator, 5000.0))
    plan = dataclasses.replace(without_clusters, stage=desired.Stage.STARTING)
    for _ in range(2):
        await scene.workloads.apply(TRAINING, plan, None)
    assert (scene.renewed, scene.launched) == (["u1"], 1)
    assert scene.workloads.read_state(TRAINING).renew_at == 5600.0
    moved = dataclasses.replace(TRAINING, queue_labels={"kueue.x-k8s.io/queue-name": "night"})
    await scene.workloads.apply(moved, plan, None)
    assert scene.launched == 2
    watching.cancel()
